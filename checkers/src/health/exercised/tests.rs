use super::*;
use elenchus_core::event::{Event, Kind};
use elenchus_core::fault::{FaultAction, FaultId, Proof, Target};
use elenchus_core::plain::parse_json;
use elenchus_core::process::Process;
use elenchus_core::time::Time;
use elenchus_core::value::Value;
use elenchus_core::world::Note;
use serde_json::json;

/// Checks lines such as `0 ok write 7 1` (process, kind, f, key, value), `kill`, `restart` and `leader n1`.
fn check(lines: &str) -> Verdict {
    let proof = Ok(Proof { nodes: Vec::new(), links: Vec::new(), hit: true, text: String::new() });
    let id = FaultId(0);
    let kill = FaultAction::Kill { nodes: Target::Primaries }.into();
    let events = lines.split(';').flat_map(|line| {
        let entries = match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["kill"] => {
                vec![fault_log::encode_inject(id, &kill), fault_log::encode_injected(id, "kill", &proof)]
            }
            ["restart"] => {
                vec![fault_log::encode_heal(id, "kill"), fault_log::encode_healed(id, "kill", &proof)]
            }
            ["leader", node] => {
                vec![fault_log::encode_note(&Note { f: "leader", fields: vec![("node", node.into())] })]
            }
            [process, kind, f, key, value] => {
                return vec![Event {
                    time: Time::ZERO,
                    process: Process(process.parse().expect("a process")),
                    kind: Kind::named(kind).unwrap_or(Kind::Fail),
                    f: f.into(),
                    key: parse_json(key).ok(),
                    value: parse_json(value).expect("a value"),
                    error: (kind == "refused").then(|| Value::vector([Value::str("refused")])),
                    extra: Vec::new(),
                }];
            }
            _ => panic!("{line}"),
        };
        entries.into_iter().map(|entry| entry.into_event(Time::ZERO)).collect()
    });
    let rules = Exercised {
        expects_races: true,
        expects_deletes: true,
        expects_read_back: true,
        expects_failover: true,
        ..Exercised::default()
    };
    rules.check(&History::seal(events).expect("a history"), &Budget::unlimited()).expect("it is checked")
}

#[test]
fn a_trial_that_provoked_everything_has_no_warning() {
    let verdict = check(
        "leader n1; 0 invoke write 7 1; 1 invoke cas 7 [5,2]; 0 ok write 7 1; 1 refused cas 7 1; \
         0 invoke write 8 null; 0 ok write 8 null; kill; restart; leader n2; leader n2; \
         0 invoke read 7 null; 0 ok read 7 1; 0 invoke read 7 null; 0 ok read 7 1",
    );
    assert_eq!(
        verdict.why,
        "1 racing write, 1 refused condition, 1 delete, 1 write read back after a fault, 1 leader change"
    );
    assert!(!verdict.figures.contains_key("warnings"));
}

#[test]
fn near_misses_are_not_counted_and_each_is_a_warning() {
    let verdict = check(
        "0 invoke write 7 1; 1 invoke cas 8 [null,2]; 2 invoke write 7 9; 2 fail write 7 9; 0 ok write 7 1; \
         1 ok cas 8 [null,2]; 0 invoke write 9 null; 0 info write 9 null; kill; 1 invoke read 7 null; restart; \
         1 ok read 7 1; 1 invoke write 8 3; 1 ok write 8 3; 1 invoke read 8 null; 1 ok read 8 3",
    );
    assert_eq!(
        verdict.why,
        "0 racing writes, 0 refused conditions, 0 deletes, 0 writes read back after a fault"
    );
    assert_eq!(verdict.figures["warnings"].as_array().map(Vec::len), Some(4));
    assert_eq!((verdict.validity, &verdict.figures["leader_changes"]), (Validity::Valid, &json!(null)));
}

#[test]
fn operations_that_may_write_are_not_reported_as_no_races() {
    let verdict = check("0 invoke ship 7 1; 1 invoke ship 7 2; 0 ok ship 7 1; 1 ok ship 7 2");
    assert!(verdict.why.starts_with("racing writes not counted"), "{}", verdict.why);
}

#[test]
fn transactions_race_on_any_shared_key_and_read_back_list_elements() {
    let verdict = check(
        r#"0 invoke txn - [["append",1,1]]; 1 invoke txn - [["r",1,null],["append",2,1]];
           0 ok txn - [["append",1,1]]; 1 ok txn - [["r",1,[1]],["append",2,1]]; kill; restart;
           0 invoke txn - [["r",1,null],["r",2,null]]; 0 ok txn - [["r",1,[1]],["r",2,[]]]"#,
    );
    assert_eq!([&verdict.figures["racing_writes"], &verdict.figures["writes_read_back"]], [&json!(1); 2]);
}

#[test]
fn a_leader_that_outlasts_its_faults_is_a_warning() {
    let warns =
        |lines| figure::WARNINGS.of(&check(lines)).unwrap_or_default().concat().contains("never replaced");
    assert!(warns("leader n1; kill; restart; leader n1"));
    assert!(!warns("leader n1; kill; leader n2; restart"));
    assert!(!warns("leader n1"));
}
