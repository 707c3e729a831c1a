//! Finds the meanings that fit the results of each update.
//!
//! A result may also be a status, a version or an identifier, which no model can check. Taking that for a count or a
//! previous value would raise a false alarm. So a meaning is checked only if the results resemble it, and it can prove a
//! violation only if they resemble nothing else.

use super::meanings::{self, Family, LINEARIZABLE_BANK, Update};
use super::versions::may_be_versions;
use crate::models::catalogue::Choices;
use crate::models::lock::token_in;
use elenchus_core::event::{Index, Kind};
use elenchus_core::history::History;
use elenchus_core::mapping::{Mapping, ResultMeaning};
use elenchus_core::value::Value;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The ways to read the results of one function, each as rules of a mapping.
#[derive(Debug)]
pub(super) struct Question {
    pub f: &'static str,
    /// The history passes if it does with one of these.
    pub strict: Vec<String>,
    /// Otherwise it is invalid only if it is with all of these too.
    pub lenient: Vec<String>,
}

/// How well some results fit a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    No,
    Possible,
    Certain,
}

/// The questions that the mapping leaves open.
pub(super) fn questions(
    model: &str,
    history: &History,
    choices: &Choices,
    mapping: &Mapping,
) -> Vec<Question> {
    let stated = mapping.results();
    let is_open = |update: &Update| stated.iter().all(|(f, _)| f != update.f);
    let surveys =
        meanings::updates(model).filter(is_open).filter_map(|update| Survey::of(update, history, choices));
    let mut questions: Vec<Question> = surveys.filter_map(|survey| survey.question()).collect();
    let has_refusal = || history.annotated_events().any(|event| event.f == "transfer" && event.is_refusal());
    if model == LINEARIZABLE_BANK && !mapping.settles_refusals("transfer") && has_refusal() {
        // A lack of money is only the most likely reason.
        let strict = vec!["transfer:refused=refused".into()];
        questions.push(Question { f: "transfer", strict, lenient: vec!["transfer:refused=failed".into()] });
    }
    questions
}

/// Whether the acquires of a history certainly return fencing tokens.
pub fn has_fencing_tokens(history: &History) -> bool {
    let choices = Choices::default();
    let update = meanings::update("mutex", "acquire").expect("it is in the table");
    Survey::of(update, history, &choices).is_some_and(|survey| survey.fit_of_tokens() == Fit::Certain)
}

/// Whether a result says no more than that the operation is done.
pub(super) fn is_acknowledgement(result: &Value) -> bool {
    matches!(result, Value::Nil | Value::Bool(true))
        || result.as_text().is_some_and(|text| text.eq_ignore_ascii_case("ok"))
}

/// The successful operations of one function.
struct Survey<'h> {
    update: Update,
    history: &'h History,
    choices: &'h Choices,
    all: Vec<Success<'h>>,
}

struct Success<'h> {
    call: Index,
    key: Option<u32>,
    argument: &'h Value,
    result: &'h Value,
}

impl Success<'_> {
    fn is_echo(&self) -> bool {
        match (self.argument.as_items(), self.result.as_items()) {
            (Some(asked), Some(answered)) => asked == answered,
            _ => self.argument == self.result,
        }
    }

    fn is_informative(&self) -> bool {
        !is_acknowledgement(self.result) && !self.is_echo()
    }
}

