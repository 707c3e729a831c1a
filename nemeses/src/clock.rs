//! Clock faults: a clock jumps, strobes or drifts, and healing corrects it.
//!
//! The proof is what the node itself reads: if it does not read its clock, the fault is not known to have had
//! an effect. A drift shows only after a while, so the clock is read again before the fault heals; a strobing
//! clock shows its offset only half of the time, so it is read a few times.

use crate::draw::Drawer;
use crate::kind::{Definition, Injection, Place, Selection};
use crate::node_state::{Effect, Effects, NodeStates, RunState};
use crate::target::{self, Reach};
use crate::{Colours, wording};
use elenchus_core::cluster::Cluster;
use elenchus_core::fault::{ClockFault, Fault, FaultAction, FaultId};
use elenchus_core::marker::Marker;
use elenchus_core::outcome::Cause;
use elenchus_core::process::NodeId;
use elenchus_core::random::Rng;
use futures_util::future::join_all;

pub(crate) const KIND: Definition = Definition {
    name: "clock",
    description: "make clocks jump, strobe or drift: one node, a minority, a majority, all, the leaders",
    colours: Some(Colours { light: 0x2cbcbd, dark: 0x11c1d1 }),
    describe: |fault| fault.mode().map(describe_skew),
    selection: Selection::Default,
    keys: &["targets", "roles", "modes", "max-skew", "max-duration"],
    modes: &MODES,
    check: |fault| match fault.mode() {
        Some(ClockFault::Strobe { period_ms: 0, .. }) => Err("the strobe period must be at least 1ms".into()),
        _ => Ok(()),
    },
    draw: |drawer, nodes, reach| {
        let mode = (!drawer.settings.modes.is_empty()).then(|| drawer.mode());
        draw_within(&mut drawer.rng, nodes, reach, mode, drawer.settings.max_skew_ms())
    },
    bound: limit_drift,
    // A drift shows after so long.
    duration_ms_min: 1_000,
    disables_nodes: |_| false,
    injection: Injection::Clock,
    injected,
    healed,
    support: |place| match place {
        Place::Simulation | Place::Bundled => Ok("the node's own clock source: both wall clock and timers"),
        Place::Local { .. } => Ok("the vDSO clock of the node's processes: wall clock only"),
        Place::Hosts | Place::Units => {
            Ok("the vDSO clock of the node's processes, or the host's clock with `cluster.ssh.host-clock`")
        }
        Place::Compose | Place::Kubernetes => {
            Ok("the vDSO clock of the container's processes, set by a sidecar: wall clock only")
        }
        Place::External => Ok("the clock commands in `cluster.control`; jumps only"),
        _ => Err(place.refusal()),
    },
    remedy: "x86_64 or aarch64, a vDSO, and sysctl kernel.yama.ptrace_scope=1 or less; for `host-clock` \
             root, and no time daemon other than a systemd service",
    ..Definition::USUAL
};

/// The smallest jump that is drawn, milliseconds. Half of it must exceed the error of a measurement.
pub const DELTA_MS_MIN: i64 = 100;
/// The largest jump.
pub(crate) const DELTA_MS_MAX: i64 = 60_000;
/// The largest jump on a majority. A clock that jumps back (as it does when a jump ahead heals) delays its
/// node's timers for as long: the cluster works without a minority, but not without a majority.
pub(crate) const DELTA_MS_MAJORITY: i64 = 1_000;

const MODES: [&str; 3] = ["bump", "strobe", "drift"];

/// Draws a clock fault with this reach.
pub fn draw(rng: &mut Rng, nodes: &[NodeId], reach: Reach) -> Fault {
    draw_within(rng, nodes, reach, None, None)
}

/// As [`draw`], in one of [`MODES`], and with jumps of at most `max_ms`.
fn draw_within(
    rng: &mut Rng,
    nodes: &[NodeId],
    reach: Reach,
    mode: Option<&str>,
    max_ms: Option<u64>,
) -> Fault {
    let majority = reach.size(nodes.len()) > target::minority(nodes.len()).max(1);
    let most = max_ms.map_or(DELTA_MS_MAX, |ms| i64::from(u32::try_from(ms).unwrap_or(u32::MAX)));
    let most = if majority { most.min(DELTA_MS_MAJORITY) } else { most };
    let delta_ms = delta(rng, most.max(DELTA_MS_MIN));
    let drawn = rng.below(3) as usize;
    let skew = match MODES.iter().position(|known| Some(*known) == mode).unwrap_or(drawn) {
        0 => ClockFault::Bump { delta_ms },
        1 => ClockFault::Strobe { delta_ms, period_ms: rng.between(50, 500) },
        _ => {
            let rate_ppm = rng.between(50_000, 500_000) as i64;
            ClockFault::Drift { rate_ppm: if delta_ms < 0 { -rate_ppm } else { rate_ppm } }
        }
    };
    FaultAction::Clock { nodes: target::draw(rng, nodes, reach), skew }.into()
}

