//! A program's own client kind with the name of a built-in one. It replaces that kind in the whole
//! process, so these tests have their own executable.

use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_systems::described::DescribedSystem;
use elenchus_systems::described::client::{
    self, AnyConnector, ClientKind, ClientNodes, ClientOptions, ClientSpec, MissingKind,
};
use elenchus_systems::described::description::ClusterDescription;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::rc::Rc;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Own {
    region: String,
}

impl ClientOptions for Own {
    fn capabilities(&self) -> Vec<Capability> {
        vec![Capability::Watch]
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        Vec::new()
    }

    fn connector(&self, _: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        Err(format!("there is no region {}", self.region).into())
    }
}

/// A cluster whose client is this program's `etcd`.
fn described() -> ClusterDescription {
    client::install(&[ClientKind::new::<Own>("etcd", "first"), ClientKind::new::<Own>("etcd", "second")]);
    toml::from_str("command = ['node']\nclient = { kind = 'etcd', region = 'north' }").expect("valid")
}

#[test]
fn the_last_kind_of_a_name_shadows_the_others() {
    assert_eq!(described().client.options(), Some(&Own { region: "north".into() }));
    let named = client::kinds().iter().filter(|kind| kind.name == "etcd");
    assert_eq!(named.map(|kind| kind.about).collect::<Vec<_>>(), ["second"]);
}

#[test]
fn a_stored_trial_needs_the_kind_with_which_it_ran() {
    let own = described().client;
    let stored = json!(own);
    assert_eq!(stored, json!({ "kind": "etcd", "added-kind": true, "region": "north" }));
    assert_eq!(client::check_stored(&stored), Ok(()));
    assert_eq!(ClientSpec::deserialize(&stored).expect("it is read back"), own);
    for (stored, expected) in [
        (json!({ "kind": "mysql" }), Ok(())),
        (json!({ "kind": "etcd" }), Err(MissingKind::Shadowed("etcd".into()))),
        (json!({ "kind": "mysql", "added-kind": true }), Err(MissingKind::Added("mysql".into()))),
        (json!({ "kind": "future" }), Err(MissingKind::BuiltIn("future".into()))),
    ] {
        assert_eq!(client::check_stored(&stored), expected);
    }
}

#[test]
fn only_mysql_can_send_statements_as_text() {
    let checked = |kind: &str| {
        let text =
            format!("command = ['node']\nports.client = 1\nclient = {{ kind = '{kind}', prepare = false }}");
        toml::from_str::<ClusterDescription>(&text).expect("known keys").check().map_err(|error| error.key)
    };
    assert_eq!((checked("mysql"), checked("postgres")), (Ok(()), Err("client.prepare".into())));
}

#[test]
fn the_error_of_a_connector_names_the_client() {
    let error = DescribedSystem::from_description(described(), Vec::new()).err();
    assert_eq!(error.as_deref(), Some("cluster.client: there is no region north"));
}
