//! Reports the isolation level that a SQL trial really ran at, and warns if it does not match the level that was asked
//! for or the one that is checked.

use crate::check::trial::RecordedTrial;
use crate::files::{SqlServers, file, read_json};
use crate::plan::TrialSpec;
use crate::settings::workloads;
use elenchus_checkers::transactions::{Level, Order, named};
use elenchus_core::figure;
use elenchus_core::store::sql_sessions::{CHECKER, SUMMARY, WARNING};
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_systems::sql::ServerInfo;
use elenchus_systems::sql::description::{Protocol, SqlDescription};
use elenchus_systems::sql::usage::Route;
use elenchus_workloads::properties::Data;
use serde_json::json;

/// SQL's isolation levels, the weakest first.
const SQL_LEVELS: [&str; 4] = ["read-uncommitted", "read-committed", "repeatable-read", "serializable"];
const READ_UNCOMMITTED: usize = 0;
const READ_COMMITTED: usize = 1;
const REPEATABLE_READ: usize = 2;
const SERIALIZABLE: usize = 3;

/// `None` if the trial recorded no sessions, as older trials did not.
pub(super) fn verdict(trial: &RecordedTrial<'_>) -> Option<Verdict> {
    let path = Some(trial.directory.join(file::SQL_SERVERS)).filter(|path| path.exists())?;
    match read_json::<SqlServers>(&path) {
        Ok(SqlServers { servers, .. }) => of(&servers, trial.plan),
        Err(error) => Some(Verdict::new(
            CHECKER,
            Validity::Unknown,
            format!("the isolation level in effect is unknown: {error}"),
        )),
    }
}

fn of(servers: &[ServerInfo], plan: &TrialSpec) -> Option<Verdict> {
    let (protocol, client) = plan.cluster.as_ref()?.client.database().filter(|_| !servers.is_empty())?;
    let asked = json!(client.isolation);
    let asked = asked.as_str().filter(|asked| SQL_LEVELS.contains(asked));
    let reads_replicas = client.route == Route::ReplicaReads;
    let mut warnings = Vec::from_iter(beyond_replicas(plan).filter(|_| reads_replicas));
    // Replicas need snapshots, but are meant to run at, and be checked for, less than SERIALIZABLE.
    for server in servers.iter().filter(|server| !reads_replicas || server.isolation.starts_with("read-")) {
        let differs = asked.filter(|asked| *asked != server.isolation).map(|asked| {
            let (asked, ran) = (in_sql(asked), in_sql(&server.isolation));
            format!(
                "the sessions requested {asked}, but {} ran them at {ran}; the verdict applies to {ran}",
                server.version
            )
        });
        for warning in differs.into_iter().chain(mismatch(Sessions::of(server), protocol, plan)) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
    let summary = summary(servers) + &notes(client, protocol, servers, plan);
    let why = warnings.iter().fold(summary.clone(), |why, warning| why + WARNING + warning);
    let verdict = Verdict::new(CHECKER, Validity::Valid, why).with(figure::SQL_SERVERS, json!(servers));
    Some(verdict.with(SUMMARY, summary).with(figure::WARNINGS, warnings))
}

/// What the routing and the isolation level have left untested.
fn notes(usage: &SqlDescription, protocol: Protocol, servers: &[ServerInfo], plan: &TrialSpec) -> String {
    let mut notes = String::from(match usage.route {
        Route::Node => "",
        Route::Primary => "; the clients of every node followed the primary, so no replica was read",
        Route::ReplicaReads => "; writes went to the primary, and reads to every node",
    });
    let unused = usage
        .statements
        .iter()
        .filter(|form| !servers.iter().any(|it| form.is_safe(protocol, &it.isolation)));
    let unused: Vec<String> = unused.map(|form| json!(form).as_str().unwrap_or_default().into()).collect();
    if !unused.is_empty() && plan.workload_properties().data != Data::Rows {
        notes += &format!("; not sent, because this level does not cover them: {}", unused.join(", "));
    }
    notes
}

/// A warning if the trial checks more than asynchronous replicas give.
fn beyond_replicas(plan: &TrialSpec) -> Option<String> {
    let is_given = |level: &Level| level.order == Order::None;
    let is_given =
        plan.consistency.level().is_some_and(is_given) || plan.consistency.chosen() == Some("eventual");
    (!is_given).then(|| {
        format!(
            "replicas may lag and reorder commits, so a violation of {} may not be a bug; they give \
             `--consistency consistent-view`, or `eventual` for `set`",
            plan.consistency
        )
    })
}

/// Each version and level, with its nodes unless all agree.
fn summary(servers: &[ServerInfo]) -> String {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for server in servers {
        let text = format!("{} at {}", server.version, in_sql(&server.isolation));
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, nodes)) => nodes.push(&server.node),
            None => groups.push((text, vec![&server.node])),
        }
    }
    if let [(text, _)] = &groups[..] {
        return text.clone();
    }
    groups.iter().map(|(text, nodes)| format!("{text} ({})", nodes.join(", "))).collect::<Vec<_>>().join(", ")
}

