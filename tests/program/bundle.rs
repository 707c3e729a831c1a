//! `report --bundle`: the archive shows the bug, works elsewhere, and gives nothing away.
#![cfg(target_os = "linux")]

use crate::cluster::short_detached;
use crate::common::{Store, is_here, live};
use flate2::read::GzDecoder;
use std::{fs, io};

#[test]
fn a_bundle_has_the_finding_and_its_campaign_but_no_secret_or_local_path() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, vendor) = (live::turn(), Store::new("bundle"), Store::new("vendor"));
    // The report has base64, which may spell any few letters and digits, but no underscore.
    let logs = r#"env.DB_PASSWORD = "s3_c<ret"
command = ["sh", "-c", 'echo "<b>up</b> with $DB_PASSWORD in $PWD"; exec "$@"', "sh", "#;
    // The trial ends with the kill, so that no write hides the loss from the final reads.
    let campaign = short_detached("kill.nodes = 'n1'", "forget", "1200ms").replacen("command = [", logs, 1);
    fs::write(store.0.join("db.toml"), campaign).unwrap();
    let (code, said) = store.run("test db.toml --seed 1 --name db");
    assert_eq!(code, Some(1), "{said}");
    assert_eq!(store.run("report --bundle store/latest -o db.toml").0, Some(254), "no file is replaced");
    let (code, said) = store.run("report --bundle store/latest");
    assert!(code == Some(0) && said.starts_with("db-1.tar.gz\npacked: "), "{said}");
    let notes = Vec::from_iter(said.lines().filter(|line| line.starts_with("note: ")));
    assert!(notes[0].contains("version is unknown"), "{said}");
    assert_eq!(notes[1..], ["note: campaign/campaign.toml: a secret or local path was replaced"]);

    let archive = || GzDecoder::new(fs::File::open(store.0.join("db-1.tar.gz")).unwrap());
    let all = io::read_to_string(archive()).unwrap();
    for private in ["s3_c", store.0.to_str().unwrap(), env!("CARGO_MANIFEST_DIR")] {
        assert_eq!(all.lines().find(|line| line.contains(private)), None, "{private}");
    }
    tar::Archive::new(archive()).unpack(&vendor.0).unwrap();
    let read = |name: &str| fs::read_to_string(vendor.0.join("db-1").join(name)).unwrap();
    let issue = read("ISSUE.md");
    for part in [
        "linearizability: ",
        "kill: n1 (until ",
        "    n1: sh -c ",
        "was not measured",
        "    <b>up</b> with [redacted] in [trial]/",
    ] {
        assert!(issue.contains(part), "{part}: {issue}");
    }
    assert!(read("report/index.html").contains("&lt;b&gt;up&lt;/b&gt; with [redacted]"));
    let campaign = read("campaign/campaign.toml").replace("[redacted]", "theirs");
    fs::write(vendor.0.join("db-1/campaign/campaign.toml"), campaign).unwrap();
    let (code, said) = vendor.run("test db-1/campaign/campaign.toml");
    assert_eq!(code, Some(1), "{said}");
}

#[test]
fn a_bundle_has_only_the_named_scripts_and_what_the_user_adds() {
    let store = Store::new("bundle-files");
    let check = "cd {campaign}/app && sh check.sh rows.csv .kube/config.yml";
    let campaign = format!(
        "sim = true\ntime-limit = '1s'\n[[checker]]\nname = 'own'\ncommand = ['sh', '-c', '{check}']"
    );
    fs::create_dir_all(store.0.join("app/.kube")).unwrap();
    for (name, text) in [
        ("db.toml", campaign.as_str()),
        ("app/check.sh", "true $PWD/main.py production.yml # deploy.py"),
        ("app/main.py", "import web\ndeploy = 1"),
        ("app/web.py", ""),
        ("app/deploy.py", ""),
        ("app/production.yml", ""),
        ("app/rows.csv", ""),
        ("app/.kube/config.yml", ""),
    ] {
        fs::write(store.0.join(name), text).unwrap();
    }
    store.run("test db.toml");
    let packed = |archive: &str, flags: &str| {
        let (_, said) = store.run(&format!("report --bundle store/latest -o {archive}{flags}"));
        let printed = Vec::from_iter(said.lines().filter_map(|line| line.strip_prefix("packed: ")));
        let file = fs::File::open(store.0.join(archive)).expect(&said);
        assert_eq!(tar::Archive::new(GzDecoder::new(file)).entries().unwrap().count(), printed.len());
        Vec::from_iter(printed.iter().filter_map(|path| path.strip_prefix("campaign/app/"))).join(" ")
    };
    assert_eq!(packed("a.tgz", ""), "check.sh main.py web.py");
    assert_eq!(packed("b.tgz", " --include app/rows.csv"), "check.sh main.py rows.csv web.py");
}

