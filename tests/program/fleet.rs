//! The scripts of `examples/fleet`, on a real Kubernetes and a real Slurm.

use crate::campaign::wait_until;
use crate::common::kubernetes::{Kubernetes, succeed};
use crate::common::live::{is_root, turn};
use crate::common::{Store, expect_code, in_path, is_here, program, skip, text};
use serde_json::Value;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
const SLURM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slurm.sh");
const IMAGE: &str = "localhost/elenchus:1";

/// Some of its trials are invalid, and some are not.
const WITH_BUG: &str =
    "campaign --sim --bug stale-read --seed 1 --count 32 --time-limit 15s --nemesis-interval 2s --rate 100";
/// No valid name, so the shards quote it. Kubernetes, YAML and the shell would each change it.
const NAME: &str = r#"it's "a": $(HOME) $$ `id` \n #1 & @NAME@"#;
const LIVE: &str = r#"system = "etcd"
nodes = 1
seed = 7
rate = 50
time-limit = "6s"
nemesis = "none"
"#;

/// A command that finds the program under test as `elenchus`, and runs in the directory of `work`.
pub fn with_program(mut command: Command, work: &Store) -> Command {
    let directory = Path::new(program()).parent().expect("a directory");
    let own_path = command.get_envs().find_map(|(name, value)| value.filter(|_| name == "PATH"));
    let rest = own_path.map(OsStr::to_owned).or_else(|| std::env::var_os("PATH")).expect("a PATH");
    let path = format!("{}:{}", directory.display(), rest.display());
    command.env("PATH", path).current_dir(&work.0);
    command
}

/// The complete lines of all results in a store, without the first of each file. `shard` selects directories.
fn rows(store: &Path, shard: &str) -> Vec<Value> {
    let mut rows = Vec::new();
    for run in children(store).iter().flat_map(|name| children(name)) {
        if run.to_string_lossy().ends_with(shard) {
            let lines = fs::read_to_string(run.join("results.jsonl")).unwrap_or_default();
            rows.extend(lines.lines().skip(1).filter_map(|line| serde_json::from_str::<Value>(line).ok()));
        }
    }
    rows
}

fn children(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// These keys of each trial that `--json` printed.
fn verdicts(printed: &str, keys: &[&str]) -> Vec<Vec<Value>> {
    let mut rows: Vec<Value> = printed.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    rows.sort_by_key(|row| row["trial"].as_u64());
    rows.iter().map(|row| keys.iter().map(|&key| row[key].clone()).collect()).collect()
}

trait Engine {
    /// The script with the options that it always needs here.
    fn script(&self) -> Command;
    /// The store of the running fleet whose output directory is `out`.
    fn store(&self, out: &Path) -> Option<PathBuf>;
    /// Evicts or requeues the second shard.
    fn disrupt(&self);
    /// Ends the running fleet, or a part of it, for good.
    fn cancel(&self);
}

/// A run of four shards.
struct Fleet<'a> {
    engine: &'a dyn Engine,
    child: Child,
    out: PathBuf,
}

impl<'a> Fleet<'a> {
    fn start(engine: &'a dyn Engine, work: &Store, out: &str, command: &[&str]) -> Fleet<'a> {
        let mut script = with_program(engine.script(), work);
        script.args(["--shards", "4", "--out", out, "--"]).args(command);
        let child = script.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the script starts");
        Fleet { engine, child, out: work.0.join(out) }
    }

    /// Waits until the second shard has a result.
    fn wait_for_result(mut self) -> Fleet<'a> {
        let has_result =
            || self.engine.store(&self.out).is_some_and(|store| !rows(&store, "-2of4").is_empty());
        wait_until("a result of shard 2", || has_result() || matches!(self.child.try_wait(), Ok(Some(_))));
        assert!(has_result(), "the script has ended: {:?}", self.child.wait_with_output());
        self
    }

