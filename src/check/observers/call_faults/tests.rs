use super::*;
use Validity::{Invalid, Unknown, Valid};
use elenchus_core::application_call::{Change, Occurrence, Sender};
use elenchus_core::call_fault::{Action, Loss, Reply};
use elenchus_core::command_run::ErrorKind::{self, Assertion, Connection, Other, Programming, Timeout};
use elenchus_core::command_run::Phase::{self, Faults, Healed, NewWorkers};
use elenchus_core::command_run::{Repetition, RunError, WorkerCall};
use elenchus_core::origin::Origin;
use elenchus_core::test_report::{Failure, TestError, TestPhase};

/// A fault that was over at once, and 15 seconds before the command's end.
fn hit(action: Action) -> Hit {
    Hit {
        fault: CallFault::at(action, "worker", "BLPOP jobs"),
        origin: Origin::default(),
        detail: String::new(),
        before_end_ms: 15_000,
        lasted_ms: Some(0),
        has_given_up: false,
        overtaken_by: None,
        repeated_write: None,
        resent_write: None,
        retried_after_ms: None,
        raced_write: None,
        loss: Loss::Unknown,
        is_last_call: false,
    }
}

fn run(phase: Phase, error: Option<ErrorKind>) -> CommandRun {
    CommandRun {
        phase,
        requests: 1,
        failure: error.map(|_| "exited with code 1".into()),
        error: error.map(|kind| RunError {
            kind,
            message: format!("{kind:?} in order 7"),
            trace: Vec::new(),
        }),
        ..CommandRun::default()
    }
}

fn checker(hit: &Hit) -> CallFaultVerdict {
    CallFaultVerdict {
        faults: vec![hit.fault.clone()],
        is_repeatable: Some(true),
        tests_min: 0,
        has_workers: true,
        has_patience: false,
        may_end_early: false,
        can_fail_over: false,
        accepted: Vec::new(),
        idle_workers: IdleWorkers::default(),
    }
}

fn verdict(checker: &CallFaultVerdict, hit: &Hit, runs: &[CommandRun]) -> Verdict {
    checker.of_faults(runs, &[], (std::slice::from_ref(hit), 1), &mut Swept::default())
}

#[track_caller]
fn expect(hit: &Hit, runs: &[CommandRun], validity: Validity, class: Option<&str>) {
    let verdict = verdict(&checker(hit), hit, runs);
    assert_eq!((verdict.validity, verdict.class.as_deref()), (validity, class), "{}", verdict.why);
}

/// The runs of a command that has this error with the fault, and passes after healing.
fn recovers(error: ErrorKind) -> [CommandRun; 2] {
    [run(Faults, Some(error)), run(Healed, None)]
}

#[test]
fn the_kind_of_error_decides() {
    let lost = hit(Action::LoseReply);
    expect(&lost, &[run(Faults, None), run(Healed, None)], Valid, None);
    expect(&lost, &recovers(Connection), Valid, None);
    expect(&lost, &recovers(Assertion), Invalid, Some("assertion"));
    expect(&lost, &recovers(Programming), Invalid, Some("programming-error"));
    expect(&lost, &recovers(Other), Unknown, None);
    expect(
        &lost,
        &[CommandRun { has_hung: true, ..run(Faults, Some(Other)) }, run(Healed, None)],
        Invalid,
        Some("hang"),
    );
}

#[test]
fn a_write_that_ran_twice_counts_only_if_the_test_then_fails() {
    let twice = Hit { repeated_write: Some("INSERT".into()), ..hit(Action::LoseReply) };
    expect(&twice, &recovers(Other), Invalid, Some("duplicate-write"));
    expect(&twice, &recovers(Connection), Unknown, None);
    expect(&twice, &[run(Faults, None), run(Healed, None)], Valid, None);
}

#[test]
fn a_job_that_a_step_of_the_test_has_left_in_its_queue_is_not_lost() {
    let of = |caller| Hit {
        fault: CallFault::at(Action::LoseReply, caller, "UPDATE"),
        loss: Loss::Turn,
        ..hit(Action::LoseReply)
    };
    expect(&of(COMMAND), &recovers(Assertion), Unknown, None);
    expect(&of(COMMAND), &recovers(Programming), Invalid, Some("programming-error"));
    expect(&of("worker"), &recovers(Assertion), Invalid, Some("assertion"));
}

