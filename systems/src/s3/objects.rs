//! A key as one object.

use super::api::{Api, Error};
use crate::stored_text;
use elenchus_core::client::Response;
use elenchus_core::outcome::{Cause, Failure, Outcome};
use elenchus_core::value::Value;

/// Has the form of an MD5 digest, but is that of no known text.
const FOREIGN_ETAG: &str = "\"00000000000000000000000000000000\"";

pub(super) struct Object {
    pub text: String,
    etag: Option<String>,
}

/// `None` if the store says that there is no such object.
pub(super) async fn get(api: &mut Api, key: &str) -> Result<Option<Object>, Cause> {
    match api.object("GET", key, &[], String::new()).await {
        Ok(reply) => {
            let text = String::from_utf8_lossy(&reply.body).into_owned();
            Ok(Some(Object { text, etag: reply.header("etag").map(str::to_owned) }))
        }
        Err(Error::NoSuchKey(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn value(api: &mut Api, key: &str) -> Result<Value, Cause> {
    Ok(value_of(get(api, key).await?.as_ref()))
}

fn value_of(object: Option<&Object>) -> Value {
    object.map_or(Value::Nil, |object| stored_text::value(&object.text))
}

pub(super) async fn put(api: &mut Api, key: &str, value: &Value) -> Outcome<Response> {
    write(api, key, value, &[]).await.map_or_else(Error::outcome, Outcome::Ok)
}

pub(super) async fn delete(api: &mut Api, key: &str) -> Outcome<Response> {
    let deleted = api.object("DELETE", key, &[], String::new()).await;
    deleted.map_or_else(Error::outcome, |_| Outcome::Ok(Response::Done))
}

/// Leaves every comparison to the store, so that one that ignores conditions is found without a race.
pub(super) async fn cas(api: &mut Api, key: &str, from: &Value, to: &Value) -> Outcome<Response> {
    let refused = |found: Option<Value>| Outcome::Fail(Failure::Refused(found.map(Response::Value)));
    if from.is_nil() {
        return match write(api, key, to, &[("if-none-match", "*")]).await {
            Ok(done) => Outcome::Ok(done),
            Err(Error::PreconditionFailed(_)) => refused(None),
            Err(error) => error.outcome(),
        };
    }
    let object = match get(api, key).await {
        Ok(object) => object,
        Err(why) => return Outcome::not_done(format!("cannot read the key: {why}")),
    };
    let held = value_of(object.as_ref());
    let etag = match object.as_ref().filter(|_| held == *from) {
        Some(Object { etag: Some(etag), .. }) => etag,
        Some(_) => return Outcome::not_done("the answer to the get has no ETag"),
        None => FOREIGN_ETAG,
    };
    match write(api, key, to, &[("if-match", etag)]).await {
        Ok(done) => Outcome::Ok(done),
        Err(Error::PreconditionFailed(_) | Error::NoSuchKey(_)) if held != *from => refused(Some(held)),
        // Another ETag need not mean another value, so only a second read can justify a refusal.
        Err(Error::PreconditionFailed(why) | Error::NoSuchKey(why)) => match value(api, key).await {
            Ok(now) if now != *from => refused(Some(now)),
            _ => Outcome::not_done(why),
        },
        Err(error) => error.outcome(),
    }
}

async fn write(
    api: &mut Api,
    key: &str,
    value: &Value,
    condition: &[(&str, &str)],
) -> Result<Response, Error> {
    let text = stored_text::text(value).map_err(Error::NotDone)?;
    api.object("PUT", key, condition, text).await.map(|_| Response::Done)
}
