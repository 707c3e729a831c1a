use super::*;
use crate::files::CollectedLogs;
use flate2::{Compression, write::GzEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use std::fs;
use std::io::Write;
use tempfile::TempDir;

/// A trial directory whose only node has these logs.
fn trial(logs: &[(&str, &[u8])]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir_all(folder.path().join("logs/n1")).unwrap();
    for (name, content) in logs {
        let path = folder.path().join("logs/n1").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    CollectedLogs::write(folder.path(), Vec::new());
    folder
}

fn checked(folder: &TempDir, pattern: &str) -> Verdict {
    check(folder.path(), &LogFiles::of(folder.path(), &NodeId::numbered(1)), &[pattern.into()], Duration::MAX)
}

/// The number of the first line of this log that matches.
#[track_caller]
fn line_of(pattern: &str, log: &[u8]) -> Option<u64> {
    let verdict = checked(&trial(&[("output.log", log)]), pattern);
    assert_ne!(verdict.validity, Validity::Unknown, "{}", verdict.why);
    verdict.figures["first_matches"][0]["line"].as_u64()
}

#[track_caller]
fn assert_unknown(verdict: Verdict, reason: &str) {
    assert!(verdict.validity == Validity::Unknown && verdict.why.contains(reason), "{verdict:?}");
}

#[test]
fn a_match_names_node_file_and_line() {
    let logs: [(&str, &[u8]); 3] = [
        ("client.log", b"panic: ours"),
        ("output.log", b"fine\n"),
        ("pd/log/pd.log", b"fine\npanic: `x` is nil\npanic: again"),
    ];
    let verdict = checked(&trial(&logs), "^panic:");
    let sentence = "n1 logged `panic: 'x' is nil` at logs/n1/pd/log/pd.log:2, which matches `^panic:`";
    assert_eq!((verdict.validity, verdict.why), (Validity::Invalid, format!("{sentence} (and 1 more)")));
    assert_eq!(verdict.anomalies.iter().map(|anomaly| &anomaly.sentence).collect::<Vec<_>>(), [sentence]);
    assert_eq!(checked(&trial(&logs), "ours").validity, Validity::Valid);
}

#[test]
fn line_endings_and_invalid_utf8_hide_no_match() {
    assert_eq!(line_of("failed$", b"a\r\nit failed\r\n"), Some(2));
    assert_eq!(line_of(r"\bassert.*failed", b"\xff\nassert \xff\xfe\0 failed"), Some(2));
    assert_eq!(line_of(r"a\sb", b"a\nb\n"), None);
}

#[test]
fn escape_sequences_hide_no_match() {
    let log = b"\x1b[32mINFO\x1b[0m no FATALITY\n\x1b]0;open\n\x1b[1;38;5;9mFATAL\x1b(B\x1b[m: \x1b]8;;file:a\x1b\\wal\x1b]8;;\x07\r\n";
    assert_eq!(line_of(r"\bFATAL\b", log), Some(3));
    assert_eq!(line_of("^FATAL: wal$", log), Some(3));
    assert_eq!(line_of(r"\x1b\[1;38", log), Some(3), "a pattern may still look for a colour");
    assert_eq!(line_of("^INFO FATAL", log), None);
    let split = format!("{} \x1b[31mFATAL", "x".repeat(PIECE_MAX - 3));
    assert_eq!(line_of("x FATAL", split.as_bytes()), Some(1));
}

#[test]
fn a_long_line_matches_as_a_whole() {
    let line = |end: &str| format!("first\nbegin{}{end}", "x".repeat(PIECE_MAX - 6)).into_bytes();
    assert_eq!(line_of("^beginx+panic$", &line("panic\r\nlast")), Some(2));
    assert_eq!(line_of("xé$", &line("é")), Some(2));
    assert_eq!(line_of("x$", &line("\r\n")), Some(2));
    assert_eq!(line_of("^anic|p$", &line("panic\n")), None);
    assert_eq!(line_of("^last", &line("panic\nlast")), Some(3));
    assert_unknown(checked(&trial(&[("output.log", &line("é panic"))]), r"\bpanic"), "line 2 is longer than");
    assert_eq!(line_of(r"(?-u:\b)panic", &line("é panic")), Some(2));
}

#[test]
fn a_long_line_is_shown_around_its_match() {
    let line = format!("{0}panic{0}", "é".repeat(500));
    assert_eq!(excerpt(&line, 1005), format!("…{}panic{}…", "é".repeat(75), "é".repeat(70)));
}

#[test]
fn compressed_logs_are_searched_to_their_end_or_unknown() {
    let gzip = |text: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    };
    let zstd = |text: &[u8]| compress_to_vec(text, CompressionLevel::Fastest);
    for log in [[gzip(b"fine\n"), gzip(b"panic\n")].concat(), [zstd(b"fine\n"), zstd(b"panic\n")].concat()] {
        assert_eq!(line_of("^panic$", &log), Some(2));
        assert_unknown(checked(&trial(&[("log.1", &log[..log.len() - 6])]), "other"), "logs/n1/log.1");
    }
    assert_unknown(checked(&trial(&[("log.1.xz", b"\xfd7zXZ\0")]), "panic"), "xz compression");
}

#[test]
fn what_was_not_searched_is_unknown() {
    assert_unknown(checked(&trial(&[("client.log", b"fine")]), "panic"), "n1 has no log");
    assert_unknown(checked(&trial(&[("output.log", b"")]), "panic"), "all logs are empty");
    let folder = trial(&[("output.log", b"fine")]);
    let late = check(
        folder.path(),
        &LogFiles::of(folder.path(), &NodeId::numbered(1)),
        &["panic".into()],
        Duration::ZERO,
    );
    assert_unknown(late, "check-timeout");
    CollectedLogs::write(folder.path(), vec!["n1: db.log is not kept".into()]);
    assert_unknown(checked(&folder, "panic"), "db.log");
    assert_eq!(checked(&folder, "fine").validity, Validity::Invalid);
    fs::remove_file(CollectedLogs::path(folder.path())).unwrap();
    assert_unknown(checked(&folder, "panic"), "were not collected");
}

#[test]
fn a_log_that_has_lost_its_end_is_not_taken_for_whole() {
    let validity = |log: &str, sizes: &[u64]| {
        let folder = trial(&[("output.log", log.as_bytes()), ("db.log", b"fine\n")]);
        // Releases up to 0.2.1 recorded only how the output grew.
        fs::write(CollectedLogs::path(folder.path()), r#"{"version": 1, "failures": []}"#).unwrap();
        let sizes = String::from_iter(sizes.iter().map(|size| format!("[1,\"n1\",{size}]\n")));
        fs::write(folder.path().join(elenchus_report::log_lines::LOG_SIZES), sizes).unwrap();
        checked(&folder, "panic").validity
    };
    assert_eq!(validity("fine\npa", &[5, 11]), Validity::Unknown);
    assert_eq!(validity("", &[11]), Validity::Unknown);
    assert_eq!(validity("fine\n", &[11]), Validity::Unknown);
    // The node wrote more after the last look; it emptied the file itself.
    assert_eq!(validity("fine\nmore", &[5]), Validity::Valid);
    assert_eq!(validity("fine", &[11, 4]), Validity::Valid);
    // Somebody has replaced a name.
    assert_eq!(validity(&("fine\n".repeat(200) + "at HOST\n"), &[1_012]), Validity::Valid);
}

#[test]
fn every_log_must_keep_the_size_that_it_had_when_it_was_collected() {
    let validity = |name: &str, change: &dyn Fn(&Path) -> std::io::Result<()>| {
        let folder = trial(&[("output.log", b"up\npanic\n"), ("db.log", b"up\npanic\n")]);
        CollectedLogs::write(folder.path(), Vec::new());
        change(&folder.path().join("logs/n1").join(name)).unwrap();
        checked(&folder, "fatal").validity
    };
    for name in ["output.log", "db.log"] {
        assert_eq!(validity(name, &|log| fs::write(log, "up\n")), Validity::Unknown, "{name}");
        assert_eq!(validity(name, &|log| fs::remove_file(log)), Validity::Unknown, "{name}");
        assert_eq!(validity(name, &|log| fs::write(log, "up\npanic\nlate\n")), Validity::Valid, "{name}");
    }
}

#[test]
fn a_pattern_that_matches_always_or_never_is_refused() {
    for (pattern, reason) in [
        ("(panic", "unclosed group"),
        ("panic|", "empty string"),
        (r"panic\n", "one line at a time"),
        ("\u{8}panic", "single quotes"),
        ("(a{1000}){1000}", "exceeds"),
    ] {
        let why = Pattern::new(pattern).err().unwrap_or_default();
        assert!(why.contains(reason), "{pattern}: {why}");
    }
}
