//! Parses a script, which its user may have edited.
//!
//! The notation follows Hermitage: a comment after a statement names its session, and may say what it shows. The
//! statements before the first session's are the setup, and those after the last one the cleanup.

use super::words::{token, words};
use elenchus_report::sql::header_field;
use elenchus_systems::sql::Rows;
use elenchus_systems::sql::description::Protocol;
use std::collections::{BTreeMap, BTreeSet};

/// The largest script.
pub(crate) const BYTES_MAX: u64 = 1 << 20;
const STEPS_MAX: usize = 1_000;
const SESSIONS_MAX: u8 = 9;
/// The words that a result follows.
const RESULT_WORDS: [&str; 2] = ["shows", "returns"];
/// With one of these words in a script, rows may differ between correct runs.
const UNSTABLE: &str = "serial smallserial bigserial identity auto_increment nextval default timestamp timestamptz \
    datetime time uuid now random rand trigger function limit fetch skip tablesample";
/// Hermitage's scripts share this table, and do not create it.
const HERMITAGE_SETUP: [&str; 2] =
    ["CREATE TABLE test (id INT PRIMARY KEY, value INT)", "INSERT INTO test VALUES (1, 10), (2, 20)"];
const UNREADABLE: &str = "expected a result after `Shows`, such as '0', 1 => 10, NULL or `no rows`";

/// The values of a result, row after row. `None` is NULL.
pub(crate) type Values = Vec<Option<String>>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Script {
    pub protocol: Protocol,
    pub setup: Vec<Statement>,
    /// The statements of the sessions, in the order in which they are sent.
    pub steps: Vec<Statement>,
    pub cleanup: Vec<Statement>,
    /// The position of the node of each session that does not use the first one.
    pub nodes: BTreeMap<u8, usize>,
    /// The positions of the steps of each transaction. A statement outside a transaction is one too.
    pub transactions: Vec<Vec<usize>>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Statement {
    /// The line of its semicolon.
    pub line: usize,
    pub sql: String,
    /// 1 for T1; 0 in the setup and the cleanup.
    pub session: u8,
    /// What it returns if the anomaly occurs.
    pub shows: Option<Values>,
    /// Whether it selects whole rows that are the same in all correct runs, so that it need not list them.
    pub is_always_compared: bool,
    pub comment: String,
    /// Whether it has an `ORDER BY` for its own rows.
    pub is_ordered: bool,
}

impl Statement {
    /// Whether its first word is this one, which is in upper case.
    pub fn is(&self, word: &str) -> bool {
        self.words().next().is_some_and(|first| first == word)
    }

    /// The result that the script lists, if these rows are another one.
    pub fn differs(&self, rows: &Rows) -> Option<&Values> {
        let width = rows.first().map_or(1, Vec::len).max(1);
        let listed = self.shows.as_ref()?;
        let (expected, mut rows): (Rows, Rows) =
            (listed.chunks(width).map(<[_]>::to_vec).collect(), rows.clone());
        // Hermitage lists only the rows that matter.
        if self.is_always_compared && self.comment.contains("=>") && !expected.is_empty() {
            rows.retain(|row| expected.iter().any(|listed| listed.first() == row.first()));
        }
        (self.comparable(expected) != self.comparable(rows)).then_some(listed)
    }

    /// Sorts rows whose order means nothing.
    pub fn comparable(&self, mut rows: Rows) -> Rows {
        if !self.is_ordered {
            rows.sort_unstable();
        }
        rows
    }

    pub fn rolls_back(&self) -> bool {
        self.ends() && (self.is("ABORT") || self.is("ROLLBACK"))
    }

    pub fn begins(&self) -> bool {
        self.is("BEGIN") || self.is("START")
    }

    pub fn ends(&self) -> bool {
        ["COMMIT", "END", "ABORT", "ROLLBACK"].iter().any(|word| self.is(word))
            && !self.words().any(|word| word == "TO")
    }

    fn words(&self) -> impl Iterator<Item = String> {
        self.sql.split_whitespace().map(str::to_ascii_uppercase)
    }
}

/// The name of a protocol's client kind, which is also that of a known system.
pub(crate) fn client_name(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Postgres => "postgres",
        Protocol::Mysql => "mysql",
    }
}

