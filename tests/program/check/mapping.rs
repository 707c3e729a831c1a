//! Files in other people's words: `--map`, what a file leaves open, and the advice when it is refused.

use crate::common::Store;

/// EDN from lines such as `0 ok read 5`. Without a type, as in `0 read nil → 5`, a line has both events.
fn edn(lines: &str) -> String {
    let event =
        |process, kind, f, value| format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
    let mut text = String::new();
    for line in lines.split(';') {
        let (process, rest) = line.trim().split_once(' ').unwrap();
        let (word, rest) = rest.split_once(' ').unwrap();
        if ["invoke", "ok", "fail", "info"].contains(&word) {
            let (f, value) = rest.split_once(' ').unwrap();
            text += &event(process, word, f, value);
        } else {
            let (argument, result) = rest.split_once('→').unwrap_or((rest, rest));
            text += &(event(process, "invoke", word, argument) + &event(process, "ok", word, result));
        }
    }
    text.replace('\'', "\"")
}

/// Porcupine's operations, one after the other, each as `fields of the input → fields of the output`.
fn go(operations: &str) -> String {
    let operation = |(at, operation): (usize, &str)| {
        let (input, output) = operation.split_once('→').unwrap();
        let (call, end) = (10 * at, 10 * at + 5);
        format!("{{'ClientId':0,'Input':{{{input}}},'Call':{call},'Output':{{{output}}},'Return':{end}}}\n")
    };
    operations.split(';').enumerate().map(operation).collect::<String>().replace('\'', "\"")
}

#[track_caller]
fn expect(store: &Store, text: &str, flags: &str, code: i32, words: &str) -> String {
    store.file("history", text);
    let (status, printed) = store.run(format!("check history {flags}").trim());
    assert!(status == Some(code) && printed.contains(words), "{flags}: {status:?}: {printed}\n{text}");
    printed
}

/// The flag that follows these words in a message.
fn flag_after(printed: &str, words: &str) -> String {
    let (_, rest) = printed.split_once(words).unwrap_or_else(|| panic!("no `{words}` in {printed}"));
    rest.split_whitespace().take(2).collect::<Vec<_>>().join(" ").trim_end_matches([';', ',']).into()
}

/// The file is `unknown`, and each flag that the verdict names gives the verdict that it promises.
#[track_caller]
fn expect_disagreement(store: &Store, text: &str) {
    let printed = expect(store, text, "", 2, "the verdict depends on");
    expect(store, text, &flag_after(&printed, "invalid with "), 1, "");
    expect(store, text, &flag_after(&printed, " valid with "), 0, "");
}

#[test]
fn recorded_results_are_checked_without_any_flag() {
    let store = Store::new("results");
    let increments =
        |last| edn(&format!("0 increment nil → 1; 1 increment nil → 2; 2 increment nil → {last}"));
    expect(&store, &increments(3), "", 0, "increment:result=new");
    expect(&store, &increments(2), "", 1, "handed out twice");
    expect(&store, &increments(3), "--map increment:result=previous", 1, "");
    expect(&store, &increments(2), "--map increment:result=ignore", 0, "");
    expect(&store, &increments(3), "--map increment:result=token", 254, "expected one of new, previous");
    expect(&store, &edn("0 add 2 → 2; 1 add 3 → 5; 1 add 3 → 5"), "", 1, "model counter");
    let locks = |last| {
        edn(&format!("0 acquire nil → {{:fence 4}}; 0 release nil; 1 acquire nil → {{:fence {last}}}"))
    };
    expect(&store, &locks(5), "", 0, "acquire:result=token");
    expect(&store, &locks(3), "", 1, "token went backwards");
    expect_disagreement(&store, &edn("0 acquire nil → 9; 0 release nil; 1 acquire nil → 7"));
    let unchecked = edn("0 add 1 → 'id-7'; 1 read nil → [1]");
    expect(&store, &unchecked, "", 0, "; warning: the result \"id-7\" of `add` (event 1) is not checked");
}