impl<'h> Survey<'h> {
    /// `None` if no result says anything that the model does not check already.
    fn of(update: Update, history: &'h History, choices: &'h Choices) -> Option<Survey<'h>> {
        let name = history.names().iter().position(|name| &**name == update.f)?;
        let successes = || {
            history.invocations().filter(|call| usize::from(history.name_id(*call)) == name).filter_map(
                |call| {
                    let done = history.partner(call).filter(|done| history.kind(*done) == Kind::Ok)?;
                    let key = history.key_id(call);
                    Some(Success { call, key, argument: history.value(call), result: history.value(done) })
                },
            )
        };
        // The model of single elements lacks only results that are all 0 or 1, so the first one can spare a pass.
        let is_bit = |first: Success<'_>| matches!(first.result, Value::Int(0 | 1));
        if update.family == Family::ElementSet && !successes().next().is_some_and(is_bit) {
            return None;
        }
        let knows_booleans = matches!(update.family, Family::ElementSet | Family::Lock);
        let is_new = |success: Success<'_>| {
            !(knows_booleans && matches!(success.result, Value::Bool(_))) && success.is_informative()
        };
        successes().any(is_new).then(|| Survey { update, history, choices, all: successes().collect() })
    }

    fn informative(&self) -> impl Iterator<Item = &Success<'h>> {
        self.all.iter().filter(|success| success.is_informative())
    }

    /// The results that are integers, if all informative ones are.
    fn integers(&self) -> Option<Vec<(&Success<'h>, i64)>> {
        let integers = self.all.iter().filter_map(|success| Some((success, success.result.as_int()?)));
        self.informative().all(|success| success.result.as_int().is_some()).then(|| integers.collect())
    }

    /// Whether every operation returned 0 or 1, like a status or a number of rows.
    fn are_bits(&self) -> bool {
        self.all.iter().all(|success| matches!(success.result, Value::Int(0 | 1)))
    }

    fn is_constant(&self) -> bool {
        self.all.iter().all(|success| success.result == self.all[0].result)
    }

    /// Whether no result occurs twice on one key, as with versions and identifiers.
    fn are_distinct(&self) -> bool {
        let mut seen = HashSet::new();
        self.all.iter().all(|success| seen.insert((success.key, success.result)))
    }

    fn question(&self) -> Option<Question> {
        let Update { f, family, .. } = self.update;
        let takes_bits = matches!(family, Family::Set | Family::ElementSet | Family::Lock)
            || matches!(f, "cas" | "delete");
        if self.informative().all(|success| *success.result == Value::Bool(false)) {
            return Some(self.question_of_flags("false", ""));
        }
        if f == "cas" && self.are_bits() && self.is_constant() {
            return Some(self.question_of_one_bit());
        }
        let may_be_status = self.are_bits() && !self.is_constant();
        let fits = self.update.meanings(self.choices).into_iter().map(|meaning| (meaning, self.fit(meaning)));
        let fits: Vec<_> = fits.filter(|(_, fit)| *fit != Fit::No).collect();
        if may_be_status && (takes_bits || fits.is_empty()) {
            return Some(self.question_of_flags("0", &format!(",{f}:1=ok")));
        }
        let best = fits.iter().map(|(_, fit)| *fit).max()?;
        let strict: Vec<String> = fits.iter().map(|(meaning, _)| meaning.rule(f)).collect();
        let mut lenient = Vec::new();
        // Nil may acknowledge a cas, or be the value that it found.
        if f == "cas" && self.all.iter().any(|success| success.result.is_nil()) {
            lenient.extend(strict.iter().map(|rule| format!("cas:nil=refused,{rule}")));
        }
        if best != Fit::Certain {
            lenient.extend(may_be_status.then(|| format!("{f}:0=failed,{f}:1=ok")));
            lenient.push(ResultMeaning::Ignored.rule(f));
        }
        Some(Question { f, strict, lenient })
    }

    /// The question if every cas returned 0, or every one 1: a flag, a status or the value that it found.
    fn question_of_one_bit(&self) -> Question {
        let first = &self.all[0];
        let is_written = Written::of(self.history).has(first.key, first.result);
        let mut lenient = Vec::from_iter(is_written.then(|| ResultMeaning::Previous.rule("cas")));
        if *first.result == Value::Int(1) {
            return Question { f: "cas", strict: vec!["cas:1=ok".into()], lenient };
        }
        lenient.extend(["cas:0=failed".into(), ResultMeaning::Ignored.rule("cas")]);
        Question { f: "cas", strict: vec!["cas:0=refused".into()], lenient }
    }

    /// The question if the results say yes or `no`. `yes` has the rule for the other result, if that needs one.
    fn question_of_flags(&self, no: &str, yes: &str) -> Question {
        let Update { f, family, .. } = self.update;
        let meanings = self.update.meanings(self.choices);
        let outcome = |word: &str| format!("{f}:{no}={word}{yes}");
        let ignored = ResultMeaning::Ignored.rule(f);
        let changed = Vec::from_iter(
            meanings.contains(&ResultMeaning::Changed).then(|| ResultMeaning::Changed.rule(f)),
        );
        let (mut strict, lenient) = match (family, f) {
            (Family::Lock, _) | (_, "cas") => (vec![outcome("refused")], vec![outcome("failed")]),
            (Family::Set, _) => (changed, vec![outcome("failed"), ignored]),
            _ if changed.is_empty() => (vec![outcome("failed")], vec![ignored]),
            _ if self.is_constant() => (changed, vec![ignored]),
            _ => (changed, Vec::new()),
        };
        // The values of a register, and tokens, can be 0 and 1 as well.
        for meaning in [ResultMeaning::Previous, ResultMeaning::Token] {
            if meanings.contains(&meaning) && self.fit(meaning) != Fit::No {
                strict.push(meaning.rule(f));
            }
        }
        Question { f, strict, lenient }
    }

    fn fit(&self, meaning: ResultMeaning) -> Fit {
        match (self.update.family, meaning) {
            (Family::Counter, _) => self.fit_of_counts(),
            (Family::Cell, ResultMeaning::Size) => self.fit_of_lengths(),
            (Family::Cell, ResultMeaning::Previous | ResultMeaning::New) => self.fit_of_values(),
            (Family::Collection | Family::Log, _) => self.fit_of_sizes(),
            (Family::Lock, _) => self.fit_of_tokens(),
            _ => Fit::No,
        }
    }

    /// Counts lie between the sums of the negative and of the positive amounts.
    fn fit_of_counts(&self) -> Fit {
        let Some(counts) = self.integers() else { return Fit::No };
        let history = self.history;
        let amounts = history.invocations().filter(|call| history.event_without_value(*call).f != "read");
        let reach: i128 =
            amounts.map(|call| i128::from(history.value(call).as_int().unwrap_or(1)).abs()).sum();
        let initial = self.choices.initial.as_ref().and_then(Value::as_int).unwrap_or(0);
        let distance = |from: i64, to: i64| (i128::from(to) - i128::from(from)).abs();
        let within_reach =
            |from: i64| counts.iter().filter(|(_, count)| distance(from, *count) <= reach).count();
        if 2 * within_reach(initial) >= counts.len() {
            let is_beyond_bits =
                |success: &Success<'_>| success.argument.as_int().is_some_and(|amount| amount > 1);
            let may_be_status = self.update.f == "add"
                && self.are_bits()
                && (self.is_constant() || self.all.iter().any(is_beyond_bits));
            return if may_be_status || may_be_versions(history, initial) {
                Fit::Possible
            } else {
                Fit::Certain
            };
        }
        // The counter may have had another initial value.
        if 2 * within_reach(counts[0].1) > counts.len() { Fit::Possible } else { Fit::No }
    }

    /// Previous and new values are ones that the key has had.
    fn fit_of_values(&self) -> Fit {
        let written = Written::of(self.history);
        let is_known = |success: &&Success<'_>| {
            self.choices.initial.as_ref() == Some(success.result) || written.has(success.key, success.result)
        };
        let known = self.informative().filter(is_known).count();
        let is_mostly_known = 2 * known >= self.informative().count();
        let are_integers = self.all.iter().all(|success| success.result.as_int().is_some());
        let may_be_versions = are_integers && self.are_distinct();
        let has_absent = self.all.iter().any(|success| success.result.is_nil());
        let is_mostly_echo = 2 * self.all.iter().filter(|success| success.is_echo()).count() > self.all.len();
        if self.are_bits() && self.is_constant() || may_be_versions && !is_mostly_known {
            Fit::No
        } else if is_mostly_known && !self.are_bits() && !may_be_versions && !is_mostly_echo {
            Fit::Certain
        } else if known > 0 || has_absent {
            Fit::Possible
        } else {
            Fit::No
        }
    }

    /// The length of a text is at least that of the piece which was appended.
    fn fit_of_lengths(&self) -> Fit {
        let Some(lengths) = self.integers().filter(|_| !(self.are_bits() && self.is_constant())) else {
            return Fit::No;
        };
        let has_piece = |(success, length): &&(&Success<'_>, i64)| {
            success.argument.as_text().is_some_and(|piece| piece.len() as i64 <= *length)
        };
        if 2 * lengths.iter().filter(has_piece).count() >= lengths.len() { Fit::Possible } else { Fit::No }
    }

    /// A size lies between the fewest and the most items that there can have been. An offset is one less.
    fn fit_of_sizes(&self) -> Fit {
        let Some(sizes) = self.integers().filter(|_| !(self.are_bits() && self.is_constant())) else {
            return Fit::No;
        };
        let initial = self.choices.initial.as_ref().and_then(Value::as_items).map_or(0, <[Value]>::len);
        let bounds = size_bounds(self.history, self.update);
        let is_within = |(success, size): &&(&Success<'_>, i64)| {
            let (fewest, most) = bounds[&success.call];
            (fewest - 1..=most).contains(&size.saturating_sub(initial as i64))
        };
        let within = sizes.iter().filter(is_within).count();
        if 3 * within >= 2 * sizes.len() && !self.are_distinct() && !self.are_bits() {
            Fit::Certain
        } else if 2 * within >= sizes.len() {
            Fit::Possible
        } else {
            Fit::No
        }
    }

    /// A bare number may also name a lease or the holder, and a large `token` may be random.
    fn fit_of_tokens(&self) -> Fit {
        let tokens: Vec<(&Value, i64)> = self
            .informative()
            .filter_map(|success| Some((success.result, token_in(success.result)?)))
            .collect();
        let is_named = |(result, token): &(&Value, i64)| match result {
            Value::Map(entries) => {
                entries.iter().any(|(name, _)| name.as_text() == Some("fence"))
                    || u32::try_from(*token).is_ok()
            }
            _ => false,
        };
        // Hazelcast's locks without tokens return 0.
        if tokens.iter().all(|(_, token)| *token == 0) || self.are_bits() && self.is_constant() {
            Fit::No
        } else if tokens.iter().all(is_named) {
            Fit::Certain
        } else {
            Fit::Possible
        }
    }
}

