use super::*;
use elenchus_checkers::losses::Losses;
use elenchus_core::format::edn;
use elenchus_core::process::NodeId;
use elenchus_core::random::Seed;
use serde_json::json;

/// A history from lines of `process f value → type value`, one second apart, on two nodes.
///
/// `final` begins the final phase, and `wait` lets the loss timeout pass. A line with only one side of the arrow
/// has only that event. `read N` is a `read-log` from that offset.
fn history(lines: &str) -> History {
    let (mut text, mut extra, mut ms) = (String::new(), "", 0_u64);
    for line in lines.split(['\n', ';']).map(str::trim).filter(|line| !line.is_empty()) {
        let Some((call, done)) = line.split_once('→') else {
            (extra, ms) = if line == "wait" { (extra, ms + 40_000) } else { (", :final? true", ms) };
            continue;
        };
        let [process, f, value] = call.trim().splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let (f, value) = match f {
            "read" => ("read-log", format!("{{\"offset\" {value}}}")),
            "append" => ("append-message", value.to_owned()),
            _ => (f, value.to_owned()),
        };
        let (kind, result) = done.trim().split_once(' ').unwrap_or((done.trim(), &value));
        let (kind, error) =
            if kind == "gone" { ("fail", ", :error [\"refused\" \"not-found\"]") } else { (kind, "") };
        let events = [("invoke", &*value, ""), (kind, result, error)];
        for (kind, value, error) in &events[usize::from(value == "…")..2 - usize::from(kind.is_empty())] {
            ms += 500;
            let time = ms * 1_000_000;
            text += &format!(
                "{{:time {time}, :type :{kind}, :process {process}, :f :{f}, :value {value}{error}{extra}}}\n"
            );
        }
    }
    edn::read(text.as_bytes()).unwrap_or_else(|error| panic!("{error}: {text}")).history
}