/// The level of a trial's sessions on one server.
#[derive(Clone, Copy)]
struct Sessions<'s> {
    isolation: &'s str,
    /// The server's version.
    version: &'s str,
    /// `ran`, or `will run`.
    verb: &'static str,
}

impl Sessions<'_> {
    fn of(server: &ServerInfo) -> Sessions<'_> {
        Sessions { isolation: &server.isolation, version: &server.version, verb: "ran" }
    }
}

/// The warning that the verdict will have if the server grants the level that the sessions request.
pub(crate) fn foreseen_warning(plan: &TrialSpec) -> Option<String> {
    let client = &plan.cluster.as_ref()?.client;
    let (protocol, database) = client.database()?;
    if client.sql_route() == Route::ReplicaReads {
        return beyond_replicas(plan);
    }
    let asked = json!(database.isolation);
    mismatch(Sessions { isolation: asked.as_str()?, version: "", verb: "will run" }, protocol, plan)
}

/// A warning if these sessions are stronger or weaker than the level that the workload checks.
fn mismatch(server: Sessions<'_>, protocol: Protocol, plan: &TrialSpec) -> Option<String> {
    let checked = plan.consistency.level().filter(|_| workloads::checks_levels(&plan.workload))?;
    let ran = SQL_LEVELS.iter().position(|level| *level == server.isolation)?;
    let level = checked.name;
    let sessions = format!("the sessions {} at {}", server.verb, in_sql(server.isolation));
    // PostgreSQL runs READ UNCOMMITTED as READ COMMITTED, so it has no weaker sessions to offer.
    let weakest = if protocol == Protocol::Postgres { READ_COMMITTED } else { READ_UNCOMMITTED };
    let matching = counterpart(checked).max(weakest);
    // The literature's repeatable read forbids write skew. What these servers call so does not.
    let has_snapshots = protocol == Protocol::Postgres || server.version.starts_with("TiDB");
    let homonym = (has_snapshots && level == "repeatable-read").then_some(
        "this server's REPEATABLE READ is snapshot isolation, which allows write skew, unlike `--consistency \
         repeatable-read`; check it with `--consistency snapshot-isolation`",
    );
    // Whatever the level, the bank checks only its total, for which a snapshot is enough.
    let is_bank = plan.workload_properties().data == Data::Accounts;
    let needed = if is_bank { REPEATABLE_READ } else { matching };
    if ran > matching {
        return Some(format!(
            "{sessions}, which is stronger than the level being checked ({level}), so this trial \
             says nothing about {}; to test that, add `--session-isolation {}`{}",
            in_sql(SQL_LEVELS[matching]),
            SQL_LEVELS[matching],
            homonym.map_or_else(String::new, |homonym| format!(". Note that {homonym}"))
        ));
    }
    if ran < needed && is_bank {
        return Some(format!(
            "{sessions}, which is too weak to keep the total constant, so a violation \
             may not be a bug; use `--session-isolation repeatable-read` or `serializable`"
        ));
    }
    if ran < needed {
        return Some(format!(
            "{sessions}, which is weaker than the level being checked ({level}), so a \
             violation may not be a bug; choose matching levels with `--session-isolation` and \
             `--consistency`"
        ));
    }
    if is_bank { None } else { homonym.map(str::to_owned) }
}

/// The weakest SQL level that is meant to provide `level`, as an index into [`SQL_LEVELS`]. SQL's levels say nothing
/// about the order of sessions or real time, so those parts of a level do not count.
fn counterpart(level: &Level) -> usize {
    let is_within = |name| named(name).is_some_and(|known| known.implies(level));
    if is_within("strong-read-uncommitted") {
        READ_UNCOMMITTED
    } else if is_within("strong-read-committed") || is_within("monotonic-atomic-view") {
        READ_COMMITTED
    } else if named("serializable").is_some_and(|known| level.implies(known)) {
        SERIALIZABLE
    } else {
        REPEATABLE_READ
    }
}