#[test]
fn the_owner_of_a_lock_may_be_in_its_results() {
    let store = Store::new("late-owners");
    let first = "0 acquire 'r1' → {:client 'a' :fence 1}; 0 invoke release 'r2'; 0 info release 'r2'";
    let by = |client| edn(&format!("{first}; 2 release 'r3' → {{:client '{client}' :fence 0}}"));
    expect(&store, &by("a"), "--model fenced-mutex", 0, "linearizable\n");
    expect(&store, &by("b"), "--model fenced-mutex", 1, "");
    // No result says who timed out.
    let unseen = "0 invoke acquire nil; 0 info acquire nil; 2 release nil → {:client 'a'}";
    expect(&store, &edn(unseen), "--model owned-mutex", 0, "");
    let other =
        "0 invoke acquire nil; 0 info acquire nil; 1 invoke acquire nil; 1 fail acquire {:client 'b'}";
    let other = edn(&format!("{other}; 2 release nil → {{:client 'a'}}"));
    expect(&store, &other, "--model owned-mutex", 2, "event 0 has no owner");
    expect(&store, &edn(&format!("{unseen}; 2 release nil → {{:client 'a'}}")), "--model owned-mutex", 1, "");
}

#[test]
fn go_structs_are_read_in_every_plausible_way() {
    let store = Store::new("go-readings");
    let put = "'Op':'put','Key':'k','Value':'a' → 'Value':'','Ok':true";
    let get = |output: &str| format!("'Op':'get','Key':'k','Value':'' → {output}");
    let missing = get("'Value':'','Ok':false");
    let found = get("'Value':'a','Ok':true");
    expect(&store, &go(&format!("{missing}; {put}; {found}")), "", 0, "the same either way");
    expect_disagreement(&store, &go(&format!("{put}; {found}; {missing}")));
    expect(&store, &go(&format!("{put}; {missing}; {}", get("'Value':'z','Ok':true"))), "", 1, "");

    let failed = "'Op':'put','Key':'k','Value':'b' → 'Value':'','Ok':false";
    expect(&store, &go(&format!("{put}; {failed}; {found}")), "", 0, "");
    expect(&store, &go(&format!("{put}; {failed}; {}", get("'Value':'b','Ok':true"))), "", 1, "");
    expect_disagreement(&store, &go(&format!("{failed}; {}", get("'Value':'b','Ok':true"))));

    let no_key = get("'Value':'','Error':'ErrNoKey'");
    expect_disagreement(&store, &go(&format!("{put}; {found}; {no_key}")));
}

#[test]
fn a_field_that_go_leaves_unset_is_no_amount_and_no_value() {
    let store = Store::new("go-unset");
    let counted =
        |read: u8| go(&format!("'Op':'inc','Value':0 → 'Value':0; 'Op':'read','Value':0 → 'Value':{read}"));
    expect(&store, &counted(1), "", 0, "");
    expect(&store, &counted(0), "", 1, "");
    let swap = |new: u8, old: u8| format!("'Op':'put','Key':'k','Value':{new} → 'Value':{old}");
    expect(&store, &go(&[swap(5, 0), swap(6, 5), swap(7, 6)].join(";")), "", 0, "put:result=previous");
    let contains =
        |n: u8| go(&format!("'Op':'add','Value':1 → 'Ok':true; 'Op':'contains','Value':{n} → 'Ok':true"));
    expect(&store, &contains(1), "", 0, "");
    expect(&store, &contains(2), "", 1, "");
}

#[test]
fn a_verdict_says_what_it_took_for_an_acknowledgement_or_a_timeout() {
    let store = Store::new("assumed");
    let add = "'Op':'add','Value':1 → 'Value':1";
    for text in [
        edn("0 put 1; 0 delete nil → true; 0 delete nil → true; 0 put 2; 0 get nil → 2"),
        edn("0 add 7 → true; 0 add 7 → true; 0 read nil → [7]"),
        go(&format!("{add}; {add}; 'Op':'read' → 'Value':2")),
        go("'Op':'put','Key':'k','Value':'a' → ; 'Op':'get','Key':'k' → 'Value':'','Error':'gone'"),
    ] {
        let printed = expect(&store, &text, "", 0, "is not checked");
        expect(&store, &text, &flag_after(&printed, ", use "), 1, "");
    }
    let nil = edn("0 read nil → {0 10, 1 0}; 0 read nil → {0 10, 1 nil}");
    expect(&store, &nil, "--model bank", 0, "account 1 is nil");
}

