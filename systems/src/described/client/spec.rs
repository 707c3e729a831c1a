//! `[cluster.client]` as a value: a kind with its options, and its form in campaigns and plans.

use super::kind::{kinds, named};
use super::{ClientKind, ClientOptions};
use crate::described::description::InvalidDescription;
use crate::sql::usage::Route;
use crate::tls::TlsOptions;
use elenchus_core::client::Capability;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::path::Path;

/// The client of a described cluster. It dereferences to its [`ClientOptions`].
#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ClientSpec {
    kind: &'static str,
    /// Tells a user's kind from a built-in one of the same name: checkers depend on capabilities.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    added_kind: bool,
    #[serde(flatten)]
    options: Box<dyn StoredOptions>,
    /// Kept apart, because they are the same for every kind that has them.
    #[serde(flatten)]
    tls: TlsOptions,
}

/// The key of `ClientSpec::added_kind` in a plan.
const ADDED_KIND: &str = "added-kind";

impl ClientSpec {
    /// The name of its kind.
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// Its options, if they have this type.
    pub fn options<T: ClientOptions>(&self) -> Option<&T> {
        (&*self.options as &dyn Any).downcast_ref()
    }

    pub(crate) fn options_mut<T: ClientOptions>(&mut self) -> Option<&mut T> {
        (&mut *self.options as &mut dyn Any).downcast_mut()
    }

    /// Whether its clients have this capability.
    pub fn offers(&self, capability: Capability) -> bool {
        self.capabilities().contains(&capability)
            || capability == Capability::Custom && self.program().is_some()
    }

    /// Where its requests go. Only SQL clients have a choice.
    pub fn sql_route(&self) -> Route {
        self.database().map_or(Route::Node, |(_, keys)| keys.route)
    }

    /// [`ClientOptions::check`], and the same for the TLS keys.
    pub fn check(&self) -> Result<(), InvalidDescription> {
        self.options.check()?;
        self.tls().check()
    }

    /// [`ClientOptions::resolve`], and the same for the TLS keys.
    pub fn resolve(&mut self, directory: &Path) -> Result<(), InvalidDescription> {
        self.options.resolve(directory)?;
        self.tls.resolve(directory);
        self.tls().connector().map(drop)
    }

    /// All its TLS settings. The SQL clients have two of them among their options.
    pub(crate) fn tls(&self) -> TlsOptions {
        let own = self.tls.clone();
        match self.database() {
            Some((_, sql)) => TlsOptions { tls: sql.tls, tls_ca: sql.tls_ca.clone(), ..own },
            None => own,
        }
    }
}

impl Deref for ClientSpec {
    type Target = dyn ClientOptions;

    fn deref(&self) -> &Self::Target {
        &*self.options
    }
}

impl DerefMut for ClientSpec {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut *self.options
    }
}

impl Clone for ClientSpec {
    fn clone(&self) -> ClientSpec {
        ClientSpec { options: self.options.boxed(), tls: self.tls.clone(), ..*self }
    }
}

impl PartialEq for ClientSpec {
    fn eq(&self, other: &ClientSpec) -> bool {
        self.kind == other.kind && self.tls == other.tls && self.options.equals(&*other.options)
    }
}

/// What a plan needs of options, in a form that a trait object can have.
pub(super) trait StoredOptions: ClientOptions + erased_serde::Serialize {
    fn boxed(&self) -> Box<dyn StoredOptions>;
    fn equals(&self, other: &dyn Any) -> bool;
}

erased_serde::serialize_trait_object!(StoredOptions);

impl<T: ClientOptions + Clone + PartialEq + Serialize> StoredOptions for T {
    fn boxed(&self) -> Box<dyn StoredOptions> {
        Box::new(self.clone())
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

/// This program lacks the client kind with which a stored trial ran.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MissingKind {
    /// It is built into another version.
    #[error("the trial's client kind `{0}` is unknown to this program: use the version that ran the trial")]
    BuiltIn(String),
    /// Another program added it.
    #[error("the trial's client kind `{0}` was added by another program: use the program that ran the trial")]
    Added(String),
    /// It is built in, and this program has its own kind of that name.
    #[error("this program replaces the trial's client kind `{0}`: use the program that ran the trial")]
    Shadowed(String),
}

/// Checks that the kind of `cluster.client` in a stored plan means the same to this program.
pub fn check_stored(client: &Value) -> Result<(), MissingKind> {
    let Some(name) = client["kind"].as_str() else { return Ok(()) };
    match (client[ADDED_KIND] == true, named(name).map(|kind| kind.is_added)) {
        (true, Some(true)) | (false, Some(false)) => Ok(()),
        (true, _) => Err(MissingKind::Added(name.into())),
        (false, None) => Err(MissingKind::BuiltIn(name.into())),
        (false, Some(true)) => Err(MissingKind::Shadowed(name.into())),
    }
}

/// Reads the same forms, with the same errors, as serde's internally tagged enums.
impl<'de> Deserialize<'de> for ClientSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ClientSpec, D::Error> {
        let (kind, keys) = deserializer.deserialize_any(Tagged).map_err(|error| {
            if error.to_string().contains(TAGGED) { Error::custom(forms()) } else { error }
        })?;
        let keys = keys.into_json().ok_or_else(|| Error::custom("`nan` and `inf` are not valid values"))?;
        let (options, tls) = kind.read(keys).map_err(Error::custom)?;
        Ok(ClientSpec { kind: kind.name, added_kind: kind.is_added, options, tls })
    }
}