#[test]
fn an_error_that_became_a_result_accuses_nobody_unless_it_hides_a_loss() {
    let at = |frames: &[&str]| Hit {
        fault: CallFault::at(Action::LoseReply, COMMAND, "GET"),
        origin: Origin { frames: frames.iter().map(|frame| (*frame).into()).collect(), ..Origin::default() },
        ..hit(Action::LoseReply)
    };
    let followed = at(&["cache.py:3", "tests.py:9"]);
    let last = Hit { is_last_call: true, ..followed.clone() };
    let in_job = at(&["cache.py:3", "tests.py:5", "worker.py:7", "tests.py:9"]);
    expect(&last, &recovers(Assertion), Unknown, None);
    expect(&in_job, &recovers(Assertion), Unknown, None);
    expect(&Hit { loss: Loss::CacheEntry, ..followed.clone() }, &recovers(Assertion), Unknown, None);
    let popped = Hit { loss: Loss::Item, ..last.clone() };
    let retried = Hit { retried_after_ms: Some(5), ..in_job };
    for hit in [followed, popped, retried] {
        expect(&hit, &recovers(Assertion), Invalid, Some("assertion"));
    }

    let fails_at = |line: &str| {
        let mut runs = recovers(Programming);
        let chain = vec![TestError { types: vec!["TypeError".into()], ..TestError::default() }];
        runs[0].tests.failures = vec![Failure { chain, frames: vec![line.into()], ..Failure::default() }];
        runs
    };
    expect(&last, &fails_at("tests.py:10"), Unknown, None);
    expect(&last, &fails_at("cache.py:5"), Invalid, Some("programming-error"));
    let mut in_earlier_test = last;
    in_earlier_test.origin.test = Some("an earlier one".into());
    in_earlier_test.origin.phase = Some(TestPhase::Call);
    expect(&in_earlier_test, &fails_at("tests.py:10"), Invalid, Some("programming-error"));
}

#[test]
fn a_stub_that_expects_no_retry_accuses_nobody_unless_a_write_ran_twice() {
    let retried = |action| {
        let fault =
            CallFault { server: Some("http".into()), ..CallFault::at(action, COMMAND, "POST /charges") };
        Hit { fault, retried_after_ms: Some(5), ..hit(action) }
    };
    expect(&retried(Action::LoseReply), &recovers(Assertion), Unknown, None);
    expect(&retried(Action::Http503), &recovers(Assertion), Invalid, Some("assertion"));
    let twice = Hit { repeated_write: Some("POST /charges".into()), ..retried(Action::LoseReply) };
    expect(&twice, &recovers(Assertion), Invalid, Some("duplicate-write"));
}

#[test]
fn a_deadline_that_a_fault_outlasts_accuses_nobody() {
    let in_force = |action| Hit { lasted_ms: None, ..hit(action) };
    expect(&in_force(Action::Silence), &recovers(Timeout), Valid, None);
    expect(&in_force(Action::Silence), &recovers(Assertion), Unknown, None);
    expect(&hit(Action::Silence), &recovers(Assertion), Unknown, None);
    expect(&in_force(Action::Outage), &recovers(Assertion), Unknown, None);
    expect(&in_force(Action::Outage), &recovers(Timeout), Valid, None);
    expect(
        &Hit { before_end_ms: 20, ..in_force(Action::Outage) },
        &recovers(Assertion),
        Invalid,
        Some("assertion"),
    );
}

#[test]
fn a_test_that_waits_through_an_outage_accuses_the_workers_only_if_their_time_is_given() {
    let outage = hit(Action::Outage);
    for error in [Assertion, Timeout] {
        let undecided = verdict(&checker(&outage), &outage, &recovers(error));
        assert_eq!(undecided.validity, Unknown);
        assert!(
            undecided.why.contains("patience=3m") && !undecided.why.contains("accept"),
            "{}",
            undecided.why
        );
        let patient = CallFaultVerdict { has_patience: true, ..checker(&outage) };
        assert_eq!(verdict(&patient, &outage, &recovers(error)).validity, Invalid);
    }
    let without_workers = CallFaultVerdict { has_workers: false, ..checker(&outage) };
    assert_eq!(verdict(&without_workers, &outage, &recovers(Assertion)).validity, Invalid);
}

