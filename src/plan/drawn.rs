//! The faults of a plan that its seed draws.

use super::TrialSpec;
use elenchus_core::host::IsolationRequest;
use elenchus_nemeses::{Schedule, ScheduleOptions, ScheduledFault, plan};

impl TrialSpec {
    /// The options from which the seed draws the faults of this plan. `streams`: nodes are connected by a proxy, which only carries
    /// streams of bytes.
    pub(crate) fn schedule_options(&self, streams: bool) -> ScheduleOptions {
        ScheduleOptions {
            faults: self.nemesis.clone(),
            interval: self.nemesis_interval.0,
            nodes: self.nodes.clone(),
            seed: self.stream("nemesis"),
            until: self.time_limit.0,
            resets: true,
            streams,
            // Real systems refuse membership changes during other faults. The simulated cluster must handle them.
            membership_during_partitions: self.testbed().can().virtual_time,
            primaries: self.cluster.as_ref().is_none_or(|cluster| cluster.leader.is_some()),
        }
    }

    /// The drawn faults: those that the plan lists, or else those of its seed. `streams`: a proxy connects the nodes.
    pub fn drawn_faults(&self, streams: bool) -> Vec<ScheduledFault> {
        let mut faults = match (&self.drawn, &self.nemesis_options) {
            // A kind may have been left out because a host does not allow it.
            (Some(listed), _) => listed.iter().filter(|fault| self.draws(fault)).cloned().collect(),
            (None, Some(options)) => {
                plan::draw_with(&self.schedule_options(false), options, self.nemesis_named)
            }
            (None, None) => return plan::draw_legacy(&self.schedule_options(streams)),
        };
        if streams {
            faults.iter_mut().for_each(|fault| fault.adapt_to_streams(self.stream("nemesis")));
        }
        faults
    }

    fn draws(&self, fault: &ScheduledFault) -> bool {
        self.nemesis.iter().any(|kind| kind.as_str() == fault.fault.name())
    }

    /// The schedule of the drawn faults.
    pub fn drawn_schedule(&self, streams: bool) -> Schedule {
        let schedule = Schedule::of(self.drawn_faults(streams), self.time_limit.0);
        match self.nemesis_options {
            Some(_) => schedule.with_substitutes(&self.nodes, self.stream("nemesis")),
            None => schedule,
        }
    }

    /// The same plan with its drawn faults listed, so that later versions repeat the trial even if they draw others from the
    /// same seed.
    #[must_use]
    pub fn with_drawn(mut self) -> TrialSpec {
        if self.nemesis_options.is_some() && self.script.is_none() {
            self.drawn = Some(self.drawn_faults(self.isolation == IsolationRequest::Proxy));
        }
        self
    }
}