/// The error for a client that is not a table.
fn forms() -> String {
    let mut examples: Vec<String> = kinds().iter().map(ClientKind::example).collect();
    // The simplest one comes first.
    let shortest = (0..examples.len()).min_by_key(|at| examples[*at].len()).unwrap_or(0);
    examples[..=shortest].rotate_right(1);
    let last = examples.pop().unwrap_or_default();
    format!("expected a table with a `kind`, as in {} or {last}", examples.join(", "))
}

/// Reads the kind, and keeps the other keys until their type is known.
struct Tagged;

const TAGGED: &str = "a table with the client's kind";

impl<'de> Visitor<'de> for Tagged {
    type Value = (ClientKind, Buffered);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(TAGGED)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut kind, mut keys) = (None, BTreeMap::new());
        while let Some(key) = map.next_key::<String>()? {
            if key == "kind" {
                kind = Some(map.next_value()?);
            } else {
                keys.insert(key, map.next_value()?);
            }
        }
        let Tag(kind) = kind.ok_or_else(|| Error::missing_field("kind"))?;
        if kind.is_added {
            keys.remove(ADDED_KIND);
        }
        Ok((kind, Buffered::Table(keys)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let Tag(kind) = items.next_element()?.ok_or_else(|| Error::missing_field("kind"))?;
        Ok((kind, Buffered::List(Vec::deserialize(SeqAccessDeserializer::new(items))?)))
    }
}

/// The value of `kind`. It is looked up while it is read, so that an error points at its line.
struct Tag(ClientKind);

impl<'de> Deserialize<'de> for Tag {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Tag, D::Error> {
        struct Name;
        impl Visitor<'_> for Name {
            type Value = Tag;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("variant identifier")
            }
            fn visit_str<E: Error>(self, name: &str) -> Result<Tag, E> {
                named(name).copied().map(Tag).ok_or_else(|| {
                    let known: Vec<String> = kinds().iter().map(|kind| format!("`{}`", kind.name)).collect();
                    E::custom(format!("unknown variant `{name}`, expected one of {}", known.join(", ")))
                })
            }
        }
        deserializer.deserialize_identifier(Name)
    }
}

/// A value of any type. A plain JSON value would turn TOML's `nan` and `inf` into `null`, and an
/// optional key would then be ignored.
#[derive(Deserialize)]
#[serde(untagged)]
enum Buffered {
    List(Vec<Buffered>),
    Table(BTreeMap<String, Buffered>),
    Scalar(Option<Value>),
}

impl Buffered {
    /// `None` if it contains a number that JSON lacks.
    fn into_json(self) -> Option<Value> {
        match self {
            Buffered::List(items) => items.into_iter().map(Buffered::into_json).collect(),
            Buffered::Table(keys) => {
                keys.into_iter().map(|(key, value)| Some((key, value.into_json()?))).collect()
            }
            Buffered::Scalar(Some(Value::Null)) => None,
            Buffered::Scalar(value) => Some(value.unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_keys_are_stored_and_refused_where_they_would_have_no_effect() {
        let read = |kind: &str, keys: &str| toml::from_str::<ClientSpec>(&format!("kind = '{kind}'\n{keys}"));
        for kind in ["etcd", "postgres"] {
            let client = read(kind, "tls = 'verify'\ntls-ca = 'a'\ntls-cert = 'b'\ntls-key = 'c'").unwrap();
            let stored = serde_json::to_string(&client).unwrap();
            assert_eq!(serde_json::from_str::<ClientSpec>(&stored).unwrap(), client);
            let (tls_ca, tls_cert, tls_key) = (Some("a".into()), Some("b".into()), Some("c".into()));
            assert_eq!(client.tls(), TlsOptions { tls: crate::tls::Tls::Verify, tls_ca, tls_cert, tls_key });
            for (keys, wrong) in [
                ("tls = 'require'\ntls-ca = 'a'", "client.tls-ca"),
                ("tls = 'require'\ntls-key = 'c'", "client.tls-key"),
                ("tls-cert = 'b'\ntls-key = 'c'", "client.tls-cert"),
            ] {
                assert_eq!(read(kind, keys).unwrap().check().unwrap_err().key, wrong);
            }
            assert!(read(kind, "tls-crt = 'b'").unwrap_err().message().ends_with("`tls-cert`, `tls-key`"));
        }
        assert!(read("mysql", "tls-cert = 'b'").is_err());
    }

    #[test]
    fn a_number_that_a_plan_cannot_store_is_not_taken_for_an_absent_key() {
        for text in
            ["kind = 'mysql'\nuser = nan", "kind = 'http'\nget = { method = 'GET', path = '/', body = inf }"]
        {
            let error = toml::from_str::<ClientSpec>(text).expect_err(text);
            assert!(error.message().contains("`nan` and `inf`"), "{error}");
        }
    }
}
