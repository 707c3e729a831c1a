//! A log that is read in blocks gives the history, or the error, of the whole text.

use crate::arbitrary::for_all;
use crate::sample::{scaled, size};
use elenchus_core::format::jsonl::{self, Block, Stream};
use elenchus_core::format::{ReadError, Recording, edn};
use elenchus_core::store::history_file;
use elenchus_core::value::Value;
use proptest::sample::select;
use std::cell::Cell;

const LOG: &str = r##"{"elenchus":"history","version":1}
{"index":0,"time":1700000000000000000,"process":0,"type":"invoke","f":"cas","key":10,"value":[1,2]}
{"type": "invoke", "f": "read", "value": null, "process": 4294967294}

{"index":2,"time":25,"process":"nemesis","type":"info","f":"kill","value":{"fault":1}}
{"index":3,"time":30,"process":0,"type":"fail","f":"cas","key":10,"value":[1,2],"error":["refused"]}
{"process":4294967294,"type":"ok","f":"read","value":9223372036854775807}
{"process":1,"type":"invoke","f":"ändern","value":-1.5,"node":"n1"}
{"process":1,"type":"info","f":"ändern","value":{"a":"b"}}
{"process":2,"type":"invoke","f":"txn","value":[["send","a-0","m"],["poll"]],"#time":1}
{"process":2,"type":"ok","f":"txn","log":[{"keys":[1]}],"value":[["poll",{"1":[[0,7], [12,null]],"b": []}],["fence",true]],"x":2}
{"process":2,"type":"invoke","f":"poll","value":[["poll",{"#edn":"1"}]]}
"##;

fn in_blocks(text: &[u8], size: usize) -> Result<Recording, ReadError> {
    let (mut stream, mut block, mut rest) = (Stream::default(), Block::default(), Vec::new());
    for piece in text.chunks(size) {
        rest.extend_from_slice(piece);
        block.parse(&mut rest);
        stream.add(&mut block)?;
    }
    stream.finish(&rest)
}

#[test]
fn damaged_logs_are_read_as_the_whole_text_is() {
    let (read, refused) = (Cell::new(0), Cell::new(0));
    let damage = (0..5, 0..LOG.len(), select(b"{}[],:\"\\ \r\n0159.e-x\0\xff"), 0..20usize);
    for_all(scaled(30_000), (damage, 1..=400usize), |((kind, at, byte, length), block_size)| {
        let mut text = LOG.as_bytes().to_vec();
        match kind {
            0 => text[at] = byte,
            1 => text.insert(at, byte),
            2 => drop(text.remove(at)),
            3 => drop(text.splice(at..at, LOG.bytes().skip(at).take(length))),
            _ => text.truncate(at),
        }
        if Stream::can_read(&text) {
            let whole = jsonl::read(&text);
            assert_eq!(in_blocks(&text, block_size), whole, "{}", text.escape_ascii());
            let counter = if whole.is_ok() { &read } else { &refused };
            counter.update(|count| count + 1);
        }
    });
    assert!(read.get() > scaled(5_000) && refused.get() > scaled(5_000), "{read:?}, {refused:?}");
}

#[test]
fn integers_with_the_same_low_bits_stay_apart() {
    let number = |i: i64| (i % 7 - 3) * 1_024 + i % 3;
    let line = |i: i64| {
        format!(
            "{{\"process\":{i},\"type\":\"invoke\",\"f\":\"w\",\"key\":{0},\"value\":{0}}}\n",
            number(i / 2)
        )
    };
    let history =
        in_blocks((0..5_000).map(line).collect::<String>().as_bytes(), 4_096).expect("a log").history;
    assert_eq!((history.len(), history.keys().len()), (5_000, 21));
    for event in history.events() {
        let expected = Value::Int(number(i64::from(event.index) / 2));
        assert_eq!((event.key, event.value), (Some(&expected), &expected));
    }
}

const EDN: &str = r#"{:index 1, :time 1700000000000000000, :type :invoke, :process 0, :f :cas, :key 10, :value [1 2]}
#jepsen.history.Op{:value nil :f :read :process 4294967294 :type :invoke}
; a comment
{:index 3, :time 25, :process :nemesis, :type :info, :f :kill, :value {:fault 1}}
{:type :fail, :f :cas, :process 0, :value [1 2], :error [:refused "a"]}
{:type :ok, :f :read, :process 4294967294, :value 9223372036854775807}
{:process 2, :type :invoke, :f :txn, :value [[:send "a-0" :m] [:poll]], :#time 1}
{:process 2 :type :ok :f :txn :log [{:keys [1]}] :value [[:poll {1 [[0 7] [12 nil]], :b []}] [:fence false]] :x 2}
{:process 1, :type :invoke, :f :ändern,
 :value -1.5, :node "n1"}
{:process 1, :type :info, :f :ändern, :value 12N}
"#;

#[test]
fn long_damaged_edn_is_read_as_the_whole_text_is() {
    // A file is only read in blocks if it has more than one. The first ends within the events.
    let padding =
        format!("{{:type :invoke, :f :w, :process 7, :value \"{}\"}}\n", "x".repeat((256 << 10) - 200));
    let (read, refused) = (Cell::new(0), Cell::new(0));
    let damage = (0..4, 0..EDN.len(), select(b"{}[],:\"\\ \r\n0159.e-xN;#_\0\xff"));
    let frames = [("", ""), ("; a comment\n\n ", ""), ("[", "]"), (";\n(\n", ")\n"), ("\u{feff}", "\r\n")];
    let cases = size(50, 2_000);
    for_all(cases, (damage, 0..2 * frames.len()), |((kind, at, byte), frame)| {
        let ((head, tail), line_end) = (frames[frame / 2], ["\n", "\r\n"][frame % 2]);
        let text = [head, &padding, EDN, tail].concat().replace('\n', line_end);
        let (mut text, at) = (text.into_bytes(), padding.len() + at);
        match kind {
            0 => text[at] = byte,
            1 => text.insert(at, byte),
            2 => drop(text.remove(at)),
            _ => text.truncate(at),
        }
        let whole = edn::read(&text).map_err(|error| error.to_string());
        for read in [history_file::read, history_file::read_packed] {
            let in_blocks =
                read(&mut &text[..], None).map(|(_, read)| read).map_err(|error| error.to_string());
            assert!(in_blocks == whole, "{}", text[padding.len()..].escape_ascii());
        }
        (if whole.is_ok() { &read } else { &refused }).update(|count| count + 1);
    });
    assert!(read.get() > cases * 3 / 20 && refused.get() > cases * 3 / 20, "{read:?}, {refused:?}");
}