    #[track_caller]
    fn end(self, code: i32) -> (Output, String) {
        let output = self.child.wait_with_output().expect("the script ends");
        expect_code(&output, code);
        let logs = children(&self.out.join("logs"));
        (output, logs.iter().map(|log| fs::read_to_string(log).expect("a log")).collect())
    }
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

/// Runs a campaign with one shard disrupted, and compares these keys of its trials with those of one run.
#[track_caller]
fn equals_one_run(engine: &dyn Engine, work: &Store, out: &str, command: &[&str], code: i32, keys: &[&str]) {
    let command = [command, &["--json"]].concat();
    let fleet = Fleet::start(engine, work, out, &[&command[..], &["--jobs", "1"]].concat()).wait_for_result();
    engine.disrupt();
    let (merged, logs) = fleet.end(code);
    let mut whole = with_program(Command::new(program()), work);
    let whole = whole.args(command).args(["--jobs", "4"]).output().expect("the program starts");
    expect_code(&whole, code);
    let expected = verdicts(&text(&whole.stdout), keys);
    assert_eq!(verdicts(&text(&merged.stdout), keys), expected);
    let share = expected.len() / 4;
    let has_resumed = (1..share).any(|done| logs.contains(&format!("{share} trials, {done} already done")));
    assert!(has_resumed, "no shard was disrupted before its end: {logs}");
    assert!(work.0.join(out).join("index.html").is_file());
}

fn runs_fleets(engine: &dyn Engine, work: &Store) {
    let keys = ["trial", "workload", "nemesis", "seed", "end", "found", "operations", "ok", "new-states"];
    let command = [words(WITH_BUG), vec!["--junit", "junit.xml"]].concat();
    equals_one_run(engine, work, "bug", &command, 1, &keys);
    let found = rows(&work.0.join("bug/store"), "");
    assert!(["valid", "invalid"].iter().all(|end| found.iter().any(|row| row["end"] == *end)), "{found:?}");

    fs::write(work.0.join("my campaign.toml"), LIVE).expect("a writable directory");
    let command = ["campaign", "my campaign.toml", "--count", "8"];
    equals_one_run(engine, work, "live one", &command, 0, &keys[..6]);

    // The complete results of the same campaign must not stand in for those of a lost shard.
    let fleet = Fleet::start(engine, work, "lost", &[&command[..], &["--fail-on", "never"]].concat())
        .wait_for_result();
    engine.cancel();
    assert!(text(&fleet.end(2).0.stderr).contains("trials are missing"));

    let hunt = "hunt --system memory --rate 500 --time-limit 500ms --budget 1s --jobs 1 --workload write-skew \
        --transaction-isolation snapshot-isolation --summary summary.md";
    Fleet::start(engine, work, "hunt", &words(hunt)).end(1);
    assert!(fs::read_to_string(work.0.join("summary.md")).expect("a summary").contains("G2-item"));
    assert!((1..=4).all(|shard| !rows(&work.0.join("hunt/store"), &format!("-{shard}of4")).is_empty()));

    let (output, _) = Fleet::start(engine, work, "wrong", &["campaign", "--name", NAME]).end(254);
    assert!(text(&output.stderr).contains(NAME), "{}", text(&output.stderr));
}

/// A cluster with the user's own claim, `mine`.
struct Pods {
    cluster: Kubernetes,
    volume: PathBuf,
    manifest: PathBuf,
}

impl Pods {
    /// Adds a volume in this storage class, and returns its directory.
    fn volume(cluster: &Kubernetes, class: &str) -> PathBuf {
        let path = cluster.directory().join(class);
        fs::create_dir(&path).expect("a writable directory");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).expect("our own directory");
        let volume = format!(
            "{{ apiVersion: v1, kind: PersistentVolume, metadata: {{ name: {class} }}, spec: {{ \
             storageClassName: {class}, accessModes: [ReadWriteMany], capacity: {{ storage: 10Gi }}, \
             hostPath: {{ path: {path:?} }} }} }}"
        );
        cluster.kubectl_with(&["create", "-f", "-"], &format!("---\n{volume}"));
        path
    }

    /// Adds the context `user`, which has only the documented permissions in these namespaces.
    fn add_user(cluster: &Kubernetes, namespaces: &[&str]) {
        let kubectl = |text: &str| cluster.kubectl(&words(text));
        kubectl("create serviceaccount user");
        for namespace in namespaces {
            cluster.kubectl(&["create", "-n", namespace, "-f", &format!("{EXAMPLES}/fleet/role.yaml")]);
            kubectl(&format!(
                "create -n {namespace} rolebinding user --role elenchus-fleet --serviceaccount default:user"
            ));
        }
        kubectl(&format!("config set-credentials user --token {}", kubectl("create token user")));
        kubectl("config set-context user --cluster test --user user");
    }