#[test]
fn a_restart_that_takes_most_of_the_wait_of_a_test_accuses_no_worker() {
    for action in [Action::KillCaller, Action::Restart] {
        let lasting = |ms| Hit { before_end_ms: 6_200, lasted_ms: Some(ms), ..hit(action) };
        expect(&lasting(3_800), &recovers(Assertion), Unknown, None);
        expect(&lasting(1_200), &recovers(Assertion), Invalid, Some("assertion"));
    }
}

#[test]
fn a_test_that_expects_the_error_of_a_server_is_not_accused_of_getting_another() {
    let lost = Hit { fault: CallFault::at(Action::LoseRequest, COMMAND, "SELECT ?/?"), ..hit(Action::Reset) };
    for (values, validity) in [(0, Unknown), (1, Invalid)] {
        let caller = COMMAND.into();
        let name = lost.fault.call.clone();
        let calls = [ApplicationCall { caller, name, errors: 1, values, ..ApplicationCall::default() }];
        let hits = (std::slice::from_ref(&lost), 1);
        let verdict = checker(&lost).of_faults(&recovers(Assertion), &calls, hits, &mut Swept::default());
        assert_eq!(verdict.validity, validity, "{}", verdict.why);
    }
    let mut at_reply = lost.clone();
    at_reply.fault = CallFault { action: Action::LoseReply, reply: Some(Reply::Error), ..lost.fault };
    expect(&at_reply, &recovers(Assertion), Unknown, None);
}

#[test]
fn a_bare_summary_of_the_tests_cannot_be_accepted() {
    let reset = hit(Action::Reset);
    let mut runs = recovers(Other);
    assert!(verdict(&checker(&reset), &reset, &runs).why.contains("accept"));
    runs[0].error.iter_mut().for_each(|error| error.message = "1 failed, 1 passed in 0.25s".into());
    let undecided = verdict(&checker(&reset), &reset, &runs);
    assert_eq!(undecided.validity, Unknown);
    assert!(!undecided.why.contains("accept"), "{}", undecided.why);
}

#[test]
fn a_delay_of_the_command_accuses_it_only_if_it_has_opened_a_race() {
    let mut delayed = Hit { lasted_ms: Some(11_000), ..hit(Action::DelayReply) };
    expect(&delayed, &recovers(Assertion), Invalid, Some("assertion"));
    delayed.fault.caller = COMMAND.into();
    expect(&delayed, &recovers(Assertion), Unknown, None);
    expect(&delayed, &recovers(Connection), Unknown, None);
    let raced = Hit { raced_write: Some("INSERT".into()), ..delayed.clone() };
    expect(&raced, &recovers(Assertion), Invalid, Some("assertion"));
    let gave_up = Hit { has_given_up: true, ..delayed };
    expect(&gave_up, &recovers(Assertion), Invalid, Some("assertion"));
    expect(&gave_up, &recovers(Connection), Valid, None);
    expect(&Hit { retried_after_ms: Some(3_000), ..gave_up.clone() }, &recovers(Assertion), Unknown, None);
    let retried = Hit { resent_write: Some("SADD".into()), ..gave_up };
    expect(&retried, &recovers(Assertion), Unknown, None);
    let after = |action| Hit { fault: CallFault::at(action, COMMAND, "SADD"), ..retried.clone() };
    expect(&after(Action::Silence), &recovers(Assertion), Unknown, None);
    expect(&after(Action::LoseReply), &recovers(Assertion), Invalid, Some("assertion"));
    let twice = Hit { repeated_write: Some("SADD".into()), ..retried };
    expect(&twice, &recovers(Assertion), Invalid, Some("duplicate-write"));
}

