//! The faults and checks that need a node's data or a new container, with the service of `examples/go-service`.

use super::{Campaign, Images, assert_hits, docker, image, schedule};
use crate::common::is_here;
use crate::common::live::turn;
use crate::common::parallel::all_at_once;
use crate::common::verdicts::Verdicts;
use std::fs;
use std::process::Command;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/go-service");

/// The images of the service's two releases.
struct Releases {
    old: String,
    new: String,
    _engine: Images,
}

impl Releases {
    /// `None` without an engine or Go.
    fn make(test: &str) -> Option<Releases> {
        let engine = Images::make()?;
        (is_here("go") && is_here("curl")).then_some(())?;
        let name = image(test).replace(':', "-");
        let made = Command::new(format!("{EXAMPLE}/images.sh")).arg(&name).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        Some(Releases { old: format!("{name}:1"), new: format!("{name}:2"), _engine: engine })
    }

    /// The example's campaign for local nodes, in the old image.
    fn in_image(&self, faults: &[(u32, u32, &str)]) -> Case {
        Case::new("campaign.toml", faults, format!("--image {}", self.old))
    }

    /// The example's compose file, with the old image.
    fn in_compose_file(&self, faults: &[(u32, u32, &str)]) -> Case {
        let case = Case::new("compose.toml", faults, format!("--set cluster.compose.env.IMAGE={}", self.old));
        fs::copy(format!("{EXAMPLE}/compose.yaml"), case.campaign.0.0.join("compose.yaml")).unwrap();
        case
    }
}

impl Drop for Releases {
    fn drop(&mut self) {
        docker(&["rmi", &self.old, &self.new]);
    }
}

/// One trial with scheduled faults.
struct Case {
    campaign: Campaign,
    flags: String,
}

impl Case {
    fn new(file: &str, faults: &[(u32, u32, &str)], flags: String) -> Case {
        let text = fs::read_to_string(format!("{EXAMPLE}/{file}")).unwrap();
        let end = faults.iter().map(|(at, lasts, _)| at + lasts).max().unwrap_or_default();
        let flags = format!("{flags} --nemesis none --time-limit {}s --set ok-min=1%", end + 4);
        Case { campaign: Campaign::new(&format!("{text}\n{}", schedule(faults))), flags }
    }

    fn edit(self, file: &str, old: &str, new: &str) -> Case {
        let path = self.campaign.0.0.join(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(old), "{old}");
        fs::write(path, text.replace(old, new)).unwrap();
        self
    }

    fn run(&self, flags: &str) -> (Option<i32>, String) {
        let _turn = turn();
        self.campaign.0.run(format!("test campaign.toml --store . {} {flags}", self.flags).trim())
    }

    /// Runs the trial, and checks its exit code and that nothing is left.
    #[track_caller]
    fn expect(&self, flags: &str, code: i32) -> Verdicts {
        let (ended, said) = self.run(flags);
        assert_eq!(ended, Some(code), "{said}");
        assert_eq!(self.campaign.objects(), "");
        Verdicts::of(&self.campaign.trial())
    }

    #[track_caller]
    fn expect_refusal(&self, flags: &str, words: &str) {
        let (ended, said) = self.run(flags);
        assert!(ended == Some(254) && said.contains(words), "{said}");
        assert!(self.campaign.0.current().is_none(), "{said}");
    }
}

