//! Reports about transactions, with the verdicts of the real checker.

use super::devtools::Browser;
use super::synthetic::{Folder, Trial, event};
use super::{BAD, assert_balanced, built, content_of, draw, is_here, open, screenshot};
use elenchus_checkers::transactions::{Isolation, LEVELS, Objects, named};
use elenchus_core::budget::Budget;
use elenchus_core::checker::Checker;
use elenchus_core::event::Kind;
use elenchus_core::format::edn;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Validity, Verdict};
use elenchus_report::transactions::graph::{Graph, Point, Shape};
use elenchus_report::transactions::levels::{Levels, Status};
use serde_json::json;

const SKEW: [&str; 2] = ["0 ok [[:r :x []] [:r :z []] [:append :y 1]]", "1 ok [[:r :y []] [:append :x 2]]"];

/// Two lost updates, a write skew of three transactions, an aborted read and a missed own write.
const SEVERAL: [&str; 10] = [
    "0 ok [[:r :a []] [:append :a 1]]",
    "1 ok [[:r :a []] [:append :a 2]]",
    "2 ok [[:r :a []] [:append :a 3]]",
    "3 ok [[:r :a [1 2 3]]]",
    "4 ok [[:r :b []] [:append :c 1]]",
    "5 ok [[:r :c []] [:append :d 1]]",
    "6 ok [[:r :d []] [:append :b 1]]",
    "7 fail [[:append :e 1]]",
    "8 ok [[:r :e [1]]]",
    "9 ok [[:append :f 1] [:r :f []]]",
];

/// A trial of transactions that follow each other, each given as `process outcome steps`.
fn trial(transactions: &[impl AsRef<str>], level: &str) -> Trial {
    let mut trial = Trial::new("append", 10);
    for (at, line) in (1..).zip(transactions) {
        let [process, outcome, steps] = line.as_ref().splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{at}")
        };
        let (process, steps) = (process.parse().expect("a number"), edn::read_value(steps).expect("EDN"));
        let kind = if outcome == "ok" { Kind::Ok } else { Kind::Fail };
        trial.events.push(event(at * 2_000_000, process, Kind::Invoke, "txn", None, steps.clone()));
        trial.events.push(event(at * 2_000_000 + 900_000, process, kind, "txn", None, steps));
    }
    let history = elenchus_report::folder::Folder::read(trial.write().path()).expect("a trial").history;
    let objects = if transactions[0].as_ref().contains("[:w ") { Objects::Registers } else { Objects::Lists };
    let checker =
        named(level).map_or(Isolation::unnamed(objects), |level| Isolation::new(objects, vec![level]));
    let verdict = checker.check(&history, &Budget::unlimited()).expect("a verdict");
    trial.verdicts =
        vec![verdict, Verdict::new("stats", Validity::Valid, "Every function has ok operations.")];
    trial
}

fn with_sessions(mut trial: Trial, version: &str, isolation: &str) -> Trial {
    let servers = json!([{ "node": "n1", "version": version, "isolation": isolation }]);
    trial
        .verdicts
        .push(Verdict::new("sql-sessions", Validity::Valid, version).with_figure("servers", servers));
    trial
}

/// The same verdict with only the figures of release 5cf4355.
fn as_released(mut trial: Trial) -> Trial {
    let released = ["anomalies", "cycles", "keys", "possible", "ruled_out", "transactions"];
    trial.verdicts[0].figures.retain(|name, _| released.contains(&name.as_str()));
    trial
}

/// The page alone, which is much faster than a report with pictures.
fn page_of(folder: &Folder) -> String {
    let page = elenchus_report::page::render(&content_of(folder), &[], &[]);
    assert_balanced(&page);
    page
}

/// The text of the page between two pieces of markup.
fn text_between(page: &str, start: &str, end: &str) -> String {
    let part = page.split_once(start).and_then(|(_, rest)| rest.split_once(end)).expect("both are there").0;
    let texts = part.split('<').filter_map(|tag| Some(tag.split_once('>')?.1));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ").replace(" .", ".").replace(" ,", ",")
}

fn with_status(levels: &Levels, status: Status) -> Vec<&'static str> {
    LEVELS.iter().filter(|level| levels.status(level) == status).map(|level| level.name).collect()
}