#[test]
fn work_beside_the_test_may_only_be_late_if_the_fault_has_cost_time() {
    let at = |action, frames: &[&str]| Hit {
        fault: CallFault::at(action, COMMAND, "LREM active"),
        origin: Origin {
            test: Some("TestQueue".into()),
            frames: frames.iter().map(|frame| (*frame).into()).collect(),
            ..Origin::default()
        },
        ..hit(action)
    };
    let mut runs = recovers(Assertion);
    let chain = vec![TestError { message: "1 task is still active".into(), ..TestError::default() }];
    runs[0].tests.failures =
        vec![Failure { chain, frames: vec!["queue_test.go:40".into()], ..Failure::default() }];
    expect(&at(Action::Restart, &["queue.go:7", "queue_test.go:31"]), &runs, Invalid, Some("assertion"));
    expect(&at(Action::Restart, &["queue.go:7"]), &runs, Unknown, None);
    expect(&at(Action::LoseRequest, &["queue.go:7"]), &runs, Invalid, Some("assertion"));

    let writing_with = |reply| {
        let firsts =
            vec![Occurrence { reply: Some(reply), change: Change::Committed, ..Occurrence::default() }];
        let senders = vec![Sender { frames: vec!["queue.go:3".into()], firsts, ..Sender::default() }];
        [ApplicationCall { caller: COMMAND.into(), empty: 9, senders, ..ApplicationCall::default() }]
    };
    let polls = writing_with(Reply::Value);
    let commits = writing_with(Reply::Empty);
    let lost = at(Action::LoseRequest, &["queue.go:7"]);
    let raced = Hit { raced_write: Some("INSERT".into()), ..at(Action::DelayReply, &["queue.go:7"]) };
    for (hit, calls, validity) in
        [(&lost, &polls, Unknown), (&lost, &commits, Invalid), (&raced, &polls, Invalid)]
    {
        let verdict =
            checker(hit).of_faults(&runs, calls, (std::slice::from_ref(hit), 1), &mut Swept::default());
        assert_eq!(verdict.validity, validity, "{}", verdict.why);
    }

    runs[0].took = std::time::Duration::from_secs(8);
    expect(&at(Action::LoseReply, &[]), &runs, Unknown, None);
    expect(&at(Action::LoseReply, &["queue_test.go:31"]), &runs, Invalid, Some("assertion"));
}

#[test]
fn a_restart_that_was_waited_for_accuses_only_a_test_that_bears_a_delay() {
    let fault = CallFault::at(Action::Restart, COMMAND, "GET n");
    let waited = Hit { fault, retried_after_ms: Some(1_300), ..hit(Action::Restart) };
    let with_control = |error| [run(Faults, Some(Assertion)), run(Healed, None), run(Phase::Control, error)];
    expect(&waited, &with_control(None), Invalid, Some("assertion"));
    expect(&waited, &with_control(Some(Assertion)), Unknown, None);
    expect(&waited, &recovers(Assertion), Unknown, None);
    let missed = (std::slice::from_ref(&waited), 0);
    let verdict = checker(&waited).of_faults(&with_control(None), &[], missed, &mut Swept::default());
    assert_eq!(verdict.validity, Unknown, "the control has passed without its fault");
}

#[test]
fn a_write_that_also_runs_twice_without_faults_is_no_duplicate() {
    let twice = Hit { repeated_write: Some("INCR n".into()), ..hit(Action::LoseReply) };
    let with_times = |times: [u64; 2]| {
        let mut runs = recovers(Other);
        for (run, times) in runs.iter_mut().zip(times) {
            let has_lost_reply = run.phase == Faults;
            run.repetitions =
                vec![Repetition { caller: COMMAND.into(), call: "INCR n".into(), times, has_lost_reply }];
        }
        runs
    };
    expect(&twice, &with_times([2, 2]), Unknown, None);
    expect(&twice, &with_times([3, 2]), Invalid, Some("duplicate-write"));
}

#[test]
fn a_run_with_fewer_tests_has_not_passed() {
    let with_tests = |ran: [u64; 2]| {
        let mut runs = [run(Faults, None), run(Healed, None)];
        runs.iter_mut().zip(ran).for_each(|(run, ran)| (run.tests.ran, run.tests.skipped) = (ran, 5 - ran));
        runs
    };
    let lost = hit(Action::LoseReply);
    expect(&lost, &with_tests([3, 3]), Valid, None);
    for ran in [[2, 3], [3, 2], [0, 0]] {
        expect(&lost, &with_tests(ran), Unknown, None);
    }
    for (tests_min, validity) in [(3, Valid), (4, Unknown)] {
        let once = CallFaultVerdict { is_repeatable: Some(false), tests_min, ..checker(&lost) };
        assert_eq!(verdict(&once, &lost, &with_tests([3, 3])[..1]).validity, validity);
    }
}

