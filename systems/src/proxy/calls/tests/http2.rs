use super::super::Side::{self, Client, Server};
use super::effects::effects;
use super::{SECRET, Turns};
use loona_hpack::Encoder;

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// A connection whose server has sent its settings first. Repeated headers refer to each side's table.
struct Connection {
    turns: Turns,
    tables: [Encoder<'static>; 2],
}

impl Connection {
    fn new() -> Connection {
        let turns =
            vec![(Server, frame(4, 0, 0, &[])), (Client, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec())];
        Connection { turns, tables: [Encoder::new(), Encoder::new()] }
    }

    /// Their first byte is in `HEADERS`, with padding, and the rest in `CONTINUATION`.
    fn headers(&mut self, side: Side, stream: u8, flags: u8, headers: &[(&str, &str)]) {
        let headers = headers.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()));
        let block = self.tables[side as usize].encode(headers);
        let frames =
            [frame(1, flags | 8, stream, &[1, block[0], 0]), frame(9, END_HEADERS, stream, &block[1..])];
        self.turns.push((side, frames.concat()));
    }

    fn message(&mut self, side: Side, stream: u8, text: &str) {
        let message = [&[0, 0, 0, 0, text.len() as u8], text.as_bytes()].concat();
        let (beginning, end) = message.split_at(3);
        self.turns.push((side, [frame(0, 0, stream, beginning), frame(0, 0, stream, end)].concat()));
    }

    fn call(&mut self, stream: u8, path: &str, text: &str) {
        let headers = [(":method", "POST"), (":path", path), ("content-type", "application/grpc")];
        self.headers(Client, stream, 0, &headers);
        self.message(Client, stream, text);
    }

    fn answer(&mut self, stream: u8, messages: usize, status: &str) {
        self.headers(Server, stream, 0, &[(":status", "200")]);
        (0..messages).for_each(|_| self.message(Server, stream, SECRET));
        self.headers(Server, stream, END_STREAM, &[("grpc-status", status)]);
    }
}

pub(super) fn sample() -> (Turns, &'static [&'static str]) {
    let mut connection = Connection::new();
    connection.call(1, "/etcdserverpb.Watch/Watch", SECRET);
    connection.call(3, "/etcdserverpb.KV/Put", SECRET);
    connection.answer(3, 0, "14");
    connection.answer(1, 2, "0");
    connection.headers(Client, 5, END_STREAM, &[(":method", "GET"), (":path", "/orders/17?key=hunter")]);
    connection.headers(Server, 5, END_STREAM, &[(":status", "204")]);
    let expected = &[
        "etcdserverpb.Watch/Watch",
        "etcdserverpb.KV/Put",
        "etcdserverpb.KV/Put -> error",
        "etcdserverpb.Watch/Watch -> value",
        "<- etcdserverpb.Watch/Watch",
        "GET /orders/#",
        "GET /orders/# -> empty",
    ];
    (connection.turns, expected)
}

#[test]
fn the_name_of_a_method_says_whether_it_writes() {
    let cases = [
        ("CreateOrder", "one", "a"),
        ("CreateOrder", "one", "a"),
        ("CreateOrder", "another", "b"),
        ("Put", "one", "C"),
        ("GetOrder", "one", "-"),
        ("Checkout", "one", "?"),
    ];
    let mut connection = Connection::new();
    for (method, text, _) in cases {
        connection.call(1, &format!("/shop.Orders/{method}"), text);
        connection.answer(1, 1, "0");
    }
    assert_eq!(effects(&connection.turns, || usize::MAX), cases.map(|(_, _, effect)| effect));
}
