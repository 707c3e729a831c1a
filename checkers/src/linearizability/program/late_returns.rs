//! Some harnesses let each operation that has timed out return at the end of the history, so hundreds are open at once.
//!
//! Such an operation may take effect at any time after its call, like an indeterminate one, and the search treats it as
//! one. That allows more orders, so a refutation holds. A linearization counts only if the operations that it has left
//! out can follow it. Those that cannot get their returns back for another search.

use super::contest::Contest;
use super::session::{Next, Session, Stop};
use rustc_hash::FxHashSet;

/// The positions of the operations that the linearization has left out, and that are not possible after it.
pub(super) fn unexplained(contest: &Contest, session: &mut Session<'_>) -> Result<FxHashSet<u32>, Stop> {
    let timeline = &contest.timeline;
    let mut unexplained = FxHashSet::default();
    if timeline.tasks.iter().all(|task| task.late_return.is_none()) {
        return Ok(unexplained);
    }
    let (updates, mut state) = contest.ending();
    let applied = FxHashSet::from_iter(updates.into_iter().map(|task| timeline.task(task).at));
    for task in timeline.tasks.iter().filter(|task| task.late_return.is_some() && !applied.contains(&task.at))
    {
        // The session keeps the steps that are wanted, and tests the model with them later.
        let step = (state, task.operation);
        session.want(step, false);
        session.ask_wanted()?;
        match session.known(step).map_or(&[][..], Next::states) {
            [] => _ = unexplained.insert(task.at),
            states if states.contains(&state) => {}
            [first, ..] => state = *first,
        }
    }
    Ok(unexplained)
}
