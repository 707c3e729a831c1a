//! An application with several servers: known systems side by side, and the HTTP services that it starts itself.

use super::sweeps::counter;
use super::{Ended, Project};
use crate::common::live::User;
use crate::common::parallel::side_by_side;
use crate::common::verdicts::expect_why;
use crate::common::{events, is_here, ports};

/// The calls of the latest trial to this server, each as `caller: name`.
fn calls_to(server: &str, project: &Project) -> Vec<String> {
    let mut notes = events(&project.store.latest());
    notes.retain(|event| event["f"] == "application-call" && event["value"]["server"] == server);
    let line = |note: &serde_json::Value| {
        ["caller", "name"].map(|field| note["value"][field].as_str().expect("a field")).join(": ")
    };
    notes.iter().map(line).collect()
}

/// A project that stores a member in PostgreSQL, and then queues a greeting in Redis.
fn members() -> Option<Project> {
    crate::systems::binary("postgres")?;
    let project = Project::new(User::Myself).filter(|_| is_here("redis-server"))?;
    project.write("members.py", include_str!("members.py"));
    Some(project)
}

fn with_both(project: &Project, fault: &str, mode: &str) -> Ended {
    let faults = format!("--set 'application.call-faults=[{fault}]'");
    project.run(&format!("test --system postgres,redis {faults} -- python3 members.py {mode}"))
}

#[test]
fn a_job_that_is_lost_between_two_systems_is_found() {
    let Some(project) = members() else { return };
    let fault = r#"{ action = "lose-request", server = "redis", call = "SADD greetings" }"#;
    with_both(&project, fault, "greets-new")
        .expect(1, &["the command's `SADD greetings` to redis was lost", "is never greeted"]);
    assert!(
        calls_to("postgres", &project).iter().any(|call| call.starts_with("command: INSERT INTO members"))
    );
    let page = std::fs::read_to_string(project.store.latest().join("report/index.html")).expect("a report");
    assert!(page.contains("command → redis"));
}

#[test]
fn a_restart_stops_only_the_server_that_got_the_call() {
    let Some(project) = members() else { return };
    let fault = r#"{ action = "restart", server = "redis", call = "SADD greetings" }"#;
    with_both(&project, fault, "greets-all").expect(0, &["1 of 1 fault hit"]);
    let starts = |instance: &str, line: &str| {
        let log = project.store.latest().join("logs").join(instance).join("output.log");
        std::fs::read_to_string(log).expect("a log").matches(line).count()
    };
    assert_eq!(starts("redis/server", "Ready to accept connections"), 2);
    assert_eq!(starts("postgres/postgres", "ready to accept connections"), 1);
}

#[test]
fn each_system_has_its_usual_port_and_its_protocol_is_guarded() {
    let Some(project) = members() else { return };
    let own = [(); 3].map(|()| ports::listener());
    let [postgres, redis, other] = own.each_ref().map(|server| server.local_addr().expect("bound").port());
    let usual = format!(
        "--set cluster.role.postgres.ports.client={postgres} --set cluster.role.server.ports.client={redis}"
    );
    let script = format!(
        "psql -XAtc \"SELECT 'from ' || 'postgres'\" -h localhost -p {postgres}; redis-cli -p {redis} ping; \
         redis-cli -p {other} flushall"
    );
    let mut trial = project.command(&format!("test --system postgres --system redis {usual} -- sh -c"));
    Ended::of(trial.arg(script)).expect(2, &["from postgres", "PONG"]);
    expect_why(project.verdicts().expect("command", "unknown"), &format!("127.0.0.1:{other}"));
}

/// A project whose tests start a stub of a payment service, and an API that calls it.
fn shop() -> Option<Project> {
    let project = counter()?;
    project.write("shop.py", include_str!("shop.py"));
    project.write("test_shop.py", include_str!("test_shop.py"));
    Some(project)
}

#[test]
fn a_lost_reply_of_a_local_http_service_shows_a_retry_without_a_key() {
    let fault = r#"{ action = "lose-reply", server = "http", call = "POST /charges" }"#;
    let cases = [("without-key", 1, "the server ran it twice"), ("with-key", 0, "the command passed")];
    side_by_side(cases, |(mode, code, said)| {
        let Some(project) = shop() else { return };
        project
            .with_call_faults(fault, &format!("--set application.env.MODE={mode} -- python3 -m unittest"))
            .expect(code, &["`POST /charges` to a local HTTP service was lost", said]);
        // The test's own requests to the API and to the stub are no calls, and neither is the other traffic.
        assert_eq!(calls_to("http", &project), ["command: POST /charges"]);
    });
}