#[test]
fn the_banner_has_the_name_a_sentence_and_each_dependency_once() {
    let expected = "Invalid: write skew (G2-item) T1 and T2 each missed a write of the other, so neither can come \
                    first. T1 → T2 rw T1 read [] from key :x and missed 2, which T2 appended. T2 → T1 rw T2 read [] \
                    from key :y and missed 1, which T1 appended. so the history is not serializable.";
    for trial in [trial(&SKEW, "serializable"), as_released(trial(&SKEW, "serializable"))] {
        let page = page_of(&trial.write());
        assert_eq!(text_between(&page, "class=\"banner", "<dl"), expected);
        assert_eq!(page.matches("from key :x and missed").count(), 1);
        let sections =
            ["verdict", "anomalies", "isolation", "checkers"].map(|id| page.find(&format!("id=\"{id}\"")));
        assert!(sections[0].is_some() && sections.is_sorted(), "{sections:?}");
    }
    let page = page_of(&trial(&SKEW, "").write());
    let banner = text_between(&page, "class=\"banner", "<dl");
    assert!(banner.starts_with("Unknown: ") && banner.ends_with("with --consistency."), "{banner}");
    assert!(!text_between(&page, "id=\"levels\"", "</figure>").contains("requested"));
}

#[test]
fn the_banner_lists_each_order_of_blind_writes() {
    let blind = ["0 ok [[:w :x 1] [:w :y 1]]", "1 ok [[:w :x 2] [:w :y 2]]", "2 ok [[:r :x 2] [:r :y 1]]"];
    let banner = text_between(&page_of(&trial(&blind, "read-atomic").write()), "class=\"banner", "<dl");
    for words in
        ["these 3 transactions read. If T", "key :y and missed 2", "Otherwise, T", "key :x and missed 1"]
    {
        assert!(banner.contains(words), "{banner}");
    }
}

/// The text in the row at which each arrow starts, and that at which it ends.
fn arrow_ends(graph: &Graph) -> Vec<String> {
    let boxes = || {
        graph.shapes.iter().filter_map(|(_, shape)| match shape {
            Shape::Frame(from, until) => Some((from.0, until.0)),
            _ => None,
        })
    };
    let row = |(x, y): Point| {
        let (left, right) =
            boxes().find(|(left, right)| (x - left).abs().min((x - right).abs()) < 0.1).expect("a box");
        let texts = graph.shapes.iter().filter_map(|(_, shape)| match shape {
            Shape::Text(at, text) | Shape::Name(at, text)
                if (at.1 - y).abs() < 7.0 && (left..right).contains(&at.0) =>
            {
                Some(&**text)
            }
            _ => None,
        });
        texts.collect::<Vec<_>>().join(" ")
    };
    let ends = graph.shapes.iter().filter_map(|(_, shape)| match shape {
        Shape::Dot(point) | Shape::Head([point, ..]) => Some(row(*point)),
        _ => None,
    });
    ends.collect()
}

#[test]
fn arrows_join_the_operations_that_cause_them() {
    let stale = ["0 ok [[:r :z []] [:append :x 1]]", "1 ok [[:r :y []] [:r :x []]]"];
    let cases: [(&[&str], &str, &[&str]); 5] = [
        (&SKEW, "serializable", &["read key :x []", "append key :x 2", "read key :y []", "append key :y 1"]),
        (&stale, "strict-serializable", &["read key :x []", "append key :x 1", "committed", "T1 process 1"]),
        (
            &SEVERAL[..4],
            "cursor-stability",
            &["read key :a []", "append key :a 1", "append key :a 1", "append key :a 2"],
        ),
        (&SEVERAL[7..9], "read-committed", &["append key :e 1", "read key :e [1]"]),
        (
            &SEVERAL[4..7],
            "serializable",
            &[
                "read key :b []",
                "append key :b 1",
                "read key :d []",
                "append key :d 1",
                "read key :c []",
                "append key :c 1",
            ],
        ),
    ];
    for (history, level, expected) in cases {
        let content = content_of(&trial(history, level).write());
        let (anomaly, witness) =
            (&content.anomalies[0].anomaly, content.anomalies[0].witness.as_ref().expect("a witness"));
        for layout in [Graph::wide, Graph::tall] {
            assert_eq!(arrow_ends(&layout(anomaly, witness).expect("it fits")), expected, "{level}");
        }
    }
}

