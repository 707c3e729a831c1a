use super::super::Side::{self, Client, Server};
use super::effects::effects;
use super::{SECRET, Turns};

fn sized(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32 + 4).to_le_bytes(), content].concat()
}

fn field(tag: u8, name: &str, value: &[u8]) -> Vec<u8> {
    [&[tag], name.as_bytes(), &[0], value].concat()
}

fn document(fields: &[Vec<u8>]) -> Vec<u8> {
    sized(&[fields.concat(), vec![0]].concat())
}

fn text(name: &str, value: &str) -> Vec<u8> {
    field(2, name, &[&(value.len() as u32 + 1).to_le_bytes(), value.as_bytes(), &[0]].concat())
}

fn number(name: &str, value: u32) -> Vec<u8> {
    field(0x10, name, &value.to_le_bytes())
}

fn inner(name: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    field(3, name, &document(fields))
}

/// Every request has the id 7.
fn message(side: Side, operation: u32, body: &[u8]) -> (Side, Vec<u8>) {
    let response_to: u32 = if side == Server { 7 } else { 0 };
    (side, sized(&[&[7, response_to, operation].map(u32::to_le_bytes).concat(), body].concat()))
}

fn op_msg(side: Side, fields: &[Vec<u8>]) -> (Side, Vec<u8>) {
    message(side, 2013, &[vec![0; 5], document(fields)].concat())
}

pub(super) fn sample() -> (Turns, &'static [&'static str]) {
    let documents =
        sized(&[b"documents\0".to_vec(), document(&[text("note", &SECRET.repeat(20_000))])].concat());
    let insert = [vec![0; 5], document(&[text("insert", "orders")]), vec![1], documents].concat();
    let turns = vec![
        message(Client, 2004, b"\0\0\0\0admin.$cmd\0"),
        message(Server, 1, &[0; 20]),
        message(Client, 2013, &insert),
        op_msg(Server, &[number("n", 1), number("ok", 1)]),
        op_msg(Client, &[number("getMore", 9), text("collection", "orders_2041")]),
        op_msg(Server, &[inner("cursor", &[inner("nextBatch", &[])]), number("ok", 1)]),
        op_msg(Client, &[text("createUser", SECRET)]),
        op_msg(Server, &[number("ok", 0)]),
    ];
    let expected = &[
        "hello",
        "hello -> value",
        "insert orders",
        "insert orders -> value",
        "getMore orders_#",
        "getMore orders_# -> empty",
        "createUser",
        "createUser -> error",
    ];
    (turns, expected)
}

/// A command with this `txnNumber`, and a reply with one count.
fn call(fields: &[Vec<u8>], attempt: u32, count: (&str, u32)) -> Turns {
    let session = [inner("lsid", &[text("id", "a session")]), number("txnNumber", attempt)];
    vec![
        op_msg(Client, &[fields, &session].concat()),
        op_msg(Server, &[number(count.0, count.1), number("ok", 1)]),
    ]
}

#[test]
fn a_write_is_repeated_only_with_a_new_transaction_number() {
    let update =
        |operator| [text("update", "wallets"), inner("updates", &[inner(operator, &[number("cents", 5)])])];
    let turns = [
        call(&update("$inc"), 1, ("nModified", 1)),
        call(&update("$inc"), 1, ("nModified", 1)),
        call(&update("$inc"), 2, ("nModified", 1)),
        call(&update("$inc"), 3, ("nModified", 0)),
        call(&update("$set"), 4, ("nModified", 1)),
    ];
    assert_eq!(effects(&turns.concat(), || usize::MAX), ["a", "-", "a", "-", "B"]);
}

#[test]
fn the_writes_of_a_transaction_take_effect_at_its_first_commit() {
    let step = |verb, attempt| call(&[text(verb, "orders"), field(8, "autocommit", &[0])], attempt, ("n", 1));
    let turns = [
        step("insert", 11),
        step("abortTransaction", 11),
        step("insert", 12),
        step("commitTransaction", 12),
        step("commitTransaction", 12),
    ];
    assert_eq!(effects(&turns.concat(), || usize::MAX), ["open", "-", "open", "a", "-"]);
}
