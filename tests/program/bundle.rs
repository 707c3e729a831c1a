//! `report --bundle`: the archive shows the bug, works elsewhere, and gives nothing away.
#![cfg(target_os = "linux")]

use crate::common::{Store, detached, is_here, live};
use flate2::read::GzDecoder;
use std::{fs, io};

#[test]
fn a_bundle_has_the_finding_and_its_campaign_but_no_secret_or_local_path() {
    if !is_here("python3") {
        return;
    }
    let (_turn, store, vendor) = (live::turn(), Store::new("bundle"), Store::new("vendor"));
    let logs = r#"env.DB_PASSWORD = "s3c<ret"
command = ["sh", "-c", 'echo "<b>up</b> with $DB_PASSWORD in $PWD"; exec "$@"', "sh", "#;
    let campaign = detached("kill.nodes = 'n1'", "forget").replacen("command = [", logs, 1);
    fs::write(store.0.join("db.toml"), campaign).unwrap();
    let (code, said) = store.run("test db.toml --seed 1 --name db");
    assert_eq!(code, Some(1), "{said}");
    assert_eq!(store.run("report --bundle store/latest -o db.toml").0, Some(254), "no file is replaced");
    let said = "db-1.tar.gz\nnote: campaign/campaign.toml: a secret or local path was replaced\n";
    assert_eq!(store.run("report --bundle store/latest"), (Some(0), said.into()));

    let archive = || GzDecoder::new(fs::File::open(store.0.join("db-1.tar.gz")).unwrap());
    let all = io::read_to_string(archive()).unwrap();
    for private in ["s3c", store.0.to_str().unwrap(), env!("CARGO_MANIFEST_DIR")] {
        assert_eq!(all.lines().find(|line| line.contains(private)), None, "{private}");
    }
    tar::Archive::new(archive()).unpack(&vendor.0).unwrap();
    let read = |name: &str| fs::read_to_string(vendor.0.join("db-1").join(name)).unwrap();
    let issue = read("ISSUE.md");
    for part in
        ["linearizability: ", "kill: n1", "was not measured", "    <b>up</b> with [redacted] in [trial]/"]
    {
        assert!(issue.contains(part), "{part}: {issue}");
    }
    assert!(read("report/index.html").contains("&lt;b&gt;up&lt;/b&gt; with [redacted]"));
    let campaign = read("campaign/campaign.toml").replace("[redacted]", "theirs");
    fs::write(vendor.0.join("db-1/campaign/campaign.toml"), campaign).unwrap();
    let (code, said) = vendor.run("test db-1/campaign/campaign.toml");
    assert_eq!(code, Some(1), "{said}");
}