#[test]
fn the_picture_has_the_arrows_of_the_page() {
    let picture = draw(&content_of(&trial(&SEVERAL[..4], "cursor-stability").write()), "anomaly.png");
    // The sentences end above this row, and have labels in the same colours.
    let graph = &picture.rgb[3 * 140 * picture.width as usize..];
    let pixels = |colour: [u8; 3]| graph.chunks(3).filter(|pixel| *pixel == colour).count();
    assert!(pixels([0x43, 0x38, 0xa8]) > 100, "no ww arrow");
    assert_eq!(pixels([0x0a, 0x70, 0x70]), 0, "a wr arrow");
}

#[test]
fn all_classes_are_counted_even_if_the_level_allows_them() {
    let page = page_of(&trial(&SEVERAL, "cursor-stability").write());
    let table = text_between(&page, "id=\"classes\"", "</table>");
    for row in [
        "aborted read (G1a) 1 read-committed",
        "lost update 2 cursor-stability",
        "(G2-item) (allowed) 1 repeatable-read",
    ] {
        assert!(table.contains(row), "{row} is not in: {table}");
    }
}

#[test]
fn a_class_that_prefix_consistency_forbids_in_part_is_allowed_only_if_the_level_holds() {
    let table = |history: &[&str]| {
        text_between(&page_of(&trial(history, "prefix").write()), "id=\"classes\"", "</table>")
    };
    let long_fork = table(&[
        "0 ok [[:append :a 1]]",
        "1 ok [[:append :b 1]]",
        "2 ok [[:r :a [1]] [:r :b []]]",
        "3 ok [[:r :a []] [:r :b [1]]]",
    ]);
    assert!(
        long_fork.contains("(G-nonadjacent-item) 1 prefix") && !long_fork.contains("(allowed)"),
        "{long_fork}"
    );
    assert!(table(&SEVERAL[..4]).contains("lost update (allowed) 2 cursor-stability"));
}

#[test]
fn a_level_holds_only_if_it_was_checked() {
    let levels = |trial: Trial| Levels::of(&trial.verdicts[0]);
    let skew = levels(trial(&SKEW, "serializable"));
    assert!(with_status(&skew, Status::Holds).contains(&"snapshot-isolation"));
    assert!(with_status(&skew, Status::Violated).contains(&"repeatable-read"));
    assert_eq!(with_status(&skew, Status::NotChecked), [""; 0]);

    let mut withheld = trial(&SKEW, "read-committed");
    withheld.verdicts[0].validity = Validity::Unknown;
    let repeated = ["0 ok [[:append :x 1]]", "1 ok [[:append :x 1] [:r :x [1 1]]]"];
    let unchecked = [trial(&["0 ok [[:append :x 1]]"], "serializable"), trial(&repeated, "serializable")];
    for trial in unchecked.into_iter().chain([withheld, as_released(trial(&SKEW, "serializable"))]) {
        let page = page_of(&trial.write());
        assert!(
            !page.contains("level holds\"") && page.contains("level unchecked"),
            "{}",
            trial.verdicts[0].why
        );
        assert_eq!(with_status(&levels(trial), Status::Holds), [""; 0]);
    }
    let released = levels(as_released(trial(&SKEW, "read-committed")));
    assert_eq!(with_status(&released, Status::Holds), ["read-uncommitted", "read-committed"]);
    assert_eq!(with_status(&released, Status::Violated), with_status(&skew, Status::Violated));
}

#[test]
fn a_vendors_name_for_a_level_is_explained() {
    let notes =
        |trial: Trial| content_of(&trial.write()).isolation.expect("levels were checked").notes.join(" ");
    let of = |version, isolation| notes(with_sessions(trial(&SKEW, "serializable"), version, isolation));
    assert!(of("PostgreSQL 15.4", "repeatable-read").contains("the literature calls `snapshot-isolation`"));
    assert!(of("MariaDB 10.11", "repeatable-read").contains("lost updates"));
    assert_eq!(of("PostgreSQL 15.4", "serializable"), "");
    assert!(notes(trial(&SKEW, "repeatable-read")).contains("REPEATABLE READ is another level"));
}

#[test]
fn a_damaged_witness_leaves_the_sentence() {
    for (pointer, value) in [
        ("/0/dependencies/0/to/transaction", json!(7)),
        ("/0/transactions/1/exhibit", json!(2)),
        ("", json!(BAD)),
    ] {
        let mut trial = trial(&SKEW, "serializable");
        *trial.verdicts[0].figures["witnesses"].pointer_mut(pointer).expect("it is there") = value;
        let page = page_of(&trial.write());
        assert!(page.contains("T1 precedes T2, because") && !page.contains("class=\"graph\""), "{pointer}");
    }
}

