//! The GitHub Action, as far as it can run without GitHub.

use crate::common::{Store, expect_code, is_here, program, text};
use std::process::{Command, Output};

const SOURCE: &str = env!("CARGO_MANIFEST_DIR");

#[test]
fn the_workflows_and_the_steps_of_the_action_pass_actionlint() {
    if !is_here("actionlint") {
        return;
    }
    // actionlint reads only the inputs of an action, so its steps become those of a reusable workflow.
    let action = std::fs::read_to_string(format!("{SOURCE}/action.yml")).unwrap();
    let (head, steps) = action.split_once("runs:\n  using: composite\n").unwrap();
    let inputs = head.split_once("\ninputs:\n").unwrap().1.split_once("\noutputs:").unwrap().0;
    let inputs = inputs.lines().filter_map(|line| line.strip_prefix("  ").filter(|it| !it.starts_with(' ')));
    let inputs: String = inputs.map(|name| format!("      {name} {{ type: string }}\n")).collect();
    let steps: String = steps.lines().map(|line| format!("  {line}\n")).collect();
    let workflow = format!(
        "on:\n  workflow_call:\n    inputs:\n{inputs}jobs:\n  it:\n    runs-on: ubuntu-24.04\n{steps}"
    );
    let store = Store::new("action-lint");
    for (workflow, code) in [(workflow.replace("inputs.args", "inputs.arguments"), 1), (workflow, 0)] {
        std::fs::write(store.0.join("action.yml"), workflow).unwrap();
        let mut lint = Command::new("actionlint");
        let workflows = std::fs::read_dir(format!("{SOURCE}/.github/workflows")).unwrap();
        lint.args(workflows.map(|entry| entry.unwrap().path()));
        lint.arg(store.0.join("action.yml")).current_dir(SOURCE);
        expect_code(&lint.output().expect("actionlint starts"), code);
    }
}

fn step(runner: &Store, arguments: &[&str]) -> Output {
    let mut command = Command::new(format!("{SOURCE}/packaging/action"));
    command.envs(
        ["GITHUB_OUTPUT", "GITHUB_PATH", "GITHUB_STEP_SUMMARY"].map(|name| (name, runner.0.join(name))),
    );
    command.args(arguments).env("RUNNER_TEMP", &runner.0).current_dir(&runner.0).output().expect("it starts")
}

#[test]
fn the_action_installs_an_archive_and_fails_on_a_violation() {
    if !is_here("bash") || !is_here("shasum") || !is_here("python3") {
        return;
    }
    let runner = Store::new("action");
    let read = |name: &str| std::fs::read_to_string(runner.0.join(name)).unwrap();
    let pack = "mkdir -p it/bin && ln -s \"$0\" it/bin/elenchus && tar -czf elenchus-1.tar.gz it &&
        shasum -a 256 elenchus-1.tar.gz > elenchus-1.sha256 &&
        cp elenchus-1.tar.gz elenchus-2.tar.gz && echo '0  elenchus-2.tar.gz' > elenchus-2.sha256";
    expect_code(
        &Command::new("sh").args(["-c", pack, program()]).current_dir(&runner.0).output().unwrap(),
        0,
    );
    let damaged = step(&runner, &["install", "elenchus-2.tar.gz"]);
    assert!(!damaged.status.success() && text(&damaged.stdout).contains("does not match its checksum"));
    expect_code(&step(&runner, &["install", "elenchus-1.tar.gz"]), 0);
    assert!(read("GITHUB_PATH").ends_with("/elenchus/bin\n"));

    let args = "--sim --count 1 --seed 1 \\\n  --store kept\n--time-limit 10s --junit '$(echo a) b.xml'";
    expect_code(&step(&runner, &["run", "campaign", args]), 0);
    assert!(read("$(echo a) b.xml").contains("<testcase"));
    expect_code(&step(&runner, &["run", "campaign", &format!("{args} --bug follower-read")]), 1);
    let outputs = read("GITHUB_OUTPUT");
    let outputs: Vec<_> = outputs.lines().filter(|line| !line.starts_with("id=")).collect();
    assert_eq!(outputs, ["store=kept", "exit-code=0", "store=kept", "exit-code=1"]);
    assert!(read("GITHUB_STEP_SUMMARY").contains("### Invalid"));
    expect_code(&step(&runner, &["run", "campaign", "--sim 'open"]), 254);

    // A stand-in that prints its arguments shows where the summary's flag goes.
    let installed = runner.0.join("elenchus/bin/elenchus");
    std::fs::remove_file(&installed).unwrap();
    std::os::unix::fs::symlink("/bin/echo", &installed).unwrap();
    let called = text(&step(&runner, &["run", "hunt", "--system redis -- pytest --store x"]).stdout);
    assert!(called.starts_with("hunt --summary ") && called.ends_with(" -- pytest --store x\n"), "{called}");
    assert!(!read("GITHUB_OUTPUT").contains("store=x"));
    expect_code(&step(&runner, &["run", "list", ""]), 254);
}

