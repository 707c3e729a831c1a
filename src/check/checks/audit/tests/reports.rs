//! Reports inside wrappers, from handlers and from parents, and the lines that only resemble them.

use super::*;

/// What a sample's program printed, without its exit code.
fn printed(name: &str) -> String {
    let text = sample(&format!("{name}.txt"));
    format!("{}\n", text.trim_end().rsplit_once('\n').unwrap().0)
}

/// The signatures of a node that logs this in the middle of a trial without faults.
fn quietly(text: &str) -> Vec<String> {
    node().runs().logs(text).runs().signatures()
}

fn after_pause(text: &str) -> Vec<String> {
    node().suffers("pause", json!({})).logs(text).runs().signatures()
}

fn go_stack(header: &str, frames: &[(&str, u32)]) -> String {
    let frame = |(function, line): &(&str, u32)| format!("{function}(0x1)\n\t/src/kv/main.go:{line} +0x1d\n");
    format!("{header}\ngoroutine 7 [running]:\n{}", String::from_iter(frames.iter().map(frame)))
}

fn java_stack(header: &str, exception: &str, method: &str) -> String {
    format!(
        "{header}\n{exception}\n\tat kv.{method}(Kv.java:9)\n\tat java.base/java.lang.Thread.run(Thread.java:840)\n"
    )
}

fn traceback(functions: &[&str], exception: &str) -> String {
    let frame = |function: &&str| format!("  File \"/srv/server.py\", line 3, in {function}\n    step()\n");
    format!(
        "Traceback (most recent call last):\n{}{exception}\n",
        String::from_iter(functions.iter().map(frame))
    )
}

#[test]
fn a_report_has_the_same_signature_in_every_wrapper() {
    let prefixes = [
        "db-1  | ",
        "12:00:N web.1  | ",
        "2027-01-01T12:00:N.5Z stderr F ",
        "2027-01-01T12:00:N.5+0000 host kv[17]: ",
        "Jan  1 12:00:N host kv[17]: ",
        "@4000000065a1b2c3N4d5e6f7 ",
        "[pod/kv-0/kv] ",
        "2027-01-01 12:00:N,123 ERROR [main] kv.stderr - ",
    ];
    for name in ["go-index.1", "go-race.1", "rust-thread.1", "c-assert.1", "java-thread.1", "python-thread.1"]
    {
        let text = printed(name);
        let each = |wrap: &dyn Fn(usize, &str) -> String| {
            String::from_iter(text.lines().enumerate().map(|(number, line)| wrap(number, line) + "\n"))
        };
        let record = json!({ "level": "ERROR", "msg": text }).to_string();
        let mut wrapped = vec![
            format!("{record}\n"),
            format!("db-1 | {record}\n"),
            format!("{}\n", json!({ "log": format!("{record}\n"), "stream": "stderr" })),
            format!("{}\n", json!({ "message": "it failed", "error": { "stack_trace": text } })),
            format!("time=12:00 level=error msg={}\n", json!(text)),
            format!("2027-01-01 12:00:00,123 DEBG 'kv' stderr output:\n{text}"),
            format!("2027/01/01 12:00:00 [ERROR] {}", text.trim_start()),
            each(&|_, line| json!({ "log": format!("{line}\n") }).to_string()),
        ];
        for prefix in prefixes {
            wrapped.push(each(&|number, line| prefix.replace('N', &number.to_string()) + line));
        }
        let expected = quietly(&text);
        assert_eq!(expected.len(), 1, "{name}");
        for text in wrapped {
            assert_eq!(quietly(&text), expected, "{text}");
        }
    }
}

#[test]
fn a_logged_value_is_no_report_in_any_wrapper() {
    let panic = printed("go-panic.1");
    let assertion = printed("c-assert.1").lines().last().unwrap().to_owned();
    for text in [
        json!({ "msg": "stored", "value": panic }).to_string(),
        json!({ "msg": "panic: a stored line" }).to_string(),
        json!({ "log": json!({ "msg": "put", "args": panic }).to_string() }).to_string(),
        format!("level=info msg=stored value={}", json!(panic)),
        format!("12:00:00 INFO put k = {panic}"),
        format!("12:00:00 INFO stored: {assertion}"),
        "INFO put \"worker process 7 exited on signal 11\"".into(),
        "Aborted".into(),
        "[alert] 1#1: worker process 7 exited on signal 9".into(),
        "INFO stopped: kv (terminated by SIGTERM)".into(),
        "worker ended: signal: killed".into(),
        "[ERROR] Worker (pid:7) was sent SIGABRT!".into(),
        format!("Process list:\n{}", traceback(&["tick"], "KeyError: 1")),
        java_stack(
            "WARN Uncaught exception in thread 'a':\nWARN retrying",
            "java.lang.NullPointerException",
            "A.b",
        ),
    ] {
        assert_eq!(quietly(&format!("{text}\n")), [""; 0], "{text}");
    }
}

