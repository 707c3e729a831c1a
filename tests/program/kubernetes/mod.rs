//! Pods on a real Kubernetes. `refusals` needs none.

mod refusals;

use crate::campaign::wait_until;
use crate::common::kubernetes::{Kubernetes, succeed};
use crate::common::verdicts::Verdicts;
use crate::common::{Store, events, is_here, json, program, proofs, text};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/kubernetes");
const PLACE: &str = "context = 'test'\nnamespace = 'db'\nsidecar-image = 'localhost/elenchus:1'";

/// Independent Redis servers that save only when they are asked to stop, each also with a Service. A second container
/// sends a line to each of its clients ten times per second.
const REDIS: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: redis }
spec:
  replicas: 2
  selector: { matchLabels: { app: redis } }
  template:
    metadata: { labels: { app: redis } }
    spec:
      containers:
        - name: redis
          image: localhost/redis:1
          command: [redis-server, --protected-mode, 'no', --dir, /data, --save, '3600 1']
          volumeMounts: [{ name: data, mountPath: /data }]
        - name: ticker
          image: localhost/redis:1
          command: [sh, -c, 'trap exit TERM; nc -ll -p 7000 -e sh -c \"while echo; do sleep 0.1; done\" & wait']
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
---
apiVersion: v1
kind: Service
metadata: { name: first }
spec:
  clusterIP: 10.96.0.21
  selector: { statefulset.kubernetes.io/pod-name: redis-0 }
  ports: [{ port: 7000 }]
";

/// A cluster with the namespace `db`, in which Elenchus has only the example's Role.
struct Namespace {
    cluster: Kubernetes,
    store: Store,
}

impl Namespace {
    /// `server` is the program in the image of this name, and `manifest` makes a StatefulSet of that name.
    fn with(name: &str, server: &str, manifest: &str) -> Option<Namespace> {
        let cluster = is_here(server).then(Kubernetes::up)??;
        cluster.image("localhost/elenchus:1", &["elenchus"]);
        cluster.image(&format!("localhost/{name}:1"), &[server]);
        cluster.kubectl(&["create", "namespace", "db"]);
        for number in 0..3 {
            let path = format!("/var/lib/volume-{number}");
            succeed(cluster.exec("mkdir").args(["-m", "777", &path]));
            let volume = format!(
                "apiVersion: v1\nkind: PersistentVolume\nmetadata: {{ name: v{number} }}\n\
                 spec: {{ capacity: {{ storage: 1Gi }}, accessModes: [ReadWriteOnce], hostPath: {{ path: {path} }} }}"
            );
            cluster.kubectl_with(&["apply", "-f", "-"], &volume);
        }
        let namespace = Namespace { cluster, store: Store::new("kubernetes") };
        namespace.cluster.kubectl_with(&["-n", "db", "apply", "-f", "-"], manifest);
        namespace.kubectl(&format!("apply -f {EXAMPLE}/role.yaml"));
        namespace.kubectl("create serviceaccount tester");
        namespace.kubectl("create rolebinding tester --role elenchus --serviceaccount db:tester");
        let own = namespace.store.0.join("kubeconfig");
        fs::copy(namespace.cluster.directory().join("kubeconfig"), &own).unwrap();
        let (own, token) = (own.display(), namespace.kubectl("create token tester"));
        namespace.kubectl(&format!("--kubeconfig {own} config set-credentials admin --token {token}"));
        namespace.kubectl(&format!("--kubeconfig {own} config unset current-context"));
        namespace.kubectl(&format!("rollout status statefulset/{name} --timeout 3m"));
        Some(namespace)
    }

    fn etcd() -> Option<Namespace> {
        Namespace::with("etcd", "etcd", &fs::read_to_string(format!("{EXAMPLE}/etcd.yaml")).unwrap())
    }

    fn redis() -> Option<Namespace> {
        Namespace::with("redis", "redis-server", REDIS)
    }

    /// Runs `kubectl` as the administrator.
    #[track_caller]
    fn kubectl(&self, words: &str) -> String {
        self.cluster.kubectl(&Vec::from_iter(["-n", "db"].into_iter().chain(words.split_whitespace())))
    }