/// A ring of write skew, with markup and very long texts as keys, values, errors, names and SQL.
fn hostile(count: usize) -> Folder {
    let key = |at: usize| Value::str(&format!("{}{BAD}{}`", at % count, ["", "日本語"][at % 2].repeat(200)));
    let steps =
        |at: usize| format!("{at} ok [[:r {} []] [:append {} {}]]", key(at), key(at + 1), Value::str(BAD));
    let mut lines: Vec<String> = (0..count).map(steps).collect();
    lines.push("0 fail [[:append 1 1]]".to_owned());
    let mut trial =
        with_sessions(trial(&lines, "serializable"), &format!("PostgreSQL {BAD}"), "repeatable-read");
    trial.header.name = BAD.into();
    trial.header.nodes[0] = BAD.to_owned().into();
    trial.events.last_mut().expect("an event").error = Some(Value::str(BAD));
    trial.verdicts[0].figures["anomalies"][BAD] = json!(1);
    let (folder, long) = (trial.write(), format!("{BAD}{}", "w".repeat(300)));
    let sent = json!({ "process": 0, "time": 2_100_000, "sql": long });
    let answer = json!({ "process": 0, "time": 2_200_000, "rows": [long] });
    folder.write("sql.jsonl", &format!("{sent}\n{answer}\n"));
    folder.write("repro.sql", &format!("-- Anomaly: {0}\n-- Status: {0}\n", long.replace('\n', " ")));
    folder
}

#[test]
fn a_long_cycle_is_listed_in_part_and_not_drawn() {
    let page = page_of(&hostile(14));
    assert!(page.contains("Another 2 dependencies") && !page.contains("class=\"graph\""));
    assert!(!page.contains("<img") && !page.contains(['\0', '\u{202e}']));
}

#[test]
fn the_page_works_in_both_schemes_on_phones_with_hostile_text_and_by_keyboard() {
    if !is_here("chromium") {
        return;
    }
    let (several, hostile) = (trial(&SEVERAL, "strict-serializable").write(), hostile(4));
    let mut browser = Browser::start();
    for (folder, graphs) in [(&several, 5), (&hostile, 1)] {
        built(folder);
        for (width, dark) in [(1280, false), (1280, true), (360, false), (360, true)] {
            open(&mut browser, folder, "index.html", width, dark);
            assert_eq!(browser.eval(include_str!("layout.js")), json!([]), "{width} pixels, dark: {dark}");
            assert_eq!(browser.eval("document.querySelectorAll('figure.graph').length"), graphs);
            assert_eq!(browser.eval("getComputedStyle(document.body).color === 'rgb(230, 232, 234)'"), dark);
            assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
            screenshot(&mut browser, folder, width, dark);
        }
    }
    for place in [".graph", "#repro", "#anomaly-0 pre"] {
        let shown = browser.eval(&format!("document.querySelector('{place}').textContent"));
        assert!(shown.as_str().is_some_and(|shown| shown.contains("</script>")), "{place}: {shown}");
    }
    browser.tab_to("#repro a");
    // This graph is wider than a phone, so it scrolls.
    browser.tab_to(".graph .scroll");
    browser.eval("void (window.scrolled = new Promise((done) => { document.activeElement.onscroll = () => done(true); }))");
    browser.press("→");
    assert_eq!(browser.eval("window.scrolled"), true);
    browser.tab_to("#anomaly-0 pre");

    open(&mut browser, &several, "index.html", 1280, false);
    let is_shown = |browser: &mut Browser, selector: &str| {
        browser.eval(&format!("document.querySelector({}).checkVisibility()", json!(selector))) == true
    };
    for (control, shown) in
        [("#anomaly-0 summary", "#anomaly-0 table"), ("#vendors summary", "#vendors table")]
    {
        assert!(!is_shown(&mut browser, shown), "{shown}");
        browser.tab_to(control);
        browser.press("\r");
        assert!(is_shown(&mut browser, shown), "{shown}");
    }
    // A link of the table opens the example, although it is folded away.
    open(&mut browser, &several, "index.html", 1280, false);
    assert!(!is_shown(&mut browser, "#anomaly-2"));
    browser.tab_to("#classes a[href='#anomaly-2']");
    browser.press("\r");
    browser.tab_to("#anomaly-2 .show-anomaly");
    browser.press("\r");
    assert_eq!(browser.eval("document.activeElement.id"), "lanes");
}