/// Slows a drift down, so that it stays within `max-skew` until it is healed.
fn limit_drift(drawer: &mut Drawer<'_>, fault: &mut Fault, lasts_ms: u64) {
    // Healing takes a moment too.
    const HEALING_MS: u64 = 500;
    if let (Some(ClockFault::Drift { rate_ppm }), Some(max_ms)) =
        (fault.mode_mut(), drawer.settings.max_skew_ms())
    {
        let most = max_ms.saturating_mul(1_000_000) / lasts_ms.saturating_add(HEALING_MS);
        *rate_ppm = rate_ppm.signum() * rate_ppm.unsigned_abs().min(most.max(1)) as i64;
    }
}

/// A jump ahead or back, each order of magnitude (to the base of 2) with the same chance.
fn delta(rng: &mut Rng, max: i64) -> i64 {
    let octaves = (max / DELTA_MS_MIN).ilog2();
    let low = DELTA_MS_MIN << rng.below(u64::from(octaves) + 1);
    let delta = rng.between(low as u64, (2 * low).min(max) as u64) as i64;
    if rng.chance(1, 2) { -delta } else { delta }
}

/// Whether this reading (nanoseconds ahead) proves the fault. A clock may be unable to show the whole offset
/// (none shows less than zero), so the right sign and more than the error of measurement are enough.
fn proves(fault: &ClockFault, offset_ns: i64) -> bool {
    let (asked, enough) = match *fault {
        ClockFault::Bump { delta_ms } | ClockFault::Strobe { delta_ms, .. } => {
            (delta_ms, (delta_ms.unsigned_abs().saturating_mul(MILLISECOND) / 2).min(OFFSET_MIN_NS))
        }
        ClockFault::Drift { rate_ppm } => (rate_ppm, DRIFT_MIN_NS),
    };
    asked != 0 && offset_ns.signum() == asked.signum() && offset_ns.unsigned_abs() >= enough
}

/// Whether the clock is correct, within the error of measurement.
fn is_correct(offset_ns: i64) -> bool {
    offset_ns.unsigned_abs() <= OFFSET_MIN_NS
}

/// Reads a clock until it shows what is expected, a few times at most, and returns the last reading; `None`
/// if the node never read it. A reading on a busy machine may be late, and a strobing clock shows its offset
/// only half of the time. An error: the fault does not fit the program ([`Marker::Unfit`]).
async fn read_until(
    cluster: &dyn Cluster,
    node: &NodeId,
    first: Option<i64>,
    expected: impl Fn(i64) -> bool,
) -> Reading {
    let mut offset = first;
    for _ in 0..READINGS_MAX {
        if offset.is_some_and(&expected) {
            break;
        }
        match cluster.clock(node).await {
            Ok(again) => offset = again.or(offset),
            Err(cause) if Marker::Unfit.marks(&cause.0) => return Err(cause),
            Err(_) => break,
        }
    }
    Ok(offset)
}

/// How far ahead a clock was when it was read, in nanoseconds (`None`: it was not read), or why the fault did
/// not fit the program.
pub(crate) type Reading = Result<Option<i64>, Cause>;

/// Reads the clock of a node whose clock fault was just injected, and notes in the effect whether that proves
/// the fault.
pub(crate) async fn confirm_injection(
    nodes: &NodeStates,
    cluster: &dyn Cluster,
    node: &NodeId,
    (id, fault): (FaultId, &ClockFault),
    effect: &mut Effect,
) -> Result<(), Cause> {
    if effect.run_state != RunState::Running {
        return Ok(());
    }
    let proves = |offset| proves(fault, offset);
    effect.offset_ns = read_until(cluster, node, effect.offset_ns, proves).await?;
    if effect.offset_ns.is_some_and(proves) {
        effect.hit = true;
        nodes.mark_hit(node, id).await;
    }
    Ok(())
}