impl Script {
    /// An error begins with the line, if one is to blame.
    pub fn parse(text: &str, protocol: Protocol) -> Result<Script, String> {
        let mut all = Vec::new();
        let split = split(text, protocol)?;
        let all_words: Vec<String> =
            split.iter().flat_map(|one| words(&one.sql, protocol)).map(|it| it.text).collect();
        let is_stable = !all_words.iter().any(|word| UNSTABLE.split(' ').any(|unstable| unstable == word));
        let is_own =
            |table: &str| table == "test" || all_words.windows(3).any(|it| it == ["create", "table", table]);
        let mut split = split.into_iter().peekable();
        while let Some(Split { line, sql, comment }) = split.next() {
            let at_line = |why| format!("line {line}: {why}");
            let session = session(comment).transpose().map_err(at_line)?.unwrap_or(0);
            let is_last_on_line = split.peek().is_none_or(|next| next.line != line);
            let (has_rows, is_ordered) = rows_of(&sql, protocol);
            let start = words(&sql, protocol);
            let start: Vec<&str> = start.iter().take(5).map(|word| word.text.as_str()).collect();
            let is_always_compared = is_stable
                && matches!(start[..], ["select", "*", "from", table] | ["select", "*", "from", table, "where" | "order" | "for"] if is_own(table));
            // Prose can then hide no anomaly.
            let shows = match is_always_compared {
                true => after_result_word(comment).and_then(|(_, rest)| Some(Ok(values(rest)?.0))),
                false => shows(comment, has_rows && session > 0),
            };
            let shows = shows.filter(|_| is_last_on_line);
            let shows = shows.filter(|_| session > 0).transpose().map_err(at_line)?;
            if session == 0 && begins_with_result(comment) {
                return Err(at_line(
                    "only the results of a session are compared: write `-- T1. Shows …`".into(),
                ));
            }
            all.push(Statement {
                line,
                sql,
                session,
                shows,
                is_always_compared,
                comment: comment.into(),
                is_ordered,
            });
        }
        let first = all.iter().position(|statement| statement.session > 0);
        let first = first.ok_or("no statement has a session: end its line with a comment such as `-- T1`")?;
        let last = all.iter().rposition(|statement| statement.session > 0).unwrap_or(first);
        let (cleanup, steps) = (all.split_off(last + 1), all.split_off(first));
        if let Some(Statement { line, .. }) = steps.iter().find(|step| step.session == 0) {
            return Err(format!("line {line}: this statement has no session: add a comment such as `-- T1`"));
        }
        if steps.len() > STEPS_MAX {
            return Err(format!("the sessions have {} statements; the limit is {STEPS_MAX}", steps.len()));
        }
        if steps.iter().all(|step| step.shows.is_none() && !step.is_always_compared)
            && steps.iter().any(|step| rows_of(&step.sql, protocol).0)
        {
            return Err("no statement has a result to compare: add one, as in `-- T1. Shows '0'`".into());
        }
        let (transactions, nodes) = (transactions(&steps)?, nodes(text)?);
        if all.is_empty() && all_words.iter().any(|word| word == "test") {
            all.extend(HERMITAGE_SETUP.map(|sql| Statement {
                line: 1,
                sql: sql.into(),
                ..Statement::default()
            }));
        } else if all.is_empty() {
            return Err(
                "the script has no setup: it runs several times, so begin it with statements without a \
                        session that create its table and rows"
                    .into(),
            );
        }
        Ok(Script { protocol, setup: all, steps, cleanup, nodes, transactions })
    }

    pub fn statements(&self) -> impl Iterator<Item = &Statement> {
        self.setup.iter().chain(&self.steps).chain(&self.cleanup)
    }

    /// Every word that could be a name, in lower case.
    pub fn names(&self) -> BTreeSet<String> {
        self.statements()
            .flat_map(|statement| words(&statement.sql, self.protocol))
            .map(|word| word.text)
            .collect()
    }

    /// Replaces the level in each `ISOLATION LEVEL …` of the sessions; `false` if there is none.
    pub(crate) fn set_isolation(&mut self, level: &str) -> bool {
        let mut is_set = false;
        for step in &mut self.steps {
            let words = step.words().collect::<Vec<_>>().join(" ");
            for old in ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
                let old = format!("ISOLATION LEVEL {old}");
                if words.contains(&old) && (step.begins() || step.is("SET")) {
                    step.sql = words.replace(&old, &format!("ISOLATION LEVEL {level}"));
                    is_set = true;
                }
            }
        }
        is_set
    }
}

/// A statement without its semicolon, and the comment at the end of its line.
pub(super) struct Split<'t> {
    line: usize,
    pub sql: String,
    comment: &'t str,
}

