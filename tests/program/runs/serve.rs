//! `elenchus serve`, over HTTP.

use super::{Server, campaign, start_live_trial, trial, wait_until, write};
use crate::common::live::turn;
use crate::common::{Store, text};
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::symlink;

/// The directories of the trials on a page of the list.
fn listed(server: &Server, query: &str) -> Vec<String> {
    let page = server.page(&format!("/?{query}"));
    let rows = page.split_once("id=\"trials\"").unwrap().1.split("class=\"what\" title=\"").skip(1);
    rows.map(|row| row.split('"').next().unwrap().to_owned()).collect()
}

#[test]
fn the_list_has_search_filters_and_pages_and_notices_changes() {
    let store = Store::new("serve-list");
    trial(&store, "a/1", "valid", 1, "alpha");
    trial(&store, "a/2/7", "invalid", 3, "stale read");
    trial(&store, "b/1", "unknown", 2, "beta");
    campaign(&store, "c/campaign-1", "gamma");
    let server = Server::start(&store);
    for (query, expected) in [
        ("", &["a/2/7", "b/1", "a/1"][..]),
        ("verdict=unknown&q=&page=x", &["b/1"]),
        ("q=READ+2020-01-03", &["a/2/7"]),
        ("anomaly=stale%20read", &["a/2/7"]),
        ("anomaly=milder", &["a/2/7"]),
        ("fault=alpha&workload=alpha&name=alpha", &["a/1"]),
        ("fault=pause", &[]),
    ] {
        assert_eq!(listed(&server, query), expected, "{query}");
    }
    assert!(server.page("/").contains("href=\"/files/c/campaign-1/index.html\""));
    assert!(server.page("/files/c/campaign-1/index.html").contains("2 of 12 trials found a violation"));
    trial(&store, "a/1", "invalid", 1, "alpha");
    #[expect(clippy::disallowed_methods, reason = "a directory of this test")]
    fs::remove_dir_all(store.0.join("store/a/2")).unwrap();
    assert_eq!(listed(&server, "verdict=invalid"), ["a/1"]);
    (0..100).for_each(|n| drop(trial(&store, &format!("d/{n}"), "valid", 9, "delta")));
    assert_eq!(listed(&server, "").len(), 100);
    assert_eq!(listed(&server, "page=2"), ["b/1", "a/1"]);
}