/// Reads the clocks of all affected nodes just before the fault heals: a drift may show only now.
pub(crate) async fn last_readings(
    states: &NodeStates,
    cluster: &dyn Cluster,
    nodes: &[NodeId],
    (id, fault): (FaultId, &ClockFault),
) -> Vec<Reading> {
    let read = |node| async move {
        if !states.is_running(node).await {
            return Ok(None);
        }
        let offset = read_until(cluster, node, None, |offset| proves(fault, offset)).await?;
        if offset.is_some_and(|offset| proves(fault, offset)) {
            states.mark_hit(node, id).await;
        }
        Ok(offset)
    };
    join_all(nodes.iter().map(read)).await
}

/// Checks that a clock which was corrected reads so, unless another fault still changes it.
pub(crate) async fn confirm_correction(
    nodes: &NodeStates,
    cluster: &dyn Cluster,
    node: &NodeId,
    effect: &mut Effect,
) -> Result<(), Cause> {
    if effect.offset_ns.is_some() && !effect.has_clock_fault {
        effect.offset_ns = read_until(cluster, node, effect.offset_ns, is_correct).await?;
        if let Some(offset) = effect.offset_ns.filter(|offset| !is_correct(*offset)) {
            nodes.forget_clock(node).await;
            return Err(format!("{node} still reads its clock {}", ahead(offset)).into());
        }
    }
    Ok(())
}

fn injected(fault: &Fault, effects: &Effects) -> String {
    let what = fault.mode().map(|skew| match skew {
        ClockFault::Bump { delta_ms } => format!("jumps by {delta_ms} ms"),
        ClockFault::Strobe { delta_ms, period_ms } => {
            format!("strobes by {delta_ms} ms every {period_ms} ms")
        }
        ClockFault::Drift { rate_ppm } => format!("drifts by {rate_ppm} ppm"),
    });
    let readings = wording::each(effects, |effect| match effect.offset_ns {
        Some(offset) => format!("clock read {}", ahead(offset)),
        None if effect.run_state == RunState::Running => "clock not read".into(),
        None => "not running; its clock changes when it starts".into(),
    });
    format!("{}; {readings}", what.unwrap_or_default())
}

fn healed(effect: &Effect) -> String {
    let before = match &effect.last_reading {
        Err(cause) => format!("{cause}, "),
        Ok(Some(offset)) => format!("was {}, ", ahead(*offset)),
        Ok(None) if effect.run_state == RunState::Running => "clock not read at the end, ".into(),
        Ok(None) => String::new(),
    };
    match effect.offset_ns {
        Some(offset) => format!("{before}now {}", ahead(offset)),
        None if effect.run_state == RunState::Running => format!("{before}correct again"),
        None => format!("{before}not running; its clock will be correct when it starts"),
    }
}

fn describe_skew(skew: ClockFault) -> String {
    match skew {
        ClockFault::Bump { delta_ms } => format!("jump by {delta_ms} ms"),
        ClockFault::Strobe { delta_ms, period_ms } => {
            format!("jump back and forth by {delta_ms} ms every {period_ms} ms")
        }
        ClockFault::Drift { rate_ppm } => format!("drift by {rate_ppm} ppm"),
    }
}

/// An offset for people: `8.200 s ahead`.
fn ahead(offset_ns: i64) -> String {
    let side = if offset_ns < 0 { "behind" } else { "ahead" };
    let (ms, us) = (offset_ns.unsigned_abs() / MILLISECOND, offset_ns.unsigned_abs() / 1000);
    if ms == 0 && us > 0 {
        return format!("{us} µs {side}");
    }
    format!("{}.{:03} s {side}", ms / 1000, ms % 1000)
}

