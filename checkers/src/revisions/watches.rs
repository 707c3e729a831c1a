//! A watch must deliver the log from its start, one or more whole revisions per message.

use super::log::{Entry, Log};
use super::operations::{Message, Operation};
use super::{Violation, words};
use crate::exhibits::count;
use elenchus_core::coordination::{Change, Op, Revision};
use elenchus_core::history::Malformed;
use elenchus_core::sorting::OrderBy;

use rustc_hash::FxHashMap;

/// The classes of violations, the worst first.
const CLASSES: [&str; 8] = [
    "missed-event",
    "missed-first-event",
    "reordered-event",
    "duplicate-event",
    "split-revision",
    "event-before-start",
    "early-progress",
    "stale-progress",
];

/// A watch that the server has created.
pub(super) struct Watch<'h> {
    pub open: &'h Operation,
    pub start: Revision,
    /// Whether it was requested without a revision.
    is_from_now: bool,
    /// The server's revision when it was created.
    pub created: Revision,
    /// The last operation on its stream.
    pub last_poll: &'h Operation,
    /// Its events and progress notifications until it ended, each with its poll.
    pub messages: Vec<(&'h Operation, &'h Message)>,
    /// The highest revisions of its events and of its progress notifications.
    pub delivered: Revision,
    pub promised: Revision,
    pub is_compacted: bool,
}

impl<'h> Watch<'h> {
    /// Its events, each with its poll.
    pub fn events(&self) -> impl Iterator<Item = (&'h Operation, Change)> {
        self.messages.iter().flat_map(|&(poll, message)| message.changes().map(move |it| (poll, it)))
    }

    /// Where it was to start, as its client knows that.
    fn origin(&self) -> String {
        match self.is_from_now {
            true => format!("now (created at revision {})", self.created),
            false => format!("revision {}", self.start),
        }
    }

    /// An operation of its stream, without the other watches.
    pub fn describe(&self, operation: &Operation, about: Revision) -> Option<String> {
        if operation.call == self.open.call {
            return Some(format!("watch from {}", self.origin()));
        }
        let own = self.messages.iter().filter(|(poll, _)| poll.call == operation.call);
        words::events(own.map(|(_, message)| *message), about)
    }

    fn receive(&mut self, poll: &'h Operation, message: &'h Message) {
        match message {
            _ if self.is_compacted => return,
            Message::Compacted { .. } => self.is_compacted = true,
            Message::Progress(revision) => self.promised = self.promised.max(*revision),
            _ => self.delivered = message.changes().map(|it| it.revision).fold(self.delivered, i64::max),
        }
        self.messages.push((poll, message));
    }
}

/// Sorts the messages of all streams by watch.
pub(super) fn collect<'h>(log: &Log<'h>) -> Result<Vec<Watch<'h>>, Malformed> {
    let (mut all, mut streams) = (Vec::<Watch<'_>>::new(), FxHashMap::default());
    for operation in log.operations.iter().filter(|operation| operation.is_of_stream) {
        let poll = match log.request(operation) {
            Op::PollStream(poll) => poll,
            Op::OpenStream(open) if operation.is_ok() => {
                let created = vec![None; open.watches.len()];
                streams.insert((operation.process, open.stream), (operation, open.watches, created));
                continue;
            }
            _ => continue,
        };
        if let Some((_, _, created)) = streams.get(&(operation.process, poll.stream)) {
            created.iter().flatten().for_each(|at: &usize| all[*at].last_poll = operation);
        }
        let malformed = |what: &str| Malformed { index: operation.done, what: format!("expected {what}") };
        for message in operation.messages() {
            let stream = streams.get_mut(&(operation.process, poll.stream));
            let (open, starts, created) =
                stream.ok_or_else(|| malformed("a stream that this process has opened"))?;
            match *message {
                Message::Created { watch, revision } => {
                    let watch = watch as usize;
                    let place = created.get_mut(watch).filter(|place| place.is_none());
                    *place.ok_or_else(|| malformed("one `created` for each watch, numbered from 0"))? =
                        Some(all.len());
                    let is_from_now = starts[watch] <= 0;
                    let start = if is_from_now { revision + 1 } else { starts[watch] };
                    all.push(Watch {
                        open,
                        start,
                        is_from_now,
                        created: revision,
                        last_poll: operation,
                        messages: Vec::new(),
                        delivered: 0,
                        promised: 0,
                        is_compacted: false,
                    });
                }
                Message::Events { watch, .. } | Message::Compacted { watch, .. } => {
                    let at = created.get(watch as usize).copied().flatten();
                    all[at.ok_or_else(|| malformed("`created` as the first message of a watch"))?]
                        .receive(operation, message);
                }
                _ => created.iter().flatten().for_each(|at| all[*at].receive(operation, message)),
            }
        }
    }
    Ok(all)
}