#[test]
fn the_action_builds_with_the_rust_that_the_sources_need() {
    if !is_here("bash") {
        return;
    }
    let runner = Store::new("action-build");
    let script = r#"rustup() { echo "rustup $*"; }
        cargo() { echo "cargo $1 with $RUSTUP_TOOLCHAIN"; mkdir -p "$RUNNER_TEMP/elenchus/bin"; ln -s /bin/true "$_/elenchus"; }
        export -f rustup cargo
        RUNNER_TEMP=$PWD GITHUB_PATH=$PWD/path "$0/packaging/action" install"#;
    let output = Command::new("bash").args(["-c", script, SOURCE]).current_dir(&runner.0).output().unwrap();
    expect_code(&output, 0);
    let said = text(&output.stdout);
    let version = env!("CARGO_PKG_RUST_VERSION");
    assert!(said.starts_with(&format!("rustup toolchain install {version} ")), "{said}");
    assert!(said.contains(&format!("cargo install with {version}\n")), "{said}");
}

#[test]
fn the_artifact_has_the_reports_but_no_password_and_no_data() {
    if !is_here("bash") || !is_here("python3") || !is_here("redis-server") {
        return;
    }
    let _turn = crate::common::live::turn();
    let runner = Store::new("action-pack");
    let campaign = "name = 'data'\nsystem = 'redis'\nnemesis = 'none'\ntime-limit = '500ms'\n\
                    cluster.env.DB_PASSWORD = 'Plain-text-7431'\n\
                    [[checker]]\nname = 'mine'\ncommand = ['sh', '-c', 'echo \"$0\"', '{\"verdict\":\"invalid\",\"reason\":\"no\"}']";
    let write = |name: &str, text: &str| std::fs::write(runner.0.join(name), text).unwrap();
    write("c.toml", campaign);
    let (code, said) = runner.run("campaign c.toml --count 1 --seed 1");
    assert_eq!(code, Some(1), "{said}");
    // The logs of a killed trial still have their secrets.
    std::fs::create_dir_all(runner.0.join("store/data/killed/logs")).unwrap();
    write("store/data/killed/plan.json", "{}");
    write("store/data/killed/logs/output.log", "Plain-text-7431");

    expect_code(&step(&runner, &["pack", "store"]), 0);
    let output = std::fs::read_to_string(runner.0.join("GITHUB_OUTPUT")).unwrap();
    let artifact = std::path::Path::new(output.trim().strip_prefix("path=").unwrap());
    let search = |directory: &std::path::Path| {
        text(&Command::new("grep").args(["-rl", "Plain-text-7431"]).arg(directory).output().unwrap().stdout)
    };
    assert!(search(&runner.0.join("store")).contains("plan.json"));
    assert_eq!(search(artifact), "");
    let trial = "data/campaign-1/00000-register-1";
    assert!(runner.0.join("store").join(trial).join("data").exists());
    let has = ["report/index.html", "history.jsonl", "logs", "data"]
        .map(|it| artifact.join(trial).join(it).exists());
    assert_eq!(has, [true, true, true, false]);
    let (code, said) = runner.run(&format!("merge {}", artifact.display()));
    assert!(code == Some(1) && said.contains("1 of 1"), "{said}");
}