/// Splits a text into statements.
pub(super) fn split(text: &str, protocol: Protocol) -> Result<Vec<Split<'_>>, String> {
    let (mut all, mut sql) = (Vec::<Split<'_>>::new(), String::new());
    let (mut rest, mut line, mut first_line) = (text, 1, 1);
    while !rest.is_empty() {
        let length = token(rest, &sql, protocol);
        let token =
            &rest[..length.ok_or_else(|| format!("line {line}: a quote or a comment is never closed"))?];
        // MySQL executes a comment that begins with `/*!`.
        let is_blank = token.trim().is_empty() || (token.starts_with("/*") && !token.starts_with("/*!"));
        if token.starts_with("--") || (token.starts_with('#') && protocol == Protocol::Mysql) {
            let comment = token.trim_start_matches(['-', '#']).trim();
            if !sql.is_empty() && session(comment).is_some() {
                return Err(format!("line {line}: expected `;` before the comment that names the session"));
            }
            let follows_statement = sql.is_empty() && all.last().is_some_and(|last| last.line == line);
            let note = comment.split_once(['.', ':']).filter(|_| session(comment).is_some());
            if !follows_statement
                && !all.is_empty()
                && begins_with_result(note.map_or(comment, |(_, note)| note.trim()))
            {
                return Err(format!("line {line}: a result belongs on the line of its statement's `;`"));
            }
            all.iter_mut().rev().take_while(|one| one.line == line).for_each(|one| one.comment = comment);
        } else if token == ";" {
            all.extend((!sql.is_empty()).then(|| Split { line, sql: sql.trim_end().into(), comment: "" }));
            sql.clear();
        } else if !sql.is_empty() || !is_blank {
            first_line = if sql.is_empty() { line } else { first_line };
            sql.push_str(token);
        }
        line += token.matches('\n').count();
        rest = &rest[token.len()..];
    }
    if sql.is_empty() {
        Ok(all)
    } else {
        Err(format!("line {first_line}: this statement does not end with `;`"))
    }
}

/// The session that a comment begins with. Hermitage has `either` for a read after all transactions.
fn session(comment: &str) -> Option<Result<u8, String>> {
    let word = comment.split(|c: char| !c.is_alphanumeric()).next()?;
    if word.eq_ignore_ascii_case("either") {
        return Some(Ok(1));
    }
    let digits = word.strip_prefix(['T', 't'])?;
    (!digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit())).then(|| {
        let number = digits.parse().ok().filter(|number| (1..=SESSIONS_MAX).contains(number));
        number.ok_or_else(|| format!("the sessions are T1 to T{SESSIONS_MAX}, not {word}"))
    })
}

/// Whether a statement returns rows, and whether it orders them.
fn rows_of(sql: &str, protocol: Protocol) -> (bool, bool) {
    let (mut has_rows, mut is_ordered, mut depth) = (false, false, 0);
    let words = words(sql, protocol);
    // The whole query may be in parentheses.
    let outer = words.iter().take_while(|word| word.text == "(").count() as i64;
    for (at, word) in words.iter().filter(|word| !word.is_quoted).enumerate() {
        match word.text.as_str() {
            "(" => depth += 1,
            ")" => depth -= 1,
            "select" | "with" | "table" | "values" | "show" | "fetch" if at as i64 == outer => {
                has_rows = true
            }
            "returning" => has_rows = true,
            "order" => is_ordered |= depth == 0,
            _ => {}
        }
    }
    (has_rows, is_ordered)
}

/// The text after the first `Shows` or `Returns`, with that word as it is written.
fn after_result_word(comment: &str) -> Option<(&str, &str)> {
    let lower = comment.to_ascii_lowercase();
    let is_whole = |(at, word): &(usize, &str)| {
        !lower[..*at].ends_with(char::is_alphanumeric)
            && !lower[at + word.len()..].starts_with(char::is_alphabetic)
    };
    let (at, word) = RESULT_WORDS.iter().flat_map(|word| lower.match_indices(word)).filter(is_whole).min()?;
    let (word, rest) = comment[at..].split_at(word.len());
    Some((word, rest.trim_start_matches([' ', '\t', ':'])))
}

fn begins_with_result(comment: &str) -> bool {
    after_result_word(comment).is_some_and(|(word, rest)| comment.starts_with(word) && values(rest).is_some())
}

/// The result in a comment. Whatever looks like one beside a statement that `has_rows` must be readable: ignoring it
/// could hide the anomaly.
fn shows(comment: &str, has_rows: bool) -> Option<Result<Values, String>> {
    let Some((word, rest)) = after_result_word(comment) else {
        let why = "this comment seems to have a result: write it after `Shows`, or move it to its own line";
        return (has_rows && has_value(comment)).then(|| Err(why.into()));
    };
    match values(rest) {
        Some((values, after)) => {
            let sentence = after.split(". ").next().unwrap_or(after);
            Some(if has_value(sentence) { Err(UNREADABLE.into()) } else { Ok(values) })
        }
        // Elsewhere, the word may be prose.
        None => (has_rows || word == "Shows").then(|| Err(UNREADABLE.into())),
    }
}

