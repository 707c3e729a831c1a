//! Requests on keys. ZooKeeper compares versions, not values, and a `multi` that writes cannot read.
//! A CAS or a transaction therefore reads its keys, runs in the client, and commits if their versions
//! are unchanged.
//!
//! A znode that is created again starts at version 0 again, which would fool that comparison. So
//! none is ever deleted: an absent key has no znode, or one with [`ABSENT`].

use super::options::Reads;
use super::session::{Session, failed_write};
use super::wire::{ANY_VERSION, Error, Mode, Op, Reply, status};
use crate::stored_text;
use elenchus_core::client::{Request, Response};
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The data of an absent key. It is not UTF-8, so no text has it.
pub(super) const ABSENT: &[u8] = &[0xFF];

/// The keys of a transaction.
pub(super) type Snapshot<'r> = BTreeMap<&'r str, Entry>;

#[derive(Debug)]
pub(super) struct Entry {
    pub value: Value,
    /// `None` if the key has no znode.
    pub version: Option<i32>,
    pub mzxid: i64,
    /// The data that the transaction writes.
    pub written: Option<Vec<u8>>,
}

fn encode(value: &Value) -> Result<Vec<u8>, Cause> {
    if value.is_nil() { Ok(ABSENT.to_vec()) } else { stored_text::text(value).map(String::into_bytes) }
}

fn decode(data: &[u8]) -> Value {
    if data == ABSENT { Value::Nil } else { stored_text::value(&String::from_utf8_lossy(data)) }
}

/// Sets a key, whatever its version. Each further step follows a definite refusal.
pub(super) async fn put(session: &Session, key: &str, value: &Value) -> Outcome<Response> {
    let path = session.path("key", key);
    let data = match encode(value) {
        Ok(data) => data,
        Err(why) => return Outcome::not_done(why),
    };
    let call = async |op| session.connection.call(op).await.map(drop);
    let set = Op::Set { path: &path, data: &data, version: ANY_VERSION };
    let mut result = call(set).await;
    if result == Err(Error::NoNode) {
        result = call(session.create(&path, &data, Mode::Persistent)).await;
    }
    if result == Err(Error::NodeExists) {
        result = call(set).await;
    }
    result.map_or_else(|error| failed_write(&error), |()| Outcome::Ok(Response::Done))
}

/// Executes the requests atomically. `reads` applies if none of them writes.
pub(super) async fn transact(session: &Session, requests: &[Request], reads: Reads) -> Outcome<Response> {
    let is_read_only = requests.iter().all(|r| matches!(r, Request::Get { .. } | Request::Peek { .. }));
    // A refusal counts as part of a write, which is linearizable, so it must not rest on a stale read.
    let reads = if is_read_only { reads } else { Reads::Quorum };
    let (snapshot, answers) = match prepare(session, requests, reads).await {
        Ok(prepared) => prepared,
        Err(failure) => return Outcome::Fail(failure),
    };
    if is_read_only {
        return Outcome::Ok(Response::Txn(answers));
    }
    match commit(session, &snapshot).await {
        Ok(_) => Outcome::Ok(Response::Txn(answers)),
        // A new version does not prove another value, so only a second read can justify a refusal.
        Err(Error::BadVersion | Error::NodeExists) => match prepare(session, requests, reads).await {
            Err(refused @ Failure::Refused(_)) => Outcome::Fail(refused),
            _ => Outcome::not_done("conflict: a key changed between the read and the write"),
        },
        Err(error) => failed_write(&error),
    }
}

/// Reads the keys of the requests, and executes the requests on that copy.
async fn prepare<'r>(
    session: &Session,
    requests: &'r [Request],
    reads: Reads,
) -> Result<(Snapshot<'r>, Vec<Response>), Failure<Response>> {
    let keys = requests.iter().map(key_of).collect::<Result<BTreeSet<&str>, _>>()?;
    let snapshot = read(session, &keys, reads).await;
    let mut snapshot = snapshot.map_err(|error| Failure::NotDone(format!("read: {error}").into()))?;
    let answers = requests.iter().map(|request| execute(request, &mut snapshot)).collect::<Result<_, _>>()?;
    Ok((snapshot, answers))
}

