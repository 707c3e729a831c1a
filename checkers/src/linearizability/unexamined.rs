//! Warns about recorded answers that the model does not check.
//!
//! A vocabulary decodes only the parts of a completion that it knows. The new value in the answer of an
//! `add`, for example, is not compared with anything. The verdict then covers less than a reader may expect,
//! and a warning is added to it. The verdict itself does not change.

use elenchus_core::event::Index;
use elenchus_core::figure;
use elenchus_core::history::History;
use elenchus_core::operation::Operation;
use elenchus_core::outcome::Outcome;
use elenchus_core::value::Value;
use elenchus_core::verdict::Verdict;
use elenchus_core::workload::Vocabulary;

/// The most characters of a value that are shown.
const SHOWN_MAX: usize = 40;

/// The answers that were not examined.
#[derive(Clone, Copy, Default)]
pub(super) struct Unexamined {
    count: usize,
    /// The first completion with such an answer.
    first: Option<Index>,
}

impl Unexamined {
    /// Counts an `ok` answer that the vocabulary decodes as if it only repeated the arguments.
    pub(super) fn add<V: Vocabulary>(
        &mut self,
        history: &History,
        vocabulary: &V,
        operation: &Operation<V::Op, V::Ret>,
    ) {
        let Outcome::Ok(ret) = &operation.outcome else { return };
        let argument = &*history.uncached_value(operation.call);
        let answer = &*history.uncached_value(operation.done);
        if !is_plain_acknowledgement(argument, answer)
            && is_ignored(vocabulary, &operation.op, ret, argument, answer)
        {
            self.merge(Unexamined { count: 1, first: Some(operation.done) });
        }
    }

    pub(super) fn merge(&mut self, other: Unexamined) {
        self.count += other.count;
        self.first = self.first.into_iter().chain(other.first).min();
    }

    /// Adds the warning to the verdict if there were such answers.
    pub(super) fn add_warning(&self, history: &History, mut verdict: Verdict) -> Verdict {
        let Some(first) = self.first else { return verdict };
        let (completion, call) = (history.event(first), history.partner(first).unwrap_or(first));
        let argument = match history.value(call) {
            Value::Nil => String::new(),
            value => format!(" {}", shortened(value)),
        };
        let others = match self.count {
            1 => "it was not checked".to_owned(),
            count => format!("{count} such results were not checked"),
        };
        verdict.why += &format!(
            "; warning: the result {} of `{}{argument}` (event {first}) contains more than this model \
             checks; {others}",
            shortened(completion.value),
            completion.f
        );
        verdict.with(figure::ANSWERS_UNEXAMINED, self.count)
    }
}

