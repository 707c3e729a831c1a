//! What runtimes print when a program fails.
//!
//! A header is anchored, or needs a stack trace after it, so that a logged value with the same words does not count.
//! The expressions see a line without its wrappers.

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
    /// A header from a handler of uncaught exceptions, then the exception, then the innermost frame.
    Logged,
    /// A header, then the reason, then the innermost frame. Processes also crash by design.
    Erlang,
    /// A note that a process has died of the signal in the header. It counts only if nothing else says more.
    ChildSignal,
    /// The line that Elenchus adds when a Python process below the main one has failed.
    ChildExit,
    /// A parent's note that a child has aborted. It counts only if no child has said why.
    Abort,
    /// The line that Elenchus adds to the log of a client that has failed.
    ClientExit,
}

/// Matches no line.
const NOTHING: &str = r"\b\B";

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
    proof: Some(r"^goroutine \d+ .*\]( \{.*\})?:$|^runtime stack:$"),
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

const JAVA: Format = Format {
    class: "exception",
    proof: Some(r"^\s+at \S+\("),
    body: r"^(\s+\S|Caused by: )",
    frame: Some(r"^\s+at (?:\S*/)?(\S+)\("),
    ..LINE
};

const PYTHON_THREAD: Format = Format {
    body: r"^(\s|$|(future|handle|protocol|transport): |Traceback )",
    layout: Layout::Python,
    ..PYTHON
};

const CHILD: Format = Format { class: "signal", body: NOTHING, layout: Layout::ChildSignal, ..LINE };

const POSTGRES: Format = Format { body: r"^\s|\[0x\w+\]$", ..LINE };

/// What the formats cover, for a verdict.
pub(super) const SEARCHED: &str = "Go or Rust panic, uncaught Java or Python exception, Erlang runtime error, failed C \
    or PostgreSQL assertion, sanitizer or race report, or fatal signal";

/// Every header has one of these. Searching for them first is many times as fast.
pub(super) const HINTS: &str = "panic|PANIC|atal error|runtime error|SIG|DATA RACE|overflowed|Sanitizer|Assertion|\
    Check failed|TRAP|signal|xception|Traceback|elenchus: |Severe unrec| died|Process |terminating|crasher:|\
    Error in process|Segmentation f|Aborted|Bus error|Illegal instr|Main process|exited with code|code -11|=-11";

