//! Checks the results of updates whose meaning a history does not state, such as the number that an increment returns.
//!
//! Each possible meaning is a rule of a [`Mapping`], so that the user can select it with the same words. If one meaning
//! explains every result, it is the right one: a faulty system would have to be wrong in exactly that way each time. If
//! none does, the history is invalid, unless the results may mean something weaker, or nothing, and it then passes.
//!
//! | module | contents |
//! |---|---|
//! | `meanings` | what the results of each model's updates can mean |
//! | `survey` | which of these meanings fit the results of a history |
//! | `versions` | whether the results of a counter may be versions |
//! | `rewrite` | turns a result into an operation that the model has, such as a cas |
//! | `measured` | the models that also check sizes |
//! | `apart` | the sizes and flags of a long history, apart from its values |

mod apart;
mod meanings;
mod measured;
mod rewrite;
mod survey;
#[cfg(test)]
mod tests;
mod versions;

pub use meanings::LINEARIZABLE_BANK;
pub use survey::has_fencing_tokens;

use super::catalogue::Choices;
use crate::linearizability::Subject;
use elenchus_core::budget::Budget;
use elenchus_core::checker::{Checker, Unwatched, Watch};
use elenchus_core::figure;
use elenchus_core::history::{History, Malformed};
use elenchus_core::mapping::{Mapping, ResultMeaning};
use elenchus_core::verdict::{Validity, Verdict};
use std::time::Duration;
use survey::Question;

/// The most combinations of meanings that are checked.
const READINGS_MAX: usize = 64;

/// Wraps the checker of a built-in model. The mapping may state what some results mean; an error says why they cannot.
pub fn with_results(
    model: &'static str,
    plain: Box<dyn Checker>,
    choices: &Choices,
    mapping: &Mapping,
) -> Result<Box<dyn Checker>, String> {
    let stated = mapping.results();
    for (f, meaning) in &stated {
        meanings::validate(model, f, *meaning, choices)?;
    }
    if meanings::updates(model).next().is_none() && stated.is_empty() {
        return Ok(plain);
    }
    Ok(Box::new(WithResults { model, plain, choices: choices.clone(), mapping: mapping.clone() }))
}

struct WithResults {
    model: &'static str,
    /// The checker that knows no such results.
    plain: Box<dyn Checker>,
    choices: Choices,
    mapping: Mapping,
}

/// The verdict by some rules, which have commas between them.
struct Reading {
    rules: String,
    verdict: Verdict,
}

impl Reading {
    /// How much of the history it explains.
    fn explained(&self) -> u32 {
        figure::PREFIX_END.of(&self.verdict).unwrap_or(0)
    }
}

impl Checker for WithResults {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Verdict, Malformed> {
        self.check_watched(history, budget, &Unwatched)
    }

    fn check_watched(
        &self,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let questions = survey::questions(self.model, history, &self.choices, &self.mapping);
        if questions.is_empty() {
            return self.check_reading("", history, budget, watch);
        }
        // A partial result by one meaning would count as a violation if the process were killed.
        let Some((strict, lenient)) = combinations(&questions) else {
            let all = questions.iter().map(|question| self.option(&question.strict[0]));
            let why = format!(
                "the results of too many functions are ambiguous; state their meanings, as in {}",
                all.collect::<Vec<_>>().join(" ")
            );
            return Ok(Verdict::new(self.name(), Validity::Unknown, why));
        };
        let best = self.best(&strict, history, budget)?;
        match best.verdict.validity {
            Validity::Valid => Ok(self.named(best, "")),
            Validity::Unknown => {
                let advice = format!("; {} leaves these results out", self.option(&ignoring(&questions)));
                Ok(self.named(best, &advice))
            }
            Validity::Invalid => self.refuted(best, (strict.len(), &lenient), history, budget),
        }
    }
}

impl WithResults {
    /// The first reading that passes, or else one that is undecided, or else the one that explains the most.
    fn best(&self, all: &[String], history: &History, budget: &Budget) -> Result<Reading, Malformed> {
        let mut readings = Vec::new();
        let mut first_error = None;
        for (tried, rules) in all.iter().enumerate() {
            let mut share = budget.clone().with_evidence(Duration::ZERO);
            if let Some(left) = budget.remaining().filter(|_| tried + 1 < all.len()) {
                share = share.within(left / 2);
            }
            match self.check_reading(rules, history, &share, &Unwatched) {
                Ok(verdict) if verdict.validity == Validity::Valid => {
                    return Ok(Reading { rules: rules.clone(), verdict });
                }
                Ok(verdict) => readings.push(Reading { rules: rules.clone(), verdict }),
                Err(malformed) => first_error = first_error.or(Some(malformed)),
            }
        }
        let rank = |reading: &Reading| (reading.verdict.validity, std::cmp::Reverse(reading.explained()));
        readings.into_iter().min_by_key(rank).ok_or_else(|| first_error.expect("there is a reading"))
    }

