//! What runtimes print when a program fails.
//!
//! A header is anchored, or needs a stack trace after it, so that a logged value with the same words does not count.

/// One kind of report.
pub(super) struct Format {
    pub class: &'static str,
    /// Its first line. The group is its message.
    pub header: &'static str,
    /// A line that must follow soon.
    pub proof: Option<&'static str>,
    /// Its further lines.
    pub body: &'static str,
    /// A frame of its stack. The group is the function.
    pub frame: Option<&'static str>,
    pub layout: Layout,
    /// Whether no program does this on purpose.
    pub is_accident: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// The message, then the innermost frame.
    Plain,
    /// The stacks of two accesses, in either order.
    Race,
    /// The location, then the message. There is a stack only with `RUST_BACKTRACE`.
    Rust,
    /// The outermost frame first, and the message last.
    Python,
    /// The same, but programs also log it for exceptions that they catch. It counts only just before an exit.
    PythonAtExit,
    /// A parent's note that a child has aborted. It counts only if no child has said why.
    Abort,
    /// The line that Elenchus adds to the log of a client that has failed.
    ClientExit,
}

const LINE: Format = Format {
    class: "",
    header: "",
    proof: None,
    body: r"^\s+\S",
    frame: None,
    layout: Layout::Plain,
    is_accident: false,
};

const GO: Format = Format {
    class: "panic",
    proof: Some(r"^goroutine \d+ .*\]:$|^runtime stack:$"),
    body: r"^(\s|$|goroutine \d|created by |exit status |\[signal |runtime stack:|\.\.\.|[\w./*()\[\]%-]+\([^()]*\)$)",
    frame: Some(r"^(\S+)\([^()]*\)$"),
    ..LINE
};

const SANITIZER: Format = Format {
    class: "sanitizer",
    proof: Some(r"^\s+#0 "),
    body: r"^(\s|$|0x|=>|READ|WRITE|freed|previously|allocated|Address|Thread|Direct|Indirect|Shadow|SUMMARY)",
    frame: Some(r"^\s+#\d+ (?:0x\w+ in )?([^\s(]+)"),
    is_accident: true,
    ..LINE
};