#[test]
fn a_fault_in_a_fixture_accuses_nobody() {
    let origin = Origin { phase: Some(TestPhase::Setup), ..Origin::default() };
    expect(&Hit { origin, ..hit(Action::LoseReply) }, &recovers(Assertion), Unknown, None);
}

#[test]
fn a_finding_is_known_by_its_test_and_line_or_else_by_its_call() {
    let signature = |call: &str, test: &str, statement: Option<&str>, message: &str| {
        let hit = Hit { fault: CallFault::at(Action::Reset, COMMAND, call), ..hit(Action::Reset) };
        let error = TestError {
            types: vec!["AssertionError".into()],
            message: message.into(),
            ..TestError::default()
        };
        let mut runs = recovers(Assertion);
        runs[0].tests.failures = vec![Failure {
            test: Some(test.into()),
            statement: statement.map(Into::into),
            chain: vec![error],
            ..Failure::default()
        }];
        signature::of(&verdict(&checker(&hit), &hit, &runs))
    };
    let known = signature("INCR", "pays", Some("a"), "twice");
    assert_eq!(signature("DECR", "pays", Some("a"), "random words"), known);
    assert_ne!(signature("INCR", "earns", Some("a"), "twice"), known);
    assert_ne!(signature("INCR", "pays", Some("b"), "twice"), known);
    assert_eq!(signature("INCR", "pays", None, "twice"), signature("INCR", "pays", None, "random words"));
    assert_ne!(signature("INCR", "pays", None, "twice"), signature("DECR", "pays", None, "twice"));
}

#[test]
fn an_error_after_a_refused_retry_of_a_committed_write_is_false() {
    let lost = Hit { fault: CallFault::at(Action::LoseReply, COMMAND, "INSERT"), ..hit(Action::LoseReply) };
    let resent = Hit { resent_write: Some("INSERT".into()), ..lost.clone() };
    let with_error = |types: [&str; 2]| {
        let mut runs = recovers(Other);
        let error = TestError { types: types.map(Into::into).into(), ..TestError::default() };
        runs[0].tests.failures = vec![Failure { chain: vec![error], ..Failure::default() }];
        runs
    };
    expect(&resent, &with_error(["shop.NameTaken", "Exception"]), Invalid, Some("false-error"));
    expect(&resent, &with_error(["ConnectionError", "Exception"]), Valid, None);
    expect(&lost, &with_error(["shop.NameTaken", "Exception"]), Unknown, None);
}

#[test]
fn a_stall_names_the_call_that_has_ceased() {
    let calls = |names: &[&str]| {
        names
            .iter()
            .map(|call| WorkerCall { worker: "mail".into(), call: (*call).into(), values: 2 })
            .collect()
    };
    let healed = CommandRun { worker_calls: calls(&["SET beat"]), ..run(Healed, Some(Assertion)) };
    let renewed = CommandRun { worker_calls: calls(&["SET beat", "BLPOP mail"]), ..run(NewWorkers, None) };
    let restart = hit(Action::Restart);
    let why =
        verdict(&checker(&restart), &restart, &[run(Faults, None), healed.clone(), healed, renewed]).why;
    assert!(why.contains("the worker `mail` no longer got anything from `BLPOP mail`"), "{why}");
}

#[test]
fn a_stall_needs_no_second_trial_if_the_command_has_asked_the_old_workers_for_the_same() {
    let is_proven = |action, sent: &[&str], taken: &[&str]| {
        let with_calls = |run, sent: &[&str], taken: &[&str]| {
            let of_worker =
                |call: &&str| WorkerCall { worker: "mail".into(), call: (*call).into(), values: 2 };
            let own_calls = sent.iter().map(|call| (*call).into()).collect();
            CommandRun { own_calls, worker_calls: taken.iter().map(of_worker).collect(), ..run }
        };
        let healed = with_calls(run(Healed, Some(Assertion)), sent, taken);
        let renewed = with_calls(run(NewWorkers, None), &["PING", "RPUSH mail"], &["HELLO", "BLPOP mail"]);
        let calls = [("HELLO", 0), ("BLPOP mail", 3)].map(|(name, empty)| ApplicationCall {
            caller: "mail".into(),
            name: name.into(),
            values: 2,
            empty,
            ..ApplicationCall::default()
        });
        let runs = [run(Faults, None), healed.clone(), healed, renewed];
        let hit = hit(action);
        let mut swept = Swept::default();
        let verdict = checker(&hit).of_faults(&runs, &calls, (std::slice::from_ref(&hit), 1), &mut swept);
        assert_eq!(verdict.class.as_deref(), Some("stall"));
        swept.is_proven
    };
    assert!(is_proven(Action::Restart, &["PING", "RPUSH mail"], &[]));
    assert!(!is_proven(Action::Restart, &["PING"], &[]), "the test has failed before it asked for work");
    assert!(
        !is_proven(Action::Restart, &["PING", "RPUSH mail"], &["BLPOP mail"]),
        "the worker took its work"
    );
    assert!(!is_proven(Action::KillCaller, &["PING", "RPUSH mail"], &[]), "it may still have been starting");
}

