//! A key that is appended to, as one object per append: `KEY/0000000007-MTIg`. Reading it is a paged
//! `ListObjectsV2`, which tests that a listing shows every acknowledged write.
//!
//! A listing is not a snapshot: it may show an append and miss an earlier one if both are concurrent with
//! it. The `set` workload allows that, since it checks each element on its own.

use super::api::{Api, elements};
use super::objects;
use crate::stored_text;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use elenchus_core::client::Response;
use elenchus_core::outcome::{Cause, Outcome};
use elenchus_core::value::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Small enough that the larger sets of a trial take several pages.
const PAGE_KEYS: &str = "20";
/// The longest text that is also part of its object's name, which saves a GET.
const NAMED_MAX: usize = 48;

/// How many appends to each key have begun. The numbers make a listing return them in order.
#[derive(Default)]
pub(super) struct Lists(RefCell<BTreeMap<String, u64>>);

impl Lists {
    pub fn has(&self, key: &str) -> bool {
        self.0.borrow().contains_key(key)
    }

    pub async fn append(&self, api: &mut Api, key: &str, text: &str) -> Outcome<Response> {
        let number = *self.0.borrow_mut().entry(key.into()).and_modify(|count| *count += 1).or_default();
        let name = match text.len() {
            ..=NAMED_MAX => format!("{key}/{number:010}-{}", BASE64.encode(text)),
            _ => format!("{key}/{number:010}"),
        };
        objects::put(api, &name, &Value::str(text)).await
    }
}

/// The texts of all appends that the store lists.
pub(super) async fn read(api: &mut Api, key: &str) -> Result<Value, Cause> {
    let (prefix, mut text) = (format!("{key}/"), String::new());
    for name in names(api, &prefix).await? {
        let unexpected = || format!("the listing of {prefix} contains {name}");
        match name.strip_prefix(&prefix).ok_or_else(unexpected)?.split_once('-') {
            Some((_, named)) => {
                text += &String::from_utf8_lossy(&BASE64.decode(named).map_err(|_| unexpected())?)
            }
            None => text.extend(objects::get(api, &name).await?.map(|object| object.text)),
        }
    }
    Ok(if text.is_empty() { Value::Nil } else { stored_text::value(&text) })
}

/// The names that begin with `prefix`. Any doubt that they are all is an error: a missing name would count
/// as a lost write.
pub(super) async fn names(api: &mut Api, prefix: &str) -> Result<Vec<String>, Cause> {
    let (mut names, mut token) = (Vec::new(), None::<String>);
    loop {
        let mut query = Vec::from_iter(token.as_deref().map(|token| ("continuation-token", token)));
        query.extend([("list-type", "2"), ("max-keys", PAGE_KEYS), ("prefix", prefix)]);
        let reply = api.query(&query).await?;
        let page = String::from_utf8_lossy(&reply.body);
        if !page.trim_end().ends_with("</ListBucketResult>") {
            return Err("the answer is not a complete listing".into());
        }
        names.extend(elements(&page, "Key").map(|key| unescape(key).unwrap_or_else(|| key.into())));
        // A token is opaque, and may contain any character.
        let next = elements(&page, "NextContinuationToken").next().and_then(unescape);
        match elements(&page, "IsTruncated").next() {
            Some("false") => return Ok(names),
            Some("true") if next.is_some() && next != token => token = next,
            _ => return Err("the listing neither ends nor has a new continuation token".into()),
        }
    }
}

/// Resolves the references in XML text; `None` if one is invalid.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('&');
    let mut plain = parts.next()?.to_owned();
    for part in parts {
        let (reference, rest) = part.split_once(';')?;
        plain.push(match reference {
            "amp" => '&',
            "lt" => '<',
            "gt" => '>',
            "quot" => '"',
            "apos" => '\'',
            _ => match reference.strip_prefix("#x") {
                Some(hex) => char::from_u32(u32::from_str_radix(hex, 16).ok()?)?,
                None => char::from_u32(reference.strip_prefix('#')?.parse().ok()?)?,
            },
        });
        plain += rest;
    }
    Some(plain)
}
