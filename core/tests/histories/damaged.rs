//! Damaged files: the result is an exact error or a reported end, never a panic or a silent loss.

use crate::arbitrary::{self, for_all};
use crate::sample::scaled;
use elenchus_core::format::{Format, ReadError, edn, encoding, jsonl, read};
use elenchus_core::history::History;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

#[track_caller]
fn refuses(text: &str, line: usize, column: usize, what: &str) {
    refuses_bytes(text.as_bytes(), line, column, what);
}

#[track_caller]
fn refuses_bytes(bytes: &[u8], line: usize, column: usize, what: &str) {
    match read(bytes, None) {
        Ok(recording) => panic!("read {recording:?}"),
        Err(error) => assert_eq!(error, ReadError { line, column, what: what.into() }),
    }
}

const INVOKE: &str = r#"{"process":1,"type":"invoke","f":"read"}"#;
const OK: &str = r#"{"process":1,"type":"ok","f":"read","value":3}"#;

#[test]
fn errors_of_json_lines_have_a_position_and_what_was_expected() {
    let after = |line: &str| format!("{INVOKE}\n{line}\n{OK}\n");
    refuses(&after("{"), 2, 2, "expected a quoted key, found the end of the input");
    refuses(&after("nonsense"), 2, 1, "expected `{`, found `n`");
    refuses(&after(r#"{"process":1,}"#), 2, 14, "expected a quoted key, found `}`");
    refuses(&after(r#"{"process":1 "type":"ok"}"#), 2, 14, "expected `,` or `}`, found `\"`");
    refuses(&after(r#"{"process":01}"#), 2, 12, "expected a number without leading zeros");
    refuses(
        &after(r#"{"process":1.5}"#),
        2,
        12,
        "expected a process: a number below 4294967295 or \"nemesis\"",
    );
    refuses(
        &after(r#"{"process":4294967295}"#),
        2,
        12,
        "expected a process: a number below 4294967295 or \"nemesis\"",
    );
    refuses(
        &after(r#"{"f":"ä","time":-2}"#),
        2,
        17,
        "expected an integer from 0 to 18446744073709551615 in \"time\" (nanoseconds), found -2",
    );
    refuses(&after(r#"{"f":"x","f":"y"}"#), 2, 14, "duplicate key `f`");
    refuses(
        &after(r#"{"type":"okay"}"#),
        2,
        9,
        "expected \"invoke\", \"ok\", \"fail\" or \"info\", found \"okay\"",
    );
    refuses(&after(r#"{"type":"ok","f":"x"}"#), 2, 1, "this event has no \"process\"");
    refuses(&after(r#"{"value":[1,2}"#), 2, 14, "expected `,` or `]`, found `}`");
    refuses(
        &after(r#"{"value":"a\x"}"#),
        2,
        13,
        "expected one of the escapes \\\" \\\\ \\/ \\n \\r \\t \\b \\f \\uXXXX, found `x`",
    );
    refuses(&after(r#"{"value":"\ud800"}"#), 2, 13, "expected a character, found an unpaired surrogate");
    refuses(
        &after(r##"{"value":{"#edn":"(1"}}"##),
        2,
        10,
        "invalid EDN in \"#edn\", at byte 0: expected `)` to close this `(`, found the end of the input",
    );
    refuses(
        &after(r##"{"value":{"#edn":1}}"##),
        2,
        10,
        "expected \"#edn\" to be the only key, with a string value",
    );
    refuses(&after(&format!("{OK} x")), 2, 48, "expected the end of the line, found `x`");
    refuses_bytes(
        b"{\"f\":\"a\xffb\"}\n{}\n",
        1,
        8,
        "expected UTF-8, found byte 0xff: save the file as UTF-8",
    );
}

#[test]
fn a_missing_line_is_detected_by_its_index() {
    let lines = [
        r#"{"index":0,"process":1,"type":"invoke","f":"read"}"#,
        r#"{"index":2,"process":1,"type":"ok","f":"read"}"#,
    ];
    refuses(&lines.join("\n"), 2, 10, "expected index 1, found 2: a line was removed or inserted");
    let from_one = lines.join("\n").replace(":2", ":3").replace(":0", ":1");
    refuses(&from_one, 2, 10, "expected index 2, found 3: a line was removed or inserted");
    let beheaded = format!("{{\"elenchus\":\"history\",\"version\":1}}\n{}", lines[1]);
    refuses(&beheaded, 2, 10, "expected index 0, found 2: a line was removed or inserted");
}

#[test]
fn the_error_of_a_malformed_history_names_the_event() {
    refuses(
        &format!("{INVOKE}\n{INVOKE}\n"),
        2,
        1,
        "malformed history at event 1: process 1 invokes `read`, but its `read` from event 0 has not \
         completed",
    );
    refuses(
        OK,
        1,
        1,
        "malformed history at event 0: process 1 completes `read` with `ok`, but has no pending invocation",
    );
    refuses(
        &format!("{INVOKE}\n{}\n", OK.replace("read", "cas")),
        2,
        1,
        "malformed history at event 1: process 1 completes `cas`, but its pending invocation is `read` \
         from event 0",
    );
    refuses(
        "{:process 1 :type :invoke :f :r :key 1}\n  {:process 1 :type :ok :f :r :key 2}",
        2,
        3,
        "malformed history at event 1: process 1 completes `r` on key 2, but invoked it on key 1 in event 0",
    );
}

#[test]
fn a_header_of_a_newer_version_is_refused() {
    let newer = r#"{"elenchus":"history","version":2,"initial":{"new":"things"}}"#;
    refuses(
        &format!("{newer}\n{INVOKE}\n"),
        1,
        33,
        "expected a version from 1 to 1, found 2: the file was written by a newer version of elenchus",
    );
    refuses(
        newer,
        1,
        33,
        "expected a version from 1 to 1, found 2: the file was written by a newer version of elenchus",
    );
    refuses(
        "{\"elenchus\":\"verdicts\"}\n",
        1,
        13,
        "expected \"history\", found \"verdicts\": this is not a history",
    );
    refuses("{\"elenchus\":\"history\"}\n", 1, 1, "expected a \"version\" in the header");
    refuses(
        "{\"elenchus\":\"history\",\"version\":1,\"nodes\":[1]}\n",
        1,
        43,
        "expected a list of node names",
    );
}

#[test]
fn errors_of_edn_have_a_position_and_what_was_expected() {
    let inside = |text: &str| format!("[{{:process 1 :type :invoke :f :read}}\n {text}]\n");
    refuses(&inside("{:process 1"), 2, 13, "expected a value or `}`, found `]`");
    refuses(&inside("{:process}"), 2, 11, "expected a value for the key :process, found `}`");
    refuses(&inside("{:process 01}"), 2, 12, "expected a number, found `01`");
    refuses(
        &inside("{:process nil}"),
        2,
        12,
        "expected a process: a number below 4294967295 or a keyword, found nil",
    );
    refuses(
        &inside("{:type :okay}"),
        2,
        9,
        "expected the type to be :invoke, :ok, :fail or :info, found :okay",
    );
    refuses(&inside("{:type 1}"), 2, 9, "expected the type to be :invoke, :ok, :fail or :info, found 1");
    refuses(&inside("{:time -5}"), 2, 9, "expected a non-negative time in nanoseconds, found -5");
    refuses(&inside("{:type :ok :f :x}"), 2, 2, "this event has no :process");
    refuses(&inside("{:f :x :f :y}"), 2, 12, "duplicate key `:f`");
    refuses(&inside("7"), 2, 2, "expected a map: `{`, found `7`");
    refuses(&inside("#foo{}"), 2, 2, "expected #jepsen.history.Op, found #foo");
    refuses(&inside("{:value \"äö"), 2, 10, "expected `\"` to close this string, found the end of the input");
    refuses(
        &inside("{:value \"ä\\q\"}"),
        2,
        13,
        "expected one of the escapes \\\" \\\\ \\n \\r \\t \\b \\f \\uXXXX, found `q`",
    );
    refuses(&inside("{:value \\foo}"), 2, 10, "expected a character, found `\\foo`");
    refuses(&inside("{:value ^a b}"), 2, 10, "expected a value, found `^`");
    refuses(&inside("{:value ##Nope}"), 2, 10, "expected `##NaN`, `##Inf` or `##-Inf`, found `##Nope`");
    refuses(
        &inside("{:value #elenchus/keyword 1}"),
        2,
        28,
        "expected a string or a vector after #elenchus/keyword, found `1`",
    );
    refuses("[{:process 1}", 1, 2, "this event has no :type");
    refuses("[\n", 1, 1, "expected `]` to close this `[`, found the end of the input");
    refuses("[] 1", 1, 4, "expected the end of the input after the vector of events, found `1`");
    refuses_bytes(b"[{:f \"a\n\xc3\"}]", 2, 1, "expected UTF-8, found byte 0xc3: save the file as UTF-8");
}

#[test]
fn nesting_too_deep_is_an_error_and_not_an_overflow() {
    let deep = |open: &str, close: &str| format!("{}{}", open.repeat(100_000), close.repeat(100_000));
    for (open, close) in [
        ("[", "]"),
        ("(", ")"),
        ("{", "}"),
        ("#{", "}"),
        ("#a ", "1"),
        ("#_ ", "1"),
        ("{1 ", "}"),
        ("#:a{:b ", "}"),
    ] {
        let error = edn::read_value(&deep(open, close)).expect_err(open);
        assert_eq!(error.what, "nested more than 512 levels deep", "{open}");
    }
    for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
        let line = format!("{{\"value\":{}}}\n{OK}\n", deep(open, close));
        assert_eq!(jsonl::read(line.as_bytes()).unwrap_err().what, "nested more than 512 levels deep");
    }
    let edn = format!(
        "{{\"value\":{}{{\"#edn\":\"{}\"}}{}}}\n{OK}\n",
        "[".repeat(300),
        deep("[", "]"),
        "]".repeat(300)
    );
    assert!(jsonl::read(edn.as_bytes()).unwrap_err().what.contains("nested more than 512 levels deep"));
    let fits = format!("{}1{}", "[".repeat(500), "]".repeat(500));
    assert_eq!(edn::read_value(&fits).unwrap().to_string(), fits);
}

#[test]
fn a_last_line_that_is_cut_off_at_any_byte_is_dropped_and_reported() {
    for_all(20, arbitrary::register_lines(12), |bytes| {
        let whole = jsonl::read(&bytes).unwrap();
        let last = bytes[..bytes.len() - 1].iter().rposition(|&byte| byte == b'\n').unwrap() + 1;
        for cut in last..=bytes.len() {
            let recording =
                jsonl::read(&bytes[..cut]).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
            assert_eq!(recording.header, whole.header);
            // A line that lacks only its newline is complete.
            let kept = cut + 1 >= bytes.len();
            assert_eq!(recording.history.len(), if kept { 12 } else { 11 });
            let message = recording
                .torn
                .is_some_and(|torn| torn.starts_with("the last line (13) is truncated and was dropped"));
            assert_eq!(message, !kept && cut > last, "cut at {cut}");
        }
    });
}

#[test]
fn a_header_that_is_cut_off_at_any_byte_leaves_an_empty_history() {
    for_all(20, arbitrary::register_lines(0), |bytes| {
        for cut in 1..bytes.len() - 1 {
            let recording =
                jsonl::read(&bytes[..cut]).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
            assert!(recording.header.is_none() && recording.history.is_empty());
            assert!(recording.torn.is_some(), "cut at {cut}");
        }
    });
}

#[test]
fn a_line_of_edn_that_is_cut_off_at_any_byte_is_dropped_and_reported() {
    for_all(20, arbitrary::register_lines(12), |lines| {
        let mut bytes = Vec::new();
        edn::write_history(&mut bytes, &jsonl::read(&lines).unwrap().history);
        let last = bytes[..bytes.len() - 1].iter().rposition(|&byte| byte == b'\n').unwrap() + 1;
        for cut in last..=bytes.len() {
            let recording =
                edn::read_lines(&bytes[..cut]).unwrap_or_else(|error| panic!("cut at {cut}: {error}"));
            let kept = cut + 1 >= bytes.len();
            assert_eq!(recording.history.len(), if kept { 12 } else { 11 });
            assert_eq!(recording.torn.is_some(), !kept && cut > last, "cut at {cut}");
        }
    });
    let error = edn::read_lines(b"{:process 1 :type :invoke :f :r}\n{:proc\n{}\n").unwrap_err();
    assert_eq!(error.to_string(), "line 2, column 7: expected a value, found the end of the input");
    let error = edn::read_lines(b"{:process 1 :type :invoke\n:f :r}\n").unwrap_err();
    assert_eq!(error.line, 1);
    let error = edn::read_lines(b"{:process 1 :type :ok :f :r}\n").unwrap_err();
    assert!(error.what.contains("has no pending invocation"), "{error}");
}

#[test]
fn only_a_line_without_a_line_end_is_cut_off() {
    let cut = format!("{INVOKE}\n{{\"proc");
    for zeros in ["", "\0\0\0\0"] {
        let torn = jsonl::read(format!("{cut}{zeros}").as_bytes()).unwrap();
        assert_eq!(torn.history.len(), 1);
        let shown = format!("{{\"proc{}", "\u{fffd}".repeat(zeros.len()));
        let message =
            format!("the last line (2) is truncated and was dropped: there is no newline after `{shown}`");
        assert_eq!(torn.torn, Some(message));
    }
    refuses(&format!("{cut}\n"), 2, 7, "expected `\"` at the end of a string, found the end of the input");
    refuses(&format!("{cut}\0\0\n\n"), 2, 7, "expected `\"` at the end of a string, found byte 0x00");
    // These lines are complete, with a line end or without.
    for end in ["", "\n", "\n\n"] {
        let refuses = |line: &str, column, what| refuses(&format!("{INVOKE}\n{line}{end}"), 2, column, what);
        refuses(r#"{"process":1,"type":"ok","f":"read","value":7,}"#, 47, "expected a quoted key, found `}`");
        refuses("garbage", 1, "expected `{`, found `g`");
        refuses(
            r#"{"process":2,"type":"ok","f":"x"}"#,
            1,
            "malformed history at event 1: process 2 completes `x` with `ok`, but has no pending invocation",
        );
        refuses(
            r#"{"process":2,"type":"sleep"}"#,
            21,
            "expected \"invoke\", \"ok\", \"fail\" or \"info\", found \"sleep\"",
        );
    }
}

/// Histories of three events in every format, of which a cut of the last line leaves two.
fn logs() -> [(Format, String); 5] {
    let edn = "{:process 1 :type :invoke :f :read}\n{:process 1 :type :ok :f :read :value 12}\n";
    let last = "{:process 1 :type :invoke :f :cas :value [12 \"a]\"]}";
    let array = format!("[{INVOKE},\n{},\n{}]", OK, INVOKE.replace("read", "cas"));
    [
        (Format::Edn, format!("{edn}{last}")),
        (Format::Edn, format!("({edn}#jepsen.history.Op{last}")),
        (Format::EdnLines, format!("{edn}{last}")),
        (Format::Jsonl, array.trim_end_matches(']').to_owned()),
        (Format::JepsenLog, "1\t:invoke\t:read\tnil\n1\t:ok\t:read\t12\n1\t:invoke\t:write\t345".to_owned()),
    ]
}

#[test]
fn the_last_line_of_every_format_can_be_cut_off_at_any_byte() {
    for (format, log) in logs() {
        let last = log.rfind('\n').unwrap() + 1;
        for cut in last + 1..log.len() {
            let text = &log[..cut];
            let recording =
                read(text.as_bytes(), Some(format)).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(recording.history.len(), 2, "{text}");
            let message = recording.torn.or(recording.complaints.first().cloned());
            assert!(message.is_some(), "{text}");
        }
    }
}

#[test]
fn a_log_that_ends_in_a_number_may_lack_its_last_digits() {
    let log = "0\t:invoke\t:write\t12\n0\t:ok\t:write\t12\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1";
    let recording = read(log.as_bytes(), None).unwrap();
    assert_eq!((recording.history.len(), recording.history.partner(2)), (3, None));
    assert_eq!(
        recording.torn.unwrap(),
        "the last line (4) is truncated and was dropped: there is no newline after `1\t:ok\t:read\t1`"
    );
    let whole = read(format!("{log}\n").as_bytes(), None).unwrap();
    assert_eq!((whole.history.len(), whole.torn), (4, None));
}

#[test]
fn an_event_without_an_end_does_not_hide_those_after_it() {
    let open =
        "{:process 1 :type :invoke :f :read :value nil\n{:process 2 :type :invoke :f :read}\n{:process 3}";
    assert_eq!(read(open.as_bytes(), None).unwrap_err().line, 1);
    let pretty = "{\n  \"process\": 1,\n  \"type\": \"invoke\"";
    refuses(pretty, 3, 19, "expected `,` or `}`, found the end of the input");
}

#[test]
fn readers_never_panic_on_damaged_files() {
    let written = |write: fn(&mut Vec<u8>, &History)| {
        arbitrary::history(6).prop_map(move |history| {
            let mut bytes = Vec::new();
            write(&mut bytes, &history);
            bytes
        })
    };
    let file = prop_oneof![
        Just(Vec::from(LOG)),
        Just(Vec::from(PORCUPINE)),
        written(edn::write_history),
        written(|bytes, history| history.events().for_each(|event| jsonl::write_event(bytes, &event))),
    ];
    let damage = (0..5, any::<Index>(), any::<u8>(), select(b"{}[]()\"\\#:;,_ \n"));
    for_all(scaled(6_000), (file, vec(damage, 1..=4)), |(mut bytes, damages)| {
        for (kind, at, byte, punctuation) in damages {
            let at = at.index(bytes.len() + 1);
            match kind {
                0 => bytes.truncate(at),
                1 => bytes.insert(at, byte),
                2 => bytes.insert(at, punctuation),
                _ if at == bytes.len() => {}
                3 => bytes[at] ^= 1 << (byte % 8),
                _ => drop(bytes.drain(at..bytes.len().min(at + 5))),
            }
        }
        for format in Format::ALL.map(Some).into_iter().chain([None]) {
            if let Ok(recording) = read(&bytes, format) {
                // A history that could be read can be written and read again.
                let mut again = Vec::new();
                edn::write_history(&mut again, &recording.history);
                assert_eq!(edn::read(&again).map(|read| read.history), Ok(recording.history));
            }
        }
    });
}

#[test]
fn readers_never_panic_on_random_bytes() {
    // Mostly bytes that have a meaning in some format, and sometimes others.
    const WORDS: [&[u8]; 22] = [
        b"{",
        b"}",
        b"[",
        b"]",
        b"(",
        b")",
        b"\"",
        b"\\",
        b"#",
        b":",
        b",",
        b";",
        b"\n",
        b" ",
        b"\"f\":",
        b":f ",
        b":process 1 ",
        b":type :invoke ",
        b"\"Call\":1",
        b"\"Input\":{",
        b"0\t:invoke\t:read\tnil",
        b"-9e99",
    ];
    let piece = prop_oneof![
        7 => select(&WORDS).prop_map(<[u8]>::to_vec),
        1 => any::<u8>().prop_map(|byte| vec![byte]),
    ];
    for_all(scaled(20_000), vec(piece, 0..30), |pieces| {
        let bytes = pieces.concat();
        for format in Format::ALL.map(Some).into_iter().chain([None]) {
            if let Err(error) = read(&bytes, format) {
                let text = encoding::decode(&bytes).unwrap_or_default();
                let lines = 1 + text.iter().filter(|byte| **byte == b'\n').count();
                assert!((1..=lines).contains(&error.line) && error.column > 0, "{error} in {bytes:?}");
            }
        }
    });
}

const PORCUPINE: &str = r#"[{"ClientId":0,"Input":{"f":"cas","key":"x","from":1,"to":2},"Call":1,"Output":{"ok":false,"saw":3},"Return":5},
    {"ClientId":1,"Input":{"f":"write","key":"x","value":[1,{}]},"Call":2,"Output":{"error":"timeout"},"Return":9},
    {"ClientId":0,"Input":{"f":"read","key":"x"},"Call":5,"Output":null}]"#;

const LOG: &str = "INFO  jepsen.core - starting\n\
    INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\n\
    INFO  jepsen.util - 1   :invoke :read   nil\n\
    INFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\
    INFO  jepsen.util - 0\t:info\t:cas\t:timed-out\n\
    INFO  jepsen.util - 1\t:ok\t:read\t3\n";

#[test]
fn a_jepsen_log_is_read_line_by_line() {
    let recording = read(LOG.as_bytes(), None).unwrap();
    assert_eq!(recording.complaints, ["skipped lines without an event: 1"]);
    let history = recording.history;
    assert_eq!(history.len(), 5);
    assert_eq!((history.partner(0), history.partner(1)), (Some(3), Some(4)));
    assert_eq!(history.event(3).error.unwrap().to_string(), ":timed-out");
    assert!(history.event(2).process.is_nemesis());
    let doubtful = read(format!("{LOG}worker-2\t:invoke\t:read\tnil\n").as_bytes(), None).unwrap();
    assert_eq!(
        doubtful.complaints[1],
        "skipped lines that may be events (a type but no process): 1, starting at line 7"
    );
    let printed = "1\t:invoke\t:read\tnil\n1\t:info\t:read\tnil\tindeterminate: timeout (5 s)\n";
    let history = read(printed.as_bytes(), None).unwrap().history;
    assert_eq!(history.event(1).error.unwrap().as_text(), Some("indeterminate: timeout (5 s)"));
    refuses("hello\nworld\n", 1, 1, "unknown history format: no line contains an event");
    refuses(
        "// exported\n{\"process\":1}\n",
        1,
        1,
        "unknown history format: no line contains an event; if JSON or EDN begins at line 2, remove the \
         text before it",
    );
    refuses(
        "a - 1\t:invoke\t:read\t(\n",
        1,
        21,
        "expected `)` to close this `(`, found the end of the input",
    );
}

#[test]
fn errors_after_a_carriage_return_have_their_line() {
    let error = |bytes: &[u8]| read(bytes, Some(Format::PorcupineJson)).expect_err("no history").line;
    assert_eq!(error(b"\r\r[1]"), 3);
    assert_eq!(error(b"[1]"), 1);
}