#[test]
fn the_status_of_an_operation_is_part_of_the_suggestion() {
    let store = Store::new("status");
    let flat = |status: &str| {
        let lines = [("put", 1, "ok"), ("put", 2, status), ("get", 1, "ok")].into_iter().enumerate();
        let line = |(at, (op, value, status))| {
            format!(
                "{{'client':{at},'op':'{op}','key':'x','value':{value},'start':{at}0,'end':{at}5,'status':'{status}'}}\n"
            )
        };
        lines.map(|(at, fields)| line((at + 1, fields))).collect::<String>().replace('\'', "\"")
    };
    let flag = flag_after(&expect(&store, &flat("timeout"), "", 254, "status=error"), "fit with ");
    expect(&store, &flat("timeout"), &flag, 0, "");
    expect(&store, &flat("timeout"), &flag.replace("=error", "=type"), 0, "");
    expect(&store, &flat("success"), &flag, 1, "");
}

/// Records of whole operations, one after the other, from lines such as `get 'b' found`.
fn with_statuses(lines: &str) -> String {
    let record = |(line, at): (&str, u32)| {
        let [op, value, status] = Vec::from_iter(line.split_whitespace())[..] else { panic!("{line}") };
        format!("{{'op':'{op}','key':'x','value':{value},'status':'{status}','start':{at}0,'end':{at}5}}\n")
    };
    lines.split(';').zip(1..).map(record).collect::<String>().replace('\'', "\"")
}

#[test]
fn a_mapping_that_leaves_no_read_is_unknown() {
    let store = Store::new("no-read");
    let rules = "--map start=call,end=return,status=error";
    let history = |last: &str| with_statuses(&format!("put 'a' ok; put 'b' ok; {last}"));
    expect(&store, &history("get 'b' served"), rules, 2, "--map served=ok");
    expect(&store, &history("get 'b' timeout"), rules, 2, "no read is left");
    expect(&store, &history("get 'b' ok"), &format!("{rules},get=ignore"), 2, "`get` is ignored");
    let emptied = edn("0 write 1; 0 write 2; 0 read nil → {:seen 1}");
    expect(&store, &emptied, "--map seen=ignore", 2, "no `read` has a result");
    // One read that is left must not hide the others.
    expect_either(&store, &history("get 'b' ok; get 'a' served"), rules);
    expect(&store, &history("get 'b' ok; get 'b' served; get 'z' timeout"), rules, 0, "");
    expect(
        &store,
        &edn("0 acquire nil; 0 get-holder nil → 0; 0 release nil"),
        "--map get-holder=ignore",
        0,
        "",
    );
}

fn expect_either(store: &Store, text: &str, flags: &str) {
    let printed = expect(store, text, flags, 2, "the verdict depends on");
    expect(store, text, &format!("{flags} {}", flag_after(&printed, "invalid with ")), 1, "stale read");
}

#[test]
fn a_suggestion_checks_every_read_and_invents_no_violation() {
    let store = Store::new("tried");
    let statuses =
        |last: &str| with_statuses(&format!("get null miss; put 'a' stored; put 'b' stored; get {last} hit"));
    let tagged = |last: &str| {
        let records =
            [("get", "null", "'nil'".into()), ("set", "'a'", "'ok'".into()), ("set", "'b'", "'ok'".into())];
        let record = |((op, value, result), at): ((&str, &str, String), u32)| {
            format!(
                "{{'op':'{op}','value':{value},'beginMs':{at}0,'endMs':{at}5,'result':{{'type':{result}}}}}"
            )
        };
        let records = records.into_iter().chain([("get", "null", format!("'value','value':{last}"))]);
        let records = Vec::from_iter(records.zip(1..).map(record)).join(",\n");
        format!("{{'run':{{'name':'n','nodes':[{{'id':1}}]}},'history':[{records}]}}").replace('\'', "\"")
    };
    let triples =
        |last: &str| edn(&format!("0 write [7 'a']; 0 cas [7 'a' 'b']; 0 write [8 'c']; 0 read 7 → {last}"));
    let files: [&dyn Fn(&str) -> String; 3] = [&statuses, &tagged, &triples];
    for file in files {
        let flag = flag_after(&expect(&store, &file("'a'"), "", 254, ""), "fit with ");
        expect(&store, &file("'a'"), &flag, 1, "stale read");
        expect(&store, &file("'b'"), &flag, 0, "");
    }
    let flags = "--map beginMs=call,endMs=return,set=put,result=output,get:value=ok,nil=absent";
    expect(&store, &tagged("'a'"), flags, 1, "5 ms after");

    let printed = expect(&store, &edn("0 set 1; 0 double nil; 0 get nil → 2"), "", 2, "no model");
    assert!(!printed.contains("=ignore"), "{printed}");
    let printed = expect(&store, &statuses("'b'").replace(":10,", ":\"noon\","), "", 254, "mapping.md");
    assert!(!printed.contains("fit with"), "{printed}");
}

