//! Runs a script with one connection for each session, and decides whether it is confirmed.
//!
//! Only some servers can be asked who waits for a lock, so a statement counts as blocked if it has no answer after a
//! while and another session has a transaction open.

use super::guard::{self, Object};
use super::outcome::{self, Outcome, Tables, completed};
use super::script::{Script, Statement, serial_orders, shown};
use elenchus_core::LocalFuture;
use elenchus_core::sorting::CollectMap;
use elenchus_systems::sql::{Console, QueryError, Rows, SqlConnector};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How long a statement has no answer before it counts as blocked, on top of ten round trips.
const PATIENCE: Duration = Duration::from_millis(500);
/// A `COMMIT` waits for the disk, and rarely for a lock.
const COMMIT_PATIENCE: u32 = 4;
/// How long a login or a statement may take if nothing else can be sent.
const ANSWER_LIMIT: Duration = Duration::from_secs(15);
/// How long everything except the last cleanup may take.
const TIME_LIMIT: Duration = Duration::from_secs(90);
/// How long the other nodes get to apply the setup.
const REPLICATION_PAUSE: Duration = Duration::from_secs(1);
/// How many serial orders are run.
const SERIAL_ORDERS_MAX: usize = 120;
/// How often a script runs again until it repeats its results. Some anomalies depend on timing.
const REPEATS_MAX: usize = 3;

/// What a run of a script shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Status {
    Confirmed,
    /// The listed results are those of a serial order, but a row count or a final table is not.
    ConfirmedBy(String),
    /// The database kept the transactions isolated.
    NotReproduced(String),
    /// The results are neither the script's nor those of a serial order.
    OtherResults(String),
    /// The script did not run to its end.
    NotChecked(String),
}

impl Status {
    pub fn is_confirmed(&self) -> bool {
        matches!(self, Status::Confirmed | Status::ConfirmedBy(_))
    }

    /// The status in a word or two, and the reason.
    pub fn parts(&self) -> (&'static str, Option<&str>) {
        match self {
            Status::Confirmed => ("confirmed", None),
            Status::ConfirmedBy(why) => ("confirmed", Some(why)),
            Status::NotReproduced(why) | Status::OtherResults(why) => ("not reproduced", Some(why)),
            Status::NotChecked(why) => (elenchus_report::sql::NOT_CHECKED, Some(why)),
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parts() {
            (word, Some(why)) => write!(f, "{word}: {why}"),
            (word, None) => f.write_str(word),
        }
    }
}

/// A step that was sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sent {
    /// Its position in the script.
    pub step: usize,
    /// How many steps had been sent when its answer arrived; `None` if none did.
    answered: Option<usize>,
    pub rows: Rows,
    /// How many rows it returned or changed.
    pub count: u64,
    pub error: Option<String>,
    is_conflict: bool,
    /// Whether the script went on without its answer.
    pub is_blocked: bool,
    /// The step of another session that ended a transaction just before the answer arrived.
    pub unblocked_by: Option<usize>,
}

impl Sent {
    pub fn is_answered(&self) -> bool {
        self.answered.is_some()
    }
}

/// Runs scripts on one database.
pub(crate) struct Runner<'r> {
    sql: &'r SqlConnector,
    /// What the server says about itself.
    pub version: String,
    patience: Duration,
    /// The objects that each node had before the first script ran on it.
    existing: BTreeMap<usize, Vec<Object>>,
    /// The script whose cleanup is due.
    unclean: Option<Script>,
    /// The last script that passed the guard.
    admitted: Option<Script>,
    /// The tables of other schemas that had the names of its own before it ran.
    foreign: BTreeSet<String>,
}

/// The result of the search for a serial order.
enum Serial {
    /// Its sessions.
    Order(String),
    /// There is none. If one gives the listed results, this is what it does not give.
    None(Option<String>),
}

/// A table that a script has created.
struct Table {
    name: String,
    /// What is compared of its columns.
    columns: Vec<String>,
}

