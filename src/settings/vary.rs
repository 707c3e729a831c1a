//! The table `[vary]`: the values from which a hunt draws the settings of each trial.

use super::layers::{self, Table};
use super::setting::{self, Setting};
use super::{fields, toml_text, workloads};
use serde_json::Value;

/// The top-level keys that can vary, besides the options that tune a workload. None changes what is promised.
const KEYS: [&str; 10] = [
    "workload",
    "nodes",
    "rate",
    "concurrency",
    "timeout",
    "time-limit",
    "nemesis",
    "nemesis-interval",
    "scenarios",
    "strict-disk",
];

/// What the layers of a campaign say about varying it.
#[derive(Debug, Default)]
pub(crate) struct Vary {
    pub listed: Vec<Varied>,
    /// The top-level keys that a variant sets, or a file on top of a known system.
    pub fixed: Vec<String>,
}

/// A key and its values.
#[derive(Clone, Debug)]
pub(crate) struct Varied {
    pub path: Vec<String>,
    /// Null is the campaign's own value.
    pub values: Vec<Value>,
    /// Its position, if a campaign lists it.
    pub at: Option<usize>,
}

impl Varied {
    pub fn key(&self) -> String {
        toml_text::dotted(&self.path)
    }

    pub fn is_server_setting(&self) -> bool {
        Setting::is_of_servers(&self.path)
    }
}

impl Vary {
    /// Keeps what a layer sets from being varied by the campaign below it.
    pub(super) fn fix(&mut self, below: &mut Table, layer: &Table) {
        for (path, _) in layers::paths(layer) {
            let key = if path[0] == "cluster" { path.join(".") } else { path[0].clone() };
            if let Some(varied) = fields::VARY.table_mut(below) {
                layers::remove(varied, &key);
            }
            self.fixed.push(key);
        }
    }

    /// Takes the table out of a campaign. `vary = true` is the simulator's switch, and stays.
    pub(super) fn take(&mut self, campaign: &mut Table) -> Result<(), (usize, String)> {
        let Some(table) = fields::VARY.table_mut(campaign).map(std::mem::take) else { return Ok(()) };
        fields::VARY.remove(campaign);
        for (path, list) in layers::paths(&table).into_iter().filter(|(_, it)| !it.get_ref().is_table()) {
            let (at, values) = (list.span().start, layers::read(list.clone()).unwrap_or_default());
            let mut varied = Varied { path, values, at: Some(at) };
            check(&varied).map_err(|why| (at, format!("vary.{}: {why}", varied.key())))?;
            // No value can say that a variable or a file is absent.
            varied.values.extend(varied.is_server_setting().then_some(Value::Null));
            self.listed.push(varied);
        }
        Ok(())
    }
}

fn check(varied: &Varied) -> Result<(), String> {
    let key = varied.key();
    let is_load = KEYS.contains(&&*key) || workloads::option(&key).is_some_and(|it| it.spec().is_tuning);
    if !is_load && !varied.is_server_setting() {
        let load = KEYS.join(", ");
        let server = setting::SERVER_KEYS;
        return Err(format!("this key cannot vary: expected {load}, a size such as key-count, or {server}"));
    }
    if varied.values.is_empty() || varied.values.iter().any(|it| it.is_null() || it.is_object()) {
        return Err("expected a list of one or more values to draw from".into());
    }
    let mut of_server = varied.values.iter().filter(|_| !is_load);
    Ok(of_server.try_for_each(|value| setting::check(&varied.path, value))?)
}