#[test]
fn a_history_may_be_inside_an_object() {
    let store = Store::new("wrapped");
    let events = |read: u32| {
        let write =
            "{'process':0,'type':'invoke','f':'write','value':1},{'process':0,'type':'ok','f':'write'},";
        let read = format!(
            "{{'process':0,'type':'invoke','f':'read'}},{{'process':0,'type':'ok','f':'read','value':{read}}}"
        );
        // A long file is read in blocks.
        format!("[{}{read}]", write.repeat(4_000)).replace('\'', "\"")
    };
    expect(&store, &format!("{{\"seed\":1,\"log\":{}}}", events(1)), "", 0, "the array \"log\"");
    expect(&store, &format!("{{\"seed\":1,\"log\":{}}}", events(2)), "", 1, "");
    expect(&store, &format!("{{\"a\":{},\"b\":{}}}", events(1), events(2)), "", 254, "may be the history");
}

#[test]
fn an_excerpt_is_not_told_to_ignore_its_operations() {
    let store = Store::new("excerpt");
    for first in ["1 ok read 3", "1 ok dequeue nil", "1 ok withdraw 3"] {
        let printed = expect(&store, &edn(&format!("{first}; 0 write 4")), "", 254, "an excerpt");
        assert!(!printed.contains("=ignore"), "{printed}");
    }
}

#[test]
fn a_report_takes_the_rules_that_its_verdict_names_and_keeps_them() {
    let store = Store::new("report-rules");
    let text =
        go("'Op':1,'Key':'k','Value':'a' → ; 'Op':2,'Key':'k','Value':'' → ; 'Op':0,'Key':'k' → 'Value':'a'");
    expect(&store, &text, "--report page", 2, "--map 2=delete");
    assert_eq!(store.run("check page --map 2=append").0, Some(0));
    assert_eq!(store.run("check page --map 2=delete --report page").0, Some(1));
    assert_eq!(store.run("check page").0, Some(1));
}

#[test]
fn numbered_functions_follow_from_their_fields() {
    let store = Store::new("go-numbers");
    let numbered = |operations: &[(u8, &str, &str)]| {
        let all = operations
            .iter()
            .map(|(op, input, output)| format!("'Op':{op},'Key':'k','Value':'{input}' → 'Value':'{output}'"));
        go(&all.collect::<Vec<_>>().join(";"))
    };
    expect(
        &store,
        &numbered(&[(0, "", ""), (1, "a", ""), (2, "b", ""), (0, "", "ab")]),
        "",
        0,
        "keys start as \"\"",
    );
    expect(&store, &numbered(&[(1, "a", ""), (2, "b", ""), (0, "", "a")]), "", 1, "");
    expect(&store, &numbered(&[(1, "a", ""), (0, "", "")]), "", 1, "");
    expect_disagreement(&store, &numbered(&[(1, "a", ""), (2, "", ""), (0, "", "a")]));
    expect_disagreement(&store, &numbered(&[(1, "a", ""), (2, "", ""), (0, "", "")]));
    expect(&store, &numbered(&[(0, "a", ""), (0, "b", ""), (1, "", "b")]), "", 0, "0 as put, 1 as get");
    expect(&store, &numbered(&[(0, "a", ""), (0, "b", ""), (1, "", "a")]), "", 1, "");
    let queue = |last: u8| {
        go(&format!(
            "'Op':'dequeue' → 'Value':0; 'Op':'enqueue','Value':4 → ; 'Op':'dequeue' → 'Value':{last}"
        ))
    };
    expect(&store, &queue(4), "", 0, "empty collection");
    expect(&store, &queue(0), "", 1, "");
}

#[test]
fn a_nil_get_in_edn_is_not_dropped_silently() {
    let store = Store::new("nil-gets");
    expect(&store, &edn("0 get nil; 0 put 1; 0 get nil → 1; 0 delete nil; 0 get nil"), "", 0, "");
    expect_disagreement(&store, &edn("0 put 1; 0 get nil → 1; 0 get nil"));
    expect_disagreement(&store, &edn("0 add 1; 0 read nil; 0 read nil → [1]"));
}

