//! Writes a script, in the style of Hermitage: <https://github.com/ept/hermitage>.

use super::runner::Status;
use super::script::{client_name, split};
use crate::files::{SqlServers, TrialRecord, file, read_json};
use crate::plan::TrialSpec;
use elenchus_checkers::anomaly_name;
use elenchus_report::escape::shorten;
use elenchus_systems::sql::description::{Isolation, Protocol};
use std::collections::BTreeSet;
use std::path::Path;

/// Comments are aligned after the statements that are no longer than this.
const ALIGNED_MAX: usize = 72;
/// The longest text from a server in a comment.
const FIELD_CHARS_MAX: usize = 600;
/// A `session` statement with one of these words stays out of a file that is meant to be shared.
const SECRET_WORDS: [&str; 5] = ["passw", "identified", "secret", "token", "credential"];

/// The database of a script.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub protocol: Protocol,
    /// The product and its version.
    pub server: String,
    /// The isolation level in SQL; `None` is the server's default.
    pub isolation: Option<&'static str>,
    /// The campaign's statements for each connection.
    pub session: Vec<String>,
    /// Whether some of them were left out.
    pub has_secrets: bool,
    pub table: String,
    /// MySQL's storage engine.
    pub engine: String,
}

impl Target {
    /// The database of the trial in `folder`.
    pub fn of(plan: &TrialSpec, folder: &Path) -> Result<Target, String> {
        let client = plan.cluster.as_ref().and_then(|cluster| cluster.client.database());
        let (protocol, client) = client.ok_or("the trial's client is not `postgres` or `mysql`")?;
        let servers = read_json::<SqlServers>(&folder.join(file::SQL_SERVERS));
        let server = servers.ok().and_then(|servers| servers.servers.into_iter().next());
        // The level that ran, which is not always the one that was requested.
        let ran =
            server.as_ref().and_then(|server| serde_json::from_value(server.isolation.clone().into()).ok());
        let isolation: Isolation = ran.unwrap_or(client.isolation);
        let mut session = Vec::new();
        for statements in &client.session {
            let statements = format!("{statements}\n;");
            let statements = split(&statements, protocol).map_err(|why| format!("client.session: {why}"))?;
            session.extend(statements.into_iter().map(|statement| statement.sql));
        }
        let count = session.len();
        session.retain(|sql| !SECRET_WORDS.iter().any(|word| sql.to_ascii_lowercase().contains(word)));
        // Trials that share a database must not share the table.
        let prefix = read_json::<TrialRecord>(&folder.join(file::TRIAL)).map(|record| record.prefix);
        let fixed = plan.key_prefix.as_deref().map_or(0, str::len);
        let suffix: String =
            prefix.unwrap_or_default().chars().skip(fixed).filter(char::is_ascii_hexdigit).take(4).collect();
        Ok(Target {
            protocol,
            server: server.map_or_else(|| plan.system_name().to_owned(), |server| server.version),
            isolation: isolation.sql(),
            has_secrets: session.len() < count,
            session,
            table: format!("elenchus_repro_{suffix}"),
            engine: "InnoDB".into(),
        })
    }
}

/// A statement of a session.
pub(super) struct Step {
    sql: String,
    session: usize,
    notes: Vec<String>,
    pub is_first_of_part: bool,
}

impl Step {
    pub fn new(sql: &str, session: usize, shows: Option<String>) -> Step {
        let notes = shows.iter().map(|result| format!("Shows {result}")).collect();
        Step { sql: sql.into(), session, notes, is_first_of_part: false }
    }
}

/// The parts of a script that depend on its anomaly.
pub(super) struct Page {
    pub class: String,
    /// The line about what was expected.
    pub expectation: String,
    /// The position of each session's node.
    pub nodes: BTreeSet<(usize, usize)>,
    pub explanation: Vec<String>,
    pub tables: Vec<String>,
    /// The statements that create and fill them.
    pub setup: Vec<String>,
    /// A plain `BEGIN` gets the isolation level.
    pub steps: Vec<Step>,
}