#[test]
fn damaged_trials_are_listed_as_broken() {
    let store = Store::new("serve-damaged");
    let good = trial(&store, "a/good", "valid", 1, "a").join("verdicts.json");
    let verdicts = |name: &str| {
        let path = trial(&store, &format!("a/{name}"), "valid", 1, "a").join("verdicts.json");
        fs::remove_file(&path).map(|()| path).unwrap()
    };
    write(verdicts("cut"), "{\"version\":1,\"validity\":\"valid\",");
    write(verdicts("deep"), "[".repeat(100_000));
    File::create(verdicts("huge")).unwrap().set_len(1 << 36).unwrap();
    mkfifo(&verdicts("fifo"), Mode::S_IRWXU).unwrap();
    symlink(good, verdicts("link")).unwrap();
    write(verdicts("killed").with_file_name("trial.json"), r#"{"began":"","end":"running"}"#);
    write(store.0.join("store/c/campaign-1/results.jsonl"), b"\xff\n");
    let server = Server::start(&store);
    assert_eq!(listed(&server, "verdict=valid"), ["a/good"]);
    let broken = listed(&server, "verdict=broken");
    assert_eq!(broken.len(), 6, "{broken:?}");
    for path in broken {
        assert!(server.page(&format!("/files/{path}")).contains("<title>Broken"), "{path}");
    }
    assert!(server.page("/").contains("results.jsonl: line 1"));
}

#[test]
fn only_the_store_is_served_and_only_to_this_machine() {
    let store = Store::new("serve-guards");
    let directory = trial(&store, "a/1", "valid", 1, "a");
    write(store.0.join("outside/secret"), "secret");
    write(store.0.join("store/notes/secret"), "secret");
    symlink(store.0.join("outside/secret"), directory.join("file")).unwrap();
    symlink("../../../outside", directory.join("directory")).unwrap();
    symlink("a/1", store.0.join("store/latest")).unwrap();
    mkfifo(&directory.join("setup.log"), Mode::S_IRWXU).unwrap();
    // The store is a project with a history, and the trial has a file of the user.
    for path in ["history.jsonl", ".env", "campaign.toml", "data/n1/secret", "a/1/secret", "results.jsonl"] {
        write(store.0.join("store").join(path), "secret");
    }
    let server = Server::start(&store);
    for path in [".env", "campaign.toml", "data/n1/secret", "a/1/secret"] {
        assert_eq!(server.get(&format!("/files/{path}")).0, 404, "{path}");
    }
    for path in ["history.jsonl", "results.jsonl"] {
        fs::remove_file(store.0.join("store").join(path)).unwrap();
    }
    assert!(server.page("/files/latest/plan.json").contains("workload"), "a link inside the store works");
    let absolute = format!("{}/outside/secret", store.0.display());
    let escapes = ["../outside/secret", "a/1/%2e%2e%2f..%2f../outside/secret", &absolute, "a/1/plan.json%00"];
    for path in
        escapes.into_iter().chain(["a/1/file", "a/1/directory", "a/1/directory/secret", "notes/secret", ""])
    {
        for route in ["files", "archive", "live"] {
            assert_eq!(server.get(&format!("/{route}/{path}")).0, 404, "/{route}/{path}");
        }
    }
    assert_eq!(server.get("/files/a/1/setup.log").0, 403);
    assert!(!server.page("/files/a/1").contains("secret"));
    for (headers, status) in [("Host: other.test\r\n", 403), ("", 403), ("Host: ci.test:1\r\n", 200)] {
        assert_eq!(server.request("GET", "/", headers).0, status, "{headers}");
    }
    for method in ["POST", "PUT", "DELETE"] {
        assert_eq!(server.request(method, "/files/a/1/plan.json", "Host: localhost\r\n").0, 405);
    }
    let (code, said) = store.run(&format!("serve --listen {}", server.address));
    assert!(code == Some(254) && said.contains("--listen"), "{said}");
    let (code, said) = store.run("serve --store missing");
    assert!(code == Some(254) && said.contains("missing"), "{said}");
}

#[test]
fn what_a_node_wrote_is_plain_text() {
    let store = Store::new("serve-types");
    let directory = trial(&store, "a/1", "valid", 1, "a");
    trial(&store, "a/1/data/n1", "valid", 1, "an imitation");
    let from_nodes =
        ["logs/n1/output.log", "logs/n1/index.html", "logs/n1/a.svg", "data/n1/report/index.html"];
    for path in from_nodes.iter().chain(&["report/index.html"]) {
        write(directory.join(path), "<script>1</script>");
    }
    symlink("data/n1", directory.join("shrunk")).unwrap();
    let server = Server::start(&store);
    for path in from_nodes.iter().chain(&["shrunk/report/index.html"]) {
        let (_, head, body) = server.get(&format!("/files/a/1/{path}"));
        assert!(head.contains("content-type: text/plain") && head.contains("nosniff"), "{path}: {head}");
        assert_eq!(body, b"<script>1</script>");
    }
    let (_, head, _) = server.get("/files/a/1/report/index.html");
    assert!(head.contains("content-type: text/html") && head.contains("sandbox allow-scripts;"), "{head}");
}

#[test]
fn an_archive_has_the_regular_files_and_names_the_rest() {
    let store = Store::new("serve-archive");
    let directory = trial(&store, "a/1", "valid", 1, "a");
    let (log, long) = ((0..100_000).map(|n| n.to_string()).collect::<String>(), "n".repeat(200));
    write(directory.join(format!("logs/{long}/a b.log")), &log);
    write(store.0.join("secret"), "secret");
    symlink(store.0.join("secret"), directory.join("setup.log")).unwrap();
    write(directory.join(".env"), "secret");
    mkfifo(&directory.join("history.jsonl"), Mode::S_IRWXU).unwrap();
    let server = Server::start(&store);
    assert_eq!(server.page(&format!("/files/a/1/logs/{long}/a%20b.log")), log);
    let (_, head, body) = server.get("/archive/a/1");
    assert!(head.contains("filename=\"elenchus-a-1.tar.gz\""), "{head}");
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(&body[..])).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut content).unwrap();
        files.insert(text(&entry.path_bytes()).replace("elenchus-a-1/", ""), content);
    }
    assert_eq!(files[&format!("logs/{long}/a b.log")], log);
    assert_eq!(files["plan.json"], fs::read_to_string(directory.join("plan.json")).unwrap());
    assert!(["setup.log", "history.jsonl", ".env"].iter().all(|name| !files.contains_key(*name)));
    assert_eq!(files["NOT-ARCHIVED.txt"].lines().count(), 3);
}

#[test]
fn a_running_trial_shows_its_faults_until_it_is_killed() {
    let (_turn, store) = (turn(), Store::new("serve-live"));
    let server = Server::start(&store);
    let (mut process, path) = start_live_trial(&store, &server);
    wait_until("the fault and a rate in the live view", || {
        let view = server.page(&format!("/live/{path}"));
        view.split("Faults in force")
            .nth(1)
            .is_some_and(|faults| faults.contains("</i>pause<") && faults.contains("n3"))
            && view.contains("<rect class=\"d-ok\" x=")
    });
    process.end(Signal::SIGKILL);
    wait_until("the end of the trial", || server.get(&format!("/live/{path}")).0 == 204);
    assert_eq!(listed(&server, "verdict=running"), [""; 0]);
    wait_until("healing", || !store.run("heal").1.contains("still runs"));
}
