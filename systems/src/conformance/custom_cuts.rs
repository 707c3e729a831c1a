//! Breaks the connection during the operations of a custom workload, at each round trip in turn.
//!
//! `info` without a retry is always right. Any other answer after the last reply was lost is a claim that the
//! client can hardly have grounds for, but the operation may be one that changes nothing. The claim is wrong if
//! later answers fit the model without it and not with it. Otherwise the check is undecided.

use super::client::{describe, is_served};
use super::custom::{Fit, Run, Step, is_read};
use super::relay::{Break, Symptom};
use super::unavailable::{FAIL_REMEDY, OK_REMEDY, REPLIES_MAX, RETRY_REMEDY, Relayed, no_relay};
use super::{Line, Passed, Report, Status, failed};
use elenchus_core::outcome::Outcome;
use elenchus_core::process::Process;
use elenchus_core::workload::Call;

/// How many operations are interrupted. Silence takes two timeouts for each.
const OPERATIONS_MAX: usize = 4;
/// How many drawn operations follow a claim, so that the model can contradict it.
const OBSERVATIONS: usize = 24;
/// How many clients may be replaced before one gets to the operation that is to be interrupted.
const CLIENTS_MAX: usize = 4;

/// How many operations are drawn to get one of a given function.
const DRAWS_MAX: usize = 2_000;

/// An interrupted operation.
struct Cut {
    /// Its position in the history.
    step: usize,
    planned: Break,
    /// Whether the client used a new connection before it answered.
    may_have_retried: bool,
    /// Whether the break was at its last round trip.
    is_last: bool,
    lines: Vec<Line>,
}

impl Cut {
    /// Whether its outcome may be wrong. `fail` is plausible until the last round trip.
    fn is_claim(&self, run: &Run<'_>) -> bool {
        match &run.steps[self.step].outcome {
            Outcome::Info(_) => false,
            outcome if self.planned.reply == 0 => is_served(outcome) && !self.may_have_retried,
            _ => self.is_last,
        }
    }
}

/// Runs the checks `hang-up` and `silence`.
pub(super) async fn all(run: &mut Run<'_>, report: &mut Report) {
    let mut writes: Vec<(&str, u32)> = Vec::new();
    for &f in run.workload.operations.iter().filter(|f| !is_read(f)) {
        if writes.iter().all(|(other, _)| *other != f) {
            writes.push((f, 1));
        }
    }
    if writes.is_empty() {
        return report.unchecked.push("connections that break, because all operations are reads".into());
    }
    if writes.len() > OPERATIONS_MAX {
        let rest: Vec<&str> = writes.drain(OPERATIONS_MAX..).map(|(f, _)| f).collect();
        report.unchecked.push(format!("connections that break during {}", rest.join(", ")));
    }
    for (name, symptom) in [("hang-up", Symptom::HangUp), ("silence", Symptom::Silence)] {
        let passed = check(run, &mut writes, symptom).await;
        report.checks.push(run.clients.check(name, passed));
    }
}

/// `writes` has the last reply of each operation, once it is known. Each try with silence takes a timeout.
async fn check(run: &mut Run<'_>, writes: &mut [(&str, u32)], symptom: Symptom) -> Passed {
    let mut cuts: Vec<Cut> = Vec::new();
    for (f, last_reply) in writes.iter_mut() {
        for reply in [0].into_iter().chain(*last_reply..=REPLIES_MAX) {
            let Some(cut) = cut(run, f, Break { reply, symptom, heals: true }).await? else { break };
            *last_reply = reply.max(1);
            cuts.push(cut);
        }
        match cuts.last_mut().filter(|cut| cut.planned.reply > 0 && run.steps[cut.step].call.f == *f) {
            Some(last) => last.is_last = true,
            None => {
                return judge(run, &cuts)
                    .await
                    .and(Err(Status::NotRun(format!("no reply to `{f}` could be intercepted"))));
            }
        }
    }
    judge(run, &cuts).await?;
    let names: Vec<&str> = writes.iter().map(|(f, _)| *f).collect();
    Ok(format!("info if the last reply is lost, for {}", names.join(", ")))
}

