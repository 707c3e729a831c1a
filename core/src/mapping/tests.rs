use super::*;
use crate::store::history_file::read_foreign;

/// Each event of a file as `kind f key value error`, after its translation.
fn translated(rules: &str, text: &str) -> Vec<String> {
    let mapping = Mapping::parse(&[rules]).expect("the rules are right");
    let text = text.replace('\'', "\"");
    let file = read_foreign(&mut text.as_bytes(), None, &mapping).expect("it can be read");
    let named = mapping.translate_names(&file.recording.history).expect("the names fit");
    let history = mapping.translate_values(&named).expect("the values fit");
    assert_eq!(mapping.unused().collect::<Vec<_>>(), [""; 0]);
    let shown = |value: Option<&Value>| value.map_or("-".into(), ToString::to_string);
    let lines = history.events().map(|event| {
        format!(
            "{} {} {} {} {}",
            event.kind.name(),
            event.f,
            shown(event.key),
            event.value,
            shown(event.error)
        )
    });
    lines.map(|line| line.replace('"', "'")).collect()
}

#[test]
fn commas_separate_rules_unless_they_belong_to_a_value() {
    assert_eq!(rule::split("a=b, c=d,"), ["a=b", "c=d"]);
    assert_eq!(rule::split(r#"[1, 2]=absent,"a=,b"=failed"#), ["[1, 2]=absent", r#""a=,b"=failed"#]);
    assert_eq!(rule::split("sorry, no=failed"), ["sorry, no=failed"]);
}

#[test]
fn a_wrong_rule_is_refused_with_the_right_form() {
    for (rules, words) in [
        ("set", "expected THEIRS=OURS"),
        ("", "expected THEIRS=OURS"),
        ("set=", "after `=`"),
        ("=write", "before `=`"),
        ("result=previous", "add:result=previous"),
        ("add:result=old", "previous, new, size"),
        ("get:Ok=found", "expected a field"),
        ("set=write,set=put", "contradicts `set=write`"),
    ] {
        let error = Mapping::parse(&[rules]).expect_err(rules).to_string();
        assert!(error.contains(words), "{rules}: {error}");
    }
}

#[test]
fn events_may_have_other_names_for_all_their_parts() {
    let text = "{'thread':0,'phase':'begin','type':'SET','cell':'x','arg':1,'result':null,'time':'noon'}
                {'thread':0,'phase':'end','type':'SET','cell':'x','arg':1,'result':null,'time':'noon'}
                {'thread':0,'phase':'begin','type':7,'cell':'x'}
                {'thread':0,'phase':'end','type':7,'cell':'x','result':0,'found':false}";
    let rules = "thread=process,phase=type,type=f,begin=invoke,end=ok,cell=key,arg=input,result=output,found=exists,\
                 time=ignore,set=write,7=read";
    let expected =
        ["invoke write 'x' 1 -", "ok write 'x' nil -", "invoke read 'x' nil -", "ok read 'x' nil -"];
    assert_eq!(translated(rules, text), expected);
}

#[test]
fn the_entries_of_a_value_can_be_fields() {
    let text = "{:process 0 :type :invoke :f :swap :value {:k 1 :old 2 :new 3}}
                {:process 0 :type :ok :f :swap :value {:k 1 :old 2 :new 3 :applied false}}
                {:process 0 :type :invoke :f :read :value {:k 1}}
                {:process 0 :type :ok :f :read :value {:k 1 :v 5}}";
    let expected =
        ["invoke cas 1 [2 3] -", "fail cas 1 [2 3] ['refused']", "invoke read 1 nil -", "ok read 1 5 -"];
    assert_eq!(translated("swap=cas,k=key,v=value,old=from,new=to,applied=ok", text), expected);
}

#[test]
fn results_and_errors_can_stand_for_outcomes() {
    let end = |rules: &str, f: &str, value: &str, end: &str| {
        let text =
            format!("{{:process 0 :type :invoke :f :{f} :value {value}}} {{:process 0 :f :{f} {end}}}");
        translated(rules, &text).join(", ")
    };
    assert_eq!(
        end("-1=absent", "read", "nil", ":type :ok :value -1"),
        "invoke read - nil -, ok read - nil -"
    );
    assert_eq!(end("=absent", "put", "''", ":type :ok :value ''"), "invoke put - nil -, ok put - nil -");
    assert_eq!(end("0=absent", "cas", "[0 1]", ":type :ok"), "invoke cas - [nil 1] -, ok cas - nil -");
    for (rules, f, completion, expected) in [
        ("ERR=failed", "write", ":type :ok :value 'ERR'", "fail write - 1 'ERR'"),
        ("write:false=refused", "write", ":type :ok :value false", "fail write - 1 ['refused']"),
        (
            "timeout=indeterminate",
            "write",
            ":type :fail :error [:timeout 3]",
            "info write - 1 '[:timeout 3]'",
        ),
        ("not found=absent", "get", ":type :fail :error 'not found'", "ok get - nil -"),
        ("gone=absent", "delete", ":type :info :error :gone", "ok delete - false -"),
        ("gone=absent", "cas", ":type :info :error :gone", "fail cas - 1 ['refused' nil]"),
    ] {
        let lines = end(rules, f, "1", completion);
        assert!(lines.ends_with(expected), "{rules}: {lines}");
    }
}

#[test]
fn markers_and_ignored_operations_keep_their_positions() {
    let text = "{:process 0 :type :info :f :start-capture}
                {:process 0 :type :invoke :f :ping}
                {:process 0 :type :invoke :f :write :value 1}
                {:process 0 :type :info :f :checkpoint}
                {:process 0 :type :info :f :write :value 1}";
    let expected = [
        "info marker - 'start-capture' -",
        "info ignored - 'ping' -",
        "invoke write - 1 -",
        "info marker - 'checkpoint' -",
        "info write - 1 -",
    ];
    assert_eq!(translated("ping=ignore", text), expected);
    assert!(crate::format::read(text.as_bytes(), None).is_err(), "a trial's history has no markers");
}

#[test]
fn go_structs_may_have_other_names() {
    let text = "[{'Input':{'Kind':'Set','Name':'x','Val':'a','Trace':1},'Call':1,'Output':{'Val':'','Err':''},'Return':2},
                 {'Input':{'Kind':3,'Name':'x','Val':''},'Call':3,'Output':{'Found':true,'Err':'OK'},'Return':4},
                 {'Input':{'Kind':'Get','Name':'x'},'Call':5,'Output':{'Val':'','Err':'no key'},'Return':6}]";
    let rules =
        "Kind=f,Name=key,Val=value,Trace=ignore,Found=exists,Err=error,set=put,3=delete,no key=absent";
    let expected = [
        "invoke put 'x' 'a' -",
        "ok put 'x' nil -",
        "invoke delete 'x' '' -",
        "ok delete 'x' true -",
        "invoke get 'x' nil -",
        "ok get 'x' nil -",
    ];
    assert_eq!(translated(rules, text), expected);
}

#[test]
fn an_operation_may_have_its_fields_beside_its_times() {
    let text = "{'client':1,'op':'put','key':'x','value':5,'start':1,'end':2,'ok':true}
                {'client':2,'op':'get','key':'x','value':5,'start':3,'end':4,'ok':true}";
    let expected = ["invoke put 'x' 5 -", "ok put 'x' nil -", "invoke get 'x' nil -", "ok get 'x' 5 -"];
    assert_eq!(translated("client=process,start=call,end=return", text), expected);
}