/// If several headers match, the first counts.
pub(super) const FORMATS: &[Format] = &[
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
        header: r#"^[^'"]*LOG:  ([^'"]*(?:worker "[^"]*")? \(PID \d+\) was terminated by signal (?:[478]|11): .*)"#,
        is_accident: true,
        ..LINE
    },
    Format {
        class: "signal",
        header: r#"^[^'"]*LOG:  ([^'"]*(?:worker "[^"]*")? \(PID \d+\) was terminated by signal 6: .*)"#,
        layout: Layout::Abort,
        ..LINE
    },
    Format { header: r#"^Exception in thread "[^"]*" (.*)"#, ..JAVA },
    // Kafka and many others, Cassandra, and the three handlers of ZooKeeper. Loggers have too many layouts for these
    // to be anchored.
    Format {
        header: concat!(
            r"(?:^|[\s:\]])(Uncaught exception (?:in|from|on) thread|Exception in thread Thread\[",
            r"|Exception occurred from thread |Severe unrecoverable error, from thread |Thread .* died$)",
        ),
        layout: Layout::Logged,
        ..JAVA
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
        header: r"^(Exception in thread [^\x22].*:|Exception occurred during processing of .*)$",
        ..PYTHON_THREAD
    },
    // The handlers of asyncio, and the usual `excepthook`.
    Format {
        header: concat!(
            r"(?:^|[\s:\]])(Task exception was never retrieved|Exception in callback .*",
            r"|Fatal error: protocol\.\w+\(\) call failed\.|Unhandled exception in client_connected_cb",
            r"|Un(?:caught|handled) exception:?)$",
        ),
        ..PYTHON_THREAD
    },
    Format {
        header: r"^(Process .+:)$",
        proof: Some(r#"^  File ".*multiprocess\w*/process\.py", line \d+, in _bootstrap$"#),
        ..PYTHON_THREAD
    },
    Format {
        class: "exception",
        header: r"^\s*(crasher:|(?:\*\* )?Generic server .* terminating|Error in process <.* with exit value:)",
        body: r"^(\s+\S|\*\* |\{)",
        layout: Layout::Erlang,
        ..LINE
    },
    Format { header: r"^(Traceback) \(most recent call last\):$", layout: Layout::PythonAtExit, ..PYTHON },
    Format {
        class: "signal",
        header: "^elenchus: the client failed: (.*)",
        layout: Layout::ClientExit,
        ..LINE
    },
    // The process may have died in the middle of a line.
    Format { header: r"elenchus: process \d+ \(.*\) was killed by signal (\d+)$", ..CHILD },
    Format {
        header: r"elenchus: process \d+ \(.*\) exited with code (1)$",
        body: NOTHING,
        layout: Layout::ChildExit,
        ..LINE
    },
    // bash, also in a pipeline.
    Format {
        header: concat!(
            r"^(?:\S+: line \d+:|  ) +\d+ ",
            r"(Segmentation fault|Aborted|Bus error|Illegal instruction|Floating point exception)(?: |$)",
        ),
        ..CHILD
    },
    // dash and BusyBox. Programs print `Aborted` for other reasons.
    Format {
        header: r"^(Segmentation fault|Bus error|Illegal instruction|Floating point exception)(?: \(core dumped\))?$",
        ..CHILD
    },
    Format { header: r"^(Aborted) \(core dumped\)$", ..CHILD },
    // systemd.
    Format { header: r"^\S+: Main process exited, code=(?:killed|dumped), status=(\d+)/", ..CHILD },
    // Gunicorn, which sends SIGABRT itself to a worker that was paused.
    Format { header: r"^Worker \(pid:\d+\) was sent (?:code )?(SIG(?:SEGV|BUS|ILL|FPE)|139)!", ..CHILD },
    // Python's `subprocess`.
    Format { header: r"Command '.*' died with <Signals\.(SIG\w+): \d+>\.$", ..CHILD },
    // supervisord, foreman, s6, nginx, Apache, PHP-FPM, Redis and the like.
    Format {
        header: concat!(
            r"^[^'\x22=]*\b(?i:process|child|worker|pid|exited:|stopped:|command|saving|rewrite)[^'\x22=]*",
            r"(?:(?:terminated|killed|exited|crashed|died) (?:by|on|with|due to)|exit) ",
            r"((?:signal )?SIG[A-Z]+|signal (?:Segmentation fault|\d+))",
        ),
        ..CHILD
    },
    Format { header: r"^terminated by (SIG[A-Z]+)", ..CHILD },
    // The exit status as Go, Rust, Python and Compose print it.
    Format {
        header: concat!(
            r"^(?:[^'\x22=]*[:(] ?)?signal: (segmentation fault|aborted|bus error|illegal instruction",
            r"|floating point exception|\d+)(?: \(SIG\w+\))?(?: \(core dumped\))?\)?$",
        ),
        ..CHILD
    },
    Format { header: r"^[^'\x22=]*\b(?:exit ?code|exited with code|returncode|rc)[ =]-(11)\b", ..CHILD },
    Format { header: r"^\S+ exited with code (13[2-69])\b", ..CHILD },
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

/// The frames of helpers that fail on behalf of their callers.
pub(super) const HELPER_FRAMES: &str =
    r"(?i)[.:](must|assert|require|verify|check(state|argument|notnull))\w*$";

/// The exceptions of the JVM that mean a mistake in the program. Servers end their threads with others by design.
pub(super) const JAVA_MISTAKES: &str = concat!(
    r"\b(AssertionError|StackOverflowError|NoSuch(Method|Field)Error|(NullPointer|\w*IndexOutOfBounds|ClassCast",
    r"|Arithmetic|ConcurrentModification|NoSuchElement|NegativeArraySize|Illegal(State|Argument|MonitorState)",
    r"|UnsupportedOperation|Buffer(Over|Under)flow)Exception)\b",
);

/// The frames that use a socket which ZooKeeper 3.8 clears when a follower loses its leader. That ends a thread which
/// was about to be stopped, in many trials.
pub(super) const CLEARED_SOCKET: &str =
    r"^org\.apache\.zookeeper\..*\.(SendAckRequestProcessor\.|Learner\.writePacket)";
