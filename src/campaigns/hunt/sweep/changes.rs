//! The code that has changed since a Git revision, for `--changed-since`.

use elenchus_core::application_call::ApplicationCall;
use elenchus_host::bounded::{self, Streams};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const WHOLE_FILE: Range<u64> = 0..u64::MAX;
const GIT_TIME_MAX: Duration = Duration::from_secs(120);
/// Each hunk is a whole function, since a changed line above a call may handle its errors. The other options undo what
/// a user may have configured, and keep changed lines from looking like headers.
const DIFF: &str = "diff --merge-base --function-context --unified=0 --inter-hunk-context=0 --no-renames --no-color \
                    --no-ext-diff --no-textconv --no-relative --no-prefix --output-indicator-new=> --end-of-options";

/// The changed lines of each file that Git tracks, by its path in the repository.
pub(crate) struct Changes(BTreeMap<String, Vec<Range<u64>>>);

impl Changes {
    /// Those of the working tree, since the point at which its branch left this revision.
    pub fn since(revision: &str, directory: &Path) -> Result<Changes, String> {
        let diff = git(directory, DIFF.split_whitespace().chain([revision, "--"]))?;
        let tracked = git(directory, ["ls-files", "--full-name", ":/"])?;
        Ok(Changes::parse(&tracked, &diff))
    }

    fn parse(tracked: &str, diff: &str) -> Changes {
        let mut files = BTreeMap::from_iter(tracked.lines().map(|path| (path.to_owned(), Vec::new())));
        let mut path = "";
        for line in diff.lines() {
            if let Some(next) = line.strip_prefix("+++ ") {
                path = next.trim_end_matches('\t');
            } else if let Some((lines, of_file)) = new_lines(line).zip(files.get_mut(path)) {
                of_file.push(lines);
            }
        }
        Changes(files)
    }

    /// Leaves out each sender of which it is known that no changed code leads to its call.
    pub(super) fn mark(&self, calls: &mut [ApplicationCall]) {
        let frames = calls.iter().flat_map(|call| &call.senders).flat_map(|sender| &sender.frames);
        let places = BTreeSet::from_iter(frames.filter_map(|frame| place(frame)));
        let changes = self.widened(&places);
        if changes.are_only_in_code_off_the_stacks(&places) {
            return;
        }
        for sender in calls.iter_mut().flat_map(|call| &mut call.senders) {
            let frames = &sender.frames;
            sender.is_unchanged =
                !frames.is_empty() && frames.iter().all(|it| changes.is_unchanged(it) == Some(true));
        }
    }

    /// A change at none of these places may still affect the calls of its file, as a number of retries does.
    fn widened(&self, places: &BTreeSet<(&str, u64)>) -> Changes {
        let widen = |(path, hunks): (&String, &Vec<Range<u64>>)| {
            let has_call =
                |hunk: &Range<u64>| places.range((&**path, hunk.start)..(&**path, hunk.end)).next().is_some();
            (path.clone(), if hunks.iter().all(has_call) { hunks.clone() } else { Vec::from([WHOLE_FILE]) })
        };
        Changes(self.0.iter().map(widen).collect())
    }

    /// Settings and models are on no stack, but may affect any call. A sweep that left out all calls would pass them unseen.
    fn are_only_in_code_off_the_stacks(&self, places: &BTreeSet<(&str, u64)>) -> bool {
        let files = BTreeSet::from_iter(places.iter().map(|(path, _)| *path));
        let languages = BTreeSet::from_iter(files.iter().map(|path| Path::new(path).extension()));
        let mut changed = self.0.iter().filter(|(_, hunks)| !hunks.is_empty()).map(|(path, _)| &**path);
        !changed.clone().any(|path| files.contains(path))
            && changed.any(|path| languages.contains(&Path::new(path).extension()))
    }

    /// `None` for a `path:line` that Git does not know, as in a new or a generated file.
    fn is_unchanged(&self, frame: &str) -> Option<bool> {
        let (path, line) = place(frame)?;
        Some(self.0.get(path)?.iter().all(|changed| !changed.contains(&line)))
    }
}

fn place(frame: &str) -> Option<(&str, u64)> {
    let (path, line) = frame.rsplit_once(':')?;
    Some((path, line.parse().ok()?))
}

/// Those of a hunk, if this is its header: `@@ -1,2 +3,4 @@`.
fn new_lines(header: &str) -> Option<Range<u64>> {
    let new = header.strip_prefix("@@ -")?.split(' ').nth(1)?;
    let (first, count) = new.split_once(',').unwrap_or((new, "1"));
    let first: u64 = first.parse().ok()?;
    Some(first..first + count.parse::<u64>().ok()?)
}

fn git<'a>(directory: &Path, arguments: impl IntoIterator<Item = &'a str>) -> Result<String, String> {
    let mut git = Command::new("git");
    git.args(["-c", "core.quotePath=false"]).args(arguments).current_dir(directory);
    git.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut output = Vec::new();
    let mut errors = Vec::new();
    let streams = Streams { input: &mut io::empty(), outputs: [&mut output, &mut errors] };
    let ended = git.spawn().and_then(|child| bounded::wait(child, streams, GIT_TIME_MAX, None));
    if ended.map_err(|error| format!("cannot run git: {error}"))?.success() {
        return Ok(String::from_utf8_lossy(&output).into_owned());
    }
    let errors = String::from_utf8_lossy(&errors);
    Err(format!(
        "git says `{}`; name a revision of this repository, and in CI fetch its history",
        errors.lines().next().unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use elenchus_core::application_call::Sender;

    #[test]
    fn only_a_tracked_line_outside_every_hunk_is_unchanged() {
        let diff = "--- a b.py\t\n+++ a b.py\t\n@@ -1,2 +3,2 @@ def f():\n>++ c.py\n@@ -9 +9 @@\n+++ /dev/null\n@@ -1 +0,0 @@";
        let changes = Changes::parse("a b.py\nc.py\n", diff);
        let frames = ["a b.py:2", "a b.py:3", "a b.py:4", "a b.py:5", "a b.py:9", "c.py:9"];
        assert_eq!(
            frames.map(|it| changes.is_unchanged(it)),
            [true, false, false, true, false, true].map(Some)
        );
        assert_eq!(changes.is_unchanged("new.py:1"), None);
    }

    #[test]
    fn changed_code_that_is_on_no_stack_keeps_every_call_and_a_changed_text_keeps_none() {
        let is_kept = |changed: &str| {
            let sender = Sender { frames: vec!["shop.py:9".into()], ..Sender::default() };
            let mut calls = [ApplicationCall { senders: vec![sender], ..ApplicationCall::default() }];
            let diff = format!("+++ {changed}\n@@ -1 +1 @@");
            Changes::parse("README.md\nsettings.py\nshop.py\n", &diff).mark(&mut calls);
            !calls[0].senders[0].is_unchanged
        };
        assert!(is_kept("settings.py"));
        assert!(!is_kept("README.md"));
    }

    #[test]
    fn a_change_outside_every_stack_affects_its_whole_file() {
        let changes = Changes::parse("a.py\nb.py\n", "+++ a.py\n@@ -1,2 +1,2 @@\n+++ b.py\n@@ -1,2 +1,2 @@");
        let widened = changes.widened(&[("a.py", 9), ("b.py", 2), ("b.py", 9)].into());
        assert_eq!(["a.py:9", "b.py:9"].map(|it| widened.is_unchanged(it)), [Some(false), Some(true)]);
    }
}
