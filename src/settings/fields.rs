//! The keys that a merge reads or changes, each with the type of its value.
//!
//! Layers are merged before they are deserialized, so that an error can name its file and line. A value of another
//! type therefore reads as absent here, and is refused when the campaign is read.

use super::layers::{self, Table, Value};
use elenchus_core::call_fault::CallFault;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use toml::de::DeValue;

/// A key whose value is a `T`. That is [`Value`] if the key has several forms.
pub(super) struct Field<T>(&'static str, PhantomData<T>);

macro_rules! fields {
    ($($name:ident: $type:ty = $path:literal;)*) => {
        $(pub(in crate::settings) const $name: Field<$type> = Field($path, PhantomData);)*
        #[cfg(test)]
        pub(in crate::settings) const ALL: &[&str] = &[$($path),*];
    };
}

fields! {
    NAME: String = "name";
    SYSTEM: String = "system";
    SYSTEMS: Vec<String> = "system";
    VARIANT: Value = "variant";
    UNSET: Vec<String> = "unset";
    DIRECTORY: String = "campaign-directory";
    NODES: Value = "nodes";
    REQUIRES: Vec<String> = "requires";
    WORKLOAD: Value = "workload";
    MODEL: String = "workload.model";
    CONSISTENCY: String = "consistency";
    LOG_PATTERN: Value = "log-pattern";
    LOG_EVENTS: Table = "log-events";

    APPLICATION_COMMAND: Vec<String> = "application.command";
    APPLICATION_SETUP: String = "application.setup";
    CALL_FAULTS: Vec<CallFault> = "application.call-faults";
    ON_DEMAND: Value = "application.on-demand";

    NEMESIS: Value = "nemesis";
    FAULT_LIST: Value = "nemesis.faults";
    FAULT_LIBRARY: Table = "fault";
    SCHEDULE: Value = "schedule";
    SCENARIO: Value = "scenario";
    SCENARIOS: Value = "scenarios";

    VARY: Value = "vary";
    VARIED_CLUSTER: Table = "vary.cluster";
    VARIED_NODES: Value = "vary.nodes";
    VARIED_FAULTS: Value = "vary.nemesis";

    PROGRAMS: Vec<String> = "about.program";
    VERSION_COMMAND: Value = "about.version";
    NODES_MIN: u64 = "about.nodes-min";
    EXPECT: Value = "about.expect";
    SINCE: Table = "about.since";
    CONTAINERS: Table = "containers";
    FOR_IMAGES: Table = "containers.image";
    FOR_ORCHESTRATORS: Table = "containers.orchestrated";

    CLUSTER: Table = "cluster";
    COMMAND: Value = "cluster.command";
    ROLES: Table = "cluster.role";
    SINGLE_NODES: Table = "cluster.node";
    HOSTS: Vec<String> = "cluster.hosts";
    EXTERNAL: bool = "cluster.external";
    ADDRESSES: Table = "cluster.addresses";
    CONTROL: Table = "cluster.control";
    MEMBERSHIP: Table = "cluster.membership";
    AUDIT: Table = "cluster.audit";
    READY_TCP: String = "cluster.ready.tcp";
    SETUP: Table = "cluster.setup";
    SETUP_NODE: String = "cluster.setup.node";
    CLIENT: Table = "cluster.client";
    CLIENT_KIND: String = "cluster.client.kind";
    CLIENT_ADDRESS: String = "cluster.client.address";
    UPGRADE: Table = "cluster.upgrade";
    UPGRADE_BINARY: String = "cluster.upgrade.binary";
    UPGRADE_IMAGE: String = "cluster.upgrade.image";
    UPGRADE_VERSION: Value = "cluster.upgrade.version";
    UPGRADE_REPLACE: Value = "cluster.upgrade.replace";
    COMPOSE: Table = "cluster.compose";
    COMPOSE_FILE: String = "cluster.compose.file";
    KUBERNETES: Table = "cluster.kubernetes";
    PODS: Value = "cluster.kubernetes.pods";
    PODS_BY_ROLE: Table = "cluster.kubernetes.role";
}

/// The keys of a table `[cluster.role.NAME]`. `[cluster]` has the first two as well.
pub(super) mod role {
    use super::{Field, PhantomData};

    fields! {
        IMAGE: String = "image";
        PRIVATE_TMP: bool = "private-tmp";
        NODES: Vec<String> = "nodes";
        HAS_CLIENTS: bool = "clients";
        GETS_FAULTS: bool = "faults";
    }
}

/// The keys of a table `[fault.NAME]` or `[nemesis.NAME]`.
pub(super) mod fault {
    use super::{Field, PhantomData, Value};

    fields! {
        INJECT: Value = "inject";
        ROLES: Vec<String> = "roles";
    }
}

impl<T> Field<T> {
    /// Its dotted key.
    pub const fn key(&self) -> &'static str {
        self.0
    }

    /// Its value as it was written, with the position.
    pub fn value<'t>(&self, layer: &'t Table) -> Option<&'t Value> {
        layers::get(layer, self.0)
    }

    pub fn value_mut<'t>(&self, layer: &'t mut Table) -> Option<&'t mut Value> {
        let mut keys = self.0.split('.');
        let last = keys.next_back()?;
        keys.try_fold(layer, layers::table_mut)?.get_mut(last)
    }

    pub fn is_set(&self, layer: &Table) -> bool {
        self.value(layer).is_some()
    }

    pub fn remove(&self, layer: &mut Table) -> Option<Value> {
        layers::remove(layer, self.0)
    }

    /// Sets it to a value that was written elsewhere, and creates the tables above it.
    pub fn put(&self, layer: &mut Table, value: DeValue<'static>) {
        layers::set(layer, self.0, value);
    }

    /// Its value, if that is a table.
    pub fn table<'t>(&self, layer: &'t Table) -> Option<&'t Table> {
        self.value(layer)?.get_ref().as_table()
    }

    pub fn table_mut<'t>(&self, layer: &'t mut Table) -> Option<&'t mut Table> {
        layers::as_table(self.value_mut(layer)?)
    }

    /// The tables within it, such as that of each role.
    pub fn tables_mut<'t>(&self, layer: &'t mut Table) -> impl Iterator<Item = &'t mut Table> + use<'t, T> {
        let entries = self.table_mut(layer).into_iter().flat_map(Table::iter_mut);
        entries.filter_map(|(_, value)| layers::as_table(value))
    }

    /// Keeps only these items, if its value is a list.
    pub fn retain_items(&self, layer: &mut Table, keep: impl Fn(&Value) -> bool) {
        if let Some(DeValue::Array(items)) = self.value_mut(layer).map(Value::get_mut) {
            *items = items.iter().filter(|item| keep(item)).cloned().collect();
        }
    }
}

