//! `elenchus fault` inside a command.

use super::{ASK, Ended, Project};
use crate::common::live::User;
use crate::common::parallel::side_by_side;
use crate::common::verdicts::expect_why;
use crate::common::{is_here, proofs};

/// The clients talk to a role that repeats its requests to another.
const TWO_ROLES: &str = r#"
nodes = 2

[cluster.role.queue]
nodes = ["n1"]
command = ["python3", "{campaign}/jobs.py", "server", "{ip}"]
ports = { jobs = 7000 }
ready = { tcp = "{ip}:{port.jobs}" }

[cluster.role.front]
nodes = ["n2"]
clients = true
command = ["python3", "{campaign}/jobs.py", "front", "{ip}", "{first.queue:{ip}:{port.jobs}}"]
ports = { client = 7000 }
ready = { tcp = "{ip}:{port.client}" }

[application.env]
JOBS_URL = "{ip}:{port.client}"
"#;

#[test]
fn the_address_of_the_leader_follows_it() {
    if !is_here("etcd") || !is_here("etcdctl") {
        return;
    }
    let Some(project) = Project::new(User::Myself) else { return };
    let script = r#"leader() {
        until etcdctl --endpoints "$LEADER" endpoint status | grep -E '^[^,]*, [^,]*, [^,]*, [^,]*, true'; do sleep 0.1; done
    }
    unset ETCDCTL_ENDPOINTS
    first=$(leader | cut -d , -f 2)
    elenchus fault kill leader
    [ "$(leader | cut -d , -f 2)" != "$first" ]"#;
    let flags = r#"--system etcd --nodes 3 --set 'application.env.LEADER="http://${ELENCHUS_LEADER}"'"#;
    Ended::of(project.command(&format!("test {flags} -- sh -c")).arg(script)).expect(0, &[]);
}

#[test]
fn a_requested_fault_is_in_force_until_it_is_healed_and_is_recorded() {
    let faults = ["pause n1", "kill n1", "connections n1 drop-reply=100%"];
    let cases = [User::Myself, User::Nobody].into_iter().flat_map(|user| faults.map(|fault| (user, fault)));
    side_by_side(cases, |(user, fault)| {
        let Some(project) = Project::new(user) else { return };
        let script = format!("elenchus fault {fault} && ! {ASK} count && elenchus fault heal && {ASK} count");
        project.test("", &script).expect(0, &["1 of 1 fault hit"]);
        let kind = fault.split(' ').next().expect("a word");
        assert!(proofs(&project.store.latest(), kind).iter().any(|(_, hit)| *hit), "{fault}");
    });
}

#[test]
fn a_fault_that_touches_no_traffic_fails_even_if_the_command_ignores_that() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script =
        format!("elenchus fault connections n1 reset=100%; elenchus fault heal; echo code $?; {ASK} count");
    project.test("", &script).expect(2, &["code 2", "has tested nothing"]);
    expect_why(project.verdicts().expect("faults", "unknown"), "never hit");
}

#[test]
fn healing_a_fault_that_has_expired_still_says_whether_it_hit() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script =
        format!("elenchus fault pause n1 for=100ms && sleep 2 && elenchus fault heal 0 && {ASK} count");
    project.test("", &script).expect(0, &["healed fault 0 (pause)"]);
}

#[test]
fn a_command_that_fails_with_its_own_fault_is_a_violation() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script =
        format!("{ASK} 'put a'; elenchus fault kill n1; elenchus fault heal; test $({ASK} count) = 1");
    project.test("", &script).expect(1, &["kill n1"]);
    project.verdicts().expect_anomaly("command", "fails-with-requested-faults");
}

#[test]
fn a_worker_can_be_paused_and_killed() {
    side_by_side(["pause", "kill"], |fault| {
        let Some(project) = Project::new(User::Myself) else { return };
        let script = format!(
            "elenchus fault {fault} worker && ! python3 jobs.py test && elenchus fault heal && python3 jobs.py test"
        );
        project.test("--worker 'python3 jobs.py worker exits'", &script).expect(0, &["the job was not done"]);
    });
}

#[test]
fn a_worker_that_never_comes_back_is_a_violation() {
    let Some(project) = Project::new(User::Myself) else { return };
    let worker = "--worker 'mkdir lock || exit 1; exec sleep 600'";
    let script = format!("elenchus fault kill worker && elenchus fault heal; {ASK} count");
    project.test(worker, &script).expect(1, &["worker exited unexpectedly"]);
}

#[test]
fn a_worker_that_exits_until_its_old_lock_expires_passes() {
    let Some(project) = Project::new(User::Myself) else { return };
    // The first start succeeds, the next eight fail, and the tenth succeeds again.
    let worker =
        "--worker 'echo >> starts; n=$(wc -l < starts); test $n = 1 -o $n -ge 10 || exit 1; exec sleep 600'";
    let script = format!("elenchus fault kill worker && elenchus fault heal; {ASK} count");
    project.test(worker, &script).expect(0, &["expected of a worker after a fault"]);
}

#[test]
fn a_command_that_fails_at_a_mistyped_fault_accuses_nobody() {
    let Some(project) = Project::new(User::Myself) else { return };
    let script = format!("{ASK} count; elenchus fault pause n1; elenchus fault disk n1");
    project.test("", &script).expect(2, &["was refused"]);
}

#[test]
fn a_reply_can_be_lost_between_two_roles() {
    side_by_side([User::Myself, User::Nobody], |user| {
        let Some(project) = Project::new(user) else { return };
        project.write("campaign.toml", TWO_ROLES);
        let script = format!(
            "elenchus fault connections queue drop-reply=100% && ! {ASK} 'put a' && sleep 3 && elenchus fault heal && \
             echo queued $({ASK} count)"
        );
        project.test("", &script).expect(0, &["queued 2"]);
    });
}

#[test]
fn a_fault_that_cannot_be_injected_says_why() {
    let Some(project) = Project::new(User::Myself) else { return };
    let faults = ["kill n9", "kill leader", "power n1 torn", "pause", "heal 7"];
    let script = faults.map(|fault| format!("! elenchus fault {fault} && ")).concat() + ASK + " count";
    let reasons = [
        "unknown node `n9`",
        "`cluster.leader`",
        "on-demand=power",
        "needs a target",
        "fault 7 is not in force",
    ];
    project.test("", &script).expect(2, &reasons);
    project.verdicts().expect("command", "valid");
    expect_why(project.verdicts().expect("faults", "unknown"), "was refused: unknown node `n9`");
}
