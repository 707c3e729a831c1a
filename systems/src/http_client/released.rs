//! The released form of the description. It is frozen, and works by conversion (`docs/reference/stability.md`).

use super::description::{Condition, HttpOptions, Operation};
use crate::described::client::ClientOptions;
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::frozen;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

frozen! {
    /// `[cluster.client]` of kind `http`. The fields are the keys in `docs/guides/clients.md`.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "HttpOptions", into = "HttpOptions")]
    pub struct HttpDescription => HttpOptions {
        address: String,
        headers: BTreeMap<String, Secret>,
    }
    converted {
        get: Option<Exchange>,
        put: Option<Exchange>,
        cas: Option<Exchange>,
        delete: Option<Exchange>,
        append: Option<Exchange>
    }
    added { peek: None }
}

frozen! {
    /// The request of an operation, and the meaning of its answers. It lacks `headers` and `not-done-when`.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "Operation", into = "Operation")]
    pub struct Exchange => Operation {
        method: String,
        path: String,
        body: Option<String>,
        json: Option<String>,
        ok: Vec<u16>,
        refused: Vec<u16>,
        not_done: Vec<u16>,
        absent: Vec<u16>,
        value: Option<String>,
        base64: bool,
        version: Option<String>,
        version_absent: Option<String>,
    }
    converted { ok_when: Option<Condition>, refused_when: Option<Condition>, absent_when: Option<Condition> }
    added { headers: BTreeMap::new(), not_done_when: Vec::new() }
}

impl HttpDescription {
    /// The capabilities that it offers to workloads.
    pub fn capabilities(&self) -> Vec<Capability> {
        HttpOptions::from(self.clone()).capabilities()
    }

    /// Checks the description for errors.
    pub fn check(&self) -> Result<(), InvalidDescription> {
        HttpOptions::from(self.clone()).check()
    }
}