    /// Whether a shell command succeeds in a pod's container.
    fn succeeds(&self, pod: &str, container: &str, script: &str) -> bool {
        let exec = ["-n", "db", "exec", pod, "-c", container, "--", "sh", "-c", script];
        self.cluster.exec("kubectl").args(exec).output().unwrap().status.success()
    }

    /// The program beside the cluster. It writes its process ID there to `$PID_FILE`.
    fn elenchus(&self, words: &str) -> Command {
        let mut command = self.cluster.exec("sh");
        command.args([
            "-c",
            "echo $$ > \"${PID_FILE:-/dev/null}\"; KUBECONFIG=$PWD/kubeconfig exec \"$@\"",
            "sh",
            program(),
        ]);
        command.args(words.split_whitespace()).current_dir(&self.store.0);
        command
    }

    #[track_caller]
    fn run(&self, words: &str, code: i32) -> String {
        let output = self.elenchus(words).output().unwrap();
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{words}: {printed}");
        printed
    }

    fn write(&self, campaign: &str) {
        fs::write(self.store.0.join("campaign.toml"), campaign).unwrap();
    }

    /// Starts a trial of `campaign.toml`, and returns once its history has this word so often.
    fn start(&self, word: &str, times: usize) -> Child {
        let (before, current) = (self.store.current(), || self.store.current());
        let trial = self
            .elenchus("test campaign.toml --store .")
            .env("PID_FILE", "pid")
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let history = |trial: PathBuf| fs::read_to_string(trial.join("history.jsonl")).ok();
        wait_until(word, || {
            let history = current().filter(|_| current() != before).and_then(history).unwrap_or_default();
            history.matches(&format!("\"{word}\"")).count() >= times
        });
        trial
    }

    /// Sends a signal to the controller, which is the child of the program.
    fn signal(&self, signal: &str) {
        let script = format!("kill -{signal} $(pgrep -P $(cat pid) -f ' trial ')");
        succeed(self.cluster.exec("sh").args(["-c", &script]).current_dir(&self.store.0));
    }
}

/// A campaign for the first Redis pod.
fn redis(top: &str) -> String {
    format!(
        "concurrency = '2n'\nrate = 30\ntimeout = '1s'\n{top}\n\
         [cluster]\nports = {{ client = 6379 }}\nclient = {{ kind = 'redis' }}\n\
         [cluster.kubernetes]\n{PLACE}\npods = {{ selector = '{FIRST}', container = 'redis' }}"
    )
}

