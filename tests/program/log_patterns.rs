//! `[[log-pattern]]`, from the campaign file to the report.

use crate::common::Store;
use crate::common::live::turn;
use crate::common::verdicts::{Verdicts, expect_why};
use std::fs;

const EXTERNAL: &str =
    "[cluster]\nexternal = true\naddresses = { n1 = '127.0.0.1:1' }\nclient = { kind = 'etcd' }";

#[test]
fn a_match_in_the_output_of_a_node_is_a_violation() {
    let (_turn, store) = (turn(), Store::new("log-pattern"));
    let campaign =
        "nodes = 1\nnemesis = 'none'\nrate = 100\ntime-limit = '300ms'\n[[log-pattern]]\npattern = '.'\n";
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    let (code, said) = store.run("test campaign.toml --store .");
    assert_eq!(code, Some(1), "{said}");
    let folder = store.latest();
    expect_why(
        Verdicts::of(&folder).expect("log-patterns", "invalid"),
        "at logs/n1/output.log:1, which matches",
    );

    fs::write(folder.join("logs/n1/output.log"), "\n<b>\x07\x1b[31mpanic\n").unwrap();
    let (code, said) = store.run("check latest");
    assert!(code == Some(1) && said.contains(r"`<b>\u0007panic` at logs/n1/output.log:2"), "{said}");
    let verdicts = Verdicts::of(&folder);
    assert_eq!(verdicts.expect("log-patterns", "invalid")["figures"]["first_matches"][0]["node"], "n1");
    store.run("report latest");
    let page = fs::read_to_string(folder.join("report/index.html")).unwrap();
    assert!(page.contains("logs/n1/output.log:2") && page.contains("&lt;b&gt;"));
}

#[test]
fn a_pattern_that_cannot_be_checked_is_refused_with_its_line() {
    let store = Store::new("log-pattern-refused");
    let table = "\n[[log-pattern]]\npattern = 'panic'";
    for (text, line, reason) in [
        (format!("{table}\n[[log-pattern]]\npattern = '(a'"), 5, "unclosed group"),
        ("[[log-pattern]]\nregex = 'panic'".into(), 2, "expected `pattern`"),
        (format!("system = 'memory'{table}"), 3, "no logs"),
        (format!("sim = true{table}"), 3, "no logs"),
        (EXTERNAL.to_owned() + table, 6, "`cluster.logs`"),
    ] {
        fs::write(store.0.join("campaign.toml"), &text).unwrap();
        let (code, said) = store.run("plan campaign.toml");
        assert!(
            code == Some(254) && said.contains(&format!("line {line}")) && said.contains(reason),
            "{said}"
        );
    }
}

#[test]
fn a_log_that_a_restart_overwrites_is_searched_and_no_line_twice() {
    let (_turn, store) = (turn(), Store::new("log-pattern-restart"));
    // The first process exits, and the second one is killed.
    let script = "echo >> starts; n=$(wc -l < starts); echo kept $n >> a.log; echo lost $n > b.log; \
                  test $n -gt 1 && exec python3 $0 n1 {ip} 7000 0 {ip}:7000";
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/python-client");
    let campaign = format!(
        "nodes = 1\ntime-limit = '1s'\nrate = 10\nconcurrency = 1\nlog-pattern = [{{ pattern = '^(kept|lost) [12]' }}]\n\
         schedule = [{{ at = '200ms', for = '100ms', fault = {{ kill = {{ nodes = 'n1' }} }} }}]\n\
         [cluster]\ncommand = ['sh', '-c', '{script}', '{example}/store.py']\nrestart = 'on-exit'\n\
         logs = ['a.log', 'b.log']\nports.client = 7000\nready.tcp = '{{ip}}:7000'\n\
         client = {{ kind = 'exec', command = ['python3', '{example}/client.py'] }}"
    );
    fs::write(store.0.join("campaign.toml"), campaign).unwrap();
    if !crate::common::is_here("python3") {
        return;
    }
    let (code, said) = store.run("test campaign.toml --store .");
    if said.contains("allows no namespaces") {
        return crate::common::skip("namespaces", "the kernel grants none");
    }
    assert_eq!(code, Some(1), "{said}");
    expect_why(Verdicts::of(&store.latest()).expect("log-patterns", "invalid"), "(and 3 more)");
    let read = |name| fs::read_to_string(store.latest().join("logs/n1").join(name)).ok();
    assert_eq!(["earlier-1/b.log", "earlier-2/a.log"].map(read), [Some("lost 1\n".into()), None]);
}
