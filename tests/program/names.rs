//! A user's name wins over a built-in one that came later. The tests go through today's built-ins, so they cover the next.

use crate::common::Store;
use crate::common::verdicts::Verdicts;
use elenchus_nemeses::FaultKind;
use serde_json::Value;
use std::fs;

#[test]
fn a_checker_may_have_the_name_of_a_later_one() {
    let store = Store::new("checker-names");
    let verdicts = |checkers: &str| {
        fs::write(
            store.0.join("c.toml"),
            format!("sim = true\nseed = 1\ntime-limit = '1s'\nvalue-size = '64'\n{checkers}"),
        )
        .unwrap();
        let (code, said) = store.run("test c.toml --store .");
        assert_ne!(code, Some(254), "{said}");
        Verdicts::of(&store.latest()).all().to_vec()
    };
    let never_free =
        "linearizability stats evidence availability perf faults recovery convergence progress consensus";
    let built_in = verdicts("");
    let names = built_in.iter().filter_map(|verdict| verdict["checker"].as_str());
    let later = Vec::from_iter(names.filter(|name| !never_free.split(' ').any(|it| it == *name)));
    assert!(later.contains(&"exercised"), "{later:?}");
    fs::write(store.0.join("check.sh"), r#"echo '{"verdict":"valid","reason":"mine"}'"#).unwrap();
    let table = |name| format!("[[checker]]\nname = '{name}'\ncommand = ['sh', 'check.sh']\n");
    let all = verdicts(&String::from_iter(later.iter().map(table)));
    assert_eq!(all.len(), built_in.len() + later.len());
    for name in later {
        assert_eq!(all.iter().find(|verdict| verdict["checker"] == name).unwrap()["why"], "mine");
    }
}

fn plan(store: &Store, campaign: &str, flags: &str) -> Value {
    fs::write(store.0.join("c.toml"), format!("system = 'etcd'\n{campaign}")).unwrap();
    let (_, said) = store.run(&format!("plan c.toml {flags}"));
    serde_json::from_str::<Value>(&said).expect(&said)["trials"][0].take()
}

#[test]
fn a_variant_replaces_a_later_one_and_extends_one_that_was_always_there() {
    let store = Store::new("variant-names");
    for (name, workload) in [("leases", "register"), ("set", "set")] {
        let plan = plan(&store, &format!("variant.{name}.nemesis = 'kill'"), &format!("--variant {name}"));
        assert_eq!(plan["workload"], workload);
    }
}

#[test]
fn a_fault_may_have_the_name_of_a_later_one() {
    let store = Store::new("fault-names");
    let later = FaultKind::builtin().filter(FaultKind::may_clash_with_command);
    for name in later.map(String::from).chain(["compact".into()]) {
        for key in ["nemesis", "fault"] {
            let plan =
                plan(&store, &format!("{key}.{name}.inject = 'echo mine'"), &format!("--nemesis {name}"));
            let drawn = plan["nemesis"][0].as_str().unwrap();
            assert!(plan["command-faults"][drawn].to_string().contains("echo mine"), "{name}: {plan}");
        }
    }
}

/// Registries share what they know with their whole process, so this runs in its own.
#[test]
fn a_workload_may_have_the_name_of_any_built_in_one() {
    use elenchus::registry::{Registry, WorkloadKind};
    use elenchus_workloads::set::{Adding, Set};
    const CHILD: &str = "ELENCHUS_TEST_OWN_WORKLOADS";
    if std::env::var_os(CHILD).is_none() {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", std::thread::current().name().unwrap()]).env(CHILD, "1");
        let said = crate::common::text(&child.output().unwrap().stdout);
        return assert!(said.contains("1 passed"), "{said}");
    }
    for name in Registry::builtin().workload_names() {
        let own = WorkloadKind::new(name, "mine", |setup| Set::new(setup.prefix, Adding::Cas));
        let registry = Registry::builtin().with_workload(Box::leak(Box::new(own)));
        let named = registry.workloads().iter().filter(|entry| entry.name == name);
        assert_eq!(Vec::from_iter(named.map(|entry| entry.about)), ["mine"]);
        elenchus::cli::command(&registry);
    }
}