const MILLISECOND: u64 = 1_000_000;
/// No error of measurement is so large; half of the smallest jump.
const OFFSET_MIN_NS: u64 = DELTA_MS_MIN as u64 * MILLISECOND / 2;
/// The offset of the slowest drift after 20 ms. The correct clock of another host reads some tens of
/// microseconds ahead because of the error of measurement; a node that is killed while its clock drifts
/// cannot be read much later.
const DRIFT_MIN_NS: u64 = 1_000_000;
const READINGS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Trial, clock_jump, kill, nodes, pause};
    use elenchus_core::fault::UNFIT;
    use elenchus_core::random::Seed;
    use std::collections::HashSet;

    #[test]
    fn jumps_span_all_magnitudes_both_ways() {
        let mut rng = Seed(3).rng();
        let deltas: Vec<i64> = (0..2000).map(|_| delta(&mut rng, DELTA_MS_MAX)).collect();
        assert!(deltas.iter().all(|d| (DELTA_MS_MIN..=DELTA_MS_MAX).contains(&d.abs())));
        for range in [100..400, 400..2_000, 2_000..10_000, 10_000..60_001] {
            assert!(deltas.iter().filter(|d| range.contains(*d)).count() > 100, "{range:?}");
            assert!(deltas.iter().filter(|d| range.contains(&-**d)).count() > 100, "-{range:?}");
        }
    }

    #[test]
    fn jumps_on_a_majority_are_small() {
        let (nodes, mut rng) = (NodeId::numbered(5), Seed(3).rng());
        let mut kinds = HashSet::new();
        for reach in [Reach::Majority, Reach::All].repeat(200) {
            let FaultAction::Clock { skew, .. } = draw(&mut rng, &nodes, reach).action else {
                panic!("a clock fault was asked for")
            };
            kinds.insert(std::mem::discriminant(&skew));
            if let ClockFault::Bump { delta_ms } | ClockFault::Strobe { delta_ms, .. } = skew {
                assert!(delta_ms.abs() <= DELTA_MS_MAJORITY);
            }
        }
        assert_eq!(kinds.len(), 3, "jumps, strobes and drifts");
    }

    #[test]
    fn only_a_reading_with_the_injected_offset_is_a_proof() {
        let ms = |ms: i64| ms * 1_000_000;
        let bump = |delta_ms| ClockFault::Bump { delta_ms };
        assert!(proves(&bump(8_000), ms(7_990)) && proves(&bump(-100), ms(-60)));
        assert!(!proves(&bump(8_000), ms(3)) && !proves(&bump(8_000), ms(-8_000)) && !proves(&bump(-100), 0));
        assert!(
            proves(&bump(-60_000), ms(-900)),
            "a clock that shows less than a minute cannot go back by one"
        );
        let strobe = ClockFault::Strobe { delta_ms: 200, period_ms: 70 };
        assert!(proves(&strobe, ms(200)) && !proves(&strobe, 0));
        let drift = ClockFault::Drift { rate_ppm: -50_000 };
        assert!(
            proves(&drift, ms(-50))
                && !proves(&drift, -20_000)
                && !proves(&drift, 0)
                && !proves(&drift, ms(50))
        );
        assert!(!proves(&bump(0), 0), "a jump by nothing has no proof");
    }

    #[test]
    fn offsets_are_written_with_a_unit_and_a_direction() {
        assert_eq!(
            [8_200_000_000, -1_999_999, 66_000, 0].map(ahead),
            ["8.200 s ahead", "0.001 s behind", "66 µs ahead", "0.000 s ahead"]
        );
    }

    #[test]
    fn a_clock_fault_is_proven_by_what_the_node_reads() {
        let trial = Trial::new();
        let proof = trial.inject(0, &clock_jump(&["n2"], -8_200));
        assert!(proof.hit && proof.text.contains("n2: clock read 8.200 s behind"), "{}", proof.text);
        let healed = trial.heal(0);
        assert!(healed.text.ends_with("now 0.000 s ahead"), "{}", healed.text);
        assert!(healed.hit && trial.cluster.is_healthy());
        trial.cluster.clock_is_writable.set(false);
        assert!(
            !trial.inject(1, &clock_jump(&["n2"], 8_200)).hit,
            "a clock that cannot be changed proves no fault"
        );
        assert!(!trial.heal(1).hit);
    }

    #[test]
    fn a_clock_fault_that_does_not_fit_the_program_has_no_hit_and_can_be_healed() {
        let trial = Trial::new();
        let (first, second) = (clock_jump(&["n2"], 8_200), clock_jump(&["n2"], -300));
        assert!(trial.inject(0, &first).hit);
        trial.cluster.is_unfit.set(true);
        let refused = trial.try_inject(1, &second).expect_err("the program waits by its wall clock");
        assert!(refused.0.contains(UNFIT) && refused.0.starts_with("n2: "), "{refused}");
        trial.inject(2, &FaultAction::Kill { nodes: nodes(&["n2"]) }.into());
        assert!(trial.heal(2).hit, "other faults still work");
        let healed = trial.heal(1);
        assert!(!healed.hit && healed.text.contains(UNFIT), "{}", healed.text);
        let healed = trial.heal(0);
        assert!(!healed.hit && healed.text.contains(UNFIT), "{}", healed.text);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_drift_is_proven_when_it_heals() {
        let trial = Trial::new();
        let drift = Fault::from(FaultAction::Clock {
            nodes: nodes(&["n2"]),
            skew: ClockFault::Drift { rate_ppm: 100_000 },
        });
        assert!(!trial.inject(0, &drift).hit);
        trial.cluster.states.borrow_mut().get_mut(&NodeId::new("n2")).expect("a node").offset_ns =
            300_000_000;
        let healed = trial.heal(0);
        assert!(healed.hit && healed.text.contains("was 0.300 s ahead"), "{}", healed.text);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_clock_fault_has_no_hit_until_the_node_reads_its_clock() {
        let trial = Trial::new();
        trial.cluster.clock_is_unread.set(true);
        let proof = trial.inject(0, &clock_jump(&["n2"], 8_200));
        assert!(!proof.hit && proof.text.ends_with("n2: clock not read"), "{}", proof.text);
        let healed = trial.heal(0);
        assert_eq!(
            (healed.hit, healed.text.as_str()),
            (false, "n2: clock not read at the end, correct again")
        );
        assert!(trial.cluster.is_healthy());
        trial.inject(1, &clock_jump(&["n2"], 8_200));
        trial.cluster.clock_is_unread.set(false);
        assert!(trial.heal(1).hit, "it was read later");
        trial.inject(2, &clock_jump(&["n2"], 8_200));
        assert!(trial.inject(3, &clock_jump(&["n2"], 8_200)).hit, "already set by another fault, and read");
    }

    #[test]
    fn a_clock_that_cannot_be_corrected_is_reported_and_set_again() {
        let trial = Trial::new();
        trial.inject(0, &clock_jump(&["n2"], 5_000));
        trial.cluster.clock_is_writable.set(false);
        let error = trial.try_heal(0).expect_err("the clock is still wrong");
        assert!(error.0.contains("n2 still reads its clock 5.000 s ahead"), "{error}");
        assert_eq!(trial.nemesis.in_force(), [FaultId(0)]);
        trial.cluster.clock_is_writable.set(true);
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn the_newer_of_two_clock_faults_is_in_force_and_then_the_older_again() {
        let trial = Trial::new();
        trial.inject(0, &clock_jump(&["n2"], 5_000));
        trial.inject(1, &clock_jump(&["n2"], -3_000));
        assert_eq!(trial.cluster.node("n2").offset_ns, -3_000_000_000);
        trial.heal(1);
        assert_eq!(trial.cluster.node("n2").offset_ns, 5_000_000_000);
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn a_restarted_node_has_its_clock_fault_again() {
        let trial = Trial::new();
        trial.inject(0, &clock_jump(&["n2"], 5_000));
        trial.inject(1, &kill(&["n2"]));
        assert_eq!(trial.cluster.node("n2").offset_ns, 0);
        trial.heal(1);
        assert_eq!(trial.cluster.node("n2").offset_ns, 5_000_000_000);
        trial.heal(0);
        assert!(trial.cluster.is_healthy());
    }

    #[test]
    fn the_clock_of_a_node_that_does_not_run_is_set_later() {
        for stop in [kill(&["n2"]), pause(&["n2"])] {
            let trial = Trial::new();
            trial.inject(0, &stop);
            let proof = trial.inject(1, &clock_jump(&["n2"], 5_000));
            assert!(!proof.hit && proof.text.contains("not running"), "{}", proof.text);
            trial.heal(0);
            assert_eq!(trial.cluster.node("n2").offset_ns, 5_000_000_000);
            assert!(trial.heal(1).hit, "it was read later");
            assert!(trial.cluster.is_healthy());

            trial.inject(2, &clock_jump(&["n2"], 5_000));
            trial.inject(3, &stop);
            assert!(trial.heal(2).text.contains("correct when it starts"));
            trial.heal(3);
            assert!(
                trial.cluster.is_healthy(),
                "the clock is corrected as soon as the node runs: {:?}",
                trial.cluster.states
            );
        }
    }
}