#[test]
fn the_suggested_mapping_makes_a_refused_file_fit() {
    let store = Store::new("advice");
    let structs = |last: &str| {
        go(&format!(
            "'Kind':'Set','Key':'k','Val':'a' → 'Val':'','Found':false,'Err':''; \
             'Kind':'Get','Key':'k','Val':'' → 'Val':'{last}','Found':true,'Err':''"
        ))
    };
    let events = |last: &str| {
        let lines = [("call", "store", "'a'"), ("return", "store", "'a'"), ("call", "load", "null")];
        let line = |(kind, f, value): (&str, &str, &str)| {
            format!("{{'client':0,'type':'{kind}','op':'{f}','val':{value}}}\n")
        };
        let text: String =
            lines.into_iter().chain([("return", "load", &*format!("'{last}'"))]).map(line).collect();
        text.replace('\'', "\"")
    };
    let flat = |last: &str| {
        format!(
            "{{\"client\":1,\"op\":\"put\",\"key\":\"k\",\"value\":\"a\",\"start\":1,\"end\":2}}\n\
             {{\"client\":2,\"op\":\"get\",\"key\":\"k\",\"value\":\"{last}\",\"start\":3,\"end\":4}}\n"
        )
    };
    let functions = |last: &str| edn(&format!("0 set 'a'; 0 ping nil; 0 get nil → '{last}'"));
    let files: [&dyn Fn(&str) -> String; 4] = [&structs, &events, &flat, &functions];
    for (file, code) in files.into_iter().zip([254, 254, 254, 2]) {
        let flag = flag_after(&expect(&store, &file("a"), "", code, ""), "fit with ");
        expect(&store, &file("a"), &flag, 0, "");
        expect(&store, &file("z"), &flag, 1, "");
    }
    expect(&store, &functions("a"), "--model register", 254, "fit with --map get=read,ping=ignore,set=write");
    expect(&store, &edn("0 book 1; 0 pay 1"), "", 2, "a table in FILE.toml");
}

#[test]
fn values_can_mean_absent_or_failed() {
    let store = Store::new("mapped-values");
    let history =
        |last: &str| edn(&format!("0 read nil → -1; 0 write 1; 0 write 2 → 'ERR'; 0 read nil → {last}"));
    let flags = "--map -1=absent --map ERR=failed";
    expect(&store, &history("1"), flags, 0, "");
    expect(&store, &history("2"), flags, 1, "");
    expect(&store, &history("-1"), flags, 1, "");
    expect(&store, &history("1"), &format!("{flags},sett=write"), 0, "--map sett=write has no effect");
    expect(&store, &history("1"), "--map write", 254, "expected THEIRS=OURS");
    let tuples = edn("0 put [7 1]; 0 get [7 nil] → [7 1]; 0 get [8 nil] → [8 -1]");
    expect(&store, &tuples, "--map -1=absent", 0, "2 keys");
}

#[test]
fn a_report_repeats_the_check_with_its_mapping_and_conventions() {
    let store = Store::new("mapped-report");
    let ambiguous =
        go("'Op':1,'Value':'a' → 'Value':''; 'Op':2,'Value':'' → 'Value':''; 'Op':0 → 'Value':''");
    let counts = edn("0 info start nil; 0 ping nil; 0 incr nil → 1; 0 incr nil → 2");
    for (number, (text, flags, code)) in [
        (&ambiguous, "", 2),
        (&ambiguous, "--map 2=delete", 0),
        (&counts, "--map ping=ignore,incr=inc,incr:result=previous", 1),
    ]
    .into_iter()
    .enumerate()
    {
        expect(&store, text, &format!("--report page{number} {flags}"), code, "index.html");
        let (status, printed) = store.run(&format!("check page{number}"));
        assert_eq!(status, Some(code), "{flags}: {printed}");
    }
}

#[test]
fn markers_are_skipped_and_final_reads_are_checked() {
    let store = Store::new("markers");
    let marked = |last: u8| edn(&format!("1 info start-capture nil; 0 write 4; 1 final-read nil → {last}"));
    expect(&store, &marked(4), "", 0, "warning: skipped `info` events");
    expect(&store, &marked(5), "", 1, "");
    expect(&store, &edn("0 write 4; 1 info write 5; 0 read nil → 5"), "", 2, "which has no invocation");
    expect(&store, &edn("0 write 4; 1 ok checkpoint nil"), "", 254, "--map checkpoint=ignore");
    expect(&store, &edn("0 add 2; 0 add 4; 1 final-read nil → 4"), "--model counter", 1, "at least 6");
}