    fn script_in(&self, namespace: &str) -> Command {
        let mut script = self.cluster.exec(format!("{EXAMPLES}/fleet/kubernetes.sh"));
        script.args(["--context", "user", "--namespace", namespace, "--image", IMAGE]);
        script.args(["--cpus", "400m", "--memory", "200M"]);
        script
    }

    fn get(&self, words: &str) -> String {
        self.cluster.kubectl(&[self::words("get --output name"), self::words(words)].concat())
    }
}

impl Engine for Pods {
    fn script(&self) -> Command {
        let mut script = self.script_in("fleet");
        script.args(["--claim", "mine", "--manifest"]).arg(&self.manifest);
        script
    }

    fn store(&self, out: &Path) -> Option<PathBuf> {
        let script = fs::read_to_string(out.join("shard.sh")).ok()?;
        let name = script.split_once("/results/")?.1.split_once('/')?.0;
        Some(self.volume.join(name).join("store"))
    }

    fn disrupt(&self) {
        let pod = self.get("pods -n fleet -l batch.kubernetes.io/job-completion-index=1");
        let pod = pod.trim().trim_start_matches("pod/");
        let path = format!("/api/v1/namespaces/fleet/pods/{pod}/eviction");
        let eviction =
            serde_json::json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": pod } });
        self.cluster.kubectl_with(&["create", "--raw", &path, "-f", "-"], &eviction.to_string());
    }

    fn cancel(&self) {
        self.cluster.kubectl(&[
            "delete",
            "-n",
            "fleet",
            "--cascade=foreground",
            self.get("jobs -n fleet").trim(),
        ]);
    }
}

#[test]
#[ignore = "starts Kubernetes, and takes minutes"]
fn full_only_a_fleet_on_kubernetes_equals_one_run_despite_an_eviction() {
    let Some(cluster) = Kubernetes::up() else { return };
    let work = Store::new("fleet-kubernetes");
    cluster.image(IMAGE, &["elenchus", "etcd", "etcdctl"]);
    let volume = Pods::volume(&cluster, "mine");
    fs::write(volume.join("notes"), "the user's").expect("a writable directory");
    let objects = "---
{ apiVersion: v1, kind: Namespace, metadata: { name: fleet } }
---
{ apiVersion: v1, kind: Namespace, metadata: { name: strict, labels: { pod-security.kubernetes.io/enforce: restricted } } }
---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: mine, namespace: fleet },
  spec: { storageClassName: mine, accessModes: [ReadWriteMany], resources: { requests: { storage: 1Gi } } } }";
    cluster.kubectl_with(&["create", "-f", "-"], objects);
    Pods::add_user(&cluster, &["fleet", "strict"]);
    // Without retries, an eviction that counted as a failure would lose its shard.
    let template = fs::read_to_string(format!("{EXAMPLES}/fleet/kubernetes.yaml")).expect("the template");
    let (before, after) = template.split_once("backoffLimitPerIndex: 2").expect("a number of retries");
    let manifest = work.0.join("manifest.yaml");
    fs::write(&manifest, format!("{before}backoffLimitPerIndex: 0{after}")).expect("a writable directory");
    let pods = Pods { cluster, volume, manifest };

    runs_fleets(&pods, &work);
    assert_eq!(pods.get("jobs,pods,pvc -n fleet"), "persistentvolumeclaim/mine\n");
    assert_eq!(children(&pods.volume).len(), 6, "the user's file, and the results of five runs");
    assert_eq!(pods.volume.join("notes").metadata().expect("the user's file").gid(), 0);

    // Pod Security admits only simulated trials here. A claim that the script created goes away in every case.
    let simulated = "campaign --sim --count 2 --time-limit 5s --nemesis none";
    for (class, command, lost_inputs, code, part) in [
        ("refused", "campaign --system etcd", 0, 255, "violates PodSecurity"),
        ("lost", simulated, 3, 255, "cannot upload shard.sh"),
        ("admitted", simulated, 1, 0, "2 of 2 trials"),
    ] {
        Pods::volume(&pods.cluster, class);
        pods.cluster.lose_inputs(lost_inputs);
        let mut script = with_program(pods.script_in("strict"), &work);
        let output =
            script.args(["--storage-class", class, "--shards", "2", "--"]).args(words(command)).output();
        let output = output.expect("the script starts");
        expect_code(&output, code);
        assert!((text(&output.stdout) + &text(&output.stderr)).contains(part), "{output:?}");
        assert_eq!(pods.get("jobs,pods,pvc -n strict"), "");
    }
}

