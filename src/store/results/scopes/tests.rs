use super::*;
use crate::check::observers::call_faults::Recording;
use crate::store::results::Row;

fn names(tests: &str) -> Vec<String> {
    tests.chars().map(String::from).collect()
}

/// A call whose one message has this number, and occurs in these tests. Each letter is a test.
fn call(caller: &str, nth: u64, tests: &str) -> ApplicationCall {
    let firsts = vec![Occurrence { nth, tests: names(tests), ..Occurrence::default() }];
    let senders = vec![Sender { firsts, ..Sender::default() }];
    ApplicationCall { caller: caller.into(), name: "GET".into(), senders, ..ApplicationCall::default() }
}

fn row(swept: Swept) -> Row {
    let end = if swept.outcome == Outcome::Passed { Ending::Valid } else { Ending::Unknown };
    Row { sweep: Some(swept), ..Row::example(end, &[]) }
}

fn swept(calls: &[ApplicationCall], failed: &str) -> Swept {
    Swept {
        calls: calls.to_vec(),
        tests: names("abcdef"),
        tests_ran: 6,
        failed_tests: names(failed),
        outcome: if failed.is_empty() { Outcome::Passed } else { Outcome::FailedWithoutFault },
        recording: Some(Recording::default()),
        ..Swept::default()
    }
}

/// The scopes that are rehearsed for the first call, in turn, and its placement in the end.
fn search(recording: Swept, rehearse: impl Fn(&str) -> Swept) -> (Vec<String>, Placement) {
    let call = recording.calls[0].clone();
    let mut rows = Rows::from([(0, row(recording))]);
    let mut tried = Vec::new();
    loop {
        let placement = Scopes::of(&rows).place(&call, &call.senders[0], &call.senders[0].firsts[0]);
        if placement.readiness != Readiness::Unrehearsed {
            return (tried, placement);
        }
        let scope = Scope::clone(&placement.scope);
        let name = scope.tests.concat() + if scope.keeps_rollback { "!" } else { "" };
        rows.insert(rows.len(), row(Swept { scope, is_rehearsal: true, ..rehearse(&name) }));
        tried.push(name);
    }
}

#[test]
fn a_test_runs_alone_and_the_fault_is_aimed_as_in_its_rehearsal() {
    let (tried, placement) =
        search(swept(&[call(COMMAND, 40, "de")], ""), |_| swept(&[call(COMMAND, 2, "")], ""));
    assert_eq!(tried, ["d"]);
    assert_eq!(placement.rehearsed.map(|it| it.nth), Some(2));
}

#[test]
fn a_test_that_needs_others_gets_them_but_none_that_has_failed() {
    let calls = [call(COMMAND, 1, "ef")];
    let (tried, placement) =
        search(swept(&calls, "b"), |scope| swept(&calls, if scope.contains('a') { "" } else { "e" }));
    assert_eq!(tried, ["e", "e!", "f", "de!", "acde!"]);
    assert_eq!(placement.readiness, Readiness::Ready);
}

#[test]
fn a_call_of_a_flaky_test_alone_is_unreachable() {
    let (tried, placement) = search(swept(&[call(COMMAND, 1, "b")], "b"), |_| swept(&[], ""));
    assert_eq!((tried, placement.readiness), (vec!["acdef!".into()], Readiness::Unreachable));
}

#[test]
fn a_command_that_fails_with_any_selection_runs_whole() {
    let calls = [call(COMMAND, 1, "c")];
    let rehearse = |scope: &str| match scope {
        "" => swept(&calls, ""),
        _ => Swept { outcome: Outcome::FailedWithoutFault, ..Swept::default() },
    };
    assert_eq!(search(swept(&calls, ""), rehearse).0, ["c", ""]);
}

#[test]
fn every_scope_has_a_test_that_needs_the_worker() {
    let calls = [call(COMMAND, 1, "a"), call("worker", 1, "ea")];
    assert_eq!(search(swept(&calls, ""), |_| swept(&calls, "")).0, ["ae"]);
    let of_start = [call("worker", 1, ""), call("worker", 1, "e")];
    assert_eq!(search(swept(&of_start, ""), |_| swept(&of_start, "")).0, ["e"]);
}
