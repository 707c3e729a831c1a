use super::*;
use crate::store::results::Rows;

/// It has made a write with this number, which was the first in its test.
fn sender(role: Role, path: &str, nth: u64) -> Sender {
    let in_test = (!path.is_empty()).then(|| (format!("test_{path}"), 1));
    let request = Occurrence { nth, in_test, ..Occurrence::default() };
    let reply = Occurrence { reply: Some(Reply::Value), change: Change::Committed, ..request.clone() };
    let firsts = vec![request, reply];
    let frames = Vec::from_iter((!path.is_empty()).then(|| "shop.py:1".into()));
    Sender { role, path: path.into(), frames, firsts, ..Sender::default() }
}

fn call(name: &str, senders: Vec<Sender>) -> ApplicationCall {
    let named = ApplicationCall { caller: COMMAND.into(), name: name.into(), ..ApplicationCall::default() };
    ApplicationCall { requests: 3, values: 3, senders, ..named }
}

fn required_of(calls: Vec<ApplicationCall>, actions: &[Action]) -> Vec<Vec<CallFault>> {
    let calls = Vec::from_iter(calls.into_iter().map(|call| vec![Some(call.clone()), Some(call)]));
    let cells = of_calls(&Recorded::all(&calls, &Scopes::of(&Rows::new())), actions);
    let required =
        |cells: Vec<Cell>| cells.into_iter().filter(|it| it.need != Need::Optional).map(|it| it.fault);
    cells.into_iter().map(|cells| required(cells).collect()).collect()
}

/// The test and the number of each fault that a call with three replies must have.
fn required(action: Action, senders: Vec<Sender>) -> Vec<String> {
    let faults = required_of(vec![call("SET", senders)], &[action]).remove(0);
    faults.into_iter().map(|fault| format!("{} {}", fault.test.unwrap_or_default(), fault.nth)).collect()
}

fn changing(change: Change, mut sender: Sender) -> Sender {
    sender.firsts[1].change = change;
    sender
}

#[test]
fn every_way_to_a_write_needs_a_fault_and_fixtures_get_none() {
    let senders = || {
        let roles = [(Role::Fixture, ""), (Role::Application, "b"), (Role::Application, "c")];
        roles.into_iter().zip(1..).map(|((role, path), nth)| sender(role, path, nth)).collect()
    };
    assert_eq!(required(Action::LoseReply, senders()), ["test_b 1", "test_c 1"]);
    assert_eq!(required(Action::Reset, senders()), ["test_b 1"]);
    assert_eq!(required(Action::Reset, vec![sender(Role::Fixture, "", 1)]), [""; 0]);
}

#[test]
fn a_test_that_only_reads_is_the_application_only_if_there_is_no_other_code() {
    let read = changing(Change::None, sender(Role::Test, "a", 1));
    let application = sender(Role::Application, "b", 2);
    assert_eq!(required(Action::Reset, vec![read.clone()]), ["test_a 1"]);
    assert_eq!(required(Action::Reset, vec![read, application.clone()]), ["test_b 1"]);
    let write = sender(Role::Test, "a", 1);
    assert_eq!(required(Action::Reset, vec![write.clone(), application.clone()]), ["test_b 1"]);
    assert_eq!(required(Action::LoseReply, vec![write.clone(), application.clone()]), ["test_b 1"]);
    let other_call =
        required_of(vec![call("SET", vec![application]), call("DEL", vec![write])], &[Action::LoseReply]);
    assert_eq!(other_call[1].len(), 1);
}

#[test]
fn a_refusal_is_tried_only_where_the_server_could_have_answered_with_it() {
    let mut refusable = sender(Role::Application, "b", 2);
    refusable.firsts[0].refusals.push(Action::Conflict);
    let other = sender(Role::Application, "a", 1);
    assert_eq!(required(Action::Conflict, vec![other.clone()]), [""; 0]);
    assert_eq!(required(Action::Conflict, vec![other, refusable]), ["test_b 1"]);
}

#[test]
fn each_write_from_an_unknown_place_needs_a_fault() {
    assert_eq!(required(Action::LoseReply, vec![sender(Role::Application, "", 1)]), [" 1", " 2", " 3"]);
}

#[test]
fn a_read_needs_fewer_faults_than_a_commit_and_an_outage_is_tried_once() {
    let with = |change| call("any", vec![changing(change, sender(Role::Application, "a", 1))]);
    let actions = [Action::LoseReply, Action::Restart, Action::Outage];
    let calls = [Change::None, Change::Committed, Change::Committed].map(with).to_vec();
    let counts = Vec::from_iter(required_of(calls, &actions).iter().map(Vec::len));
    assert_eq!(counts, [1, 3, 2]);
}
