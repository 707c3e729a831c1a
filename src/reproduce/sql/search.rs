//! Looks for the simplest script that the database confirms.

use super::render::Target;
use super::runner::{Runner, Sent, Status, failure, mismatch};
use super::script::Script;
use super::transcript::Transcript;
use super::witness::Witness;
use super::{Draft, plain};
use elenchus_core::random::Seed;
use elenchus_systems::sql::description::Protocol;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// For how long attempts begin: with plain statements, with those that were sent, and to simplify those.
const PLAIN_LIMIT: Duration = Duration::from_secs(15);
const SENT_LIMIT: Duration = Duration::from_secs(25);
const SIMPLIFY_LIMIT: Duration = Duration::from_secs(15);
/// How many interleavings of one witness are tried in each form.
const INTERLEAVINGS_MAX: usize = 12;
/// How many variants of the transcripts are drawn, and how many of one before the next has its turn.
const DRAWS_MAX: usize = 600;
const TURN: usize = 50;

/// The storage engine of the trial's tables.
const ENGINE: &str = "SELECT ENGINE FROM information_schema.TABLES \
    WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'elenchus_0'";

/// The text of a confirmed script, or why there is none.
pub(super) async fn run(runner: &mut Runner<'_>, draft: &Draft) -> Result<String, Status> {
    let mut target = draft.target.clone();
    if target.protocol == Protocol::Mysql {
        let is_name = |engine: &String| engine.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        target.engine = runner.ask(ENGINE).await.filter(is_name).unwrap_or(target.engine);
    }
    let until = Instant::now() + PLAIN_LIMIT;
    let mut search = Search { runner, target: &target, until, failed: BTreeSet::new(), runs: 0, error: None };
    for witness in draft.witnesses.iter().flat_map(forms) {
        for witness in witness.interleavings().take(INTERLEAVINGS_MAX) {
            if let Some(text) = search.plain(witness).await.map_err(Status::NotChecked)? {
                return Ok(text);
            }
        }
    }
    search.until = Instant::now() + SENT_LIMIT;
    let turns = draft.transcripts.iter().cycle().flat_map(|transcript| [transcript; TURN]);
    for (draw, transcript) in turns.take(DRAWS_MAX).enumerate() {
        let drawn = if draw % TURN == 0 {
            transcript.core()
        } else {
            transcript.drawn(&mut Seed(0).nth(draw as u64).rng())
        };
        if let Some(text) = search.as_sent(drawn).await.map_err(Status::NotChecked)? {
            return Ok(text);
        }
    }
    Err(match (search.runs, search.error) {
        (0, Some(why)) => Status::NotChecked(why),
        (1, _) => Status::NotReproduced("1 interleaving was tried, without faults".into()),
        (runs, _) => Status::NotReproduced(format!("{runs} interleavings were tried, without faults")),
    })
}

/// From the easiest to read to the most faithful.
fn forms(witness: &Witness) -> [Witness; 3] {
    let minimal = witness.minimal();
    [minimal.on_one_node(), witness.on_one_node(), minimal]
}

struct Search<'s, 'r> {
    runner: &'s mut Runner<'r>,
    target: &'s Target,
    until: Instant,
    /// The scripts that did not show their anomaly.
    failed: BTreeSet<String>,
    /// How many attempts gave an answer.
    runs: usize,
    /// Why the last of the others did not.
    error: Option<String>,
}

impl Search<'_, '_> {
    /// The text for this witness without the statements that the database does not need, if it is confirmed.
    async fn plain(&mut self, witness: Witness) -> Result<Option<String>, String> {
        let (target, mut candidates, mut best) = (self.target, vec![witness].into_iter(), None);
        while let Some(witness) = candidates.next() {
            let text = plain::text(target, &witness, &Status::Confirmed, &[]);
            if self
                .attempt(text, |script, run| mismatch(script, run).is_none().then_some(()))
                .await?
                .is_some()
            {
                candidates = best.insert(witness).simpler().into_iter();
            }
        }
        let Some(best) = best else { return Ok(None) };
        self.confirmed(|blocked| plain::text(target, &best, &Status::Confirmed, blocked)).await
    }

    /// The same for a transcript.
    async fn as_sent(&mut self, transcript: Transcript) -> Result<Option<String>, String> {
        let (target, until) = (self.target, self.until);
        let text = |it: &Transcript, blocked: &[(usize, usize)]| {
            it.page(target).text(target, &Status::Confirmed, blocked)
        };
        let (mut candidates, mut best) = (vec![transcript].into_iter(), None);
        while let Some(transcript) = candidates.next() {
            if let Some(found) =
                self.attempt(text(&transcript, &[]), |_, run| transcript.with_results(run)).await?
            {
                self.until = until + SIMPLIFY_LIMIT;
                candidates = best.insert(found).simpler().into_iter();
            }
        }
        self.until = until;
        let Some(best) = best else { return Ok(None) };
        self.confirmed(|blocked| text(&best, blocked)).await
    }

    /// Runs a script as `replay` reads it. If all statements succeed in its order, `accept` gets their results.
    async fn attempt<T>(
        &mut self,
        text: String,
        accept: impl FnOnce(&Script, &[Sent]) -> Option<T>,
    ) -> Result<Option<T>, String> {
        if Instant::now() > self.until || self.failed.contains(&text) {
            return Ok(None);
        }
        // Simplifying may have removed the last read.
        let Ok(script) = Script::parse(&text, self.target.protocol).map_err(|why| self.error = Some(why))
        else {
            return Ok(None);
        };
        let run = self.runner.run(&script).await?;
        let failure = failure(&script, &run);
        match &failure {
            Some(Status::NotChecked(why)) => self.error = Some(why.clone()),
            _ => self.runs += 1,
        }
        let accepted = (failure.is_none() && run.is_sorted_by_key(|sent| sent.step))
            .then(|| accept(&script, &run))
            .flatten();
        self.failed.extend(accepted.is_none().then_some(text));
        Ok(accepted)
    }

    /// The script with the steps that block, if no serial order gives its results.
    async fn confirmed(
        &mut self,
        text: impl Fn(&[(usize, usize)]) -> String,
    ) -> Result<Option<String>, String> {
        let (run, status) = self.runner.check(&Script::parse(&text(&[]), self.target.protocol)?).await?;
        if let Status::NotChecked(why) = status {
            return Err(why);
        }
        let blocked: Vec<_> = run.iter().filter_map(|sent| Some((sent.step, sent.unblocked_by?))).collect();
        Ok((status.is_confirmed() && run.is_sorted_by_key(|sent| sent.step)).then(|| text(&blocked)))
    }
}