#[test]
fn reports_with_names_labels_and_prefixes_are_found() {
    let task = format!(
        "Task exception was never retrieved\nfuture: <Task>\n{}",
        traceback(&["work"], "KeyError: 1")
    );
    let bootstrap =
        "last):\n  File \"/lib/python3.11/multiprocessing/process.py\", line 314, in _bootstrap\n";
    for text in [
        format!("ERROR:asyncio:{task}"),
        format!("2027-01-01 12:00:00,1 - asyncio - ERROR - {task}"),
        format!("Process Worker-1:\n{}", traceback(&["work"], "KeyError: 1").replace("last):\n", bootstrap)),
        go_stack("panic: boom\n", &[("main.put", 3)]).replace("]:", "] {route: put}:"),
        "12:00 [1] LOG:  background worker \"launcher\" (PID 9) was terminated by signal 11: Segmentation fault\n".into(),
    ] {
        assert_eq!(quietly(&text).len(), 1, "{text}");
    }
}

#[test]
fn a_handler_of_the_jvm_reports_a_mistake_always_and_other_exceptions_without_faults() {
    for header in [
        "[2027-01-01 12:00:00,1] ERROR Uncaught exception in thread 'io': (org.apache.kafka.common.utils.KafkaThread)",
        "ERROR [Stage-1] 12:00:00,1 JVMStabilityInspector.java:70 - Exception in thread Thread[Stage-1,5,main]",
        "12:00:00.1 [t] WARN o.a.z.ZooKeeperThread - Exception occurred from thread t",
        "12:00:00.1 [t] ERROR o.a.z.ZooKeeperCriticalThread - Severe unrecoverable error, from thread : t",
        "12:00:00.1 [t] ERROR o.a.z.NIOServerCnxnFactory - Thread Thread[t,5,main] died",
    ] {
        let mistake = java_stack(header, "java.lang.AssertionError: null", "Stage.apply");
        let rejected = java_stack(header, "java.util.concurrent.RejectedExecutionException", "Stage.apply");
        assert_eq!(after_pause(&mistake).len(), 1, "{header}");
        assert_eq!([quietly(&rejected).len(), after_pause(&rejected).len()], [1, 0], "{header}");
        let wrapped = format!("{mistake}Caused by: java.io.IOException: No space left on device\n");
        assert_eq!(full_disk().logs(&wrapped).signatures().len(), 0, "{header}");
    }
}

#[test]
fn a_follower_of_zookeeper_may_find_its_socket_cleared_after_a_fault() {
    let header = "ERROR Severe unrecoverable error, from thread : SyncThread:3";
    let text = java_stack(header, "java.lang.NullPointerException", "SendAckRequestProcessor.flush")
        .replace("kv.", "org.apache.zookeeper.server.quorum.");
    assert_eq!([quietly(&text).len(), after_pause(&text).len()], [1, 0]);
}

#[test]
fn an_erlang_process_may_exit_but_not_fail_in_the_runtime() {
    let report = |term: &str, prose: &str| {
        let text = format!(
            "** Generic server <0.83.0> terminating\n** When Server state == {{badarith,1}}\n\
             ** Reason for termination ==\n** {{{term},[{{kv,apply,1,\n     [{{file,\"kv.erl\"}},{{line,9}}]}}]}}\n\n  \
             crasher:\n    initial call: kv:init/1\n    exception {prose}\n      in function  kv:apply/1 (kv.erl, line 9)\n"
        );
        String::from_iter(
            text.lines().map(|line| format!("2027-01-01 12:00:00.1+00:00 [error] <0.83.0> {line}\n")),
        )
    };
    let missing_key = report("{badkey,17}", "error: bad key: 17");
    let failed_call =
        report("{badmatch,{error,closed}}", "error: no match of right hand side value {error,closed}");
    assert_eq!(after_pause(&missing_key).len(), 1);
    assert_eq!([quietly(&failed_call).len(), after_pause(&failed_call).len()], [1, 0]);
    assert_eq!(quietly(&report("timeout", "exit: timeout")).len(), 0);
}