/// The values at the start of a text, and the rest: `'0'`, `1 => 10, 2 => 20`, `NULL` or `no rows`.
fn values(text: &str) -> Option<(Values, &str)> {
    let lower = text.to_ascii_lowercase();
    if let Some(none) = ["no rows", "nothing"].into_iter().find(|none| lower.starts_with(none)) {
        return Some((Vec::new(), &text[none.len()..]));
    }
    let (first, mut rest) = value(text)?;
    let mut values = vec![first];
    while let Some(next) = rest.trim_start().strip_prefix(',').or(rest.trim_start().strip_prefix("=>"))
        && let Some((value, after)) = value(next.trim_start())
    {
        values.push(value);
        rest = after;
    }
    Some((values, rest))
}

/// Whether a text has a number, a quoted string, NULL or `no rows`.
fn has_value(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && !"_'\"‘“".contains(c));
    let is_value = |word: &str| {
        word.starts_with(['\'', '"', '‘', '“']) || word == "NULL" || word.parse::<u128>().is_ok()
    };
    words.any(is_value) || text.to_ascii_lowercase().contains("no rows")
}

/// The string, number or NULL at the start of a text, and the rest.
fn value(text: &str) -> Option<(Option<String>, &str)> {
    let (mut parts, mut rest) = (Vec::new(), text);
    while let Some(quoted) = rest.strip_prefix('\'') {
        let (part, after) = quoted.split_once('\'')?;
        parts.push(part);
        rest = after;
    }
    if !parts.is_empty() {
        return Some((Some(parts.join("'")), rest));
    }
    let end = text.find(|c: char| !c.is_alphanumeric() && !"-.".contains(c)).unwrap_or(text.len());
    let (word, rest) = text.split_at(text[..end].trim_end_matches('.').len());
    match word.replacen('.', "", 1).parse::<i128>() {
        Ok(_) => Some((Some(word.into()), rest)),
        Err(_) => word.eq_ignore_ascii_case("null").then_some((None, rest)),
    }
}

/// Values as they are written after `Shows`.
pub(crate) fn shown(values: &[Option<String>]) -> String {
    let literal = |value: &Option<String>| match value {
        Some(text) => format!("'{}'", text.replace('\'', "''")),
        None => "NULL".to_owned(),
    };
    if values.is_empty() {
        "no rows".into()
    } else {
        values.iter().map(literal).collect::<Vec<_>>().join(", ")
    }
}

/// Groups the steps. Each transaction must have both ends, or running them one at a time would not be serial.
fn transactions(steps: &[Statement]) -> Result<Vec<Vec<usize>>, String> {
    let (mut all, mut open) = (Vec::<Vec<usize>>::new(), BTreeMap::<u8, usize>::new());
    for (at, step) in steps.iter().enumerate() {
        let Statement { line, session, .. } = *step;
        match open.get(&session) {
            Some(_) if step.begins() => {
                return Err(format!("line {line}: T{session} is already in a transaction"));
            }
            None if step.ends() => return Err(format!("line {line}: T{session} has no BEGIN before this")),
            Some(&number) => all[number].push(at),
            None => all.push(vec![at]),
        }
        if step.begins() {
            open.insert(session, all.len() - 1);
        } else if step.ends() {
            open.remove(&session);
        }
    }
    let Some((session, number)) = open.pop_first() else { return Ok(all) };
    Err(format!(
        "line {}: this transaction of T{session} has no COMMIT or ROLLBACK",
        steps[all[number][0]].line
    ))
}

/// The line `-- Nodes: T1 on node 1, T2 on node 2`.
fn nodes(text: &str) -> Result<BTreeMap<u8, usize>, String> {
    let Some(field) = header_field(text, "Nodes") else { return Ok(BTreeMap::new()) };
    let node = |part: &str| {
        let [name, "on", "node", node] = part.split_whitespace().collect::<Vec<_>>()[..] else { return None };
        Some((session(name)?.ok()?, node.parse::<usize>().ok()?.checked_sub(1)?))
    };
    let nodes: Option<BTreeMap<u8, usize>> = field.split(',').map(node).collect();
    let mut nodes = nodes.ok_or("expected a line such as `-- Nodes: T1 on node 1, T2 on node 2`")?;
    nodes.retain(|_, node| *node > 0);
    Ok(nodes)
}

/// Up to `limit` orders of transactions with these first and last moments, in which none overtakes one that had ended
/// before it began.
pub(super) fn serial_orders<T: Ord>(spans: &[(T, T)], limit: usize) -> Vec<Vec<usize>> {
    let (mut orders, mut stack) = (Vec::new(), vec![Vec::new()]);
    while let Some(order) = stack.pop().filter(|_| orders.len() < limit) {
        let left: Vec<usize> = (0..spans.len()).filter(|number| !order.contains(number)).collect();
        match left.iter().map(|number| &spans[*number].1).min() {
            None => orders.push(order),
            Some(first_end) => {
                let next = left.iter().rev().filter(|number| spans[**number].0 <= *first_end);
                stack.extend(next.map(|number| [&order[..], &[*number]].concat()));
            }
        }
    }
    orders
}