    /// The verdict if none of so many strict readings passes.
    fn refuted(
        &self,
        best: Reading,
        (strict, lenient): (usize, &[String]),
        history: &History,
        budget: &Budget,
    ) -> Result<Verdict, Malformed> {
        let other = if lenient.is_empty() { None } else { self.best(lenient, history, budget).ok() };
        let shown = match other {
            Some(other) if other.verdict.validity != Validity::Invalid => {
                let word = if other.verdict.validity == Validity::Valid { "valid" } else { "undecided" };
                let why = format!(
                    "the verdict depends on what the results mean: the history is invalid with {}, but {word} with {}",
                    self.option(&best.rules),
                    self.option(&other.rules),
                );
                return Ok(Verdict::new(self.name(), Validity::Unknown, why));
            }
            // This violation needs the fewest assumptions.
            Some(other) if other.explained() >= best.explained() => other,
            _ => best,
        };
        let explained = self.check_reading(&shown.rules, history, budget, &Unwatched)?;
        let verdict = if explained.validity == Validity::Invalid { explained } else { shown.verdict };
        let others = if strict + lenient.len() > 1 { "; the other likely readings fail too" } else { "" };
        Ok(self.named(Reading { verdict, ..shown }, others))
    }

    /// The verdict with these rules in addition to the user's.
    fn check_reading(
        &self,
        rules: &str,
        history: &History,
        budget: &Budget,
        watch: &dyn Watch,
    ) -> Result<Verdict, Malformed> {
        let own = match rules {
            "" => Mapping::default(),
            _ => Mapping::parse(&[rules]).expect("the survey writes valid rules"),
        };
        let history = own.translate_values(history)?;
        let meanings = [self.mapping.results(), own.results()].concat();
        let results = rewrite::Results { model: self.model, choices: &self.choices, meanings: &meanings };
        let may_hide_refusals =
            meanings.iter().any(|(f, meaning)| f == "cas" && *meaning == ResultMeaning::New);
        let watch = if may_hide_refusals { &Unwatched } else { watch };
        let mut plain = self.plain.check_watched(&*results.for_model(&history)?, budget, watch)?;
        if may_hide_refusals && plain.validity == Validity::Invalid {
            plain = self.plain.check(&results.with_swaps_as_writes(&history)?, budget)?;
            if plain.validity == Validity::Valid {
                let why = "the history is invalid if each cas that returned its new value swapped it, but some may have \
                           found it there; record whether a cas succeeded";
                return Ok(Verdict::new(self.name(), Validity::Unknown, why));
            }
        }
        let Some(further) = results.further_checker().filter(|_| plain.validity != Validity::Invalid) else {
            return Ok(plain);
        };
        let verdict = further.check(&results.for_further_checker(&history)?, budget)?;
        // The reason of the checker of measures covers the values too.
        let is_shown = verdict.validity > plain.validity
            || verdict.validity == plain.validity && !results.aspects().is_empty();
        Ok(if is_shown { verdict } else { plain })
    }

    /// The verdict with the rules by which it was reached.
    fn named(&self, Reading { rules, mut verdict }: Reading, more: &str) -> Verdict {
        verdict.why += &format!(" (results read as with {}{more})", self.option(&rules));
        verdict.with(figure::RESULTS_READ_AS, rules)
    }

    /// How the user states these rules.
    fn option(&self, rules: &str) -> String {
        match self.choices.subject {
            Subject::History => format!("--map {rules}"),
            Subject::Trial => format!("map = [\"{rules}\"]"),
        }
    }
}

/// The readings in which every result has a strict meaning, and all others. `None` if there are too many.
fn combinations(questions: &[Question]) -> Option<(Vec<String>, Vec<String>)> {
    let mut all = vec![(Vec::new(), true)];
    for question in questions {
        let strict = question.strict.iter().map(|rules| (rules, true));
        let answers: Vec<_> = strict.chain(question.lenient.iter().map(|rules| (rules, false))).collect();
        let extended = all.iter().flat_map(|(earlier, is_strict): &(Vec<&str>, bool)| {
            answers
                .iter()
                .map(move |(rules, own)| ([&earlier[..], &[rules.as_str()]].concat(), *is_strict && *own))
        });
        all = extended.collect();
        if all.len() > READINGS_MAX {
            return None;
        }
    }
    let those = |wanted: bool| {
        all.iter().filter(|(_, is_strict)| *is_strict == wanted).map(|(rules, _)| rules.join(",")).collect()
    };
    Some((those(true), those(false)))
}

/// The rules that leave out all these results.
fn ignoring(questions: &[Question]) -> String {
    let rules = questions.iter().map(|question| match &question.lenient[..] {
        [.., weakest] => weakest.clone(),
        [] => ResultMeaning::Ignored.rule(question.f),
    });
    rules.collect::<Vec<_>>().join(",")
}