#[test]
fn every_parent_s_note_of_a_segmentation_fault_is_the_same_finding() {
    let expected = node().exits("139").signatures();
    for note in [
        "cut offelenchus: process 12 (kv) was killed by signal 11",
        "./run.sh: line 2:    12 Segmentation fault      (core dumped) \"$@\"",
        "        12 Segmentation fault      | kv",
        "Segmentation fault",
        "2027-01-01 12:00:00,1 WARN exited: kv (terminated by SIGSEGV (core dumped); not expected)",
        "Jan  1 12:00:00 host systemd[1]: kv.service: Main process exited, code=dumped, status=11/SEGV",
        "s6-rc: warning: unable to start service kv: command crashed with signal 11",
        "[2027-01-01 12:00:00 +0000] [1] [ERROR] Worker (pid:12) was sent SIGSEGV!",
        "[2027-01-01 12:00:00 +0000] [1] [WARNING] Worker with pid 12 was terminated due to signal 11",
        "2027/01/01 12:00:00 [alert] 1#1: worker process 12 exited on signal 11 (core dumped)",
        "subprocess.CalledProcessError: Command '['kv']' died with <Signals.SIGSEGV: 11>.",
        "worker 3 ended with exit code -11",
        "2027/01/01 12:00:00 the worker ended: signal: segmentation fault (core dumped)",
        "level=warn msg=restarting err=\"signal: segmentation fault\"",
        "kv-1 exited with code 139",
    ] {
        assert_eq!(quietly(&format!("{note}\n")), expected, "{note}");
    }
}

#[test]
fn an_abort_below_the_main_process_counts_once_and_only_without_a_reason() {
    let note = "elenchus: process 12 (kv) was killed by signal 6\n";
    assert_eq!(quietly(note).len(), 1);
    let twice = format!("Aborted (core dumped)\n{note}").repeat(2);
    assert!(node().logs(&twice).verdict("crashes").why.contains("(2 times"));
    assert_eq!(quietly(&(printed("c-assert.1") + note)), quietly(&printed("c-assert.1")));
    assert_eq!(
        node().logs("bye\n").logs(note).exits("134").signatures(),
        node().logs("bye\n").exits("134").signatures()
    );
    assert_eq!(full_disk().logs(note).signatures().len(), 0);
    assert_eq!(full_disk().logs(&note.replace('6', "11")).signatures().len(), 1);
    for keys in [
        "cluster.stop = ['sh', '-c', 'kill -ABRT $(cat pid)']",
        "cluster.audit.expected-exits = ['signal 6']",
    ] {
        assert_eq!(Story { keys, ..node() }.logs(note).signatures().len(), 0, "{keys}");
    }
}

#[test]
fn a_recovered_panic_is_no_crash_unless_a_handler_of_http_had_it() {
    let deferred = [("main.run.func1", 5), ("panic", 860), ("main.run", 8)];
    let with_debug = [&[("runtime/debug.Stack", 26)], &deferred[..]].concat();
    for frames in [&deferred[..], &with_debug] {
        assert_eq!(quietly(&go_stack("panic: no plug-in", frames)).len(), 0);
        assert_eq!(node().logs(&go_stack("panic: no plug-in", frames)).shuts_down("2").signatures().len(), 0);
        assert_eq!(quietly(&go_stack("http: panic serving 10.0.0.1:1: boom", frames)).len(), 1);
    }
    assert_eq!(quietly(&go_stack("panic: a [recovered]\n\tpanic: b\n", &deferred)).len(), 1);
}

#[test]
fn a_shutdown_is_a_crash_only_with_a_trace() {
    let shutdown = |text: &str, code| node().logs(text).shuts_down(code).signatures().len();
    assert_eq!(["1", "2", "101"].map(|code| shutdown("bye\n", code)), [0; 3]);
    assert_eq!(shutdown(&traceback(&["<module>", "on_stop"], "KeyError: 1"), "1"), 1);
    assert_eq!(shutdown(&traceback(&["on_stop"], "FileNotFoundError: pid"), "1"), 0);
    assert_eq!(shutdown(&traceback(&["<module>"], "KeyboardInterrupt"), "1"), 0);
    assert_eq!(shutdown(&printed("go-index.1"), "2"), 1);
}

#[test]
fn a_network_error_needs_a_connection_and_something_that_ended_it() {
    let python =
        |function, error| format!("Exception in thread T:\n{}", traceback(&["run", function], error));
    let java = |method| java_stack("Exception in thread \"t\" java.io.EOFException", "", method);
    let unparsed = "json.decoder.JSONDecodeError: Expecting value";
    // The number of findings without faults, and after one.
    for (text, expected) in [
        (python("load_snapshot", unparsed), [1, 1]),
        (java("Store.replayLog"), [1, 1]),
        (python("replicate", "ConnectionRefusedError: [Errno 111]"), [1, 0]),
        (python("replicate", "ConnectionResetError: [Errno 104]"), [1, 0]),
        (python("receive_snapshot", unparsed), [1, 0]),
        (python("handle", "BrokenPipeError: [Errno 32]"), [0, 0]),
        (python("handle", unparsed), [0, 0]),
        (java("ClientHandler.run"), [0, 0]),
    ] {
        assert_eq!([quietly(&text).len(), after_pause(&text).len()], expected, "{text}");
    }
    let reset = python("work", "ConnectionResetError: [Errno 104]");
    assert_eq!(node().logs(&reset).runs().signatures().len(), 0, "a probe has closed its connection");
    assert_eq!(node().runs().logs(&reset).signatures().len(), 0, "the clients have ended");
}