/// A running Slurm. It is stopped and deleted when this is dropped.
struct Slurm(String);

impl Slurm {
    fn up() -> Option<Slurm> {
        if !is_root() || ["sbatch", "munge", "tini", "ip"].iter().any(|program| in_path(program).is_none()) {
            skip("slurm", "Slurm needs root, and the packages slurm-wlm, munge, tini and iproute2");
            return None;
        }
        Some(Slurm(succeed(Command::new(SLURM).arg("up")).trim_end().into()))
    }

    fn exec(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(SLURM);
        command.args(["exec", &self.0]).arg(program);
        command
    }

    fn second_task(&self) -> String {
        let jobs = succeed(self.exec("squeue").args(["--noheader", "--format=%F"]));
        format!("{}_2", jobs.lines().next().expect("a job"))
    }
}

impl Drop for Slurm {
    fn drop(&mut self) {
        let is_down =
            Command::new(SLURM).args(["down", &self.0]).status().is_ok_and(|status| status.success());
        assert!(is_down || std::thread::panicking(), "cannot stop {}", self.0);
    }
}

impl Engine for Slurm {
    fn script(&self) -> Command {
        let mut script = self.exec(format!("{EXAMPLES}/fleet/slurm.sh"));
        script.arg("--partition=test");
        script
    }

    fn store(&self, out: &Path) -> Option<PathBuf> {
        Some(out.join("store"))
    }

    fn disrupt(&self) {
        succeed(self.exec("scontrol").args(["requeue", &self.second_task()]));
    }

    fn cancel(&self) {
        succeed(self.exec("scancel").arg(self.second_task()));
    }
}

#[test]
#[ignore = "starts Slurm, and takes minutes"]
fn full_only_a_fleet_on_slurm_equals_one_run_despite_a_requeue() {
    let Some(slurm) = is_here("etcd").then(Slurm::up).flatten() else { return };
    let (_turn, work) = (turn(), Store::new("fleet-slurm"));
    runs_fleets(&slurm, &work);
    let log = fs::read_to_string(work.0.join("live one/logs/shard-2.log")).expect("a log");
    assert_eq!(log.matches(" at a time; ").count(), 2, "a requeue keeps the log: {log}");
}

#[test]
fn what_a_fleet_would_ignore_or_guess_is_refused_before_anything_starts() {
    let work = Store::new("fleet-refused");
    fs::create_dir(work.0.join("old")).expect("a writable directory");
    let pods = "kubernetes.sh --context none --namespace none --image none --shards 2";
    for (command, part) in [
        ("kubernetes.sh --namespace none --image none --shards 2 -- campaign", "give --context"),
        ("kubernetes.sh --context none --image none --shards 2 -- campaign", "give --context"),
        (&format!("{pods} --claim a --size 1Gi -- campaign"), "not for --claim"),
        (&format!("{pods} --claim a|b -- campaign"), "not a valid name"),
        (&format!("{pods} -- campaign {EXAMPLES}/lock.toml"), "give a relative path"),
        (&format!("{pods} --upload missing -- campaign"), "does not exist"),
        (&format!("{pods} --out old -- campaign"), "a new directory"),
        ("slurm.sh", "usage"),
        ("slurm.sh --shards 0 -- campaign", "at least 1"),
        ("slurm.sh --shards 2 -- test", "campaign or hunt"),
        ("slurm.sh --shards 2 --array=1-3 -- campaign", "--array"),
        ("slurm.sh --shards 2 -- campaign --store old", "--out"),
        ("slurm.sh --shards 2 -- campaign --shard=1/2", "--shards"),
        ("slurm.sh --shards 2 -- campaign --hosts a,b", "disturb each other"),
        ("slurm.sh --shards 2 -- campaign --fail-on nothing", "nothing"),
    ] {
        let words = words(command);
        let mut script = with_program(Command::new(format!("{EXAMPLES}/fleet/{}", words[0])), &work);
        // If a guard fails, the engine's client still finds no cluster.
        script.env("KUBECONFIG", "/dev/null").env("SLURM_CONF", "/dev/null");
        let output = script.args(&words[1..]).output().expect("the script starts");
        expect_code(&output, 254);
        assert!(text(&output.stderr).contains(part), "{command}: {}", text(&output.stderr));
    }
    assert_eq!(children(&work.0), [work.0.join("old")]);
}