const FIRST: &str = "statefulset.kubernetes.io/pod-name=redis-0";

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_etcd_pods_are_valid_under_every_fault_and_invalid_with_serializable_reads() {
    let Some(db) = Namespace::etcd() else { return };
    db.run("init --kubernetes --context test --namespace db --sidecar-image localhost/elenchus:1", 0);
    db.run("doctor campaign.toml", 0);
    db.run("test campaign.toml --variant serializable-reads --rate 60 --time-limit 30s --store .", 1);
    // The revisions show a stale read too, so any checker may report it.
    let verdicts = Verdicts::of(&db.store.latest());
    let mut anomalies = verdicts.all().iter().filter_map(|verdict| verdict["anomalies"].as_array()).flatten();
    assert!(anomalies.any(|anomaly| anomaly["class"] == "stale-read"), "{}", verdicts.0);

    let faults = "partition,kill,pause,packets,clock,connections,delete-pod,mark";
    let mark =
        "[fault.mark]\ninject = 'touch /data/mark'\nheal = 'rm -f /data/mark'\nproof = 'test -e /data/mark'";
    db.write(&(fs::read_to_string(format!("{EXAMPLE}/campaign.toml")).unwrap() + mark));
    // A fault that is named and never hits makes its trial unknown.
    db.run(&format!("campaign campaign.toml --nemesis {faults} --time-limit 90s --count 5 --seed 1"), 0);

    db.write(&format!(
        "system = 'etcd'\nrate = 60\ntime-limit = '25s'\nnemesis = 'none'\non-crash = 'fail'\nschedule = [\n\
         {{ at = '1s', for = '1s', fault = {{ kill = {{ nodes = ['etcd-0'] }} }} }},\n\
         {{ at = '2s', for = '1s', fault = {{ delete-pod = {{ nodes = ['etcd-1'] }} }} }}]\n\
         [cluster.kubernetes]\n{PLACE}\npods.selector = 'app=etcd'\nskip-back-off = true"
    ));
    db.run("test campaign.toml --store .", 0);
    let trial = db.store.latest();
    let record = json(&trial.join("kubernetes.json"));
    let pods =
        Vec::from_iter(record["pods"].as_array().unwrap().iter().filter(|pod| pod["name"] == "etcd-1"));
    assert!(pods.len() == 2 && pods[0]["addresses"] != pods[1]["addresses"], "{record}");
    assert!(
        pods.iter().all(|pod| pod["images"][0]["digest"].as_str().unwrap().contains("sha256:")),
        "{record}"
    );
    let log = |pod: &str| fs::read_to_string(trial.join("logs").join(pod).join("output.log")).unwrap();
    assert!(log("etcd-1").contains("received terminated signal") && log("etcd-1").contains("etcd Version"));
    assert!(!log("etcd-0").contains("received terminated signal") && log("etcd-0").contains("etcd Version"));
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_a_redis_that_saves_on_shutdown_loses_writes_in_a_kill_but_not_in_a_deletion() {
    let Some(db) = Namespace::redis() else { return };
    let with = |fault: &str| {
        let fault = format!("{{ at = '3s', for = '2s', fault = {{ {fault} = {{ nodes = 'all' }} }} }}");
        db.write(&redis(&format!("workload = 'set'\ntime-limit = '20s'\nschedule = [{fault}]")));
    };
    with("delete-pod");
    db.run("test campaign.toml --store .", 0);
    with("kill");
    db.run("test campaign.toml --store .", 1);
    let trial = db.store.latest();
    Verdicts::of(&trial).expect_anomaly("set-full", "lost");
    assert_eq!(proofs(&trial, "kill")[0], ("redis-0: process gone: redis-server".into(), true));
    let ended = db
        .kubectl("get pod redis-0 -o jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}");
    assert_eq!(ended, "137");
    // Only the requests in flight are indeterminate: the relay passes refusals on.
    let count = |kind: &str| {
        events(&trial).iter().filter(|it| it["type"] == kind && it["process"] != "nemesis").count()
    };
    assert!(count("fail") > 0 && count("info") <= 2, "{} and {}", count("fail"), count("info"));

    // A crash is noticed, and the server is followed across it.
    db.write(&redis("workload = 'set'\ntime-limit = '8s'\nnemesis = 'none'\non-crash = 'fail'"));
    let mut trial = db.start("ok", 5);
    db.succeeds("redis-0", "redis", "kill 1");
    assert_eq!(trial.wait().unwrap().code(), Some(1));
    assert!(events(&db.store.latest()).iter().any(|event| event["f"] == "exit"));
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_stops_and_upgrades_keep_the_data_unless_the_new_image_forgets_it() {
    let Some(db) = Namespace::redis() else { return };
    let with = |fault: &str| {
        let fault = format!("{{ at = '3s', for = '1s', fault = {{ {fault} = {{ nodes = 'all' }} }} }}");
        db.write(&redis(&format!(
            "workload = 'set'\ntime-limit = '20s'\non-crash = 'fail'\nschedule = [{fault}]"
        )));
    };
    let image = || db.kubectl("get pod redis-0 -o jsonpath={.spec.containers[0].image}");
    with("stop");
    db.run("test campaign.toml --store .", 0);
    let stops = proofs(&db.store.latest(), "stop");
    assert!(stops.iter().any(|(proof, hit)| *hit && proof.contains("exited with code 0")), "{stops:?}");

    with("upgrade");
    let printed = db.run("test campaign.toml --store . --upgrade-to localhost/absent:1", 255);
    assert!(printed.contains("cannot upgrade redis-0 to localhost/absent:1"), "{printed}");
    assert_eq!(image(), "localhost/redis:1");
    db.cluster.image("localhost/redis:2", &["redis-server", "redis-cli"]);
    let printed = db.run("test campaign.toml --store . --upgrade-to localhost/redis:2", 0);
    assert!(printed.contains("set it in their StatefulSet too"), "{printed}");
    assert_eq!(image(), "localhost/redis:2");
    let printed = db.run("test campaign.toml --store . --upgrade-to localhost/redis:2", 254);
    assert!(printed.contains("already has the image"), "{printed}");

    let forgetful = db.store.0.join("redis-server");
    fs::write(&forgetful, "#!/bin/sh\nexec /usr/bin/old-redis \"$@\" --dbfilename new.rdb\n").unwrap();
    fs::set_permissions(&forgetful, fs::Permissions::from_mode(0o755)).unwrap();
    let old = db.store.0.join("old-redis");
    succeed(Command::new("sh").args(["-c", "cp \"$(command -v redis-server)\" \"$0\""]).arg(&old));
    db.cluster.image("localhost/redis:3", &[forgetful.to_str().unwrap(), old.to_str().unwrap()]);
    db.run("test campaign.toml --store . --upgrade-to localhost/redis:3", 1);
    Verdicts::of(&db.store.latest()).expect_anomaly("set-full", "lost");
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_faults_reach_through_services_and_end_without_their_controller() {
    let Some(db) = Namespace::redis() else { return };
    db.kubectl("run unrelated --image localhost/redis:1 --labels app=other");
    db.kubectl("wait pod/unrelated --for condition=Ready");
    let unrelated = || db.kubectl("get pod unrelated -o jsonpath={.metadata.resourceVersion}");
    // Only replies travel from redis-0 to redis-1 here, and they come from the address of the Service.
    assert!(db.succeeds(
        "redis-1",
        "ticker",
        "(sleep 1d | nc 10.96.0.21 7000 >/tmp/ticks) >/dev/null 2>&1 &"
    ));
    let ticks = || {
        db.succeeds("redis-1", "ticker", "a=$(wc -c </tmp/ticks); sleep 1; [ $a != $(wc -c </tmp/ticks) ]")
    };
    let ask = |pod: &str, request: &str, check: &str| {
        db.succeeds(
            pod,
            "ticker",
            &format!("(echo {request}; sleep 0.5) | timeout 2 nc 127.0.0.1 6379 | {check}"),
        )
    };
    let clock_is_right = "{ read a; read a; read time; [ ${time%?} -lt $(($(date +%s) + 60)) ]; }";
    let health = || {
        let unmarked = db.succeeds("redis-1", "redis", "test ! -e /data/mark");
        [ticks(), ask("redis-0", "PING", "grep -q PONG"), ask("redis-1", "TIME", clock_is_right), unmarked]
    };
    wait_until("the stream", ticks);
    let untouched = unrelated();
    assert_eq!(health(), [true; 4]);
    let schedule = "time-limit = '10m'\nworkload = 'set'\nschedule = [\n\
        { at = '1s', fault = { partition = { cut = 'redis-0>redis-1' } } },\n\
        { at = '1s', fault = { pause = { nodes = ['redis-0'] } } },\n\
        { at = '1s', fault = { clock = { nodes = ['redis-1'], skew = { bump = '1h' } } } },\n\
        { at = '1s', fault = { mark = { nodes = ['redis-1'] } } }]\n\
        [fault.mark]\nroles = ['second']\ninject = 'touch /data/mark'\nheal = 'rm -f /data/mark'";
    db.write(&format!(
        "rate = 30\n{schedule}\n[cluster]\nclient = {{ kind = 'redis' }}\n\
         role = {{ first = {{ clients = true, ports.client = 6379 }}, second = {{}} }}\n\
         [cluster.kubernetes]\n{PLACE}\nlease = '5s'\nrole.first = {{ selector = '{FIRST}', container = 'redis' }}\n\
         role.second = {{ selector = 'app=redis,apps.kubernetes.io/pod-index=1', container = 'redis' }}"
    ));
    // A controller that is stopped keeps its streams open, so only the lease can end its faults.
    for signal in ["KILL", "STOP"] {
        let mut trial = db.start("injected", 4);
        assert_eq!(health(), [false; 4], "{signal}");
        if signal == "KILL" {
            let second = db.run("test campaign.toml --store other", 255);
            assert!(second.contains("another trial is using this pod"), "{second}");
            assert_eq!(health(), [false; 4]);
        }
        db.signal(signal);
        let began = Instant::now();
        wait_until("the end of the pause", || ask("redis-0", "PING", "grep -q PONG"));
        assert!(began.elapsed() < Duration::from_secs(5 + 10), "{signal}: {:?}", began.elapsed());
        // TCP backs off during a cut, so the stream takes longer than its rule.
        wait_until("the end of the other faults", || health() == [true; 4]);
        if signal == "STOP" {
            db.signal("CONT");
            wait_until("the cut again", || !ticks());
            db.signal("INT");
        }
        assert_eq!(trial.wait().unwrap().code(), Some(255), "{signal}");
        db.run("heal --store .", 0);
    }
    let record: Value = json(&db.store.latest().join("kubernetes.json"));
    assert!(record["failure"].as_str().is_some_and(|why| why.contains("stream ended")), "{record}");
    assert_eq!(unrelated(), untouched);
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_a_command_that_kubectl_loses_is_sent_again_and_never_taken_for_done() {
    let Some(db) = Namespace::redis() else { return };
    db.write(&redis(
        "workload = 'set'\ntime-limit = '12s'\nschedule = [{ at = '1s', for = '3s', fault.mark.nodes = 'all' }]\n\
         [fault.mark]\nenv.FILE = '/data/mark'\ninject = 'touch $FILE $FILE.seen'\nheal = 'rm -f $FILE'\n\
         proof = 'test -e $FILE'",
    ));
    db.cluster.lose_inputs(1);
    db.run("test campaign.toml", 0);
    assert!(db.succeeds("redis-0", "redis", "rm /data/mark.seen"));

    db.cluster.lose_inputs(1000);
    let printed = db.run("test campaign.toml", 255);
    assert!(printed.contains("kubectl exec lost its input"), "{printed}");
    assert!(db.succeeds("redis-0", "redis", "test ! -e /data/mark.seen"));
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_doctor_names_missing_permissions_and_pod_security_limits() {
    let Some(db) = Namespace::etcd() else { return };
    fs::copy(format!("{EXAMPLE}/campaign.toml"), db.store.0.join("campaign.toml")).unwrap();
    db.kubectl("label namespace db pod-security.kubernetes.io/enforce=restricted");
    let printed = db.run("doctor campaign.toml", 1);
    assert!(printed.contains("PodSecurity") && printed.contains("NET_ADMIN"), "{printed}");
    db.run("test campaign.toml --nemesis delete-pod,connections --time-limit 40s --seed 1", 0);
    db.kubectl(r#"patch role elenchus --type json -p [{"op":"remove","path":"/rules/3"}]"#);
    let printed = db.run("doctor campaign.toml", 1);
    assert!(
        printed.contains("update pods/ephemeralcontainers") && !printed.contains("pods/exec"),
        "{printed}"
    );
}

#[test]
#[ignore = "starts Kubernetes"]
fn full_only_an_interrupted_trial_leaves_no_fault_and_does_not_wait_for_a_lost_pod() {
    let Some(db) = Namespace::redis() else { return };
    let quiet = redis("workload = 'set'\nnemesis = 'none'");
    db.write(&quiet.replace("localhost/elenchus:1", "localhost/redis:1"));
    let printed = db.run("test campaign.toml", 255);
    assert!(printed.contains("`sidecar-image` is localhost/redis:1"), "{printed}");

    let schedule = |fault: &str| {
        format!(
            "workload = 'set'\ntime-limit = '10m'\nschedule = [{{ at = '1s', for = '9s', fault.{fault}.nodes = 'all' }}]"
        )
    };
    let slow =
        "[fault.slow]\ninject = 'touch /data/began; sleep 6; touch /data/mark'\nheal = 'rm -f /data/mark'";
    db.write(&redis(&format!("{}\n{slow}", schedule("slow"))));
    for signal in ["INT", "KILL"] {
        let mut trial = db.start("inject", 1);
        wait_until("the command", || db.succeeds("redis-0", "redis", "rm /data/began"));
        db.signal(signal);
        trial.wait().unwrap();
        wait_until("its end", || !db.succeeds("redis-0", "redis", "ps | grep -q 'slee[p] 6'"));
        wait_until("its undoing", || db.succeeds("redis-0", "redis", "test ! -e /data/mark"));
    }

    db.write(&redis(&schedule("delete-pod")));
    db.kubectl("cordon node");
    let mut trial = db.start("heal", 1);
    db.signal("INT");
    let began = Instant::now();
    assert_eq!(trial.wait().unwrap().code(), Some(2));
    assert!(began.elapsed() < Duration::from_secs(100), "{:?}", began.elapsed());
}