const PYTHON: Format = Format {
    class: "exception",
    proof: Some(r#"^  File ""#),
    frame: Some(r#"^  File ".*", line \d+, in (\S+)"#),
    ..LINE
};

const POSTGRES: Format = Format { body: r"^\s|\[0x\w+\]$", ..LINE };

/// Every header has one of these. Searching for them first is many times as fast.
pub(super) const HINTS: &str = "panic|PANIC|fatal error|runtime error|SIG|DATA RACE|overflowed|Sanitizer|Assertion|\
    Check failed|TRAP|by signal|xception|Traceback|elenchus: ";

/// If several headers match, the first counts.
pub(super) const FORMATS: [Format; 24] = [
    Format {
        class: "deadlock",
        header: r"^fatal error: (all goroutines are asleep)",
        is_accident: true,
        ..GO
    },
    Format { header: r"^panic: (runtime error: .*)", is_accident: true, ..GO },
    Format { header: r"^panic: (.*)", ..GO },
    Format { header: r"^fatal error: (.*)", is_accident: true, ..GO },
    Format { header: r"http2?: panic serving \S+ (.*)", ..GO },
    Format { class: "signal", header: r"^(SIG(?:SEGV|BUS|ILL|FPE|ABRT)): ", is_accident: true, ..GO },
    Format {
        class: "data-race",
        header: r"^WARNING: (DATA RACE)$",
        proof: Some(r"^(Read|Write|Atomic \w+) at 0x"),
        body: r"^(\s|$|Previous |Goroutine \d)",
        frame: Some(r"^  (\S+)\(\)$"),
        layout: Layout::Race,
        is_accident: true,
    },
    Format {
        class: "panic",
        header: r"^thread '[^']*' (?:\(\d+\) )?panicked at (.*\.rs:\d+):\d+:?$",
        body: r"^(\s+\S|stack backtrace:$|note: )",
        layout: Layout::Rust,
        ..LINE
    },
    Format {
        class: "signal",
        header: r"^thread '[^']*' (?:\(\d+\) )?(has overflowed its stack)$",
        is_accident: true,
        ..LINE
    },
    Format {
        class: "data-race",
        header: r"^WARNING: ThreadSanitizer: (data race)",
        layout: Layout::Race,
        ..SANITIZER
    },
    Format { header: r"^(?:==\d+== ?)?(?:ERROR|WARNING): (\w+Sanitizer: \S+)", ..SANITIZER },
    Format {
        header: r"^(?:\S*/)?(\S+:\d+:\d+: runtime error: .*)",
        proof: None,
        body: LINE.body,
        frame: None,
        ..SANITIZER
    },
    // glibc, musl and glog.
    Format { class: "assertion", header: r"^\S+: \S+:\d+: (.*: Assertion `.*' failed)\.$", ..LINE },
    Format { class: "assertion", header: r"^Assertion failed: (.*) \(\S+: \S+: \d+\)$", ..LINE },
    Format { class: "assertion", header: r"^F\d{4,8} [\d:. ]+\S+\] (Check failed: .*)", ..LINE },
    Format { class: "assertion", header: r"^TRAP: ((?:failed Assert|\w+)\(.*), Line: \d+", ..POSTGRES },
    Format { class: "panic", header: r#"^[^'"]*\[\d+\][^'"]* PANIC:  (.*)"#, ..POSTGRES },
    Format {
        class: "signal",
        header: r#"^[^'"]*LOG:  ([^'"]* \(PID \d+\) was terminated by signal (?:[478]|11): .*)"#,
        is_accident: true,
        ..LINE
    },
    Format {
        class: "signal",
        header: r#"^[^'"]*LOG:  ([^'"]* \(PID \d+\) was terminated by signal 6: .*)"#,
        layout: Layout::Abort,
        ..LINE
    },
    Format {
        class: "exception",
        header: r#"^Exception in thread "[^"]*" (.*)"#,
        proof: Some(r"^\s+at \S+\("),
        body: r"^(\s+\S|Caused by: )",
        frame: Some(r"^\s+at (?:\S*/)?(\S+)\("),
        ..LINE
    },
    Format {
        class: "signal",
        header: r"^# (A fatal error has been detected by the Java Runtime Environment)",
        body: "^#",
        frame: Some(r"^# [CjJvV] .* ([^\s+]+)(?:\+\w+)?$"),
        is_accident: true,
        ..LINE
    },
    Format {
        header: r"^(Exception in thread [^\x22].*:|Exception occurred during processing of .*|Task exception was never retrieved)$",
        body: r"^(\s|$|future: |Traceback )",
        layout: Layout::Python,
        ..PYTHON
    },
    Format { header: r"^(Traceback) \(most recent call last\):$", layout: Layout::PythonAtExit, ..PYTHON },
    Format {
        class: "signal",
        header: "^elenchus: the client failed: (.*)",
        layout: Layout::ClientExit,
        ..LINE
    },
];

/// The frames of runtimes and loggers, which are on top of many stacks.
pub(super) const COMMON_FRAMES: &str = concat!(
    r"^(panic$|runtime[./]|internal/|sync[./]|log[./]|net/http\.|go\.uber\.org/zap|java\.|jdk\.|sun\.|__|0x|<null>|operator$)",
    r"|^(malloc|calloc|realloc|free|memcpy|raise|abort|gsignal|pthread_kill)$",
    r"|(?i)\.(panic|fatal)[fw]?$|backtrace|stack_?trace|sig\w*handler",
);

/// Messages that follow from another failure, or from a request to stop.
pub(super) const CONSEQUENCES: &str =
    "^(KeyboardInterrupt|SystemExit)|PoisonError|JoinError::Panic|^panic in a (function|destructor)";
