//! The client kinds of this program, by name.

use super::ClientOptions;
use super::spec::StoredOptions;
use crate::tls::TlsOptions;
use elenchus_core::registered::Registered;
use elenchus_core::sorting::CollectMap;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::any::TypeId;

/// A kind of client: a name for a type that implements [`ClientOptions`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientKind {
    /// Its name, as `kind` of `[cluster.client]` takes it.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    required_keys: Option<&'static str>,
    /// The TLS keys that are read beside the fields of its options.
    pub(super) tls_keys: &'static [&'static str],
    /// Whether a user's program added it.
    pub is_added: bool,
    /// The type of its options, which tells it from another kind of its name.
    pub options: fn() -> TypeId,
    pub(super) parse: fn(Value) -> serde_json::Result<Box<dyn StoredOptions>>,
}

impl ClientKind {
    /// The kind whose keys are the fields of `T`.
    pub const fn new<T>(name: &'static str, about: &'static str) -> ClientKind
    where
        T: ClientOptions + Clone + PartialEq + Serialize + DeserializeOwned,
    {
        let parse = |keys| Ok(Box::new(serde_json::from_value::<T>(keys)?) as Box<dyn StoredOptions>);
        ClientKind {
            name,
            about,
            required_keys: None,
            tls_keys: &[],
            is_added: false,
            options: TypeId::of::<T>,
            parse,
        }
    }

    /// Sets the keys that error messages show in an example of this kind: `bucket = "NAME"`.
    #[must_use]
    pub const fn requiring(self, keys: &'static str) -> ClientKind {
        ClientKind { required_keys: Some(keys), ..self }
    }

    /// Adds the keys `tls`, `tls-ca`, `tls-cert` and `tls-key`, which the endpoints of
    /// [`ClientNodes`](super::ClientNodes) then follow.
    pub(crate) const fn with_tls(self) -> ClientKind {
        self.with_tls_keys(crate::tls::KEYS)
    }

    pub(crate) const fn with_tls_keys(self, tls_keys: &'static [&'static str]) -> ClientKind {
        ClientKind { tls_keys, ..self }
    }

    /// Reads the keys of `[cluster.client]` other than `kind`.
    pub(super) fn read(&self, mut keys: Value) -> Result<(Box<dyn StoredOptions>, TlsOptions), String> {
        let given: Vec<String> = keys.as_object().into_iter().flat_map(Map::keys).cloned().collect();
        let tls =
            self.tls_keys.iter().filter_map(|key| keys.as_object_mut()?.remove_entry(*key)).collect_map();
        let options = (self.parse)(keys).map_err(|error| {
            let text = error.to_string();
            // The options do not know that the TLS keys are expected too.
            let is_unknown = given.iter().any(|key| text.starts_with(&format!("unknown field `{key}`")));
            let more = self.tls_keys.iter().filter(|_| is_unknown);
            more.fold(text, |text, key| format!("{text}, `{key}`"))
        })?;
        Ok((options, serde_json::from_value(Value::Object(tls)).map_err(|error| error.to_string())?))
    }

    /// Whether it is the client of a SQL database with its default options.
    pub fn is_sql(&self) -> bool {
        (self.parse)(serde_json::json!({})).is_ok_and(|options| options.database().is_some())
    }

    /// Its shortest table in a campaign file.
    pub(super) fn example(&self) -> String {
        let keys = self.required_keys.map_or_else(String::new, |keys| format!(", {keys}"));
        format!("{{ kind = \"{}\"{keys} }}", self.name)
    }
}

/// Global, because [`kinds`] and the `Deserialize` of `ClientSpec` take no registry.
static INSTALLED: Registered<ClientKind> = Registered::new(crate::CLIENT_KINDS);

/// Adds the kinds of a program; each replaces an earlier one of its name.
pub fn install(added: &[ClientKind]) {
    added.iter().for_each(|kind| INSTALLED.add(ClientKind { is_added: true, ..*kind }, |it| it.name));
}

/// All kinds, the built-in ones first.
pub fn kinds() -> &'static [ClientKind] {
    INSTALLED.all()
}

pub(super) fn named(name: &str) -> Option<&'static ClientKind> {
    kinds().iter().find(|kind| kind.name == name)
}

#[cfg(test)]
mod tests {
    use crate::CLIENT_KINDS;
    use std::collections::BTreeSet;

    #[test]
    fn built_in_kinds_have_distinct_names_and_refuse_unknown_keys() {
        let names: BTreeSet<&str> = CLIENT_KINDS.iter().map(|kind| kind.name).collect();
        assert_eq!(names.len(), CLIENT_KINDS.len());
        for kind in CLIENT_KINDS {
            let error = (kind.parse)(serde_json::json!({ "typo": 1 })).expect_err(kind.name);
            assert!(error.to_string().starts_with("unknown field `typo`"), "{}: {error}", kind.name);
        }
    }
}