/// The first violation of each class.
pub(super) fn check<'h>(log: &Log<'h>, watches: &[Watch<'h>]) -> Vec<Violation<'h>> {
    let mut all = Vec::new();
    for (at, watch) in watches.iter().enumerate() {
        // Early progress loses no event, so the watch is checked beyond it.
        let mut early = None;
        let last = follow(log, watch, &mut early).err();
        for violation in last.into_iter().chain(early).chain(stale_progress(watch)) {
            let who = log.checker.who(watch.open);
            let sentence = format!("the watch on {who} from {} {}", watch.origin(), violation.sentence);
            all.push(Violation { sentence, watch: Some(at), ..violation }.given([watch.open]));
        }
    }
    all.order_by_key(|violation| CLASSES.iter().take_while(|class| **class != violation.class).count());
    all.dedup_by_key(|violation| violation.class);
    all
}

fn follow<'h>(
    log: &Log<'h>,
    watch: &Watch<'h>,
    early: &mut Option<Violation<'h>>,
) -> Result<(), Violation<'h>> {
    let mut due = log.entries.range(watch.start..).peekable();
    for &(poll, message) in &watch.messages {
        if let (Message::Progress(promised), Some(&(&next, entry)), None) = (message, due.peek(), &early)
            && next <= *promised
        {
            let sentence =
                format!("reported progress up to {promised} before it had delivered {}", event(next, entry));
            *early = Some(Violation::new("early-progress", poll, next, sentence).given(entry.proof()));
        }
        for changes in Vec::from_iter(message.changes()).chunk_by(|one, next| one.revision == next.revision) {
            let revision = changes[0].revision;
            let wrong = |class, before: &str, after: &str| {
                let entry = &log.entries[&revision];
                let sentence = format!("delivered {before}{}{after}", event(revision, entry));
                let first = watch.events().find(|(_, it)| it.revision == revision).map(|(poll, _)| poll);
                Err(Violation::new(class, poll, revision, sentence).given(entry.proof()).given(first))
            };
            let is_whole = |entry: &Entry<'_>| {
                entry.writes().iter().all(|(key, _)| changes.iter().any(|it| it.key == *key))
            };
            match due.next_if(|(next, _)| **next <= revision) {
                None if revision < watch.start => return wrong("event-before-start", "", ""),
                Some((&next, _)) if next < revision => return Err(gap(log, watch, poll, next..revision)),
                Some((_, entry)) if !is_whole(entry) => {
                    return wrong("split-revision", "only a part of ", " in one message");
                }
                Some((_, entry)) if entry.writes().len() == changes.len() => {}
                _ => return wrong("duplicate-event", "", " twice"),
            }
        }
    }
    Ok(())
}

/// A client resumes after the revision of a progress notification, so one that goes back makes it see events twice.
fn stale_progress<'h>(watch: &Watch<'h>) -> Option<Violation<'h>> {
    let mut reached = 0;
    let mut reached_by = watch.open;
    for &(poll, message) in &watch.messages {
        let revision = match *message {
            Message::Progress(revision) if revision < reached => {
                let sentence = format!("reported progress up to {revision} after it had reached {reached}");
                return Some(Violation::new("stale-progress", poll, reached, sentence).given([reached_by]));
            }
            Message::Progress(revision) => revision,
            _ => message.changes().last().map_or(0, |change| change.revision),
        };
        if revision > reached {
            reached = revision;
            reached_by = poll;
        }
    }
    None
}

fn gap<'h>(
    log: &Log<'h>,
    watch: &Watch<'h>,
    poll: &'h Operation,
    skipped: std::ops::Range<Revision>,
) -> Violation<'h> {
    let (first, next, entry) = (skipped.start, skipped.end, &log.entries[&skipped.start]);
    let late = watch.events().find(|(_, change)| change.revision == first).map(|(poll, _)| poll);
    let (what, more) = (event(first, entry), log.entries.range(skipped).count() - 1);
    let others = if more == 0 { String::new() } else { format!(" or the next {}", count(more, "revision")) };
    let never = format!("never delivered {what}{others}; it went on at {next} and reported no compaction");
    let (class, sentence) = match late {
        Some(_) => ("reordered-event", format!("delivered {what} after revision {next}")),
        None if first == watch.start && more == 0 => ("missed-first-event", never),
        None => ("missed-event", never),
    };
    let compaction = log.compaction(first, poll).filter(|_| late.is_none());
    Violation::new(class, poll, first, sentence).given(entry.proof()).given(late).given(compaction)
}

fn event(revision: Revision, entry: &Entry<'_>) -> String {
    format!("{} at {revision}", words::writes(&entry.writes()))
}