fn shortened(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Whether an answer only confirms that the operation is done.
fn is_plain_acknowledgement(argument: &Value, answer: &Value) -> bool {
    match answer {
        Value::Nil | Value::Bool(true) => true,
        _ if std::ptr::eq(argument, answer) => true,
        _ => {
            answer.as_text().is_some_and(|text| text.eq_ignore_ascii_case("ok"))
                || are_equal(argument, answer)
        }
    }
}

/// Whether an answer was decoded like the arguments would have been, and would be encoded differently from
/// the log. The cheaper test comes first.
fn is_ignored<V: Vocabulary>(
    vocabulary: &V,
    op: &V::Op,
    ret: &V::Ret,
    argument: &Value,
    answer: &Value,
) -> bool {
    let as_repeated = || vocabulary.decode_ok(op, argument).as_ref() == Ok(ret);
    let otherwise = || !are_equal(&vocabulary.encode_ret(op, ret), answer);
    match items(answer).is_some() || answer.as_text().is_some() {
        true => as_repeated() && otherwise(),
        false => otherwise() && as_repeated(),
    }
}

/// Whether two values are equal, regardless of how their lists and names are written.
fn are_equal(a: &Value, b: &Value) -> bool {
    if let (Some(a), Some(b)) = (items(a), items(b)) {
        return a.len() == b.len() && a.iter().zip(b).all(|(a, b)| are_equal(a, b));
    }
    match (a.as_text(), b.as_text()) {
        (Some(a), Some(b)) => a == b,
        _ => a == b,
    }
}

fn items(value: &Value) -> Option<&[Value]> {
    match value {
        Value::Set(items) => Some(items),
        _ => value.as_items(),
    }
}

#[cfg(test)]
mod tests {
    use crate::models::catalogue::{Choices, named};
    use elenchus_core::budget::Budget;
    use elenchus_core::format::{self, edn};
    use elenchus_core::history::{History, Malformed};
    use elenchus_core::verdict::{Validity, Verdict};

    /// A function, its argument and the answer.
    type Step<'a> = (&'a str, &'a str, &'a str);

    /// A history of one process.
    fn history(operations: &[Step<'_>]) -> History {
        let line = |(f, argument, answer): &Step<'_>| {
            format!(
                "{{:process 0 :type :invoke :f :{f} :value {argument}}}\n{{:process 0 :type :ok :f :{f} :value {answer}}}\n"
            )
        };
        let text: String = operations.iter().map(line).collect();
        format::read(text.as_bytes(), None).expect("it is EDN").history
    }

    fn judge(model: &str, initial: &str, operations: &[Step<'_>]) -> Result<Verdict, Malformed> {
        let initial = edn::read_value(initial).expect("it is EDN");
        let choices = Choices { initial: Some(initial), ..Choices::default() };
        let checker = (named(model).expect("it is known").checker)(&choices).expect("it is a checker");
        checker.check(&history(operations), &Budget::unlimited())
    }

    #[test]
    fn an_answer_that_is_not_examined_causes_a_warning() {
        let mut warned = 0;
        for (model, f, argument, answer) in [
            ("counter", "add", "3", "9"),
            ("counter", "inc", "nil", "2"),
            ("fifo-queue", "enqueue", "1", "2"),
            ("register", "write", "1", "2"),
            ("cas-register", "cas", "[nil 2]", "[1 9]"),
            ("kv", "delete", "nil", "7"),
            ("append-log", "append", "\"a\"", "0"),
            ("stack", "push", "1", "[1 2]"),
            ("bag", "put", "1", "2"),
            ("priority-queue", "insert", "1", "2"),
            ("element-set", "add", "1", "7"),
            ("mutex", "acquire", "nil", "33"),
            ("reentrant-mutex", "acquire", "nil", "{:fence 33}"),
        ] {
            let verdict = judge(model, "nil", &[(f, argument, answer)]).expect("it decodes");
            assert_eq!(verdict.validity, Validity::Valid, "{model}: {}", verdict.why);
            let words = format!("the result {answer} of `{f}");
            assert!(verdict.why.contains(&words), "{model}: {}", verdict.why);
            assert!(verdict.why.contains("(event 1) contains more than this model checks; it was not"));
            assert_eq!(verdict.figures["answers_unexamined"], 1);
            warned += 1;
        }
        assert_eq!(warned, 13);
    }

    #[test]
    fn all_unexamined_answers_are_counted() {
        let adds = [("add", "3", "3"), ("add", "3", "6"), ("add", "3", "9"), ("read", "nil", "9")];
        let verdict = judge("counter", "0", &adds).expect("it decodes");
        assert!(verdict.why.ends_with(
            "the result 6 of `add 3` (event 3) contains more than this model checks; 2 such results were \
             not checked"
        ));
        let stale = [("add", "3", "6"), ("read", "nil", "4")];
        let verdict = judge("counter", "0", &stale).expect("it decodes");
        assert_eq!(verdict.validity, Validity::Invalid);
        assert!(verdict.why.contains("the result 6 of `add 3`"), "{}", verdict.why);
    }

    #[test]
    fn an_examined_or_empty_answer_causes_no_warning() {
        let mut without_warning = 0;
        let histories: [(&str, &str, &[Step<'_>]); 11] = [
            ("register", "nil", &[("write", "1", "nil"), ("write", "2", ":ok"), ("read", "nil", "2")]),
            ("cas-register", "1", &[("cas", "[1 2]", "(1 2)"), ("cas", "[2 3]", "true")]),
            ("kv", "nil", &[("delete", "nil", "true"), ("put", "1", "\"OK\""), ("get", "nil", "1")]),
            (
                "counter",
                "0",
                &[("fetch-and-add", "3", "0"), ("add-and-fetch", "3", "6"), ("inc", "nil", "nil")],
            ),
            (
                "fifo-queue",
                "[]",
                &[("enqueue", "1", "1"), ("dequeue", "nil", "1"), ("dequeue", "nil", "nil")],
            ),
            ("grow-only-set", "nil", &[("read", "nil", "#{}"), ("add", "1", "1"), ("read", "nil", "#{1}")]),
            ("append-log", "nil", &[("append", "7", "[0 7]"), ("read", "0", "7"), ("poll", "0", "(7)")]),
            ("append-log", "nil", &[("append", "7", "{:offset 0}"), ("read", "nil", "[7]")]),
            ("semaphore", "3", &[("acquire", "1", "1"), ("acquire", "2", "2"), ("release", "2", "nil")]),
            ("fenced-mutex", "nil", &[("acquire", "nil", "33"), ("release", "nil", "nil")]),
            ("multi-register", "{:x 0}", &[("txn", "[[:read :x nil]]", "[[:read :x 0]]")]),
        ];
        for (model, initial, operations) in histories {
            let verdict = judge(model, initial, operations).expect("it decodes");
            assert_eq!(verdict.validity, Validity::Valid, "{model}: {}", verdict.why);
            assert!(!verdict.why.contains("warning"), "{model}: {}", verdict.why);
            without_warning += 1;
        }
        assert_eq!(without_warning, 11);
    }

    #[test]
    fn a_declined_cas_must_be_recorded_as_fail() {
        for model in ["cas-register", "kv"] {
            let error = judge(model, "1", &[("cas", "[2 3]", "false")]).expect_err("it was declined");
            assert!(error.index == 1 && error.what.contains("recorded as fail"), "{error}");
        }
    }
}