impl Runner<'_> {
    /// Calls `body` until it ends, `stop` resolves or the time is up, and then cleans up.
    pub async fn with<T>(
        sql: &SqlConnector,
        stop: LocalFuture<'_, ()>,
        body: impl AsyncFnOnce(&mut Runner<'_>) -> T,
    ) -> Result<T, String> {
        let mut runner = Runner {
            sql,
            version: String::new(),
            patience: PATIENCE,
            existing: BTreeMap::new(),
            unclean: None,
            admitted: None,
            foreign: BTreeSet::new(),
        };
        let run = async {
            let mut console = runner.connect(0).await?;
            let began = Instant::now();
            runner.version = first_value(&mut console, "SELECT version()").await.unwrap_or_default();
            runner.patience += (began.elapsed() * 10).min(ANSWER_LIMIT);
            drop(console);
            Ok(body(&mut runner).await)
        };
        let result = tokio::select! {
            result = timeout(TIME_LIMIT, run) => {
                result.unwrap_or_else(|_| Err(format!("the time limit of {TIME_LIMIT:?} was reached")))
            }
            () = stop => Err("interrupted".to_owned()),
        };
        let cleaned = runner.clean_up().await;
        if let Err(why) = runner.drop_tables().await.or_else(|why| cleaned.and(Err(why))) {
            message!("elenchus: {why}; the script's table may be left in the database");
        }
        result
    }

    /// The first value that a query returns on the first node.
    pub async fn ask(&self, query: &str) -> Option<String> {
        first_value(&mut self.connect(0).await.ok()?, query).await
    }

    /// Runs the script, and then the transactions that the database did not abort one at a time, in every order.
    pub async fn check(&mut self, script: &Script) -> Result<(Vec<Sent>, Status), String> {
        let (run, tables) = self.run_with_tables(script, true).await?;
        let aborted = match failure(script, &run) {
            Some(Status::NotReproduced(why)) => Some(why),
            Some(status) => return Ok((run, status)),
            None => None,
        };
        let outcome = Outcome::of(script, &run, tables);
        let serial = match self.serial_order(script, &run, &outcome).await {
            Ok(serial @ Serial::None(_)) => self.repeat(script, &outcome).await.map(|()| serial),
            other => other,
        };
        let status = match (mismatch(script, &run), serial) {
            (_, Err(why)) => Status::NotChecked(why),
            (mismatch, Ok(Serial::Order(order))) => Status::NotReproduced(match (aborted, mismatch) {
                (Some(why), _) => why,
                (None, Some(why)) => format!("{why}, as in the serial order {order}"),
                (None, None) => {
                    format!("the results are the script's, but the serial order {order} gives the same")
                }
            }),
            (None, Ok(Serial::None(None))) => Status::Confirmed,
            (None, Ok(Serial::None(Some(what)))) => Status::ConfirmedBy(format!(
                "the results are the script's, and no serial order gives them together with {what}"
            )),
            (Some(why), Ok(Serial::None(_))) => Status::OtherResults(format!(
                "{why}; no serial order gives these results, so they are another anomaly"
            )),
        };
        Ok((run, status))
    }

    /// An error unless the script has this outcome again. If its setup does not restore the rows, the serial runs began
    /// with other data, and their results prove nothing.
    async fn repeat(&mut self, script: &Script, outcome: &Outcome) -> Result<(), String> {
        for _ in 0..REPEATS_MAX {
            let (again, tables) = self.run_with_tables(script, true).await?;
            if Outcome::of(script, &again, tables) == *outcome {
                return Ok(());
            }
        }
        Err(format!(
            "{REPEATS_MAX} more runs did not repeat these results and tables: the setup does not restore the rows, \
             or they depend on timing or chance"
        ))
    }

    /// Looks for a serial order of the completed transactions of a run that has the same outcome.
    async fn serial_order(
        &mut self,
        script: &Script,
        run: &[Sent],
        outcome: &Outcome,
    ) -> Result<Serial, String> {
        let sent: BTreeMap<usize, (usize, &Sent)> =
            run.iter().enumerate().map(|one| (one.1.step, one)).collect_map();
        let span = |steps: &&Vec<usize>| {
            (sent[&steps[0]].0 + 1, sent[&steps[steps.len() - 1]].1.answered.unwrap_or(0))
        };
        let completed = completed(script, run);
        let spans: Vec<(usize, usize)> = completed.iter().map(span).collect();
        let orders = serial_orders(&spans, SERIAL_ORDERS_MAX + 1);
        if orders.len() > SERIAL_ORDERS_MAX {
            return Err(format!("the transactions have more than {SERIAL_ORDERS_MAX} serial orders"));
        }
        let (mut difference, mut is_in_doubt) = (None, false);
        for order in orders {
            let transactions = order.iter().map(|number| completed[*number]);
            let positions: Vec<usize> = transactions.clone().flatten().copied().collect();
            let steps =
                positions.iter().map(|at| Statement { session: 0, ..script.steps[*at].clone() }).collect();
            let serial = Script { steps, nodes: BTreeMap::new(), transactions: Vec::new(), ..script.clone() };
            let (mut run, tables) = self.run_with_tables(&serial, true).await?;
            // In this order a key is taken, or another constraint is violated, so its outcome is another one.
            let mut codes = run.iter().filter_map(|sent| sent.error.as_ref()?.split(':').next());
            if codes.any(|code| code.len() == 5 && code.starts_with("23") || code == "1062") {
                continue;
            }
            if let Some(status) = failure(&serial, &run) {
                let why = status.parts().1.unwrap_or_default();
                return Err(format!("the transactions cannot run one at a time: {why}"));
            }
            run.iter_mut().for_each(|sent| sent.step = positions[sent.step]);
            let other = Outcome::of(script, &run, tables);
            if other == *outcome {
                let first = transactions.map(|steps| &script.steps[steps[0]]).filter(|step| step.begins());
                let sessions: Vec<String> = first.map(|step| format!("T{}", step.session)).collect();
                return Ok(Serial::Order(sessions.join(", ")));
            }
            is_in_doubt |= other.has_the_same_answers(outcome) && outcome.may_copy_sequences(script);
            if other.shows_the_same(outcome) {
                difference = difference.or(outcome.difference(&other, script));
            }
        }
        if is_in_doubt {
            let why = "a serial order differs only in the final tables, which may hold numbers from a sequence; \
                insert fixed keys, or select what matters with `Shows`";
            return Err(why.into());
        }
        Ok(Serial::None(difference))
    }

    /// Runs the setup, the sessions up to the first error that is no abort, and the cleanup. The steps are in the order
    /// of sending.
    pub async fn run(&mut self, script: &Script) -> Result<Vec<Sent>, String> {
        Ok(self.run_with_tables(script, false).await?.0)
    }

    async fn run_with_tables(
        &mut self,
        script: &Script,
        reads_tables: bool,
    ) -> Result<(Vec<Sent>, Tables), String> {
        self.admit(script).await?;
        let run = async {
            self.set_up(script).await?;
            let run = self.play(script).await?;
            let has_ended = !matches!(failure(script, &run), Some(Status::NotChecked(_)));
            let tables =
                if reads_tables && has_ended { self.read_tables(script).await? } else { Tables::new() };
            Ok((run, tables))
        };
        let run: Result<_, String> = run.await;
        let cleaned = self.clean_up().await;
        run.and_then(|run| cleaned.map(|()| run))
    }

    /// An error if the script could change anything that one of its nodes had before.
    async fn admit(&mut self, script: &Script) -> Result<(), String> {
        for node in script.nodes.values().copied().chain([0]) {
            if !self.existing.contains_key(&node) {
                let (mut console, mut objects) = (self.connect(node).await?, Vec::new());
                for (number, query) in guard::objects(script.protocol).iter().enumerate() {
                    let rows = ask(&mut console, query, "list the tables of the database").await;
                    let rows = if number == 0 { rows? } else { rows.unwrap_or_default() };
                    objects.extend(rows.iter().filter_map(|row| Object::of(row)));
                }
                self.existing.insert(node, objects);
            }
            guard::check(script, &self.existing[&node])?;
        }
        if self.admitted.as_ref().map(guard::created_tables) != Some(guard::created_tables(script)) {
            self.foreign = self.tables(&mut self.connect(0).await?, script).await?.into_keys().collect();
            self.admitted = Some(script.clone());
        }
        Ok(())
    }

    async fn set_up(&mut self, script: &Script) -> Result<(), String> {
        let mut console = self.connect(0).await?;
        self.unclean = Some(script.clone());
        for statement in &script.setup {
            execute(&mut console, "setup", statement).await?;
        }
        if !script.nodes.is_empty() {
            sleep(REPLICATION_PAUSE).await;
        }
        Ok(())
    }

    async fn clean_up(&mut self) -> Result<(), String> {
        let Some(script) = &self.unclean else { return Ok(()) };
        if script.cleanup.is_empty() {
            return self.drop_tables().await;
        }
        let mut console = self.connect_as(script).await?;
        for statement in &script.cleanup {
            execute(&mut console, "cleanup", statement).await?;
        }
        self.unclean = None;
        Ok(())
    }

    /// Drops the tables that the script created and its cleanup has left. The guard would refuse the next replay.
    async fn drop_tables(&self) -> Result<(), String> {
        let Some(script) = &self.admitted else { return Ok(()) };
        let mut console = self.connect_as(script).await?;
        let tables: Vec<String> = self.tables(&mut console, script).await?.into_keys().collect();
        if !tables.is_empty() {
            let drop = format!("DROP TABLE IF EXISTS {} CASCADE", tables.join(", "));
            ask(&mut console, &drop, "drop the script's tables").await?;
        }
        Ok(())
    }

    /// The tables that the script has created, by their quoted names.
    async fn tables(
        &self,
        console: &mut Console,
        script: &Script,
    ) -> Result<BTreeMap<String, Table>, String> {
        let query = outcome::columns(script.protocol, &guard::created_tables(script));
        let mut tables = BTreeMap::new();
        for row in ask(console, &query, "list the script's tables").await? {
            let Ok([Some(name), Some(quoted), Some(column)]) = <[_; 3]>::try_from(row) else { continue };
            if !self.foreign.contains(&quoted) {
                tables.entry(quoted).or_insert(Table { name, columns: Vec::new() }).columns.push(column);
            }
        }
        Ok(tables)
    }

    async fn read_tables(&self, script: &Script) -> Result<Tables, String> {
        if !script.nodes.is_empty() {
            sleep(REPLICATION_PAUSE).await;
        }
        let (mut console, mut tables) = (self.connect_as(script).await?, Tables::new());
        for (quoted, Table { name, columns }) in self.tables(&mut console, script).await? {
            let query = format!("SELECT {} FROM {quoted}", columns.join(", "));
            let rows = tables.entry(name).or_default();
            rows.extend(ask(&mut console, &query, "read the final tables").await?);
            rows.sort_unstable();
        }
        Ok(tables)
    }

    /// A connection with the schema and the role of the script's setup.
    async fn connect_as(&self, script: &Script) -> Result<Console, String> {
        let mut console = self.connect(0).await?;
        for statement in script.setup.iter().filter(|statement| statement.is("SET") || statement.is("USE")) {
            // The cleanup may have dropped that schema.
            let _ = execute(&mut console, "setup", statement).await;
        }
        Ok(console)
    }

    /// Sends the steps in their order. Those of a blocked session wait for it, like input typed ahead in a terminal.
    async fn play(&self, script: &Script) -> Result<Vec<Sent>, String> {
        let steps = &script.steps;
        let mut idle = BTreeMap::new();
        for session in steps.iter().map(|step| step.session).collect::<BTreeSet<u8>>() {
            idle.insert(session, self.connect(script.nodes.get(&session).copied().unwrap_or(0)).await?);
        }
        let mut todo: Vec<usize> = (0..steps.len()).collect();
        let (mut run, mut open, mut pending) = (Vec::<Sent>::new(), BTreeSet::new(), FuturesUnordered::new());
        loop {
            let next = todo.iter().position(|step| idle.contains_key(&steps[*step].session));
            let mut patience = None;
            if let Some(step) = next.map(|at| todo.remove(at)) {
                let (at, statement) = (run.len(), &steps[step]);
                let mut console: Console = idle.remove(&statement.session).expect("the session is idle");
                if !pending.is_empty() || open.iter().any(|other| *other != statement.session) {
                    patience = Some(self.patience * if statement.ends() { COMMIT_PATIENCE } else { 1 });
                }
                if statement.begins() {
                    open.insert(statement.session);
                } else if statement.ends() {
                    open.remove(&statement.session);
                }
                run.push(Sent { step, ..Sent::default() });
                pending.push(async move {
                    let answer = console.execute(&statement.sql).await;
                    if answer.as_ref().is_err_and(|error| error.is_conflict) {
                        // If this fails, so does the session's next statement.
                        let _ = console.query("ROLLBACK").await;
                    }
                    (at, answer, console)
                });
            } else if pending.is_empty() {
                return Ok(run);
            }
            let (last, mut until) = (run.len() - 1, Instant::now() + patience.unwrap_or(ANSWER_LIMIT));
            loop {
                let Ok(answer) = timeout_at(until, pending.next()).await else {
                    if patience.is_none() {
                        return Ok(run);
                    }
                    run[last].is_blocked = run[last].answered.is_none();
                    break;
                };
                let Some((at, answer, console)) = answer else { break };
                idle.insert(steps[run[at].step].session, console);
                run[at].answered = Some(run.len());
                run[at].unblocked_by =
                    run[at + 1..].iter().map(|sent| sent.step).rfind(|step| steps[*step].ends());
                match answer {
                    Ok((rows, count)) => (run[at].rows, run[at].count) = (rows, count),
                    Err(QueryError { text, is_conflict, .. }) => {
                        (run[at].error, run[at].is_conflict) = (Some(text), is_conflict);
                        // The other transactions may still commit an anomaly.
                        let own = script.transactions.iter().find(|steps| steps.contains(&run[at].step));
                        let Some(aborted) = own.filter(|_| is_conflict) else { return Ok(run) };
                        todo.retain(|step| !aborted.contains(step));
                        open.remove(&steps[run[at].step].session);
                    }
                }
                if next.is_none() || (at == last && !steps[run[last].step].ends()) {
                    break;
                }
                if at == last {
                    // The end of a transaction may have unblocked others.
                    until = Instant::now() + self.patience;
                }
            }
        }
    }

    async fn connect(&self, node: usize) -> Result<Console, String> {
        match timeout(ANSWER_LIMIT, self.sql.console(node)).await {
            Ok(console) => console.map_err(|why| format!("cannot connect to the database: {why}")),
            Err(_) => Err(format!("cannot connect to the database within {ANSWER_LIMIT:?}")),
        }
    }
}