#[test]
fn files_without_a_history_say_what_they_are() {
    let store = Store::new("no-history");
    for run in ["stopped", "whole"] {
        std::fs::create_dir_all(store.0.join("runs/test").join(run)).unwrap();
    }
    store.file("runs/test/stopped/jepsen.log", "INFO [main] jepsen.core: Running test:\n{:name \"x\"}\n");
    store.file("runs/test/whole/history.edn", edn("0 write 1; 0 read nil → 1"));
    for flags in ["", " --model register"] {
        let (status, printed) = store.run(&format!("check runs{flags}"));
        let has_both =
            printed.contains("unknown: the run recorded no operations") && printed.contains(": valid");
        assert!(status == Some(2) && has_both, "{printed}");
    }
    expect(&store, "JEPSEN\0\0\0\u{1}{\n", "", 254, "check the run's history.edn");
    expect(&store, &go(" → "), "", 254, "exported fields");
    expect(&store, &go("'Op':'put','Value':1 → ; 'Op':'get' → "), "", 2, "exported fields");
}

#[test]
fn the_rules_of_kafka_depend_on_no_other_operation() {
    let store = Store::new("kafka-rules");
    let send = "0 send [[:send 3 50]] → [[:send 3 [0 50]]]";
    let last = "2 seek [3]; 2 poll [[:poll]] → [[:poll {3 [[0 50]]}]]";
    let failed_poll = "1 assign [3]; 1 invoke poll [[:poll]]; 1 fail poll [[:poll {3 [[4 50]]}]]";
    let last = edn(last).replace(":f :seek", ":f :assign :seek-to-beginning? true");
    for unrelated in ["", "; 5 subscribe [9]"] {
        expect(&store, &(edn(&format!("{send}; {failed_poll}{unrelated}")) + &last), "", 1, "duplicate");
        expect(&store, &(edn(&format!("0 send [[:send 3 50]]{unrelated}")) + &last), "--model kafka", 0, "");
    }
    expect(&store, &(edn(send) + &last), "--model maelstrom-kafka", 0, "polled in order");
    let own_message = "0 txn [[:send 2 30] [:poll]] → [[:send 2 [0 30]] [:poll {2 [[0 30]]}]]";
    expect(&store, &edn(own_message), "", 1, "precommitted read");
    expect(&store, &edn(&format!("{send}; {own_message}")), "", 1, "precommitted read");
}

#[test]
fn a_bank_may_omit_empty_accounts_or_read_lists() {
    let store = Store::new("banks");
    let bank = |first: &str, last: &str| {
        edn(&format!("0 read nil → {first}; 0 transfer {{:from 0 :to 1 :amount 4}}; 1 read nil → {last}"))
    };
    for flags in ["", "--initial 4", "--condition linearizable"] {
        expect(&store, &bank("{0 4}", "{1 4}"), flags, 0, "");
        expect(&store, &bank("{0 4}", "{1 3}"), flags, 1, "wrong total");
        expect(&store, &bank("{0 4}", "{2 4}"), flags, 1, "unknown account 2");
        expect(&store, &bank("[4 0]", "[0 4]"), flags, 0, "");
        expect(&store, &bank("[[0 4]]", "[{:id 1 :balance 4}]"), flags, 0, "");
        expect(&store, &bank("[4 0]", "[0 5]"), flags, 1, "wrong total");
    }
}

#[test]
fn a_linearizable_bank_has_no_stale_reads_or_overdrafts() {
    let store = Store::new("linearizable-bank");
    let flags = "--condition linearizable";
    let transfer = |from: u8, to: u8| format!("0 transfer {{:from {from} :to {to} :amount 4}}");
    let stale = edn(&format!("0 read nil → [5 5]; {}; 1 read nil → [5 5]", transfer(0, 1)));
    expect(&store, &stale, "", 0, "");
    expect(&store, &stale, flags, 1, "stale read");
    let timeout = "0 invoke transfer {:from 0 :to 1 :amount 4}; 0 info transfer nil";
    expect(
        &store,
        &edn(&format!("1 read nil → [5 5]; {timeout}; 1 read nil → [5 5]; 1 read nil → [1 9]")),
        flags,
        0,
        "",
    );
    let overdraft =
        edn(&format!("0 read nil → [0 5]; {}; {}; 1 read nil → [0 5]", transfer(0, 1), transfer(1, 0)));
    expect(&store, &overdraft, flags, 1, "");
    expect(&store, &overdraft, &format!("{flags} --negative-balances"), 0, "");
    let from_one = edn(&format!("0 read nil → [5 5]; {}; 1 read nil → [1 9]", transfer(1, 2)));
    expect(&store, &from_one, flags, 0, "account 1");
}