#[test]
fn two_bugs_in_one_function_differ_only_in_their_last_digits() {
    for (name, line, other) in [
        ("go-index.1", "main.go:15", "main.go:16"),
        ("java-thread.1", "Toy.java:2)", "Toy.java:3)"),
        ("python-thread.1", "line 4,", "line 5,"),
        ("c-address.1", "toy.c:10", "toy.c:11"),
    ] {
        let text = printed(name);
        let found = quietly(&format!("{text}ready\n{}", text.replace(line, other)));
        assert!(
            found.len() == 2 && signature::short(&found[0]) == signature::short(&found[1]),
            "{name}: {found:?}"
        );
    }
}

#[test]
fn tidb_expects_an_exit_by_its_message_and_not_by_its_backtrace() {
    let campaign: toml::Value =
        toml::from_str(include_str!("../../../../../systems/catalogue/tidb/campaign.toml")).unwrap();
    let pattern = campaign["cluster"]["audit"]["expected-exits"][0].as_str().unwrap();
    let pattern = crate::files::logs::Pattern::new(pattern).unwrap();
    let is_expected =
        |rest| pattern.find(&format!("[2027/01/01 12:00:00] [FATAL] [lib.rs:494] {rest}")).is_some();
    assert!(is_expected(r#"["failed to connect to \"pd\""] [backtrace="0: main"]"#));
    assert!(is_expected(r#"["unexpected error"] [error="context deadline exceeded"] [stack="main"]"#));
    assert!(!is_expected(r#"["index out of bounds"] [backtrace="0: poll_timeout\n1: connect"]"#));
}

#[test]
fn a_start_script_that_exits_with_its_python_child_is_one_finding() {
    let traceback = "Traceback (most recent call last):\n  File \"/srv/kv.py\", line 9, in <module>\n    main()\nKeyError: 'a'\n";
    let note = "elenchus: process 12 (python3) exited with code 1\n";
    let [alone, wrapped] = ["", note].map(|note| node().logs(traceback).logs(note).exits("1").signatures());
    assert_eq!(alone.len(), 1);
    assert_eq!(wrapped, alone);
}

#[test]
fn a_report_survives_the_timestamps_of_a_shell_loop_and_of_a_service_wrapper() {
    let python =
        format!("Exception in thread Thread-1 (run):\n{}", traceback(&["run", "apply"], "KeyError: 'a'"));
    let java = java_stack("Exception in thread \"t\" java.lang.NullPointerException", "", "Store.apply");
    let go = go_stack("panic: boom", &[("main.apply", 7)]);
    let wrappers: [fn(&str) -> String; 4] = [
        |line| format!("Mon Jan  4 11:40:28 UTC 2027 {line}\n"),
        |line| format!("Mon 04 Jan 2027 11:40:28 AM CET {line}\n"),
        |line| format!("11:40:28 {}\n", line.trim()),
        |line| format!("INFO   | jvm 1    | 2027/01/04 11:40:28 | {line}\n"),
    ];
    for report in [python, java, go] {
        let short =
            |text: &str| Vec::from_iter(quietly(text).iter().map(|it| signature::short(it).to_owned()));
        assert_eq!(short(&report).len(), 1, "{report}");
        for wrap in wrappers {
            let wrapped = String::from_iter(report.lines().map(wrap));
            assert_eq!(short(&wrapped), short(&report), "{wrapped}");
        }
    }
}

#[test]
fn the_handlers_of_asyncio_and_an_excepthook_report_uncaught_exceptions() {
    let stack = traceback(&["run", "compact"], "KeyError: 'segment'");
    for (header, findings) in [
        ("ERROR:asyncio:Exception in callback compact() at kv.py:63\nhandle: <Handle compact()>", 1),
        ("Fatal error: protocol.data_received() call failed.\nprotocol: <P>\ntransport: <T>", 1),
        ("CRITICAL:root:Uncaught exception", 1),
        ("ERROR:root:Caught exception", 0),
    ] {
        assert_eq!(quietly(&format!("{header}\n{stack}")).len(), findings, "{header}");
    }
}