fn verdict(kind: &WorkloadKind<Messages>, change: impl Fn(&mut WorkloadSetup<'_>), lines: &str) -> Verdict {
    let nodes = NodeId::numbered(2);
    let mut setup = WorkloadSetup { nodes: &nodes, concurrency: 2, ..WorkloadSetup::default() };
    change(&mut setup);
    kind.make(&setup).check(&history(lines), &Budget::unlimited()).expect("well formed")
}

fn result(verdict: Verdict) -> String {
    verdict.class.unwrap_or(format!("{:?}", verdict.validity))
}

fn queue(options: serde_json::Value, lines: &str) -> Verdict {
    verdict(&QUEUE, |setup| setup.options = serde_json::from_value(options.clone()).expect("a map"), lines)
}

const EMPTY: &str = "0 receive 9 → ok []; 1 receive 9 → ok []";

#[test]
fn a_message_is_lost_only_if_every_node_stays_empty_and_no_acknowledgement_can_have_removed_it() {
    let settled = format!("final; {EMPTY}; wait; {EMPTY}");
    for (rest, expected) in [
        (format!("0 receive 1 → ok [2]; 0 acknowledge [2] → ok; final; {EMPTY}"), "Valid"),
        ("0 receive 1 → ok [2]; 0 acknowledge [2] → info; final; 1 receive 9 → ok []".into(), "Valid"),
        (settled.clone(), "lost"),
        (format!("2 receive 9 → info; {settled}"), "lost"),
        (format!("0 receive 1 → ok [2]; 0 acknowledge [2] → fail; {settled}"), "lost"),
        (format!("0 receive 1 → ok [2]; 0 release [2] → ok; {settled}"), "lost"),
        (format!("final; {EMPTY}"), "Unknown"),
        (format!("final; {EMPTY}; wait; 0 receive 9 → ok []; 1 receive 9 → fail"), "Unknown"),
        (format!("final; {EMPTY}; wait; 2 publish [3] → info; {EMPTY}"), "Unknown"),
        (format!("final; {EMPTY}; wait; 0 receive 9 → ok [2]; 0 acknowledge [2] → ok; {EMPTY}"), "Valid"),
        ("final; 0 receive 9 → ok [2]; 0 acknowledge [2] → ok".into(), "Unknown"),
        ("0 receive 9 → ok [2]; 0 acknowledge [2] → ok".into(), "Unknown"),
        ("final; 0 receive 9 → gone; wait; 0 receive 9 → gone".into(), "not-found"),
        ("final; 0 receive 9 → gone; wait; 0 receive 9 → ok []".into(), "Unknown"),
        ("0 receive 9 → ok [7]".into(), "unexpected-value"),
        ("0 receive 9 → ok [3]; 0 publish [3] → ok".into(), "unexpected-value"),
        ("0 publish [3] → fail; 0 receive 9 → ok [3]".into(), "G1a"),
    ] {
        let lines = format!("0 publish [1 2] → ok; 1 receive 1 → ok [1]; 1 acknowledge [1] → ok; {rest}");
        assert_eq!(result(queue(json!({}), &lines)), expected, "{rest}");
    }
    assert_eq!(result(queue(json!({}), &format!("0 publish [1] → info; {settled}"))), "Unknown");
    let lost = queue(
        json!({}),
        &format!("0 publish [1 2] → ok; 1 publish [3] → fail; 1 publish [4] → ok; {settled}"),
    );
    let rows = Losses::of(&lost).expect("losses").rows;
    assert!(lost.why.starts_with("3 of 3 messages (1–4)"), "{}", lost.why);
    assert_eq!(rows.iter().map(|row| row.listed(9)).collect::<Vec<_>>(), ["1–2", "4"]);
}

#[test]
fn the_guarantee_decides_on_redelivery_and_loss() {
    let (again, done) =
        ("1 receive 1 → ok [1]; 1 acknowledge [1] → ok", format!("final; {EMPTY}; wait; {EMPTY}"));
    for (rest, expected) in [
        (format!("0 release [1] → ok; {again}"), ["Valid", "Valid", "duplicate"]),
        (format!("0 acknowledge [1] → ok; {again}"), ["Valid", "duplicate", "duplicate"]),
        (format!("{again}; 0 acknowledge [1] → ok"), ["Valid", "duplicate", "duplicate"]),
        (format!("2 acknowledge [1] → info; {again}"), ["Valid", "Valid", "duplicate"]),
        ("0 acknowledge [1] → ok; 0 publish [2] → ok".into(), ["lost", "lost", "Valid"]),
    ] {
        let lines = format!("0 publish [1] → ok; 0 receive 1 → ok [1]; {rest}; {done}");
        let of = |delivery| result(queue(json!({ "delivery": delivery }), &lines));
        assert_eq!(["at-least-once", "exactly-once", "at-most-once"].map(of), expected, "{rest}");
    }
}

#[test]
fn a_forbidden_redelivery_gets_its_time_to_come() {
    let lines = format!("0 publish [1] → ok; 0 receive 1 → ok [1]; 0 acknowledge [1] → ok; final; {EMPTY}");
    let of = |delivery| result(queue(json!({ "delivery": delivery }), &lines));
    assert_eq!(["at-least-once", "exactly-once", "at-most-once"].map(of), ["Valid", "Unknown", "Unknown"]);
    assert!(queue(json!({}), &lines).why.contains("; n2 delivered none"));
}

#[test]
fn a_backlog_that_was_not_reached_is_no_pass() {
    let lines = format!(
        "0 publish [1 2 3] → ok; final; 0 receive 9 → ok [1 2 3]; 0 acknowledge [1 2 3] → ok; {EMPTY}"
    );
    assert_eq!(
        [3, 4].map(|backlog| result(queue(json!({ "backlog": backlog }), &lines))),
        ["Valid", "Unknown"]
    );
}

/// An operation for the search: its messages, whether it publishes them, and the positions of its two events.
type Timed = (Vec<usize>, bool, usize, usize);

/// Whether the operations can be ordered so that the queue is first in, first out.
fn is_fifo(left: &[Timed], queue: &[usize]) -> bool {
    let first_end = left.iter().map(|op| op.3).min();
    first_end.is_none_or(|first_end| {
        left.iter().enumerate().filter(|(_, op)| op.2 < first_end).any(|(at, (messages, is_publish, ..))| {
            let rest = [&left[..at], &left[at + 1..]].concat();
            match is_publish {
                true => is_fifo(&rest, &[queue, messages].concat()),
                false => queue.strip_prefix(&messages[..]).is_some_and(|queue| is_fifo(&rest, queue)),
            }
        })
    })
}

#[test]
fn the_order_check_agrees_with_a_search() {
    let (mut rng, mut outcomes) = (Seed(1).rng(), [0; 2]);
    for round in 0..3000 {
        // With batches, the search is stricter: it does not let a request take effect one message at a time.
        let batch = 1 + round % 2;
        let mut order: Vec<usize> = (0..4).collect();
        let mut ops: Vec<Timed> = order.chunks(batch).map(|some| (some.to_vec(), true, 0, 0)).collect();
        order.swap(rng.below(4) as usize, rng.below(4) as usize);
        ops.extend(order.chunks(batch).map(|some| (some.to_vec(), false, 0, 0)));
        let mut events = Vec::new();
        for (process, op) in ops.iter_mut().enumerate() {
            op.2 = (process * 10 + rng.below(25) as usize) * 20 + process;
            op.3 = op.2 + rng.below(25) as usize * 20 + 10;
            let (f, value) = if op.1 { ("publish", format!("{:?}", op.0)) } else { ("receive", "2".into()) };
            events.extend([
                (op.2, format!("{process} {f} {value} →")),
                (op.3, format!("{process} {f} … → ok {:?}", op.0)),
            ]);
        }
        events.sort();
        let lines: String = events.into_iter().map(|(_, line)| line + "\n").collect();
        let is_caught = queue(json!({ "ordered": true }), &lines).class.is_some();
        assert!(
            if batch == 1 { is_caught != is_fifo(&ops, &[]) } else { !is_caught || !is_fifo(&ops, &[]) },
            "{lines}"
        );
        outcomes[usize::from(is_caught)] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 500), "{outcomes:?}");
}

