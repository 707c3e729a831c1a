//! What the check took a value or an error for, where the history could mean more by it. Each causes a warning.

use super::flags::READS;
use super::input::Input;
use super::readings;
use super::statuses::{self, Meaning, Status};
use elenchus_core::event::Index;
use elenchus_core::history::History;
use elenchus_core::value::Value;

/// The updates that may return whether they changed anything, with their models.
const WITH_FLAGS: [(&str, &str); 4] =
    [("kv", "delete"), ("set", "add"), ("set-full", "add"), ("grow-only-set", "add")];

/// The warnings for a history of this built-in model.
pub(super) fn warnings(input: &Input, model: &str) -> Vec<String> {
    let all =
        [only_true(input, model), echoed_amounts(input, model), nil_balance(input, model), read_error(input)];
    all.into_iter().flatten().collect()
}

/// The invocations and completions of the successful operations of one function.
fn successes<'h>(history: &'h History, f: &'h str) -> impl Iterator<Item = (Index, Index)> + 'h {
    let name = history.names().iter().position(|name| &**name == f);
    readings::successes(history).filter(move |(call, _)| Some(usize::from(history.name_id(*call))) == name)
}

/// Whether a function has results of no stated meaning, each of which, given its argument, is like this.
fn always_returns(input: &Input, f: &str, is_like: impl Fn(&Value, &Value) -> bool) -> bool {
    let history = &input.recording.history;
    let mut operations = successes(history, f).peekable();
    input.mapping.results().iter().all(|(stated, _)| stated != f)
        && operations.peek().is_some()
        && operations.all(|(call, done)| is_like(history.value(call), history.value(done)))
}

fn only_true(input: &Input, model: &str) -> Option<String> {
    let (_, f) = WITH_FLAGS.into_iter().find(|(name, _)| *name == model)?;
    always_returns(input, f, |_, result| *result == Value::Bool(true)).then(|| {
        format!(
            "warning: every `{f}` returns true, which is not checked; if that means a change, use --map {f}:result=changed"
        )
    })
}

/// Jepsen repeats the argument in a completion. A Go program has less reason to.
fn echoed_amounts(input: &Input, model: &str) -> Option<String> {
    input.habits.go.as_ref().filter(|_| model == "counter")?;
    let is_echo = |argument: &Value, result: &Value| !result.is_nil() && argument == result;
    // The argument of a single update is also the new count.
    let is_repeated = |f: &str| successes(&input.recording.history, f).nth(1).is_some();
    let mut functions = ["add", "inc", "increment"].into_iter();
    let f = functions.find(|f| is_repeated(f) && always_returns(input, f, is_echo))?;
    Some(format!(
        "warning: every `{f}` returns its argument, which is not checked; if that is the count, use --map {f}:result=new"
    ))
}

fn nil_balance(input: &Input, model: &str) -> Option<String> {
    let history = (model == "bank").then_some(&input.recording.history)?;
    successes(history, "read").find_map(|(_, done)| {
        let Value::Map(balances) = history.value(done) else { return None };
        let (account, _) = balances.iter().find(|(_, balance)| balance.is_nil())?;
        Some(format!(
            "warning: account {account} is nil (event {done}) and counts as empty; Jepsen reports a nil balance as an error"
        ))
    })
}

/// A Go program has its own words for "not found".
fn read_error(input: &Input) -> Option<String> {
    input.habits.go.as_ref()?;
    let is_unclear = |status: &Status<'_>| status.meaning == Meaning::Unclear && READS.contains(&status.f);
    let status = statuses::of(input).into_iter().find(is_unclear)?;
    let rule = crate::terminal::shortened(&readings::quoted(&status.rule("absent"))).to_string();
    Some(format!(
        "warning: a `{}` with an error (event {}) is not checked; if it found nothing, use --map {rule}",
        status.f, status.event
    ))
}
