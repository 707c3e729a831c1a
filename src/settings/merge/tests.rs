use crate::plan::{SETTINGS, TrialSpec, store_plan};
#[path = "../../../tests/common/needs.rs"]
mod needs;

use crate::preflight::setup::{Reach, Setup};
use crate::registry::Registry;
use crate::settings::Campaign;
use crate::settings::selection::Selection;
use clap::Parser;
use std::path::{Path, PathBuf};

#[derive(Parser)]
struct Arguments {
    file: Option<PathBuf>,
    #[command(flatten)]
    flags: Campaign,
    #[command(flatten)]
    selection: Selection,
}

fn with_setup<T>(arguments: &str, body: impl Fn(&Setup<'_>) -> Result<T, String>) -> Result<T, String> {
    let words = shlex::split(&format!("test {arguments}")).unwrap();
    let Arguments { file, flags, selection } =
        Arguments::try_parse_from(words).map_err(|it| it.to_string())?;
    body(&Setup::new(&Registry::builtin(), file.as_deref(), (&flags, &selection), Reach::ThisMachine)?)
}

/// The last trial of these arguments.
fn trial(arguments: &str) -> Result<TrialSpec, String> {
    with_setup(arguments, |setup| Ok(setup.plan(1)?.trials.pop().unwrap()))
}

/// Calls `body` with the path of a file that has this text.
fn with_file<T>(text: &str, body: impl Fn(&str) -> T) -> T {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    body(file.path().to_str().unwrap())
}

/// The plan that a trial stores in this directory, without the keys that say how it was asked for.
fn stored(trial: &TrialSpec, directory: &Path) -> String {
    store_plan(trial, directory).unwrap();
    let mut plan: serde_json::Value = crate::files::read_json(&directory.join("plan.json")).unwrap();
    (plan["again"], plan["server"]) = Default::default();
    plan.to_string()
}

/// Checks that the command and the stored settings of a trial each give the same trial. Returns the command's flags.
#[track_caller]
fn repeated(arguments: &str) -> String {
    let first = trial(arguments).unwrap_or_else(|why| panic!("{arguments}: {why}"));
    let [a, b, c] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let wanted = stored(&first, a.path());
    let again = trial(first.again.strip_prefix("elenchus test ").unwrap()).expect(&first.again);
    let again = stored(&again, b.path()).replace(b.path().to_str().unwrap(), a.path().to_str().unwrap());
    assert_eq!(again, wanted, "{}", first.again);
    let from_file = trial(a.path().join(SETTINGS).to_str().unwrap()).expect(arguments);
    assert_eq!(stored(&from_file, c.path()), wanted, "{arguments}");
    first.again[first.again.find("--").unwrap()..].to_owned()
}

/// A merge would silently skip a key that was misspelt in its declaration, or renamed in the campaign.
#[test]
fn a_campaign_has_every_key_that_a_merge_edits() {
    use crate::settings::containers::orchestrated::HOW_NODES_RUN;
    use crate::settings::{fields, running};

    let is_unknown = |key: &str| {
        let last = key.rsplit('.').next().unwrap();
        // The tables that select among several forms need their key, before any other can be read.
        let is_of_client = key.starts_with("cluster.client.") && last != "kind";
        let kind = if is_of_client { "cluster.client.kind = 'etcd'" } else { "" };
        let read = with_file(&format!("{key} = 1979-05-27\n{kind}"), |file| Campaign::read(Path::new(file)));
        read.is_err_and(|error| error.to_string().contains(&format!("unknown field `{last}`")))
    };
    let in_role = |key: &&str| format!("cluster.role.db.{key}");
    let in_cluster = |key: &&str| format!("cluster.{key}");
    let mut keys = Vec::from_iter(fields::ALL.iter().map(ToString::to_string));
    keys.extend(fields::role::ALL.iter().map(in_role));
    keys.extend(fields::fault::ALL.iter().map(|key| format!("nemesis.own.{key}")));
    keys.extend(running::INDEPENDENT.iter().map(in_cluster));
    keys.retain(|key| is_unknown(key));
    // Only a merge knows these two, and it removes them.
    assert_eq!(keys, [fields::UNSET.key(), fields::FAULT_LIBRARY.key()]);
    for key in &HOW_NODES_RUN {
        assert!(!is_unknown(&in_cluster(key)) || !is_unknown(&in_role(key)), "{key}");
    }

    for misspelt in
        ["nodez", "about.programs", "cluster.host", "cluster.role.db.img", "cluster.client.adress"]
    {
        assert!(is_unknown(misspelt), "{misspelt}");
    }
}

#[test]
fn a_swarm_keeps_the_retries_that_the_user_asked_for() {
    let retries = |text: &str| {
        let flags = "--sim --swarm --nemesis kill,pause --seed 1";
        with_file(text, |file| trial(&format!("{file} {flags}"))).unwrap().retry_reads
    };
    assert_eq!(retries("retry-reads = '70ms'"), "70ms".parse().ok());
    assert_eq!(retries("nodes = 3"), None);
}

#[test]
fn what_a_merge_would_silently_drop_is_refused() {
    for (text, flags, error) in [
        ("system = 'etcd'\nunset = ['cluster']", "", "cannot run without its `[cluster]`"),
        ("nodes = 3", "--set consistency=sequential -w set", "does not apply to `set`"),
        ("system = 'etcd'\n[fault.x]\ninject = 'true'\ncluster = 1", "--nemesis x", "`cluster`"),
    ] {
        let refusal = with_file(text, |file| trial(&format!("{file} {flags}"))).expect_err(text);
        assert!(refusal.contains(error), "{refusal}");
    }
}

#[test]
fn the_command_names_only_what_differs() {
    for (arguments, again) in [
        ("--nodes 5 --workload register --time-limit 20s --rate 2000 --key-count 3", "--seed 1"),
        ("--nodes 3 --rate 0.5 --converges false", "--nodes 3 --rate 0.5 --converges false --seed 1"),
        ("--time-limit 20s --require-progress", "--time-limit 20s --require-progress --seed 1"),
        ("--protocol pbft --nodes 5", "--nodes 5 --protocol pbft --seed 1"),
        ("--sim --vary --timeout 3s", "--timeout 3s --sim --vary --seed 1"),
        ("--seed 18446744073709551615 --name 'a b'", "--name 'a b' --seed 18446744073709551615"),
        ("--protocol quorum --quorums 4,2", "--protocol quorum --quorums 4,2 --seed 1"),
        ("--system memory -w lock --fencing", "--system memory --workload lock --fencing --seed 1"),
        ("--system etcd --nodes 3", "--system etcd --seed 1"),
    ] {
        assert_eq!(repeated(arguments), again);
    }
    assert!(repeated("--sim --swarm --test-count 11").contains("--nodes 5"));
}

#[test]
fn flags_are_the_layer_above_a_file() {
    let scenario = "nemesis = 'kill,scenarios'\nscenarios = ['library']";
    for (text, flags, again) in [
        ("nodes = 3\nrate = 9", "--rate 9", "--seed 1"),
        ("nodes = 3\nseed = 4", "--nodes 5 --seed 2", "--nodes 5 --seed 2"),
        ("system = 'etcd'", "", "--seed 1"),
        (
            "[nemesis.kill]\ntargets = ['one']",
            "--nemesis partition,kill",
            "--nemesis partition,kill --seed 1",
        ),
        ("[nemesis.kill]\n[nemesis.pause]", "--nemesis pause", "--nemesis pause --seed 1"),
        (scenario, "--nemesis kill", "--nemesis kill --seed 1"),
        ("max-txn-length = 2", "--workload register", "--workload register --seed 1"),
    ] {
        assert_eq!(with_file(text, |file| repeated(&format!("{file} {flags}"))), again, "{text}");
    }
    assert!(with_file("test-count = 3", repeated).ends_with(" --test-count 1"));
}

#[test]
fn every_known_system_and_variant_is_repeated() {
    let has_fuse = elenchus_host::local::disk::probe().is_ok();
    let is_possible =
        |arguments: &str| has_fuse || !trial(arguments).is_err_and(|why| needs::lacks_fuse(arguments, &why));
    for entry in crate::settings::catalogue::with_servers() {
        let system = format!("--system {}", entry.name);
        for variant in with_setup(&system, |setup| Ok(setup.source.variants())).unwrap() {
            let arguments = format!("{system} --variant {variant}");
            if is_possible(&arguments) {
                assert_eq!(repeated(&arguments), format!("{arguments} --seed 1"));
            }
        }
        if is_possible(&system) {
            repeated(&system);
        }
    }
    let running = "--system s3 --variant listing --at 127.0.0.1:1 --bucket b --region r";
    assert_eq!(repeated(running), format!("{running} --seed 1"));
}

#[test]
fn another_workload_drops_only_what_does_not_fit_it() {
    let text = "workload = 'wr'\nconsistency = 'serializable'\nkey-count = 3\nfencing = true";
    let with = |flags: &str| {
        let given =
            |setup: &Setup<'_>| Ok(setup.campaign().given().into_iter().map(|(key, _)| key).collect());
        with_file(text, |file| with_setup::<Vec<String>>(&format!("{file} {flags}"), given))
            .unwrap()
            .join(" ")
    };
    assert_eq!(with("--workload append"), "workload consistency fencing key-count");
    assert_eq!(with("--workload lock"), "workload fencing");
}

#[test]
fn an_error_names_the_layer_that_caused_it() {
    for (text, flags, words) in [
        ("\ntime-limit = '1ms'", "", "line 2: time-limit"),
        ("time-limit = '9s'", "--time-limit 1ms", "--time-limit: "),
        ("\nrate = 'x'", "--rate 5", "line 2"),
        ("[nemesis.kill]", "--nemesis disk --isolation proxy", "--nemesis: "),
        ("nodes = 3", "--rate nan", "expected a number"),
    ] {
        let error = with_file(text, |file| trial(&format!("{file} {flags}"))).unwrap_err();
        assert!(error.contains(words), "{text}: {error}");
    }
}

#[test]
fn each_value_has_its_origin_and_no_secret() {
    let text =
        "system = 'postgres'\nrate = 7\ncluster.client.password = 'hunter22'\n[variant.v]\ntimeout = '9s'";
    let (rows, settings) = with_file(text, |file| {
        let explained =
            with_setup(&format!("{file} --variant v --at 127.0.0.1:1 --seed 3 --database d"), |setup| {
                let (plan, directory) = (setup.plan(1)?, tempfile::tempdir().unwrap());
                store_plan(&plan.trials[0], directory.path()).unwrap();
                Ok((
                    setup.explain(&plan.trials[0]),
                    std::fs::read_to_string(directory.path().join(SETTINGS)).unwrap(),
                ))
            });
        explained.unwrap()
    });
    assert!(with_file(&settings, trial).unwrap_err().contains("a secret was left out"));
    for (setting, origin) in [
        ("rate = 7", ": line 2"),
        ("timeout = \"9s\"", ": line 5, variant v"),
        ("cluster.client.password = \"[redacted]\"", ": line 3"),
        ("cluster.client.kind = ", "the entry `postgres`: line "),
        ("cluster.client.database = \"d\"", "--database"),
        ("cluster.addresses.n1 = ", "--at"),
        ("seed = 3", "--seed"),
        ("check-timeout = ", "default"),
    ] {
        assert!(
            rows.iter().any(|row| row.0.starts_with(setting) && row.1.contains(origin)),
            "{setting}: {rows:#?}"
        );
    }
    assert!(settings.contains("[redacted]") && !format!("{settings}{rows:?}").contains("hunter22"));
}

#[test]
fn later_versions_get_all_earlier_settings_in_order() {
    let campaign = |version: &str, more: &str| {
        format!(
            "rate = 1\ncluster = {{ command = ['db'], ports.client = 1, client.kind = 'etcd' }}\n\
             [about]\nversion = ['echo', 'db {version}']\n\
             since.'3.10'.rate = 3\nsince.'3.6' = {{ rate = 2, nodes = 7 }}\n{more}"
        )
    };
    for (version, expected) in [("3.5.9", (1.0, 5)), ("3.6.0", (2.0, 7)), ("12.0", (3.0, 7))] {
        let plan = with_file(&campaign(version, ""), trial).unwrap();
        assert_eq!((plan.rate, plan.nodes.len()), expected, "{version}");
        with_file(&campaign(version, ""), repeated);
    }
    for (mistake, words) in [("since.4.1.rate = 4", "with the quotes"), ("since.'9'.rat = 4", "line 7")] {
        let error = with_file(&campaign("3.5", mistake), trial).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn every_known_system_can_be_planned_for_its_newest_version() {
    for entry in crate::settings::catalogue::with_servers() {
        let text = format!(
            "system = '{}'\nabout = {{ program = ['true'], version = ['echo', '999.0'] }}",
            entry.name
        );
        with_file(&text, |file| {
            with_setup(&format!("{file} --nemesis none"), |setup| setup.check_server().and(setup.plan(1)))
        })
        .expect(entry.name);
    }
}

#[test]
fn an_image_drops_only_the_audit_commands_of_a_known_system_and_lists_them() {
    let plan = trial("--system etcd --image etcd").unwrap();
    let verdict = crate::check::checks::course::not_run(&plan).expect("the digest was dropped");
    assert!(verdict.why.contains("`cluster.audit.digest`"), "{}", verdict.why);

    let plan = trial("--system etcd --image etcd --set cluster.audit.digest=hash").unwrap();
    assert!(plan.audit_table().unwrap().digest.is_some());
    assert!(
        crate::check::checks::course::not_run(&plan).is_none_or(|verdict| !verdict.why.contains("digest"))
    );
}

const SWEPT: &str = "--set 'application.command=[\"true\"]' --set application.call-faults=[]";

fn variable(trial: &TrialSpec, name: &str) -> String {
    serde_json::json!(trial.application.as_ref().unwrap().env[name]).to_string()
}

#[test]
fn several_systems_are_named_in_any_way_and_their_trial_can_be_repeated() {
    let both = repeated(&format!("--system postgres --system redis {SWEPT}"));
    assert!(both.starts_with("--system postgres,redis --set") && !both.contains("--nodes"), "{both}");
    for text in ["system = ['postgres', 'redis']", "system = 'postgres,redis'"] {
        let trial = with_file(text, |file| trial(&format!("{file} {SWEPT}"))).unwrap();
        assert_eq!(
            serde_json::json!(trial.instances()),
            serde_json::json!(["postgres/postgres", "redis/server"])
        );
        assert!(!trial.can_fail_over() && !trial.again.contains("--system"), "{}", trial.again);
    }
}

#[test]
fn every_known_system_can_be_planned_beside_another() {
    for entry in crate::settings::catalogue::with_servers() {
        let other = if entry.name == "redis" { "postgres" } else { "redis" };
        let systems = format!("{other},{}", entry.name);
        let trial = trial(&format!("--system {systems} {SWEPT}")).expect(&systems);
        assert_eq!(trial.cluster.unwrap().systems(), [other, entry.name].into());
    }
}

#[test]
fn the_first_system_gets_a_variable_that_two_set() {
    let trial = trial(&format!("--system postgres,mysql {SWEPT}")).unwrap();
    for (name, system) in [("DATABASE_URL", "postgres"), ("POSTGRES_URL", "postgres"), ("MYSQL_URL", "mysql")]
    {
        let url = variable(&trial, name);
        assert!(url.contains(&format!("{{first.{system}:{system}")), "{name}: {url}");
    }
}

#[test]
fn what_several_systems_cannot_have_is_refused() {
    let at_call =
        |keys: &str| format!("postgres,redis --set 'application.call-faults=[{{ call = \"GET\", {keys} }}]'");
    for (flags, error) in [
        ("redis,redis".into(), "`redis` is listed twice"),
        ("postgresql,redis".into(), "use `postgres`"),
        ("bundled,redis".into(), "only known systems can be combined"),
        ("s3,redis".into(), "`s3` stands for a running server"),
        ("mysql,galera".into(), "both would replace `localhost:3306`"),
        ("patroni,etcd".into(), "both run `etcd`"),
        ("patroni,nats".into(), "both need several nodes"),
        ("postgres,redis --variant sentinel".into(), "variant: applies only to a single system"),
        ("postgres,redis --binary /bin/true".into(), "--binary: applies only"),
        ("postgres,redis --nodes 3".into(), "--nodes: applies only"),
        ("postgres,redis --set nodes=3".into(), "nodes: applies only"),
        ("postgres,redis --nemesis partition".into(), "use `connections`"),
        (at_call("action = \"reset\", server = \"mysql\""), "use `postgres` or `redis` or `http`"),
        (at_call("action = \"restart\", server = \"http\""), "cannot stop an HTTP service"),
        (at_call("action = \"failover\""), "several nodes of a single system"),
    ] {
        let flags: String = flags;
        let refusal =
            trial(&format!("--system {flags} --set 'application.command=[\"true\"]'")).expect_err(&flags);
        assert!(refusal.contains(error), "{flags}: {refusal}");
    }
    assert!(trial("--system postgres,redis").unwrap_err().contains("a workload tests one system at a time"));
}

#[test]
fn a_trial_with_call_faults_has_one_node_unless_something_asks_for_more() {
    let failover = "--set 'application.call-faults=[{ action = \"failover\", call = \"GET\" }]'";
    for (flags, nodes) in [
        (format!("--system etcd {SWEPT}"), 1),
        (format!("--system rabbitmq {SWEPT}"), 1),
        (format!("--system nats {SWEPT}"), 3),
        (format!("--system etcd {SWEPT} --nodes 3"), 3),
        (format!("--system etcd {SWEPT} --set nodes=3"), 3),
        (format!("--system etcd {SWEPT} --variant set"), 3),
        (format!("--system etcd {SWEPT} {failover}"), 3),
        // Its command may request a fault at any node.
        ("--system etcd --set 'application.command=[\"true\"]'".into(), 3),
    ] {
        let first = trial(&flags).expect(&flags);
        let again = trial(first.again.strip_prefix("elenchus test ").unwrap()).expect(&first.again);
        assert_eq!([first.nodes.len(), again.nodes.len()], [nodes; 2], "{flags}");
    }
    let of_file = with_file("system = 'etcd'\nnodes = 3", |file| trial(&format!("{file} {SWEPT}")));
    assert_eq!(of_file.unwrap().nodes.len(), 3);
}
