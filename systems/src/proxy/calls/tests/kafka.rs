use super::super::Side::{self, Client, Server};
use super::effects::effects;
use super::{SECRET, Turns};

const TOPIC_ID: &[u8] = b"sixteen id bytes";
const ONE: &[u8] = &[0, 0, 0, 1];
const NO_PRODUCER: u8 = 0xff;

fn sized(side: Side, parts: &[&[u8]]) -> (Side, Vec<u8>) {
    let body = parts.concat();
    (side, [&(body.len() as u32).to_be_bytes()[..], &body].concat())
}

/// Every request has the correlation id 1.
fn request(key: u8, version: u8, body: &[&[u8]]) -> (Side, Vec<u8>) {
    sized(Client, &[&[0, key, 0, version], ONE, b"\0\x06hunter", &body.concat()])
}

fn response(body: &[&[u8]]) -> (Side, Vec<u8>) {
    sized(Server, &[ONE, &body.concat()])
}

/// A batch in a flexible version, with its length.
fn batch(producer: u8, sequence: u8) -> Vec<u8> {
    [&[68][..], &[0; 43], &[producer; 8], &[0, 0, 0, 0, 0, sequence], ONE, SECRET.as_bytes()].concat()
}

/// Version 9, which is flexible and names its topic.
fn produce(producer: u8, sequence: u8, error: u8) -> Turns {
    let partition: &[u8] = b"\x02\x07orders\x02\0\0\0\0";
    vec![
        request(0, 9, &[b"\0\0\xff\xff", ONE, partition, &batch(producer, sequence), &[0; 3]]),
        response(&[&[0], partition, &[0, error], &[0; 24], &[1, 0, 0, 0], &[0; 5]]),
    ]
}

pub(super) fn sample() -> (Turns, &'static [&'static str]) {
    let fetched = |records: &[u8]| {
        response(&[&[0; 11], &[2], TOPIC_ID, &[2], &[0; 30], &[0], &[0xff; 4], records, &[0; 3]])
    };
    let mut turns = vec![
        request(18, 3, &[&[0]]),
        response(&[&[0, 0]]),
        request(3, 12, &[&[0]]),
        response(&[
            &[0; 5],
            b"\x02\0\0\0\x01\x02h\0\0\0\x01\0\0",
            &[0],
            ONE,
            b"\x02\0\0\x05jobs",
            TOPIC_ID,
            &[0, 1],
        ]),
        request(1, 16, &[&[0], &[0; 21], &[2], TOPIC_ID]),
        fetched(&batch(1, 0)),
        // It only continues its session.
        request(1, 16, &[&[0], &[0; 21], &[1]]),
        fetched(&[1]),
        // A classic version, without acknowledgement.
        request(0, 7, &[b"\xff\xff\0\0", ONE, ONE, b"\0\x04logs", ONE, ONE, b"\0\0\0\x06hunter"]),
    ];
    turns.extend(produce(NO_PRODUCER, 0, 6));
    let expected = &[
        "ApiVersions",
        "ApiVersions -> value",
        "Metadata",
        "Metadata -> value",
        "Fetch jobs",
        "Fetch jobs -> value",
        "Fetch jobs",
        "Fetch jobs -> empty",
        "Produce logs",
        "Produce orders",
        "Produce orders -> error",
    ];
    (turns, expected)
}

#[test]
fn only_an_idempotent_producer_can_resend_without_a_second_write() {
    let effects_of = |calls: &[Turns]| effects(&calls.concat(), || usize::MAX);
    assert_eq!(effects_of(&[produce(NO_PRODUCER, 0, 0), produce(NO_PRODUCER, 0, 0)]), ["a", "a"]);
    let refused = produce(5, 0, 6);
    assert_eq!(
        effects_of(&[refused, produce(5, 0, 0), produce(5, 0, 0), produce(5, 1, 0)]),
        ["-", "a", "-", "a"]
    );
}
