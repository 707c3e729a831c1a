use super::*;

/// Each service is its name, its image, and further lines that `; ` separates.
fn layout(services: &[(&str, &str, &str)], wanted: Wanted) -> Layout {
    let service = |(name, image, keys): &(&str, &str, &str)| {
        format!("  {name}:\n    image: {image}\n    {}\n", keys.replace("; ", "\n    "))
    };
    Layout::of(
        &Model::parse(&format!("services:\n{}", String::from_iter(services.iter().map(service))), "p")
            .unwrap(),
        wanted,
    )
}

#[track_caller]
fn asks(services: &[(&str, &str, &str)], words: &str) {
    let questions = layout(services, Wanted::Any).questions;
    assert!(questions.iter().any(|question| question.contains(words)), "{questions:?}");
}

#[test]
fn proxies_shells_and_jobs_of_the_same_image_are_no_nodes() {
    let services = [
        ("a", "x/cockroach", "command: start --join=a,b --listen-addr=:5000"),
        ("b", "x/cockroach", "command: start --join=a,b --listen-addr=:5001"),
        ("once", "x/cockroach", "command: init --host=a"),
        ("shell", "x/cockroach", "entrypoint: bash; tty: true"),
        ("lb", "haproxy", ""),
        ("cache", "redis", ""),
    ];
    let layout = layout(&services, Wanted::Any);
    assert_eq!((layout.system, &layout.questions[..]), (Some("cockroachdb"), &[][..]));
    let compose = json!({ "nodes": ["a", "b"], "one-shot": ["once"], "client-ports": { "b": 5001 } });
    assert_eq!(layout.keys(), json!({ "cluster": { "compose": compose, "ports": { "client": 5000 } } }));
    assert_eq!([layout.proxies, layout.others], [vec!["lb"], vec!["cache", "shell"]]);
}

#[test]
fn a_system_takes_the_servers_of_another_one_as_a_role() {
    let services =
        [("dcs", "patroni", "command: etcd"), ("pg", "patroni", "scale: 2; environment:;   HOSTS: dcs:2379")];
    let layout = layout(&services, Wanted::Any);
    assert_eq!((layout.system, &layout.questions[..]), (Some("patroni"), &[][..]));
    let roles = json!({ "etcd": { "nodes": ["dcs"] }, "patroni": { "nodes": ["pg-1", "pg-2"] } });
    assert_eq!(layout.keys()["cluster"]["role"], roles);
}

#[test]
fn what_the_file_does_not_show_is_asked() {
    asks(&[("a", "etcd", ""), ("b", "etcd", "")], "nothing shows that these form one cluster");
    asks(&[("a", "redis", ""), ("b", "postgres", "")], "the system to test?");
    asks(&[("z", "zookeeper", "scale: 3"), ("k1", "queue", ""), ("k2", "queue", "")], "also has k1, k2");
    asks(&[("a", "redis", ""), ("b", "redis", "command: --replicaof a 6379")], "tests one server");
    asks(&[("a", "etcd", ""), ("b", "etcd", "command: /start.sh")], "whether etcd runs in b");
    asks(&[("a", "x/pd", ""), ("b", "x/tikv", "command: --pd=a")], "the role `tidb` of tidb");
    asks(&[("a", "etcd", "network_mode: host")], "`network_mode: host`");
    asks(&[("a", "consul", "command: agent -dev")], "in memory");
    asks(&[("a", "one", ""), ("b", "other", "")], "choose them from a, b");
}

#[test]
fn an_image_of_the_users_own_counts_once_the_system_is_named() {
    let services =
        [("etcd1", "build", ""), ("etcd2", "build", "environment:;   PEERS: etcd1"), ("web", "app", "")];
    asks(&services, "whether etcd runs in etcd1, etcd2");
    let layout = layout(&services, Wanted::Known("etcd"));
    assert!(layout.questions.is_empty() && layout.roles[&None] == ["etcd1", "etcd2"], "{layout:?}");
}