/// Every start of a node adds a line to a file, and then runs `sync`. The check expects the lines of three starts.
fn counting_starts(releases: &Releases, sync: &str) -> Case {
    let script = format!("echo >> data/starts; {sync}; exec \"$@\"");
    let check = "'n=0; while read -r _; do n=$((n + 1)); done < data/starts; [ $n = 3 ]'";
    // On a busy machine, three containers take several seconds to restart. The power must fail after that.
    releases
        .in_image(&[(1, 1, "kill.nodes = 'all'"), (14, 1, "power = { nodes = 'all', loss = 'unsynced' }")])
        .edit(
            "campaign.toml",
            "\"{campaign}/go-service\",\n",
            &format!("'sh', '-c', '{script}', 'sh', 'go-service',\n"),
        )
        .edit("campaign.toml", r#"["{campaign}/go-service", "--check", "--data={data}"]"#, check)
}

#[test]
#[ignore = "slow: the gate runs it, also on Podman"]
fn gate_only_on_each_engine_a_correct_service_passes_its_faults_and_a_crash_is_seen() {
    let Some(releases) = Releases::make("correct") else { return };
    let passes = |case: Case, flags: &str, kinds: &[&str]| {
        let verdicts = case.expect(flags, 0);
        assert_hits(&case.campaign.trial(), kinds);
        for checker in ["data-check", "assertions", "replicas", "members"] {
            verdicts.expect(checker, "valid");
        }
    };
    // The server is below a script, and runs as another user.
    let in_image = || {
        let wrapped = "user = 'nobody'\ncommand = ['sh', '-c', '\"$@\"; true', 'sh', 'go-service',\n";
        let case = releases.in_image(&[
            // Each round of five seconds draws a process and a few points, which no thread may reach.
            (1, 12, "threads.nodes = 'n1'"),
            (1, 3, "crash-point = { nodes = 'n2', mode = { action = 'power', before = 'sync' } }"),
            (1, 1, "membership.nodes = 'n3'"),
            (12, 1, "stop = { nodes = 'n2', mode = 'rolling' }"),
        ]);
        let case = case.edit("campaign.toml", "command = [\n    \"{campaign}/go-service\",\n", wrapped);
        passes(case, "", &["threads", "crash-point", "membership", "stop"]);
    };
    let in_compose_file = || {
        let hardened = "  read_only: true\n  cap_drop: [ALL]\n  restart: always\n  stop_grace_period";
        let case = releases.in_compose_file(&[
            // These two may talk only once n2 is gone, and an engine can take seconds to end it.
            (1, 5, "partition.cut = 'n1|n3'"),
            (1, 1, "power = { nodes = 'n2', loss = 'unsynced' }"),
            (7, 1, "upgrade = { nodes = 'all', mode = 'at-once' }"),
        ]);
        let case = case.edit("compose.yaml", "  stop_grace_period", hardened);
        passes(case, &format!("--upgrade-to {}", releases.new), &["partition", "power", "upgrade"]);
    };
    let crashes = || {
        releases.in_image(&[]).expect("--variant exit", 1).expect_anomaly("crashes", "node-crashed");
    };
    all_at_once(&[&in_image, &in_compose_file, &crashes]);
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_the_defects_of_a_service_are_found_in_its_containers() {
    let Some(releases) = Releases::make("broken") else { return };
    let fails_its_data_check = || {
        releases.in_image(&[]).expect("--variant bad-checksum", 1).expect("data-check", "invalid");
    };
    let fails_an_assertion = || {
        let verdicts = releases.in_compose_file(&[]).expect("--set cluster.compose.env.DEFECT=assertion", 1);
        verdicts.expect("assertions", "invalid");
    };
    let loses_data_in_an_upgrade = || {
        let case = releases.in_compose_file(&[(1, 1, "upgrade = { nodes = 'all', mode = 'at-once' }")]);
        let flags = format!("--upgrade-to {} --set cluster.compose.env.DEFECT=old-entries", releases.new);
        case.expect(&flags, 1).expect("linearizability", "invalid");
    };
    let outlasts_its_grace_period = || {
        let case = releases.in_compose_file(&[(1, 1, "stop = { nodes = 'n2', mode = 'rolling' }")]);
        let verdicts = case.expect("--set cluster.compose.env.DEFECT=stuck-shutdown", 1);
        verdicts.expect_anomaly("shutdown", "hang");
        case.campaign.await_text("history.jsonl", "still ran after 5s");
    };
    let loses_what_it_has_not_synced = || {
        counting_starts(&releases, "true")
            .expect("--set final-restart=['none']", 1)
            .expect("data-check", "invalid");
    };
    let keeps_what_it_has_synced = || {
        counting_starts(&releases, "sync")
            .expect("--set final-restart=['none']", 0)
            .expect("data-check", "valid");
    };
    all_at_once(&[
        &fails_its_data_check,
        &fails_an_assertion,
        &loses_data_in_an_upgrade,
        &outlasts_its_grace_period,
        &loses_what_it_has_not_synced,
        &keeps_what_it_has_synced,
    ]);

    let power = [(1, 1, "power = { nodes = 'n1', loss = 'unsynced' }")];
    let with_bind_mount = releases.in_compose_file(&power).edit("compose.yaml", "[data1:", "[./mine:");
    with_bind_mount.expect_refusal("", "mine, which outlives the trial");
    releases.in_image(&[]).expect_refusal(&format!("--upgrade-to {}", releases.old), "are the same image");
    releases.in_image(&[]).expect_refusal("--upgrade-to test-elenchus-absent:1", "docker pull");
}

#[test]
#[ignore = "slow: the full suite runs it, also on rootless Podman"]
fn full_only_also_rootless_a_correct_service_passes_and_a_bad_upgrade_fails() {
    let Some(releases) = Releases::make("rootless") else { return };
    let passes = || {
        let case = releases.in_image(&[(1, 3, "partition.cut = 'n1|n3'"), (1, 1, "kill.nodes = 'n2'")]);
        case.expect("", 0).expect("linearizability", "valid");
        assert_hits(&case.campaign.trial(), &["partition", "kill"]);
    };
    let fails = || {
        let case = releases.in_compose_file(&[(1, 1, "upgrade = { nodes = 'all', mode = 'at-once' }")]);
        let flags = format!("--upgrade-to {} --set cluster.compose.env.DEFECT=old-entries", releases.new);
        case.expect(&flags, 1).expect("linearizability", "invalid");
    };
    all_at_once(&[&passes, &fails]);
}
