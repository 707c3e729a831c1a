//! Transactions, ranges, compactions and leases.

use super::codec::{decode, encode};
use super::gateway::CallError;
use super::locks::number;
use super::{EtcdClient, certain};
use crate::lease::existing_keys;
use elenchus_core::coordination::{
    Change, Commit, Granted, Key, Lease, Op, Range, Reply, Snapshot, key_name,
};
use elenchus_core::outcome::Outcome;
use serde_json::{Value as Json, json};

impl EtcdClient {
    pub(super) async fn coordinate(&mut self, prefix: &str, op: Op) -> Outcome<Reply> {
        let done = |answer: &Json| answer["header"].is_object().then_some(Reply::Done);
        let result = match &op {
            Op::Commit(commit) => self.commit(prefix, commit).await.map(Reply::Snapshot),
            Op::ReadRange(read) => {
                let mut body = range(prefix, read);
                body["serializable"] = self.serializable.into();
                self.ask("kv/range", body, |it| snapshot(prefix, it, false, it).map(Reply::Snapshot)).await
            }
            Op::Compact(revision) => self.ask("kv/compaction", json!({ "revision": revision }), done).await,
            Op::OpenStream(open) => return self.streams.open(&self.gateway, prefix, open).await,
            Op::PollStream(poll) => Ok(Reply::Messages(self.streams.poll(&self.gateway, prefix, poll).await)),
            Op::Grant(lease) => self.grant(prefix, lease).await.map(Reply::Granted),
            Op::Renew(lease) => {
                let ttl = |answer: &Json| done(&answer["result"]).map(|_| ttl_ms(&answer["result"]));
                match self.ask("lease/keepalive", json!({ "ID": lease.id }), ttl).await.transpose() {
                    Some(renewed) => renewed.map(Reply::Renewed),
                    None => return Outcome::not_done("the lease has ended"),
                }
            }
            Op::Revoke(lease) => self.ask("lease/revoke", json!({ "ID": lease.id }), done).await,
            Op::ReadLease(lease) => return existing_keys(self, prefix, &lease.keys).await,
        };
        match result {
            Ok(reply) => Outcome::Ok(reply),
            Err(CallError::Unsent(why)) => Outcome::not_done(why),
            Err(CallError::Declined { said, .. }) if certain(&said) || matches!(op, Op::ReadRange(_)) => {
                Outcome::not_done(said)
            }
            Err(error) => Outcome::info(error.to_string()),
        }
    }

    async fn ask<T>(
        &mut self,
        method: &str,
        body: Json,
        parse: impl FnOnce(&Json) -> Option<T>,
    ) -> Result<T, CallError> {
        let answer = self.post(&format!("/v3/{method}"), &body).await?;
        parse(&answer).ok_or_else(|| CallError::Doubt(format!("the gateway answered {answer}")))
    }

    async fn commit(&mut self, prefix: &str, commit: &Commit) -> Result<Snapshot, CallError> {
        let name = |key| encode(key_name(prefix, key));
        let write = |&(key, value): &(Key, Option<i64>)| match value {
            Some(value) => json!({ "key": name(key), "value": encode(value.to_string()) }),
            None => json!({ "key": name(key) }),
        };
        let (method, step) = if commit.is_delete() {
            ("kv/deleterange", "request_delete_range")
        } else {
            ("kv/put", "request_put")
        };
        if let ([only], None, None) = (&commit.writes[..], commit.if_revision, commit.read) {
            let is_applied = |answer: &Json| !commit.is_delete() || number(&answer["deleted"]) > Some(0);
            return self
                .ask(method, write(only), |it| snapshot(prefix, it, is_applied(it), &Json::Null))
                .await;
        }
        let read = |read: Range| json!({ "request_range": range(prefix, &read) });
        let compare =
            |revision| json!({ "key": name(commit.key()), "target": "MOD", "mod_revision": revision });
        let writes = commit.writes.iter().map(|one| json!({ step: write(one) }));
        let body = json!({
            "compare": Vec::from_iter(commit.if_revision.map(compare)),
            "success": Vec::from_iter(commit.read.map(read).into_iter().chain(writes)),
            "failure": [read(Range::of(commit.key()))],
        });
        self.ask("kv/txn", body, |it| {
            snapshot(prefix, it, it["succeeded"] == true, &it["responses"][0]["response_range"])
        })
        .await
    }

    async fn grant(&mut self, prefix: &str, lease: &Lease) -> Result<Granted, CallError> {
        let parse =
            |answer: &Json| Some(Granted { id: answer["ID"].as_str()?.into(), ttl_ms: ttl_ms(answer)? });
        let granted = self.ask("lease/grant", json!({ "TTL": lease.ttl_ms.div_ceil(1000) }), parse).await?;
        let put = |key: &Key| json!({ "request_put": { "key": encode(key_name(prefix, *key)), "lease": granted.id } });
        let body = json!({ "success": Vec::from_iter(lease.keys.iter().map(put)) });
        self.ask("kv/txn", body, |answer| (answer["succeeded"] == true).then_some(granted)).await
    }
}

fn ttl_ms(answer: &Json) -> Option<u64> {
    u64::try_from(number(&answer["TTL"]).filter(|ttl| *ttl > 0)?).ok()?.checked_mul(1000)
}

fn range(prefix: &str, range: &Range) -> Json {
    let [key, end] = [range.start, range.end].map(|key| encode(key_name(prefix, key)));
    // A single key has its own path through the index.
    let end = if range.start + 1 == range.end { String::new() } else { end };
    json!({ "key": key, "range_end": end, "limit": range.limit.unwrap_or(0), "revision": range.revision.unwrap_or(0) })
}

fn snapshot(prefix: &str, answer: &Json, applied: bool, range: &Json) -> Option<Snapshot> {
    let entries = range["kvs"].as_array().into_iter().flatten().map(|pair| change(prefix, pair, true));
    Some(Snapshot {
        revision: number(&answer["header"]["revision"])?,
        applied,
        entries: entries.collect::<Option<_>>()?,
    })
}

pub(super) fn change(prefix: &str, pair: &Json, is_put: bool) -> Option<Change> {
    let [name, text] = ["key", "value"].map(|field| decode(&pair[field]).unwrap_or_default());
    Some(Change::stored(prefix, &name, is_put.then_some(&text), number(&pair["mod_revision"])?))
}
