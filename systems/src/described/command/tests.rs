use super::*;
use crate::described::LocalHost;
use std::time::Duration;

/// A value that breaks out of every kind of quoting if it is pasted into a script.
const AWKWARD: &str = "a  b'c\"d$(echo e)`echo f`\\g*;{node}\nEOF";
const LONG: Duration = Duration::from_secs(600);

fn parse(text: &str) -> Result<Template, TemplateError> {
    Template::parse(text, &["client"])
}

fn shell(script: &str) -> UserCommand {
    UserCommand::Shell(script.into())
}

fn resolve(command: &UserCommand) -> Invocation {
    command.check(&["to", "delta"], parse).unwrap();
    let node = |index: usize| NodeVariables {
        ip: format!("10.0.0.{index}"),
        dir: AWKWARD.into(),
        ports: [("client".to_owned(), 2379)].into(),
        ..NodeVariables::of(&format!("n{index}"), index)
    };
    let nodes: Vec<NodeVariables> = (1..=3).map(node).collect();
    let fill = |text: &str, nodes: &[NodeVariables]| parse(text).unwrap().fill(1, nodes);
    command.resolve(&nodes, &[("to", AWKWARD), ("delta", "-5")], fill).unwrap()
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

fn run(invocation: &Invocation, limit: Duration) -> Result<String, String> {
    block_on(invocation.run(&LocalHost, Path::new("/"), limit)).map_err(|why| why.to_string())
}

fn output(script: &str) -> String {
    run(&resolve(&shell(script)), LONG).unwrap()
}

#[test]
fn a_value_arrives_unchanged_in_every_quoting_context() {
    for script in [
        r"printf %s \<{}\>",
        r#"printf %s "<{}>""#,
        "printf %s '<{}>'",
        r#"printf %s "$(printf %s '<'{}">")""#,
        r#"printf %s "$( (true); printf %s '<{}')>""#,
        "# it's a comment\nprintf %s \"`echo '<'`\"\\{}'>'",
        "cat <<EOF\n<{}>\nEOF",
        "cat >/dev/null <<'A'; cat <<-B\nit's\nA\n\t<{}$(printf %s '>')\n\tB",
        "cat >/dev/null <<A\nit's\nA\nprintf %s \"${UNSET:-<{}>}\"",
    ] {
        for placeholder in ["{dir}", "{to}"] {
            let printed = output(&script.replace("{}", placeholder));
            assert_eq!(printed.trim_end(), format!("<{AWKWARD}>"), "{script}");
        }
    }
    let argv = UserCommand::Argv(["printf", "%s", "{to}|{dir}"].map(str::to_owned).to_vec());
    assert_eq!(run(&resolve(&argv), LONG), Ok(format!("{AWKWARD}|{AWKWARD}")));
}

#[test]
fn placeholders_read_as_text() {
    assert_eq!(output("echo --endpoints=http://{ip}:{port.client}"), "--endpoints=http://10.0.0.2:2379\n");
    assert_eq!(output(r#"echo '{"name": "{node}"}'"#), "{\"name\": \"n2\"}\n");
    assert_eq!(output("printf '[%s]' {others( ):{node}} \"{others( ):{node}}\""), "[n1][n3][n1 n3]");
    assert_eq!(output("to=x; echo ${to} $(( ({index} << 1) - {delta} ))"), "x 9\n");
}

#[test]
fn mistakes_are_found_before_a_trial() {
    for (script, words) in [
        (" ", "is empty"),
        ("echo {too}", "also accepts {to}"),
        ("echo {port.peer}", "no such port"),
        ("echo `echo {node}`", "use $(…)"),
        ("cat <<'EOF'\n{to}\nEOF", "write <<EOF"),
        ("echo $(( {dir} ))", "must be a number"),
        ("echo it's {node}", "unclosed quote"),
        ("echo \0", "NUL"),
    ] {
        let error = shell(script).check(&["to"], parse).unwrap_err();
        assert!(error.contains(words), "{script}: {error}");
    }
    assert!(UserCommand::Argv(Vec::new()).check(&[], parse).is_err());
}

#[test]
fn an_error_has_the_status_and_the_end_of_the_output() {
    let failed = |script| run(&resolve(&shell(script)), LONG).unwrap_err();
    assert_eq!(failed(r"echo out; printf '\033[2J' >&2; exit 3"), r"exit status: 3: out\n\u{1b}[2J");
    let long = failed("yes | head -c 5000000; echo last; false");
    assert!(long.len() < 2_000 && long.ends_with("last"), "{long}");
    let hung = run(&resolve(&shell("sleep 600 & sleep 600")), Duration::from_millis(50)).unwrap_err();
    assert!(hung.contains("timed out"), "{hung}");
}

#[test]
fn a_secret_is_neither_stored_nor_shown() {
    let mut invocation = resolve(&shell("echo \"$TOKEN\"; false"));
    invocation.env.insert("TOKEN".into(), Secret::Env { env: "PATH".into() });
    assert!(!serde_json::to_string(&invocation).unwrap().contains(&std::env::var("PATH").unwrap()));
    assert_eq!(run(&invocation, LONG), Err("exit status: 1: [secret]".into()));
    invocation.env.insert("TOKEN".into(), Secret::Env { env: "ELENCHUS_NO_SUCH".into() });
    assert_eq!(run(&invocation, LONG), Err("the environment variable ELENCHUS_NO_SUCH is not set".into()));
}

#[test]
#[cfg(target_os = "linux")]
fn variables_are_in_the_arguments_of_no_process() {
    let mut invocation = resolve(&shell("cat /proc/$$/cmdline /proc/$PPID/cmdline; echo \"<$TOKEN>\""));
    invocation.env.insert("TOKEN".into(), Secret::Plain("open-sesame".into()));
    let printed = run(&invocation, LONG).unwrap();
    assert!(printed.ends_with("<open-sesame>\n") && printed.matches("sesame").count() == 1, "{printed}");
}

#[test]
fn an_abandoned_command_ends_with_its_children() {
    let directory = tempfile::tempdir().unwrap();
    let invocation = resolve(&shell("sleep 600 & echo $! >new; mv new pid; wait"));
    let pause = || tokio::time::sleep(Duration::from_millis(10));
    block_on(async {
        let started = async {
            loop {
                match std::fs::read_to_string(directory.path().join("pid")) {
                    Ok(pid) => break pid,
                    Err(_) => pause().await,
                }
            }
        };
        let pid = tokio::select! {
            ended = invocation.run(&LocalHost, directory.path(), LONG) => panic!("{ended:?}"),
            pid = started => pid,
        };
        let stat = format!("/proc/{}/stat", pid.trim());
        let ended = async {
            while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z")) {
                pause().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), ended).await.expect("the child was killed");
    });
}