fn key_of(request: &Request) -> Result<&str, Failure<Response>> {
    match request {
        Request::Get { key }
        | Request::Peek { key }
        | Request::Put { key, .. }
        | Request::Cas { key, .. }
        | Request::Delete { key } => Ok(key),
        _ => Err(Failure::NotDone("the ZooKeeper client does not support this request".into())),
    }
}

fn execute(request: &Request, snapshot: &mut Snapshot<'_>) -> Result<Response, Failure<Response>> {
    let unanswered = || Failure::NotDone("the server's answer lacks a key".into());
    let entry = snapshot.get_mut(key_of(request)?).ok_or_else(unanswered)?;
    let value = match request {
        Request::Cas { from, .. } if *from != entry.value => {
            return Err(Failure::Refused(Some(Response::Value(entry.value.clone()))));
        }
        Request::Put { value, .. } | Request::Cas { to: value, .. } => value.clone(),
        Request::Delete { .. } => Value::Nil,
        _ => return Ok(Response::Value(entry.value.clone())),
    };
    entry.written = Some(encode(&value).map_err(Failure::NotDone)?);
    entry.value = value;
    Ok(Response::Done)
}

pub(super) async fn read<'r>(
    session: &Session,
    keys: &BTreeSet<&'r str>,
    reads: Reads,
) -> Result<Snapshot<'r>, Error> {
    match reads {
        Reads::Plain => {}
        Reads::Sync => _ = session.connection.call(Op::Sync).await?,
        Reads::Quorum => session.barrier().await?,
    }
    let paths: Vec<String> = keys.iter().map(|key| session.path("key", key)).collect();
    let gets: Vec<_> = paths.iter().map(|path| Op::Get { path, watch: false }).collect();
    let mut snapshot = Snapshot::new();
    match gets[..] {
        [] => {}
        [get] => {
            let found = entry(session.connection.call(get).await.as_mut().map_err(|error| error.clone()))?;
            snapshot.extend(keys.first().map(|key| (*key, found)));
        }
        _ => {
            let mut reply = session.connection.call(Op::MultiRead(&gets)).await?;
            for key in keys {
                let code = reply.next_result()?.unwrap_or(0);
                snapshot.insert(key, entry(status(code).map(|()| &mut reply))?);
            }
        }
    }
    Ok(snapshot)
}

fn entry(reply: Result<&mut Reply, Error>) -> Result<Entry, Error> {
    let (value, stat) = match reply {
        Ok(reply) => (decode(&reply.bytes()?), Some(reply.stat()?)),
        Err(Error::NoNode) => (Value::Nil, None),
        Err(error) => return Err(error),
    };
    let (version, mzxid) = stat.map_or((None, 0), |stat| (Some(stat.version), stat.mzxid));
    Ok(Entry { value, version, mzxid, written: None })
}

/// Writes the snapshot in one `multi`, if none of its keys has changed.
pub(super) async fn commit(session: &Session, snapshot: &Snapshot<'_>) -> Result<Reply, Error> {
    let paths: Vec<String> = snapshot.keys().map(|key| session.path("key", key)).collect();
    let ops = paths.iter().zip(snapshot.values()).map(|(path, entry)| {
        match (entry.version, entry.written.as_deref()) {
            (Some(version), Some(data)) => Op::Set { path, data, version },
            (Some(version), None) => Op::Check { path, version },
            // Creating a znode is the only way to check that it does not exist.
            (None, data) => session.create(path, data.unwrap_or(ABSENT), Mode::Persistent),
        }
    });
    session.multi(&ops.collect::<Vec<_>>()).await
}