#[test]
fn a_stall_is_proved_by_new_workers_and_an_allowed_error_does_not_hide_it() {
    let restart = hit(Action::Restart);
    let stalled = |first, last| {
        [
            run(Faults, first),
            run(Healed, Some(Assertion)),
            run(Healed, Some(Assertion)),
            run(NewWorkers, last),
        ]
    };
    for first in [None, Some(Connection), Some(Assertion)] {
        expect(&restart, &stalled(first, None), Invalid, Some("stall"));
    }
    expect(&restart, &stalled(None, Some(Assertion)), Invalid, Some("fails-after-healing"));
    expect(&restart, &stalled(Some(Connection), Some(Assertion)), Unknown, None);
    expect(&restart, &[run(Faults, None), run(Healed, Some(Assertion)), run(Healed, None)], Valid, None);
}

#[test]
fn what_did_not_happen_is_not_valid() {
    let lost = hit(Action::LoseReply);
    expect(&lost, &[run(Faults, None)], Unknown, None);
    expect(&lost, &[run(Faults, None), CommandRun { requests: 0, ..run(Healed, None) }], Unknown, None);
    let missed = checker(&lost).of_faults(&[run(Faults, None)], &[], (&[], 0), &mut Swept::default());
    assert_eq!(missed.validity, Unknown);
}

#[test]
fn an_accepted_error_passes_at_any_call_and_hides_no_other() {
    let lost = hit(Action::LoseReply);
    let signature =
        UNEXPLAINED.of(&verdict(&checker(&lost), &lost, &recovers(Other))).expect("it is unexplained");
    let accepting = CallFaultVerdict { accepted: vec![signature], ..checker(&lost) };
    assert_eq!(verdict(&accepting, &hit(Action::Reset), &recovers(Other)).validity, Valid);
    let mut runs = recovers(Other);
    runs[0].error.as_mut().expect("it has failed").message = "another".into();
    assert_eq!(verdict(&accepting, &lost, &runs).validity, Unknown);
}

#[test]
fn a_skipped_run_cannot_be_accepted() {
    let lost = hit(Action::LoseReply);
    let runs = [run(Faults, None)];
    let signature = signature::new(COMMAND, UNFINISHED, "\nworker\nBLPOP jobs");
    let accepting = CallFaultVerdict { accepted: vec![signature], ..checker(&lost) };
    assert_eq!(verdict(&accepting, &lost, &runs).validity, Unknown);
}

#[test]
fn an_injected_error_is_allowed_only_after_its_own_fault() {
    let failed = |type_name: &str, message: &str| {
        let error =
            TestError { types: vec![type_name.into()], message: message.into(), ..TestError::default() };
        let mut runs = recovers(Other);
        runs[0].tests.failures = vec![Failure { chain: vec![error], ..Failure::default() }];
        runs
    };
    let deadlock = failed("DatabaseError", "deadlock detected");
    expect(&hit(Action::Conflict), &deadlock, Valid, None);
    expect(&hit(Action::LoseReply), &deadlock, Unknown, None);
    expect(
        &hit(Action::Conflict),
        &failed("TypeError", "deadlock detected"),
        Invalid,
        Some("programming-error"),
    );
    expect(&hit(Action::Http429), &failed("HTTPError", "HTTP Error 429"), Valid, None);
    expect(&hit(Action::Http429), &failed("AssertionError", "assert 429 == 200"), Unknown, None);
    expect(
        &hit(Action::Http429),
        &failed("AssertionError", "0 orders at shop.py:429"),
        Invalid,
        Some("assertion"),
    );
}