/// `REPEATABLE READ` for `repeatable-read`. Capitals tell SQL's levels from those of the literature.
fn in_sql(level: &str) -> String {
    level.replace('-', " ").to_uppercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;
    use crate::settings::Campaign;

    fn plan(kind: &str, check: (&str, &str), asked: &str) -> TrialSpec {
        let file = format!(
            "workload = '{}'\nconsistency = '{}'\n[cluster]\nexternal = true\n\
             addresses = {{ n1 = '127.0.0.1:1' }}\nclient = {{ kind = '{kind}', isolation = '{asked}' }}",
            check.0, check.1
        );
        let campaign = Campaign::parse(&file).expect("a campaign");
        CampaignPlan::of(&Registry::builtin(), &campaign, 1, None).expect("a plan").trials.remove(0)
    }

    /// The summary and the warnings for a trial whose nodes ran at the levels `ran`.
    fn said(kind: &str, check: (&str, &str), asked: &str, ran: &[&str]) -> (String, Vec<String>) {
        let server = |(n, level)| json!({ "node": format!("n{n}"), "version": "DB 1", "isolation": level });
        let servers = serde_json::from_value((1..).zip(ran).map(server).collect::<serde_json::Value>());
        let servers: Vec<ServerInfo> = servers.expect("servers");
        let verdict = of(&servers, &plan(kind, check, asked)).expect("a verdict");
        (SUMMARY.of(&verdict).expect("a summary"), figure::WARNINGS.of(&verdict).expect("warnings"))
    }

    #[test]
    fn matching_levels_need_no_warning() {
        for (kind, check, sessions) in [
            ("postgres", ("append", "strict-serializable"), "serializable"),
            ("postgres", ("wr", "strong-session-snapshot-isolation"), "repeatable-read"),
            ("postgres", ("append", "read-uncommitted"), "read-committed"),
            ("postgres", ("bank", "serializable"), "repeatable-read"),
            ("postgres", ("register", "linearizable"), "read-committed"),
            ("mysql", ("append", "repeatable-read"), "repeatable-read"),
            ("mysql", ("append", "strong-read-committed"), "read-committed"),
        ] {
            let (summary, warnings) = said(kind, check, sessions, &[sessions, sessions]);
            assert_eq!((summary, warnings), (format!("DB 1 at {}", in_sql(sessions)), vec![]), "{check:?}");
            assert_eq!(foreseen_warning(&plan(kind, check, sessions)), None, "{check:?}");
        }
    }

    #[test]
    fn other_sessions_than_the_checked_level_are_a_warning() {
        for (kind, check, sessions, expected) in [
            ("mysql", ("append", "repeatable-read"), "serializable", "`--session-isolation repeatable-read`"),
            ("mysql", ("wr", "read-uncommitted"), "read-committed", "`--session-isolation read-uncommitted`"),
            ("postgres", ("wr", "read-uncommitted"), "serializable", "`--session-isolation read-committed`"),
            ("postgres", ("bank", "snapshot-isolation"), "serializable", "stronger"),
            ("postgres", ("append", "repeatable-read"), "serializable", "`--consistency snapshot-isolation`"),
            ("postgres", ("append", "repeatable-read"), "repeatable-read", "allows write skew"),
            ("postgres", ("append", "serializable"), "repeatable-read", "weaker"),
            ("mysql", ("bank", "serializable"), "read-committed", "too weak"),
        ] {
            let (_, warnings) = said(kind, check, sessions, &[sessions]);
            assert!(matches!(&warnings[..], [one] if one.contains(expected)), "{check:?}: {warnings:?}");
            let foreseen = foreseen_warning(&plan(kind, check, sessions));
            assert_eq!(foreseen, Some(warnings[0].replace("sessions ran", "sessions will run")));
        }
    }

    #[test]
    fn a_node_that_ran_another_level_is_named() {
        let (check, ran) = (("append", "read-committed"), ["read-committed", "serializable", "serializable"]);
        let (summary, warnings) = said("postgres", check, "read-committed", &ran);
        assert_eq!(summary, "DB 1 at READ COMMITTED (n1), DB 1 at SERIALIZABLE (n2, n3)");
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains("requested READ COMMITTED, but DB 1 ran them at SERIALIZABLE"));
        // The server's own choice contradicts nothing that was asked for.
        assert_eq!(said("postgres", check, "server", &ran[..1]).1, [""; 0]);
    }
}