#[test]
fn an_indeterminate_receive_excuses_no_more_overtaking_than_its_limit() {
    for (rest, expected) in [
        ("0 receive 3 → ok [1 3 2]", "reordered"),
        ("0 receive 1 → ok [3]; 0 receive 2 → ok [1 2]", "reordered"),
        ("3 receive 1 → info; 0 receive 1 → ok [3]; 0 receive 2 → ok [1 2]", "reordered"),
        ("3 receive 2 → info; 0 receive 1 → ok [3]; 0 receive 2 → ok [1 2]", "Unknown"),
        ("0 receive 1 → ok [3]; 3 receive 2 → info; 0 receive 2 → ok [1 2]", "reordered"),
        ("0 receive 1 → ok [1]; 0 release [1] → ok; 0 receive 3 → ok [2 3 1]", "Unknown"),
    ] {
        let lines = format!("0 publish [1 2 3] → ok; {rest}");
        assert_eq!(result(queue(json!({ "ordered": true }), &lines)), expected, "{rest}");
        assert_eq!(result(queue(json!({}), &lines)), "Unknown");
    }
}

const APPENDS: &str = "0 append 1 → ok 10; 1 append 2 → ok 20; 0 append 3 → ok 30";

/// The final reads of a node that has these messages, each at ten times its number.
fn reads(node: u32, messages: &[i64], settles: bool) -> String {
    let pairs: Vec<[i64; 2]> = messages.iter().map(|message| [message * 10, *message]).collect();
    let end = format!("{node} read {} → ok [];", pairs.last().map_or(0, |[offset, _]| offset + 1));
    format!(
        "{node} read 0 → ok {pairs:?}; {end} {}",
        if settles { format!("wait; {end}") } else { String::new() }
    )
}

#[test]
fn final_reads_tell_losses_from_divergence_and_from_lag() {
    let (marker, all) = ("0 append 4 → ok 40;", &[1, 2, 3, 4][..]);
    for (marker, one, two, settles, expected) in [
        (marker, all, all, false, "Valid"),
        ("", &[1, 2, 3], &[1, 2, 3], false, "Valid"),
        (marker, &[2, 3, 4], &[2, 3, 4], false, "lost-prefix"),
        (marker, &[1, 3, 4], &[1, 3, 4], false, "lost-middle"),
        (marker, &[1, 4], &[1, 4], false, "lost-tail"),
        (marker, &[4], &[4], false, "lost-log"),
        ("", &[1], &[1], false, "Unknown"),
        ("", &[1], &[1], true, "lost-tail"),
        ("", &[], &[], true, "lost-log"),
        (marker, all, &[1, 3, 4], false, "divergence"),
        (marker, &[2, 3, 4], &[2, 4], false, "divergence"),
        (marker, all, &[1, 2], true, "Unknown"),
        ("2 append 4 → info;", all, &[1, 2, 3], false, "Valid"),
        ("2 append 4 → info; 0 append 5 → ok 50;", &[1, 2, 3, 4, 5], &[1, 2, 3, 5], false, "divergence"),
    ] {
        let lines =
            format!("{APPENDS}; final; {marker} {} {}", reads(0, one, settles), reads(1, two, settles));
        assert_eq!(result(verdict(&LOG, |_| {}, &lines)), expected, "{lines}");
    }
    let whole = format!("{APPENDS}; final; {}", reads(0, &[1, 2, 3], false));
    for (rest, expected) in [
        ("", "Unknown"),
        ("1 read 0 → info", "Unknown"),
        ("1 read 0 → ok [[10 1] [20 2] [30 3]]", "Unknown"),
        ("1 read 0 → gone", "Unknown"),
        ("1 read 0 → gone; wait; 1 read 0 → gone", "not-found"),
        ("1 read 0 → ok [[10 1] [20 3] [30 2]]", "divergence"),
    ] {
        assert_eq!(result(verdict(&LOG, |_| {}, &format!("{whole} {rest}"))), expected, "{rest}");
    }
    let stuck =
        verdict(&LOG, |setup| setup.requires_recovery = true, &format!("{whole} {}", reads(1, &[1], true)));
    assert_eq!(stuck.anomalies[0].operations.len(), 2, "the append, and the read that lacks it");
    assert!(stuck.why.ends_with("of 3 messages, n2 lacks 2 (2–3)") && result(stuck) == "stuck-replica");
    assert_eq!(result(verdict(&LOG, |setup| setup.concurrency = 1, &whole)), "Unknown");
}

