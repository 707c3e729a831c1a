//! The requests and replies that the client uses, as `zookeeper.jute` defines them.

/// Why a request has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Error {
    #[error("node not exists")]
    NoNode,
    #[error("not authorized")]
    NoAuth,
    #[error("mismatch version")]
    BadVersion,
    #[error("node already exists")]
    NodeExists,
    #[error("session expired")]
    SessionExpired,
    #[error("invalid acls")]
    InvalidAcl,
    #[error("authentication failed")]
    AuthFailed,
    #[error("write request is sent to read only server")]
    NotReadOnly,
    #[error("exceed path quota")]
    QuotaExceeded,
    #[error("the server is overloaded, and throttled the request")]
    Throttled,
    #[error("the server answered with error code {0}")]
    Code(i32),
    #[error("the server's reply is malformed")]
    Malformed,
    #[error("connection lost: {0}")]
    ConnectionLoss(String),
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        Error::ConnectionLoss(error.to_string())
    }
}

/// The meaning of a reply's code (`KeeperException.Code`).
pub(super) fn status(code: i32) -> Result<(), Error> {
    Err(match code {
        0 => return Ok(()),
        -101 => Error::NoNode,
        -102 => Error::NoAuth,
        -103 => Error::BadVersion,
        -110 => Error::NodeExists,
        -112 => Error::SessionExpired,
        -114 => Error::InvalidAcl,
        -115 | -124 => Error::AuthFailed,
        -119 => Error::NotReadOnly,
        -125 => Error::QuotaExceeded,
        -127 => Error::Throttled,
        _ => Error::Code(code),
    })
}

/// Matches every version of a znode.
pub(super) const ANY_VERSION: i32 = -1;

/// `CreateMode`.
#[derive(Clone, Copy)]
pub(super) enum Mode {
    Persistent = 0,
    Ephemeral = 1,
    EphemeralSequential = 3,
}

/// A request.
#[derive(Clone, Copy)]
pub(super) enum Op<'a> {
    /// A `private` znode is only open to this login.
    Create {
        path: &'a str,
        data: &'a [u8],
        private: bool,
        mode: Mode,
    },
    Delete {
        path: &'a str,
    },
    Get {
        path: &'a str,
        watch: bool,
    },
    Set {
        path: &'a str,
        data: &'a [u8],
        version: i32,
    },
    Children {
        path: &'a str,
    },
    Check {
        path: &'a str,
        version: i32,
    },
    Multi(&'a [Op<'a>]),
    MultiRead(&'a [Op<'a>]),
    Sync,
    Ping,
    Login(&'a str),
    Close,
}

impl Op<'_> {
    /// The operation's code (`ZooDefs.OpCode`), followed by its fields.
    pub(super) fn encode(self) -> Vec<u8> {
        let code = |code| Writer::default().int(code);
        let request = match self {
            Op::Create { path, data, private, mode } => {
                let (scheme, id) = if private { ("auth", "") } else { ("world", "anyone") };
                // One ACL entry, with all five permissions.
                let acl = code(15).text(path).bytes(data).int(1).int(0b11111).text(scheme).text(id);
                acl.int(mode as i32)
            }
            Op::Delete { path } => code(2).text(path).int(ANY_VERSION),
            Op::Get { path, watch } => code(4).text(path).flag(watch),
            Op::Set { path, data, version } => code(5).text(path).bytes(data).int(version),
            Op::Children { path } => code(8).text(path).flag(false),
            Op::Check { path, version } => code(13).text(path).int(version),
            Op::Multi(ops) => code(14).ops(ops),
            Op::MultiRead(ops) => code(22).ops(ops),
            Op::Sync => code(9).text("/"),
            Op::Ping => code(11),
            Op::Login(login) => code(100).int(0).text("digest").text(login),
            Op::Close => code(-11),
        };
        request.0
    }
}

/// The fields of a request.
#[derive(Default)]
pub(super) struct Writer(pub Vec<u8>);

impl Writer {
    pub(super) fn raw(mut self, bytes: &[u8]) -> Writer {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(super) fn int(self, number: i32) -> Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn long(self, number: i64) -> Writer {
        self.raw(&number.to_be_bytes())
    }

    pub(super) fn flag(self, flag: bool) -> Writer {
        self.raw(&[flag.into()])
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> Writer {
        self.int(bytes.len() as i32).raw(bytes)
    }

    fn text(self, text: &str) -> Writer {
        self.bytes(text.as_bytes())
    }

    /// Each operation has a header: its code, whether the list has ended, and an unused error code.
    fn ops(mut self, ops: &[Op<'_>]) -> Writer {
        for op in ops.iter().map(|op| op.encode()) {
            self = self.raw(&op[..4]).flag(false).int(-1).raw(&op[4..]);
        }
        self.int(-1).flag(true).int(-1)
    }
}

/// The parts of a znode's metadata that the client uses.
pub(super) struct Stat {
    /// The transaction that created the znode.
    pub czxid: i64,
    /// The transaction that last changed it.
    pub mzxid: i64,
    pub version: i32,
}

/// The fields of a reply, which are read in order.
pub(super) struct Reply(std::io::Cursor<Vec<u8>>);

impl Reply {
    /// Removes the first reply from the received bytes, if it is complete.
    pub(super) fn split(received: &mut Vec<u8>) -> Option<Reply> {
        let (length, rest) = received.split_first_chunk()?;
        let reply = rest.get(..u32::from_be_bytes(*length) as usize)?.to_vec();
        received.drain(..4 + reply.len());
        Some(Reply(std::io::Cursor::new(reply)))
    }

    fn take(&mut self, count: usize) -> Result<&[u8], Error> {
        let start = self.0.position() as usize;
        self.0.set_position((start + count) as u64);
        self.0.get_ref().get(start..start + count).ok_or(Error::Malformed)
    }

    pub(super) fn int(&mut self) -> Result<i32, Error> {
        Ok(i32::from_be_bytes(self.take(4)?.try_into().expect("four bytes")))
    }

    pub(super) fn long(&mut self) -> Result<i64, Error> {
        Ok(i64::from_be_bytes(self.take(8)?.try_into().expect("eight bytes")))
    }

    /// Null, whose length is -1, is read as empty.
    pub(super) fn bytes(&mut self) -> Result<Vec<u8>, Error> {
        let length = self.int()?.max(0);
        Ok(self.take(length as usize)?.to_vec())
    }

    pub(super) fn text(&mut self) -> Result<String, Error> {
        String::from_utf8(self.bytes()?).map_err(|_| Error::Malformed)
    }

    pub(super) fn stat(&mut self) -> Result<Stat, Error> {
        let (czxid, mzxid) = (self.long()?, self.long()?);
        self.take(16)?;
        let version = self.int()?;
        self.take(32)?;
        Ok(Stat { czxid, mzxid, version })
    }

    /// Reads the header of the next result of a `multi`. Returns the code of an error result, or
    /// `None` if the operation's fields follow.
    pub(super) fn next_result(&mut self) -> Result<Option<i32>, Error> {
        let (kind, has_ended, _code) = (self.int()?, self.take(1)? != [0], self.int()?);
        match (has_ended, kind) {
            (true, _) => Err(Error::Malformed),
            (false, -1) => self.int().map(Some),
            (false, _) => Ok(None),
        }
    }
}
