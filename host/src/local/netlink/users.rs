//! The packet filter rules that keep a machine's other users from opening connections through an interface.

use super::reset::compare;
use super::{CHAIN, COMPARE_DATA, Message, REGISTER_1, Table, expression};

const EQUAL: u32 = 0;
const NOT_EQUAL: u32 = 1;

impl Table {
    /// Creates it for the sending socket alone. The kernel removes it when that closes, which Linux 5.12 can do.
    pub fn create_owned(&self) -> Message {
        const FLAGS: u16 = 2;
        const HAS_OWNER: u32 = 2;
        self.create().network(FLAGS, HAS_OWNER)
    }

    /// A rule of an outbound table that refuses the connections of all but these users through this interface.
    pub fn only_users_rule(&self, interface: &str, users: &[u32]) -> Message {
        const OUTPUT_INTERFACE_NAME: u32 = 7;
        const SOCKET_OWNER: u32 = 10;
        const TCP_RESET: u32 = 1;
        self.rule(CHAIN, |m| {
            let m = match_meta(m, OUTPUT_INTERFACE_NAME, EQUAL, format!("{interface}\0").as_bytes());
            let m =
                users.iter().fold(m, |m, user| match_meta(m, SOCKET_OWNER, NOT_EQUAL, &user.to_ne_bytes()));
            expression(match_opener(m), "reject", |m| m.network(1, TCP_RESET))
        })
    }
}

/// Matches only the side that has opened a connection, so that anybody's server can still answer.
fn match_opener(message: Message) -> Message {
    const DIRECTION: u32 = 1;
    const ORIGINAL: u8 = 0;
    compare(expression(message, "ct", |m| m.network(1, REGISTER_1).network(2, DIRECTION)), EQUAL, ORIGINAL)
}

/// Compares a fact about the packet that is not in its bytes.
fn match_meta(message: Message, key: u32, how: u32, with: &[u8]) -> Message {
    const DATA_VALUE: u16 = 1;
    let message = expression(message, "meta", |m| m.network(1, REGISTER_1).network(2, key));
    expression(message, "cmp", |m| {
        m.network(1, REGISTER_1).network(2, how).nested(COMPARE_DATA, |m| m.attribute(DATA_VALUE, with))
    })
}