#[test]
fn a_lost_tail_whose_offsets_are_used_again_is_reported_as_a_loss() {
    let read = |node| format!("{node} read 0 → ok [[10 1] [20 4]]; {node} read 21 → ok [];");
    let lost =
        verdict(&LOG, |_| {}, &format!("{APPENDS}; final; 0 append 4 → ok 20; {} {}", read(0), read(1)));
    assert!(lost.why.starts_with("2 of 4 messages that were acknowledged or read (2–3)"), "{}", lost.why);
}

#[test]
fn each_anomaly_of_reads_and_offsets_is_found() {
    let commits = "0 commit-offset 10 → ok; 0 commit-offset 20 → ok";
    for (rest, expected) in [
        ("0 read 11 → ok [[20 2]]; 0 read 0 → ok []".into(), "Unknown"),
        ("0 read 0 → ok [[20 2]]".into(), "wrong-start"),
        ("0 read 0 → ok [[10 1] [30 3]]".into(), "int-poll-skip"),
        ("0 read 20 → ok [[20 2] [10 1]]".into(), "int-nonmonotonic-poll"),
        ("0 read 30 → ok [[30 3] [31 3]]".into(), "duplicate"),
        ("0 read 31 → ok [[31 \"x\"]]".into(), "unexpected-value"),
        ("0 append 4 → fail; 0 read 31 → ok [[40 4]]".into(), "G1a"),
        ("1 append 4 → ok 25".into(), "reordered"),
        ("1 append 4 →; 0 append 5 → ok 50; 1 append … → ok 40".into(), "Unknown"),
        (format!("{commits}; 1 read-offset nil → ok 20"), "Unknown"),
        (format!("{commits}; 1 read-offset nil → ok 10"), "offset-regression"),
        (format!("{commits}; 1 read-offset nil → ok nil"), "offset-regression"),
        (format!("{commits}; 1 read-offset nil → ok 30"), "unexpected-value"),
        (format!("2 commit-offset 5 → info; {commits}; 1 read-offset nil → ok 5"), "Unknown"),
        (
            format!(
                "{commits}; 2 commit-offset 30 → info; 1 read-offset nil → ok 30; 1 read-offset nil → ok 20"
            ),
            "offset-regression",
        ),
    ] {
        assert_eq!(result(verdict(&LOG, |_| {}, &format!("{APPENDS}; {rest}"))), expected, "{rest}");
    }
    let whole = format!("final; {} {}", reads(0, &[1, 2, 3], false), reads(1, &[1, 2, 3], false));
    let with_offsets = |rest| {
        result(verdict(
            &LOG,
            |it| it.offered = &[Capability::Offsets],
            &format!("{APPENDS}; {commits}; {rest}; {whole}"),
        ))
    };
    assert_eq!(
        ["1 read-offset nil → ok 20", "1 read-offset nil → fail"].map(with_offsets),
        ["Valid", "Unknown"]
    );
}

#[test]
fn an_indeterminate_commit_excuses_one_return_to_its_offset() {
    let falls_back = |offset| {
        format!("0 commit-offset {offset} → ok; 1 read-offset nil → ok 5; 1 read-offset nil → ok 5;")
    };
    for (commits, returns, expected) in
        [(1, 1, "Unknown"), (1, 2, "offset-regression"), (2, 2, "Unknown"), (2, 3, "offset-regression")]
    {
        let late = String::from_iter((0..commits).map(|n| format!("{} commit-offset 5 → info;", n + 2)));
        let lines = format!("{APPENDS}; {late} {}", String::from_iter((10..10 + returns).map(falls_back)));
        assert_eq!(result(verdict(&LOG, |_| {}, &lines)), expected, "{lines}");
    }
}

#[test]
fn a_log_whose_consumers_get_nothing_is_no_pass() {
    let whole = format!("final; {} {}", reads(0, &[1, 2, 3], false), reads(1, &[1, 2, 3], false));
    for (read, more, expected) in [
        ("0 read 0 → ok [];", "", "Unknown"),
        ("0 read 0 → fail;", "", "Unknown"),
        ("0 read 0 → ok [];", "1 read 0 → ok [[10 1]];", "Unknown"),
        ("0 read 0 → ok [];", "0 read 0 → ok [[10 1]];", "Valid"),
    ] {
        let lines = format!("{APPENDS}; {} {more} {whole}", read.repeat(20));
        assert_eq!(result(verdict(&LOG, |_| {}, &lines)), expected, "{read} {more}");
    }
}