impl<T: Serialize + DeserializeOwned> Field<T> {
    pub fn get(&self, layer: &Table) -> Option<T> {
        layers::read(self.value(layer)?.clone()).ok()
    }

    pub fn set(&self, layer: &mut Table, value: impl Into<T>) {
        self.put(layer, layers::from_json(&serde_json::json!(value.into())));
    }
}

impl Field<Table> {
    /// The keys within it, such as the names of the roles.
    pub fn names(&self, layer: &Table) -> Vec<String> {
        self.table(layer).into_iter().flat_map(Table::keys).map(ToString::to_string).collect()
    }

    /// The table of this name within it.
    pub fn entry<'t>(&self, layer: &'t Table, name: &str) -> Option<&'t Table> {
        self.table(layer)?.get(name)?.get_ref().as_table()
    }

    pub fn entry_mut<'t>(&self, layer: &'t mut Table, name: &str) -> Option<&'t mut Table> {
        layers::table_mut(self.table_mut(layer)?, name)
    }

    /// Keeps only these keys within it.
    pub fn retain(&self, layer: &mut Table, keep: impl Fn(&str) -> bool) {
        if let Some(table) = self.table_mut(layer) {
            layers::retain(table, keep);
        }
    }
}

impl<T> fmt::Display for Field<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}
