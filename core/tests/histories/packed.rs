//! Packed transactions have the values, and their files the errors, of unpacked ones.

use crate::arbitrary::for_all;
use crate::sample::size;
use elenchus_core::format::{self, jsonl};
use elenchus_core::history::History;
use elenchus_core::store::history_file;
use proptest::sample::select;
use std::cell::Cell;

const EDN: &str = r#"{:type :invoke, :f :txn, :process 0, :value [[:r 1 nil] [:append 1 2] [:r :x nil]]}
{:type :invoke, :f :txn, :process 1, :value [[:w "k" -1.5], [:r 1 nil] [:r 1 nil]]}
{:type :info, :f :kill, :process :nemesis, :value [[:r 1 nil]]}
{:type :ok, :f :txn, :process 0, :value [[:r 1 [1]] [:append 1 2] [:r :x []]]}
{:type :ok, :f :txn, :process 1, :value [[:w "k" -1.5] [:r 1 [1 2 3]] [:r 1 [1 3]]], :node "n1"}
{:type :invoke, :f :txn, :process 0, :value [[:r 1 7]]}
{:type :invoke, :f :txn, :process 1, :value [["r" 1 nil] [:w 2 [5]]]}
{:type :fail, :f :txn, :process 0, :value [[:r 1 7]], :error :conflict}
{:type :info, :f :txn, :process 1, :value [["r" 1 (1 2)] [:w 2 [5]]]}
"#;

const JSON: &str = r#"{"type":"invoke","f":"txn","process":0,"value":[["r",1,null],["append",1,2],["r","x",null]]}
{"type": "invoke", "f": "txn", "process": 1, "value": [["w", "k", -1.5], ["r", 1, null], ["r", 1, null]]}
{"type":"ok","f":"txn","process":0,"value":[["r",1,[1,2]],["append",1,2],["r","x",[]]]}
{"type":"ok","f":"txn","process":1,"value":[["w","k",-1.5],["r",1,[1]],["r",1,[2]]],"node":"n1"}
{"type":"invoke","f":"txn","process":1,"value":[["r",1,null]]}
{"type":"fail","f":"txn","process":1,"value":[["r",1,null]],"error":"conflict"}
"#;

fn packed(text: &[u8]) -> Result<History, String> {
    let read = history_file::read_packed(&mut &text[..], None);
    read.map(|(_, recording)| recording.history).map_err(|error| error.to_string())
}

#[test]
fn damaged_transactions_are_read_the_same_packed_and_unpacked() {
    // Only a file with more than one block takes the fast paths.
    let long = "x".repeat(256 << 10);
    let edn = format!(
        "{{:type :invoke, :f :a, :process 8}}\n{{:type :ok, :f :a, :process 8, :value \"{long}\"}}\n"
    );
    let mut json = Vec::new();
    packed(edn.as_bytes())
        .expect("a history")
        .events()
        .for_each(|event| jsonl::write_event(&mut json, &event));
    let short_cases = size(500, 3_000);
    let long_cases = size(30, 1_500);
    for (padding, log, cases) in [
        (&b""[..], EDN, short_cases),
        (b"", JSON, short_cases),
        (edn.as_bytes(), EDN, long_cases),
        (&json, JSON, long_cases),
    ] {
        let (read, refused) = (Cell::new(0), Cell::new(0));
        let damage = (0..3, 0..log.len(), select(b"{}[],:\" 1235.rwxN#_"));
        for_all(cases, damage, |(kind, at, byte)| {
            let (mut text, at) = ([padding, log.as_bytes()].concat(), padding.len() + at);
            match kind {
                0 => text[at] = byte,
                1 => text.insert(at, byte),
                _ => drop(text.remove(at)),
            }
            let whole = format::read(&text, None).map(|read| read.history).map_err(|error| error.to_string());
            let packed = packed(&text);
            assert!(packed == whole, "{}", text[padding.len()..].escape_ascii());
            match packed {
                Ok(history) => {
                    assert!(history.events().all(|event| history.values().contains(event.value)));
                    read.update(|count| count + u32::from(history.packed().steps().len() > 3));
                }
                Err(_) => refused.update(|count| count + 1),
            }
        });
        assert!(read.get() > cases / 20 && refused.get() > cases / 20, "{read:?}, {refused:?}");
    }
}

#[test]
fn reads_of_a_growing_list_share_it() {
    let events = |length: usize| {
        let list: Vec<String> = (0..length).map(|element| element.to_string()).collect();
        [("invoke", "nil".to_owned()), ("ok", format!("[{}]", list.join(" ")))]
            .map(|(kind, list)| format!("{{:type :{kind}, :f :txn, :process 0, :value [[:r :x {list}]]}}\n"))
    };
    let lengths = [1, 3, 2, 500, 499];
    let history =
        packed(lengths.into_iter().flat_map(events).collect::<String>().as_bytes()).expect("a history");
    let reads: Vec<_> = history.packed().steps().iter().map(|step| history.packed().value(step)).collect();
    assert!(reads.iter().all(|(list, _)| std::ptr::eq(*list, reads[0].0)));
    assert_eq!(reads.iter().map(|(_, length)| *length).collect::<Vec<_>>(), lengths.map(|n| Some(n as u32)));
}
