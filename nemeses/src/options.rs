//! What the drawn faults of a trial may be: their shapes, targets, roles and bounds.

use crate::mix::Aim;
use crate::target::Reach;
use crate::{FaultKind, partition};
use elenchus_core::fault::Shape;
use elenchus_core::quantity::Span;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The settings of each kind of fault. A kind that is not listed is not restricted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NemesisOptions(BTreeMap<FaultKind, FaultSettings>);

/// What may be drawn of one kind: `[nemesis.KIND]` of a campaign. An absent value restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct FaultSettings {
    /// The shapes of a partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shapes: Option<Vec<Shape>>,
    /// The targets of any other fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub targets: Option<Vec<Reach>>,
    /// The roles; each fault aims at one of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    /// Some of [`FaultKind::modes`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub modes: Vec<String>,
    /// How long a fault lasts at most.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_duration: Option<Span>,
    /// How wrong a clock gets at most.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_skew: Option<Span>,
    /// How long a packet or a request is delayed at most.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_delay: Option<Span>,
    /// A glob pattern for the files that the fault affects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<String>,
    /// A part of the names of the functions at which threads are held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub functions: Option<String>,
    /// The crash points that are tried before any other.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prefer: Vec<String>,
}

static UNRESTRICTED: LazyLock<FaultSettings> = LazyLock::new(FaultSettings::default);

impl FaultSettings {
    /// The shapes or targets that it lists.
    pub fn listed(&self) -> Option<KindOptions> {
        self.shapes.clone().map(KindOptions::Shapes).or(self.targets.clone().map(KindOptions::Targets))
    }

    /// Lists these shapes or targets.
    pub fn list(&mut self, options: KindOptions) {
        (self.shapes, self.targets) = match options {
            KindOptions::Shapes(shapes) => (Some(shapes), None),
            KindOptions::Targets(targets) => (None, Some(targets)),
        };
    }

    /// [`FaultSettings::max_duration`] in milliseconds; `u64::MAX` without one.
    pub(crate) fn max_duration_ms(&self) -> u64 {
        self.max_duration.map_or(u64::MAX, millis)
    }

    pub(crate) fn max_skew_ms(&self) -> Option<u64> {
        self.max_skew.map(millis)
    }

    pub(crate) fn max_delay_ms(&self) -> Option<u64> {
        self.max_delay.map(millis)
    }
}

fn millis(span: Span) -> u64 {
    u64::try_from(span.0.as_millis()).unwrap_or(u64::MAX).max(1)
}

/// The shapes or targets of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KindOptions {
    /// Of a partition: its shapes.
    Shapes(Vec<Shape>),
    /// Of any other fault: its targets.
    Targets(Vec<Reach>),
}

impl KindOptions {
    /// All shapes or targets that a fault of this kind can have with so many nodes.
    pub fn all(kind: &FaultKind, nodes: usize) -> KindOptions {
        match *kind == FaultKind::Partition {
            true => KindOptions::Shapes(partition::shapes(nodes).to_vec()),
            false => KindOptions::Targets(kind.targets().to_vec()),
        }
    }

    /// The key of these options in a campaign file.
    pub fn key(&self) -> &'static str {
        match self {
            KindOptions::Shapes(_) => "shapes",
            KindOptions::Targets(_) => "targets",
        }
    }

    /// The same without the leaders, for a system that does not report them.
    #[must_use]
    pub fn without_leaders(mut self) -> KindOptions {
        match &mut self {
            KindOptions::Shapes(shapes) => shapes.retain(|shape| *shape != Shape::Primaries),
            KindOptions::Targets(targets) => targets.retain(|target| *target != Reach::Primaries),
        }
        self
    }

    /// These shapes or targets as a list.
    pub fn aims(&self) -> Vec<Aim> {
        match self {
            KindOptions::Shapes(shapes) => shapes.iter().copied().map(Aim::Shape).collect(),
            KindOptions::Targets(targets) => targets.iter().copied().map(Aim::Target).collect(),
        }
    }
}

impl NemesisOptions {
    /// The same, with these options of a kind.
    #[must_use]
    pub fn with(mut self, kind: FaultKind, options: KindOptions) -> NemesisOptions {
        self.0.entry(kind).or_default().list(options);
        self
    }

    /// Replaces the settings of a kind.
    pub fn set(&mut self, kind: FaultKind, settings: FaultSettings) {
        self.0.insert(kind, settings);
    }

    /// The settings of a kind.
    pub fn of(&self, kind: &FaultKind) -> &FaultSettings {
        self.0.get(kind).unwrap_or(&UNRESTRICTED)
    }

    /// The shapes or targets that a fault of this kind may have with so many nodes.
    pub fn aims(&self, kind: &FaultKind, nodes: usize) -> Vec<Aim> {
        let mut aims = KindOptions::all(kind, nodes).aims();
        if let Some(options) = self.of(kind).listed() {
            let allowed = options.aims();
            aims.retain(|aim| allowed.contains(aim));
        }
        aims
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_written_as_in_a_campaign_file() {
        let options = NemesisOptions::default()
            .with(FaultKind::Partition, KindOptions::Shapes(vec![Shape::MajoritiesRing, Shape::OneWay]))
            .with(FaultKind::Kill, KindOptions::Targets(vec![Reach::Primaries]));
        let text = serde_json::to_string(&options).expect("plain data");
        assert_eq!(
            text,
            r#"{"partition":{"shapes":["majorities-ring","one-way"]},"kill":{"targets":["primaries"]}}"#
        );
        assert_eq!(serde_json::from_str::<NemesisOptions>(&text).expect("the same"), options);
    }

    #[test]
    fn a_kind_without_options_has_all_shapes_or_targets() {
        let options =
            NemesisOptions::default().with(FaultKind::Kill, KindOptions::Targets(vec![Reach::Minority]));
        assert_eq!(options.aims(&FaultKind::Kill, 5), [Aim::Target(Reach::Minority)]);
        assert_eq!(options.aims(&FaultKind::Pause, 5).len(), 5);
        assert_eq!([1, 2, 5].map(|nodes| options.aims(&FaultKind::Partition, nodes).len()), [0, 4, 6]);
    }
}