#[test]
fn no_command_prints_a_secret_of_its_flags() {
    let store = Store::new("secret-flags");
    for words in [
        "plan --system etcd --set cluster.env.DB_PASSWORD='hunter2'",
        "plan --system etcd --set cluster.env.DB_PASSWORD=hunter2",
        "plan --system etcd --set cluster.env.DB_PASSWORD='hunter' --explain",
        "plan --system etcd --set cluster.env.DB_PASSWORD='hunter'",
        "plan --system postgres --set cluster.client.password=hunter2",
        "plan --system redis --at redis://:hunter2@127.0.0.1:1",
    ] {
        let (_, said) = store.run(words);
        assert!(said.contains("[redacted]") && !said.contains("hunter"), "{words}: {said}");
    }
    let (code, said) = store.run("plan --system etcd --set cluster.env.DB_PASSWORD={env='PATH'}");
    assert!(code == Some(0) && said.contains(r#"DB_PASSWORD={env=\"PATH\"}"#), "{said}");
}

#[test]
fn a_bundle_has_the_data_file_that_a_crash_names_unless_it_has_a_secret() {
    if !is_here("python3") {
        return;
    }
    let _turn = live::turn();
    let store = Store::new("bundle-data");
    // The node crashes only once, since the final reads would wait 30 s for one that stays down.
    let crashes = r#"env.DB_PASSWORD = "s3_cret"
command = ["sh", "-c", '''
if [ -e {data}/a.wal ] && mkdir crashed 2> /dev/null; then echo "panic: bad checksum in {data}/a.wal and b.wal"; exit 2; fi
printf '\0\377' | tee {data}/a.wal > {data}/c.wal
echo $DB_PASSWORD > {data}/b.wal
exec "$@"''', "sh", "#;
    let campaign = short_detached("kill.nodes = 'n1'", "keep", "2s").replacen("command = [", crashes, 1);
    fs::write(store.0.join("db.toml"), campaign).unwrap();
    let (code, said) = store
        .run("test db.toml --seed 1 --name db --audit true --set about.source=https://example.org/promise");
    assert_eq!(code, Some(1), "{said}");
    let (_, timeline) = said.split_once("\ntimeline:").expect(&said);
    for part in ["kill: n1", "n1 exited unexpectedly", "guarantee: https://example.org/promise"] {
        assert!(timeline.contains(part), "{part}: {said}");
    }

    let (_, said) = store.run("report --bundle store/latest");
    let data = Vec::from_iter(said.lines().filter(|line| line.starts_with("packed: data/")));
    assert_eq!(data, ["packed: data/n1/data/a.wal"], "{said}");
    assert!(said.contains("b.wal: left out: it has a secret"), "{said}");
    let archive = GzDecoder::new(fs::File::open(store.0.join("db-1.tar.gz")).unwrap());
    tar::Archive::new(archive).unpack(&store.0).unwrap();
    assert_eq!(fs::read(store.0.join("db-1/data/n1/data/a.wal")).unwrap(), [0, 255]);
    let page = fs::read_to_string(store.0.join("db-1/report/index.html")).unwrap();
    assert!(page.contains(r#"href="https://example.org/promise""#));
}
