//! What a plan records about the server of a campaign that has `[about]`.

use crate::settings::catalogue::Unpacked;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The server under test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct Server {
    /// The name of the known system, if it is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// The program that was found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binary: Option<String>,
    /// What its version command printed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The parts of the campaign that a running cluster does not allow, each with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_run: Vec<String>,
    /// The keys of the campaign that its testbed has no use for, with the reason. Unlike `not_run`, they do not
    /// change what `--expected` expects.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<String>,
    /// The safety settings that differ from the server's defaults.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<String>,
    /// The settings that the guarantee relies on, and that the containers may lack.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unconfirmed: BTreeMap<String, Hazard>,
    /// The files of the known system, until a trial has its own copy.
    #[serde(skip)]
    pub files: Option<Unpacked>,
}

/// What makes a system lose data, as documented, if it lacks some setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Hazard {
    PowerLoss,
    Restart,
    AnyFault,
}

impl Server {
    /// Everything that the campaign asks for and the trial does not do, each with the reason.
    pub fn left_out(&self) -> impl Iterator<Item = &String> {
        self.not_run.iter().chain(&self.dropped)
    }
}