impl Page {
    /// The script. `blocked` has the positions of steps that block, each with the step that unblocks it.
    pub fn text(mut self, target: &Target, status: &Status, blocked: &[(usize, usize)]) -> String {
        let mut steps = self.take_steps(target);
        for &(step, unblocked_by) in blocked {
            let session = steps[step].session;
            steps[step].notes.insert(0, "BLOCKS".into());
            steps[unblocked_by].notes.push(format!("This unblocks T{session}"));
        }
        let width = steps
            .iter()
            .map(|step| step.sql.len() + 1)
            .filter(|width| *width <= ALIGNED_MAX)
            .max()
            .unwrap_or(0);
        let line = |step: &Step| {
            let notes: String = step.notes.iter().map(|note| format!(". {note}")).collect();
            let gap = if step.is_first_of_part { "\n" } else { "" };
            format!("{gap}{:width$} -- T{}{notes}\n", format!("{};", step.sql), step.session)
        };
        let comment =
            |line: &String| format!("{}\n", format!("-- {}", shorten(line, FIELD_CHARS_MAX)).trim_end());
        let setup = |sql: &String| match target.protocol == Protocol::Mysql && sql.starts_with("CREATE TABLE")
        {
            true => format!("{sql} ENGINE = {};\n", target.engine),
            false => format!("{sql};\n"),
        };
        let tables = self.tables.join(", ");
        format!(
            "{}\n{}DROP TABLE IF EXISTS {tables};\n{}{}\nDROP TABLE {tables};\n",
            self.header(target, status).iter().map(comment).collect::<String>(),
            target.session.iter().map(|sql| format!("{sql};\n")).collect::<String>(),
            self.setup.iter().map(setup).collect::<String>(),
            steps.iter().map(line).collect::<String>(),
        )
    }

    /// The steps, after those that prepare the sessions.
    fn take_steps(&mut self, target: &Target) -> Vec<Step> {
        let (mut main, mut settings) = (std::mem::take(&mut self.steps), target.session.clone());
        match (target.protocol, target.isolation) {
            (_, None) => {}
            (Protocol::Postgres, Some(level)) => {
                main.iter_mut()
                    .filter(|step| step.sql == "BEGIN")
                    .for_each(|step| step.sql += &format!(" ISOLATION LEVEL {level}"));
            }
            // MySQL has no BEGIN that takes a level.
            (Protocol::Mysql, Some(level)) => {
                settings.insert(0, format!("SET SESSION TRANSACTION ISOLATION LEVEL {level}"))
            }
        }
        let prepare = self
            .nodes
            .iter()
            .flat_map(|(session, _)| settings.iter().map(|sql| Step::new(sql, *session, None)));
        let mut parts = [prepare.collect(), main];
        parts.iter_mut().filter_map(|part| part.first_mut()).for_each(|step| step.is_first_of_part = true);
        parts.into_iter().flatten().collect()
    }

    fn header(&self, target: &Target, status: &Status) -> Vec<String> {
        let Target { protocol, server, isolation, .. } = target;
        let mut lines = vec![
            format!("Anomaly: {}", anomaly_name(&self.class)),
            self.expectation.clone(),
            format!("Server: {server} at {}", isolation.unwrap_or("its default level")),
            format!("Client: {}", client_name(*protocol)),
        ];
        if self.nodes.iter().any(|(_, node)| *node > 0) {
            let nodes = self.nodes.iter().map(|(session, node)| format!("T{session} on node {}", node + 1));
            lines.push(format!("Nodes: {}", nodes.collect::<Vec<_>>().join(", ")));
        }
        lines.extend([format!("Status: {status}"), String::new()]);
        lines.extend(self.explanation.iter().cloned());
        let client = if *protocol == Protocol::Postgres { "psql" } else { "mysql" };
        let on_first_node = self.nodes.iter().find(|(_, node)| *node == 0).map_or(1, |(session, _)| *session);
        lines.extend([
            String::new(),
            "To run this file: elenchus replay repro.sql".into(),
            format!(
                "By hand: open {} {client} terminals, and type each line into the one that its comment",
                self.nodes.len()
            ),
            format!("names. The lines without a name go into T{on_first_node}."),
        ]);
        if target.has_secrets {
            lines.push("The campaign's `session` statements that may contain a secret were left out.".into());
        }
        lines
    }
}
