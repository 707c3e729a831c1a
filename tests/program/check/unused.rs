//! Parts of a file that a check could overlook, and histories in which there is nothing to check.

use crate::common::Store;

/// JSON lines of one process, from `f | fields of the invocation | type of the completion and its fields`.
fn events(operations: &[&str]) -> String {
    let lines = operations.iter().flat_map(|operation| {
        let [f, call, done] = operation.split(" | ").collect::<Vec<_>>()[..] else { panic!("{operation}") };
        let line = |rest: &str| {
            let (kind, fields) = rest
                .trim()
                .split_once(' ')
                .map_or((rest.trim(), String::new()), |(kind, fields)| (kind, format!(",{fields}")));
            format!("{{'process':0,'f':'{f}','type':'{kind}'{fields}}}\n").replace('\'', "\"")
        };
        [line(&format!("invoke {call}")), line(done)]
    });
    lines.collect()
}

#[track_caller]
fn expect(store: &Store, text: &str, flags: &str, code: i32, words: &str) {
    store.file("history.edn", text);
    let (status, printed) = store.run(&format!("check history.edn {flags}"));
    assert!(status == Some(code) && printed.contains(words), "{status:?}: {printed}\n{text}");
}

#[test]
fn a_note_says_which_number_stands_for_which_process_name() {
    let store = Store::new("process-names");
    let stale = super::STALE.replace(r#""process":2"#, r#""process":"reader""#);
    expect(&store, &stale, "", 1, r#""reader" is 2147483648"#);
}

#[test]
fn a_key_may_be_in_the_completion_alone() {
    let store = Store::new("late-keys");
    let with = |second: &str, read: &str| {
        let (second, read) = (format!("put | 'value':6 | {second}"), format!("get |  | ok {read}"));
        events(&["put | 'value':5 | ok 'key':1", &second, &read])
    };
    expect(&store, &with("ok 'key':2", "'key':1,'value':5"), "", 0, "2 keys");
    expect(&store, &with("ok 'key':2", "'key':1,'value':6"), "", 1, "key 1");
    expect(&store, &with("info", "'key':1,'value':6"), "", 2, "event 2, whose key is unknown");
}

#[test]
fn a_misnamed_field_is_named() {
    let store = Store::new("misnamed");
    let write = "write | 'value':5 | ok";
    for (operations, code, words) in [
        (["write | 'data':5 | ok", "read |  | ok 'data':7"], 2, "the unused field `data`"),
        (["write |  | ok", "read |  | ok"], 2, "no event has a `value`"),
        ([write, "read |  | ok 'got':5"], 2, "the unused field `got`"),
        (["write | 'value':5,'Key':1 | ok", "read | 'Key':2 | ok 'value':5"], 2, "the field `Key`"),
        ([write, "read | 'value':'x' | ok 'value':5"], 0, "the argument \"x\" of `read` (event 2)"),
        ([write, "read |  | ok 'value':5,'took':3"], 0, "does not use: `took`"),
        (["write | 'value':5,'host':1 | ok", "read | 'host':2 | ok 'host':2"], 1, "does not use: `host`"),
    ] {
        expect(&store, &events(&operations), "--model register", code, words);
    }
    expect(&store, &events(&["read | 'time':0.25 | ok"]), "", 254, "in \"time\" (nanoseconds), found 0.25");
}

#[test]
fn set_full_allows_stale_reads_but_no_loss() {
    let store = Store::new("set-full");
    let ending = |last: &str| {
        let last = format!("read |  | ok 'value':{last}");
        events(&["add | 'value':3 | ok", "add | 'value':4 | ok", "read |  | ok 'value':[4]", &last])
    };
    expect(&store, &ending("[3,4]"), "", 1, "use --model set-full");
    for flags in ["--model set-full", "--consistency eventual", "--model set --consistency eventual"] {
        expect(&store, &ending("[3,4]"), flags, 0, "1 appeared late");
        expect(&store, &ending("[4]"), flags, 1, "never seen again");
    }
    expect(&store, &ending("[4]"), "--model counter --consistency eventual", 254, "only to sets");
}

#[test]
fn a_maelstrom_store_is_checked_by_the_rules_of_its_run() {
    let store = Store::new("maelstrom-store");
    let ids = events(&["generate |  | ok 'value':1", "generate |  | fail"]);
    for (flags, code, words) in
        [("", 0, "1 of 2"), ("--availability total", 1, "requires all"), ("--availability 0.5", 0, "")]
    {
        store.file("jepsen.log", format!("Command line:\nlein run test -w unique-ids --bin x {flags}\n"));
        expect(&store, &ids, "", code, words);
    }
    store.file("jepsen.log", "Command line:\nlein run test -w lin-kv --bin x\n");
    let registers =
        events(&["write | 'value':1 | ok", "read |  | ok 'value':1", "cas | 'value':[1,2] | fail"]);
    expect(&store, &registers, "", 1, "no cas ever succeeded");
}

#[test]
fn logs_are_detected_and_unsupported_operations_are_called_so() {
    let store = Store::new("unsupported");
    let send = "send | 'value':[['send',2,9]] | ok 'value':[['send',2,[0,9]]]";
    let poll = "poll | 'value':[['poll']],'final?':true | ok 'value':[['poll',{'2':[[0,9]]}]]";
    expect(&store, &events(&[send, poll]), "", 0, "model kafka");
    let subscribe = "subscribe | 'value':[2] | ok";
    expect(&store, &events(&[send, subscribe]), "", 2, "before the final polls");
    expect(&store, &events(&[send, subscribe, "pause | 'value':[2] | ok"]), "", 254, "no operation `pause`");
    let predicate = "txn | 'value':[['rp','odd',null]] | ok 'value':[['rp','odd',{}]]";
    expect(&store, &events(&[predicate]), "", 254, "expected a predicate on integers");
}

#[test]
fn what_a_level_overlooks_is_said() {
    let store = Store::new("overlooked");
    let plume = "w(5,0,0,0)\nw(5,1,1,1)\nr(5,0,1,2)\n";
    expect(&store, plume, "--consistency serializable", 0, "strong-session-serializable checks it");
    expect(&store, plume, "--consistency strong-session-serializable", 1, "read as the initial state");
    expect(&store, "w(5,1,0,0)\nw(5,0,1,1)\nr(5,0,1,2)\n", "", 0, "in 3 transactions");
    let overwritten = "txn | 'value':[['w',1,6],['r',1,null]] | ok 'value':[['w',1,6],['r',1,5]]";
    let history = events(&["txn | 'value':[['w',1,5]] | ok 'value':[['w',1,5]]", overwritten]);
    expect(&store, &history, "--consistency read-uncommitted", 0, "may have interleaved");
}

#[test]
fn a_bare_false_is_a_refused_cas_in_porcupine() {
    let store = Store::new("bare-cas");
    let history = |swapped: bool| {
        format!(
            r#"[{{"Input":{{"f":"write","value":1}},"Call":0,"Return":1}},
                {{"Input":{{"f":"cas","from":7,"to":8}},"Call":2,"Output":{swapped},"Return":3}},
                {{"Input":{{"f":"read"}},"Call":4,"Output":1,"Return":5}}]"#
        )
    };
    expect(&store, &history(false), "", 0, "");
    expect(&store, &history(true), "", 1, "");
}
