//! The faults with which a server refuses a call.

use super::sweeps::counter;
use super::{Ended, Project};
use crate::common::is_here;
use crate::common::live::User;
use crate::common::parallel::side_by_side;

const LOSES_THE_WRITE: (&str, i32, &str) = ("ignores", 1, "0 orders");
const RETRIES: (&str, i32, &str) = ("retries", 0, "the command passed");
const DIES: (&str, i32, &str) = ("dies", 0, "which is allowed");

/// Runs `refusals.py` with one fault. `cluster` is a campaign or a flag.
fn run(project: &Project, cluster: &str, (action, call): (&str, &str), arguments: &str) -> Ended {
    project.write("refusals.py", include_str!("refusals.py"));
    let fault = format!(r#"application.call-faults=[{{ action = "{action}", call = "{call}" }}]"#);
    project.run(&format!("test {cluster} --nodes 1 --set '{fault}' -- python3 refusals.py {arguments}"))
}

#[test]
fn a_deadlock_aborts_the_transaction_up_to_its_savepoint() {
    if crate::systems::binary("postgres").is_none() || !is_here("pytest") {
        return;
    }
    side_by_side([LOSES_THE_WRITE, RETRIES], |(mode, code, said)| {
        let Some(project) = Project::new(User::Myself) else { return };
        let fault = ("conflict", "INSERT INTO orders SELECT id FROM orders WHERE id = ?");
        run(&project, "--system postgres", fault, &format!("postgres {mode}")).expect(code, &[said]);
    });
}

#[test]
fn a_read_only_server_refuses_a_write_but_no_read() {
    if !is_here("redis-server") || !is_here("pytest") {
        return;
    }
    let impossible = ("dies", 2, "`read-only` cannot hit `GET order:#`");
    let cases =
        [("INCRBY order:#", LOSES_THE_WRITE), ("INCRBY order:#", RETRIES), ("GET order:#", impossible)];
    side_by_side(cases, |(call, (mode, code, said))| {
        let Some(project) = Project::new(User::Myself) else { return };
        run(&project, "--system redis", ("read-only", call), &format!("redis {mode}")).expect(code, &[said]);
    });
}

#[test]
fn an_error_status_is_a_violation_only_if_it_is_ignored() {
    let cases = [
        ("http-429", LOSES_THE_WRITE),
        ("http-429", DIES),
        ("http-503", LOSES_THE_WRITE),
        ("http-503", RETRIES),
    ];
    side_by_side(cases, |(action, (mode, code, said))| {
        let Some(project) = counter() else { return };
        run(&project, "campaign.toml", (action, "POST /orders/#"), &format!("http {mode}"))
            .expect(code, &[said]);
    });
}