async fn first_value(console: &mut Console, query: &str) -> Option<String> {
    timeout(ANSWER_LIMIT, console.query(query)).await.ok()?.ok()?.concat().into_iter().next()?
}

/// The rows of one of our own statements, which is sent in order to do `what`.
async fn ask(console: &mut Console, query: &str, what: &str) -> Result<Rows, String> {
    let answer = timeout(ANSWER_LIMIT, console.query(query)).await;
    let answer = answer.map_err(|_| format!("no answer within {ANSWER_LIMIT:?}"));
    answer.and_then(|rows| rows.map_err(|error| error.text)).map_err(|why| format!("cannot {what}: {why}"))
}

/// Sends a statement of the setup or the cleanup.
async fn execute(console: &mut Console, part: &str, statement: &Statement) -> Result<(), String> {
    let why = match timeout(ANSWER_LIMIT, console.query(&statement.sql)).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.text,
        Err(_) => format!("no answer within {ANSWER_LIMIT:?}"),
    };
    Err(format!("the {part} failed in line {}: {why}", statement.line))
}

/// The status of a run in which a statement did not succeed, unless the other transactions show an anomaly.
pub(super) fn failure(script: &Script, run: &[Sent]) -> Option<Status> {
    let line = |sent: &Sent| script.steps[sent.step].line;
    let errors = || run.iter().filter_map(|sent| Some((sent, sent.error.as_ref()?)));
    if let Some((sent, error)) = errors().find(|(sent, _)| !sent.is_conflict) {
        return Some(Status::NotChecked(format!("line {} failed: {error}", line(sent))));
    }
    if let Some(waiting) = run.iter().find(|sent| sent.answered.is_none()) {
        return Some(Status::NotChecked(format!(
            "line {} had no answer within {ANSWER_LIMIT:?}",
            line(waiting)
        )));
    }
    let (sent, error) = errors().next()?;
    Some(Status::NotReproduced(format!(
        "the database aborted the transaction in line {} ({error})",
        line(sent)
    )))
}

/// The first result of a completed transaction that is not the script's.
pub(super) fn mismatch(script: &Script, run: &[Sent]) -> Option<String> {
    let completed: BTreeSet<usize> = completed(script, run).into_iter().flatten().copied().collect();
    run.iter().filter(|sent| completed.contains(&sent.step)).find_map(|sent| {
        let step = &script.steps[sent.step];
        let expected = step.differs(&sent.rows)?;
        Some(format!(
            "line {} shows {} instead of {}",
            step.line,
            shown(&sent.rows.concat()),
            shown(expected)
        ))
    })
}