/// The arguments of the updates of each key.
struct Written<'h> {
    values: HashSet<(Option<u32>, &'h Value)>,
    pieces: HashSet<(Option<u32>, &'h str)>,
    piece_lengths: BTreeSet<usize>,
}

impl<'h> Written<'h> {
    fn of(history: &'h History) -> Written<'h> {
        let mut written =
            Written { values: HashSet::new(), pieces: HashSet::new(), piece_lengths: BTreeSet::new() };
        for call in history.invocations() {
            let event = history.event(call);
            let key = history.key_id(call);
            match (event.f, event.value) {
                ("write" | "put", value) => _ = written.values.insert((key, value)),
                ("cas", pair) => {
                    written.values.extend(pair.as_items().into_iter().flatten().map(|value| (key, value)))
                }
                ("append", Value::Str(piece)) if !piece.is_empty() => {
                    written.pieces.insert((key, piece));
                    written.piece_lengths.insert(piece.len());
                }
                _ => {}
            }
        }
        written
    }

    /// Whether this value was written, or ends with a piece that was appended.
    fn has(&self, key: Option<u32>, value: &'h Value) -> bool {
        let ends_with_piece = |text: &'h str| {
            let mut ends =
                self.piece_lengths.range(..=text.len()).filter_map(|length| text.get(text.len() - length..));
            ends.any(|end| self.pieces.contains(&(key, end)))
        };
        self.values.contains(&(key, value)) || value.as_text().is_some_and(ends_with_piece)
    }
}

/// The fewest and the most items that a collection can have gained after each of these updates.
fn size_bounds(history: &History, update: Update) -> HashMap<Index, (i64, i64)> {
    let adds = |f: &str| matches!(f, "enqueue" | "put" | "push" | "insert" | "add" | "append" | "write");
    let removes = |f: &str| update.family == Family::Collection && !matches!(f, "peek" | "top");
    let mut by_key: HashMap<Option<u32>, (i64, i64)> = HashMap::new();
    let mut bounds = HashMap::new();
    for index in 0..history.len() as Index {
        let event = history.event_without_value(index);
        if event.process.is_nemesis() || !(adds(event.f) || removes(event.f)) {
            continue;
        }
        let call = if event.kind == Kind::Invoke { index } else { history.partner(index).unwrap_or(index) };
        let (fewest, most) = by_key.entry(history.key_id(call)).or_default();
        match (adds(event.f), event.kind) {
            (true, Kind::Invoke) => {
                *most += 1;
                bounds.insert(call, (*fewest + 1, *most));
            }
            (true, Kind::Ok) => {
                *fewest += 1;
                bounds
                    .entry(call)
                    .and_modify(|(low, high)| (*low, *high) = ((*low).min(*fewest), (*high).max(*most)));
            }
            (true, Kind::Fail) => *most -= 1,
            (false, Kind::Invoke) => *fewest -= 1,
            (false, Kind::Ok) if !history.value(index).is_nil() => *most -= 1,
            (false, Kind::Ok | Kind::Fail) => *fewest += 1,
            (_, Kind::Info) => {}
        }
    }
    bounds
}
