//! A regular expression that is matched against lines of any length.

use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::meta::Regex;
use regex_automata::nfa::thompson;
use regex_automata::util::start;
use regex_syntax::hir::{Hir, HirKind};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// The size limit of a compiled expression, as in the `regex` crate.
const COMPILED_MAX: usize = 10 << 20;

/// A compiled log pattern.
pub(crate) struct Pattern {
    pub text: String,
    /// For lines that are in memory.
    regex: Regex,
    /// For longer lines: slower, but it takes its input piece by piece.
    dfa: DFA,
}

impl Pattern {
    /// Compiles an expression. One that would match every line, or never, is an error.
    pub fn new(text: &str) -> Result<Pattern, String> {
        if text.contains('\u{8}') {
            return Err("`\\b` in double quotes is a backspace: put the pattern in single quotes".into());
        }
        let hir = regex_syntax::parse(text).map_err(|error| error.to_string())?;
        if has_line_break(&hir) {
            return Err("a pattern is matched against one line at a time: remove the line break".into());
        }
        let too_large = || format!("the compiled pattern exceeds {} MiB: simplify it", COMPILED_MAX >> 20);
        let regex = Regex::builder()
            .configure(Regex::config().nfa_size_limit(Some(COMPILED_MAX)))
            .build_from_hir(&hir)
            .map_err(|_| too_large())?;
        if regex.is_match("") {
            return Err(format!("`{text}` matches the empty string: it must match at least one character"));
        }
        let dfa = DFA::builder()
            .configure(DFA::config().unicode_word_boundary(true).skip_cache_capacity_check(true))
            .thompson(thompson::Config::new().nfa_size_limit(Some(COMPILED_MAX)))
            .build(text)
            .map_err(|_| too_large())?;
        Ok(Pattern { text: text.into(), regex, dfa })
    }

    /// Checks that an expression compiles. A hunt plans hundreds of trials with the same ones, so they are remembered.
    pub fn check(text: &str) -> Result<(), String> {
        static VALID: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
        let mut valid = VALID.lock().unwrap_or_else(PoisonError::into_inner);
        if !valid.contains(text) {
            valid.insert(Pattern::new(text)?.text);
        }
        Ok(())
    }

    /// The end of the first match in a whole line.
    pub fn find(&self, line: &str) -> Option<usize> {
        self.regex.find(line).map(|found| found.end())
    }

    /// The first of a line's two forms that matches, and the end of the match: without its escape sequences, or as it
    /// was written, since a pattern may look for a colour.
    pub fn find_in_either<'l>(&self, shown: &'l str, written: &'l str) -> Option<(&'l str, usize)> {
        let mut forms = [shown].into_iter().chain((shown.len() != written.len()).then_some(written));
        forms.find_map(|line| Some((line, self.find(line)?)))
    }
}

fn has_line_break(hir: &Hir) -> bool {
    match hir.kind() {
        HirKind::Literal(literal) => literal.0.contains(&b'\n'),
        kind => kind.subs().iter().any(has_line_break),
    }
}

/// The search for one pattern in a line that arrives in pieces.
pub(crate) struct LongLine<'p> {
    dfa: &'p DFA,
    cache: Cache,
    /// `None` before the first piece.
    state: Option<LazyStateID>,
}

/// The DFA cannot decide a Unicode word boundary next to a non-ASCII character.
pub(crate) struct Undecided;

impl<'p> LongLine<'p> {
    pub fn new(pattern: &'p Pattern) -> LongLine<'p> {
        LongLine { dfa: &pattern.dfa, cache: pattern.dfa.create_cache(), state: None }
    }

    /// Searches the next piece; returns the offset in it at which a match ends.
    pub fn find(&mut self, piece: &str, is_last: bool) -> Result<Option<usize>, Undecided> {
        let LongLine { dfa, cache, .. } = self;
        let mut state = match self.state {
            Some(state) => state,
            None => dfa.start_state(cache, &start::Config::new()).map_err(|_| Undecided)?,
        };
        for (at, byte) in piece.bytes().enumerate() {
            state = dfa.next_state(cache, state, byte).map_err(|_| Undecided)?;
            // The DFA reports a match one byte after its end.
            if state.is_match() {
                return Ok(Some(at));
            }
            if state.is_quit() {
                return Err(Undecided);
            }
        }
        self.state = Some(state);
        let ends_with_match = is_last && dfa.next_eoi_state(cache, state).map_err(|_| Undecided)?.is_match();
        Ok(ends_with_match.then_some(piece.len()))
    }
}
