//! The form of a fault in plans and histories: its action, with `roles` and `files` among the parameters.
//!
//! Format version 1 stores some kinds under the key `other`: `{"other": {"name": "stop", "nodes": …, "mode": null}}`.
//! They are read under their own name too, which is how a campaign has them.

use super::{Fault, FaultAction};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Map, Value as Json, json};

const OTHER: &str = "other";

fn is_stored_as_other(action: &FaultAction) -> bool {
    matches!(
        action,
        FaultAction::Membership { mode: Some(_), .. }
            | FaultAction::CrashPoint { .. }
            | FaultAction::DeletePod { .. }
            | FaultAction::Stop { .. }
            | FaultAction::Upgrade { .. }
            | FaultAction::Threads { .. }
    )
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_other = is_stored_as_other(&self.action);
        // A detour through `Json` would sort the keys, and so change the text of plans.
        if !is_other && self.roles.is_empty() && self.files.is_none() {
            return self.action.serialize(serializer);
        }
        let (mut key, mut parameters) = split(json!(self.action)).map_err(ser::Error::custom)?;
        if !self.roles.is_empty() {
            parameters.insert("roles".into(), json!(self.roles));
        }
        if let Some(files) = &self.files {
            parameters.insert("files".into(), json!(files));
        }
        if is_other {
            parameters.insert("name".into(), json!(key));
            parameters.entry("mode").or_insert(Json::Null);
            key = OTHER.into();
        }
        json!({ key: parameters }).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fault, D::Error> {
        read(Json::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

fn read(json: Json) -> Result<Fault, serde_json::Error> {
    let (mut key, mut parameters) = split(json)?;
    if key == OTHER {
        key = String::deserialize(parameters.remove("name").unwrap_or_default())?;
        parameters.retain(|key, value| key != "mode" || !value.is_null());
    }
    let roles = parameters.remove("roles").map(Vec::deserialize).transpose()?.unwrap_or_default();
    let files = parameters.remove("files").map(String::deserialize).transpose()?;
    let action = FaultAction::deserialize(json!({ key: parameters }))?;
    Ok(Fault { action, roles, files })
}

/// The only key of a fault, and the parameters under it.
fn split(json: Json) -> Result<(String, Map<String, Json>), serde_json::Error> {
    let mut entries = Map::deserialize(json)?.into_iter();
    match (entries.next(), entries.next()) {
        (Some((key, Json::Object(parameters))), None) => Ok((key, parameters)),
        _ => Err(de::Error::custom("expected one fault name with its parameters")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::{ConnectionFault, FileDamage, StopMode};

    fn fault(text: &str) -> Fault {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_stored_fault_is_written_back_byte_for_byte() {
        for text in [
            r#"{"damage":{"nodes":"primaries","harm":"truncate"}}"#,
            r#"{"damage":{"files":"*.wal","harm":"truncate","nodes":"primaries"}}"#,
            r#"{"kill":{"nodes":"primaries","roles":["pd"]}}"#,
            r#"{"membership":{"nodes":"primaries"}}"#,
            r#"{"connections":{"mode":{"drop-reply":{"percent":20}},"nodes":{"nodes":["n1"]}}}"#,
            r#"{"connections":{"mode":{"delay-request":{"ms":5,"percent":20}},"nodes":"primaries"}}"#,
            r#"{"command":{"name":"stop","nodes":"primaries"}}"#,
            r#"{"command":{"name":"compact","nodes":"primaries","roles":["pd"]}}"#,
            r#"{"other":{"mode":"rejoin","name":"membership","nodes":"primaries"}}"#,
            r#"{"other":{"mode":null,"name":"delete-pod","nodes":"primaries"}}"#,
            r#"{"other":{"mode":null,"name":"stop","nodes":"primaries","roles":["pd"]}}"#,
            r#"{"other":{"mode":"at-once","name":"stop","nodes":"primaries"}}"#,
            r#"{"other":{"mode":"rollback","name":"upgrade","nodes":"primaries"}}"#,
            r#"{"other":{"mode":{"action":"freeze"},"name":"threads","nodes":"primaries"}}"#,
            r#"{"other":{"mode":{"action":"hold","ms":100},"name":"threads","nodes":"primaries"}}"#,
            r#"{"other":{"mode":{"action":"kill","within_ms":0},"name":"crash-point","nodes":"primaries"}}"#,
            r#"{"other":{"files":"a","mode":{"action":"fail"},"name":"crash-point","nodes":"primaries"}}"#,
        ] {
            assert_eq!(serde_json::to_string(&fault(text)).unwrap(), text);
        }
    }

    #[test]
    fn a_mode_is_read_by_its_type() {
        let damage = fault(r#"{"damage":{"nodes":"primaries","harm":"truncate"}}"#);
        assert_eq!(damage.mode(), Some(FileDamage::Truncate));
        assert_eq!(damage.mode::<ConnectionFault>(), None);
        let stop = fault(r#"{"other":{"mode":"rolling","name":"stop","nodes":"primaries"}}"#);
        assert_eq!(stop.mode(), Some(StopMode::Rolling));
        assert_eq!(stop.mode::<ConnectionFault>(), None);
    }

    #[test]
    fn unknown_kinds_keys_and_modes_are_refused() {
        for text in [
            r#"{"kill":{"nodes":"primaries","role":"pd"}}"#,
            r#"{"kill":{"nodes":"primaries"},"pause":{"nodes":"primaries"}}"#,
            r#"{"other":{"mode":null,"name":"shred","nodes":"primaries"}}"#,
            r#"{"other":{"mode":"slowly","name":"stop","nodes":"primaries"}}"#,
            r#"{"other":{"mode":"rolling","name":"delete-pod","nodes":"primaries"}}"#,
        ] {
            assert!(serde_json::from_str::<Fault>(text).is_err(), "{text}");
        }
    }
}