/// Sends drawn operations through a relay, and interrupts the next one of this name; `None` if it ends before
/// the planned break.
async fn cut(run: &mut Run<'_>, f: &str, planned: Break) -> Result<Option<Cut>, Status> {
    'clients: for _ in 0..CLIENTS_MAX {
        let mut relayed = Relayed::open(run.clients, None).await?;
        let process = run.new_process();
        let mut is_connected = false;
        let first_step = run.steps.len();
        let call = loop {
            let call = run.draw()?;
            if is_connected && call.f == f {
                break call;
            }
            if run.steps.len() > first_step + DRAWS_MAX {
                return Err(Status::NotRun(format!("no other `{f}` came up in {DRAWS_MAX} operations")));
            }
            let outcome = relayed.attempt(&run.request(&call)).await?;
            is_connected = !outcome.is_info();
            run.steps.push(Step { process, call, outcome });
            run.complete_drawn();
            if !is_connected {
                continue 'clients;
            }
        };
        relayed.settle().await?;
        run.clients.lines.take();
        let outcome = relayed.cut(&run.request(&call), planned).await?;
        let (is_broken, may_have_retried) = (relayed.relay.is_broken(), relayed.relay.is_used_after_break());
        drop(relayed);
        let (step, key, is_info) = (run.steps.len(), call.key.clone(), outcome.is_info());
        run.steps.push(Step { process, call, outcome });
        run.complete_drawn();
        if is_broken && (!is_info || may_have_retried) && run.workload.model.is_some() {
            // A read comes first, before a write hides the effect.
            if let Some(read) = run.steps.iter().rfind(|step| is_read(step.call.f)) {
                run.send(Call { key, ..read.call.clone() }).await?;
            }
            run.send_drawn(OBSERVATIONS).await?;
        }
        let lines = run.clients.lines.take();
        return Ok(is_broken.then_some(Cut { step, planned, may_have_retried, is_last: false, lines }));
    }
    Err(no_relay("its outcomes are indeterminate"))
}

/// An error if one of the cuts was answered wrongly, or may have been.
async fn judge(run: &mut Run<'_>, cuts: &[Cut]) -> Result<(), Status> {
    let is_suspect = |cut: &&Cut| {
        cut.may_have_retried
            || !run.steps[cut.step].outcome.is_info() && cut.planned.reply > 0
            || cut.is_claim(run)
    };
    let suspects: Vec<&Cut> = cuts.iter().filter(is_suspect).collect();
    if !suspects.is_empty() && run.workload.model.is_some() {
        // Whether final operations succeed is checked elsewhere.
        let _ = run.send_finals().await;
        run.clients.lines.take();
        if run.fit(&doubting(run, &suspects, None)) == Some(Fit::Yes) {
            for &cut in &suspects {
                if let Some(Fit::No(why)) = run.fit(&doubting(run, &suspects, Some(cut.step))) {
                    let remedy = match run.steps[cut.step].outcome {
                        _ if cut.may_have_retried => RETRY_REMEDY,
                        Outcome::Ok(_) => OK_REMEDY,
                        _ => FAIL_REMEDY,
                    };
                    let what = describe_cut(run, cut);
                    return failed(format!("{what}, which later answers contradict: {why}"), remedy);
                }
            }
        }
    }
    let Some(claim) = suspects.iter().find(|cut| cut.is_claim(run)) else { return Ok(()) };
    let why = match run.workload.model {
        Some(_) => "the model does not show whether that is wrong",
        None => "without a `model` it cannot be decided whether that is wrong",
    };
    Err(Status::NotRun(format!(
        "{}; {why}, but `info` without a retry is always safe",
        describe_cut(run, claim)
    )))
}

/// Says what happened, and puts its messages into the transcript.
fn describe_cut(run: &Run<'_>, cut: &Cut) -> String {
    run.clients.lines.replace(cut.lines.clone());
    let Step { call, outcome, .. } = &run.steps[cut.step];
    let when = match cut.planned.reply {
        0 => format!("before `{}` reached the node", call.f),
        _ => format!("during `{}`", call.f),
    };
    let how = if cut.may_have_retried { "connected again and answered" } else { "answered" };
    format!("{} {when}, and the client {how} {}", cut.planned.symptom.describe(), describe(outcome))
}

/// The history in which each suspect but the `trusted` one is indeterminate, and may have run twice if it may
/// have been retried.
fn doubting(run: &Run<'_>, suspects: &[&Cut], trusted: Option<usize>) -> Vec<Step> {
    let (mut steps, mut unused) = (Vec::new(), run.new_process().0..);
    for (at, step) in run.steps.iter().enumerate() {
        let Some(cut) = suspects.iter().find(|cut| cut.step == at && trusted != Some(at)) else {
            steps.push(step.clone());
            continue;
        };
        let doubted = Step { outcome: Outcome::info("interrupted"), ..step.clone() };
        let again = unused.next().filter(|_| cut.may_have_retried);
        steps.extend(again.map(|number| Step { process: Process(number), ..doubted.clone() }));
        steps.push(doubted);
    }
    steps
}
