//! The report, from a trial's directory to the page and the pictures, which a browser opens.

#[path = "../../../tests/common/devtools.rs"]
mod devtools;
#[path = "../../../tests/common/needs.rs"]
mod needs;
mod synthetic;
mod transactions;

use base64::prelude::{BASE64_STANDARD, Engine};
use devtools::Browser;
use elenchus_core::event::Kind;
use elenchus_core::value::Value;
use elenchus_core::verdict::{Anomaly, Exhibit, Validity, Verdict};
use elenchus_report::operations::{Outcome, Role};
use elenchus_report::pictures::Picture;
use elenchus_report::{Built, Content, ReportError, fault_colours, folder, pictures};
use needs::is_here;
use serde_json::json;
use std::path::Path;
use synthetic::{Folder, Trial, event};

fn content_of(folder: &Folder) -> Content {
    Content::of(&folder::Folder::read(folder.path()).expect("the folder is whole"))
}

fn build(folder: &Folder) -> Result<Built, ReportError> {
    elenchus_report::build(folder.path(), folder::Folder::read(folder.path())?)
}

fn built(folder: &Folder) -> (Built, String) {
    let built = build(folder).expect("the folder is whole");
    assert!(built.failures.is_empty(), "{:?}", built.failures);
    let page = folder.read("report/index.html");
    assert_balanced(&page);
    for id in [
        "verdict",
        "why",
        "plots",
        "latency-raw",
        "latency-quantiles",
        "rate",
        "open",
        "timeline",
        "lanes",
        "overview",
        "detail",
        "filters",
        "faults",
        "cluster",
        "statistics",
        "again",
        "errors",
        "data",
        "stream",
    ] {
        assert!(page.contains(&format!("id=\"{id}\"")), "no element #{id}");
    }
    for outside in ["http://", "https://", "<link rel=\"stylesheet", "src=\"", "@import", "url("] {
        assert!(!page.contains(outside), "the page refers to another file: {outside}");
    }
    (built, page)
}

fn names(built: &Built) -> Vec<&str> {
    built.pictures.iter().filter_map(|path| path.file_name()?.to_str()).collect()
}

/// Checks that every element is closed, in order. The content of scripts and styles is skipped.
#[track_caller]
fn assert_balanced(page: &str) {
    const VOID: [&str; 6] = ["meta", "link", "input", "br", "img", "!DOCTYPE"];
    let mut open: Vec<&str> = Vec::new();
    let mut rest = page;
    while let Some(at) = rest.find('<') {
        rest = &rest[at + 1..];
        let tag = &rest[..rest.find('>').expect("a tag ends")];
        let name = tag.trim_start_matches('/').split([' ', '\n', '/']).next().expect("a tag has a name");
        if tag.starts_with('/') {
            assert_eq!(
                open.pop(),
                Some(name),
                "closed what was not open, before: {}",
                &rest[..rest.len().min(80)]
            );
        } else if !VOID.contains(&name) && !tag.ends_with('/') {
            open.push(name);
            if name == "script" || name == "style" {
                rest = &rest[rest.find(&format!("</{name}>")).expect("a script ends")..];
            }
        }
    }
    assert_eq!(open, Vec::<&str>::new());
}

#[test]
fn the_report_of_a_valid_trial_has_no_anomaly() {
    let folder = Trial::eventful("calm", 3_000, 10).write();
    let content = content_of(&folder);
    assert_eq!(content.validity, Validity::Valid);
    assert_eq!(content.why, "6 checkers checked this history and found no violation.");
    assert_eq!(content.operations.functions.len(), 3);
    assert_eq!((content.operations.lanes, content.operations.key_count()), (10, 40));
    assert_eq!(content.drawn.len(), content.operations.count);
    let faults: Vec<(&str, bool)> = content.faults.iter().map(|f| (f.fault.as_str(), f.hit)).collect();
    let expected = [("partition", true), ("kill", true), ("pause", true), ("clock", true), ("kill", false)];
    assert_eq!(faults, expected);
    assert_eq!(content.faults[0].target, "halves: n1, n2 ⇎ n3, n4, n5");
    assert_eq!(content.faults[0].proof, "12 links cut; healed: 1,204 packets dropped");
    assert_eq!(content.faults[2].target, "the leaders: n3");
    assert!(content.faults[4].proof.contains("already exited"), "{}", content.faults[4].proof);
    let leaders: Vec<_> = content.leaders.iter().map(|l| (l.node.as_str(), l.term.as_str())).collect();
    assert_eq!(leaders, [("n1", "1"), ("n3", "2"), ("n4", "4")]);
    assert_eq!(
        content.statistics.iter().map(|(group, rows)| (*group, rows.len())).collect::<Vec<_>>(),
        [("all", 1), ("function", 3), ("node", 5)]
    );
    let all = &content.statistics[0].1[0];
    assert_eq!(all.count, all.ended.iter().sum::<u64>());
    assert_eq!(content.remarks, Vec::<String>::new());

    let (built, page) = built(&folder);
    assert_eq!(names(&built), ["latency-raw.png", "latency-quantiles.png", "rate.png", "timeline.png"]);
    assert!(page.contains("<div class=\"banner valid\">") && !page.contains("id=\"anomalies\""));
    assert!(page.contains("id=\"faults-hit\"") && page.contains("id=\"faults-missed\""));
    assert!(
        page.contains(
            "elenchus test --workload register --nemesis partition,kill,pause,clock --seed 20140317"
        )
    );
    assert!(page.contains("user namespaces work here"));
    built.pictures.iter().for_each(|path| assert_png(path));
}

#[test]
fn a_stale_read_is_shown_with_its_proof() {
    let folder = Trial::stale("register under fire", 3_000, 10).write();
    let content = content_of(&folder);
    assert_eq!(content.validity, Validity::Invalid);
    assert!(content.why.starts_with("linearizability: 1 of 40 keys is not linearizable"), "{}", content.why);
    assert_eq!((content.anomalies.len(), content.anomalies_left_out), (1, 0));
    let scene = content.anomalies[0].scene.as_ref().expect("it has operations");
    assert_eq!(scene.bars.iter().filter(|bar| bar.guilty).count(), 1);
    assert_eq!(scene.bars.iter().filter(|bar| bar.evidence).count(), 3);
    assert!(!scene.bands.is_empty(), "faults were in force meanwhile");
    let roles = |role| content.operations.iter().filter(|op| op.role == role).count();
    assert_eq!((roles(Role::Guilty), roles(Role::Evidence)), (1, 2));

    let (built, page) = built(&folder);
    assert_eq!(names(&built), pictures::NAMES);
    assert!(page.contains("<div class=\"banner invalid\">") && page.contains("id=\"scene-0\""));
    assert!(page.contains("class=\"bar guilty\"") && page.contains("<tr class=\"guilty\">"));
    assert!(
        page.find("id=\"anomaly-0\"") < page.find("id=\"checkers\"") && !page.contains("id=\"isolation\"")
    );
    built.pictures.iter().for_each(|path| assert_png(path));
}

#[test]
fn the_first_anomaly_is_open_and_the_others_are_folded() {
    let mut trial = Trial::stale("many of them", 2_000, 5);
    let anomaly = trial.verdicts[0].anomalies[0].clone();
    trial.verdicts[0].anomalies = vec![anomaly; 12];
    let folder = trial.write();
    let content = content_of(&folder);
    assert_eq!((content.anomalies.len(), content.anomalies_left_out), (8, 4));
    let (_, page) = built(&folder);
    let (first, rest) = page.split_once("id=\"anomalies-more\"").expect("the others are folded away");
    assert_eq!((first.matches("id=\"scene-").count(), rest.matches("id=\"scene-").count()), (2, 14));
    assert!(page.contains("Another 4 anomalies are listed in"), "the others are counted");
}

#[test]
fn the_picture_of_an_earlier_anomaly_is_removed() {
    let folder = Trial::stale("twice", 2_000, 5).write();
    built(&folder);
    assert!(folder.path().join("report/anomaly.png").exists());
    let valid = Trial::eventful("twice", 2_000, 5).write();
    std::fs::copy(valid.path().join("verdicts.json"), folder.path().join("verdicts.json"))
        .expect("both are there");
    built(&folder);
    assert!(!folder.path().join("report/anomaly.png").exists());
}

#[test]
fn the_report_of_an_interrupted_trial_has_open_operations_and_faults() {
    let folder = Trial::interrupted("cut short").write();
    let content = content_of(&folder);
    assert_eq!(content.validity, Validity::Unknown);
    assert_eq!(content.why, "linearizability: The trial was interrupted.");
    assert!(content.operations.iter().any(|op| op.outcome == Outcome::Open && op.ended().is_none()));
    assert!(!content.faults[0].healed);
    assert_eq!(content.faults[0].until, content.end);
    assert_eq!(content.remarks, ["The trial did not complete: it was interrupted: Ctrl-C."]);
    let (_, page) = built(&folder);
    assert!(page.contains("<div class=\"banner unknown\">") && page.contains("not healed"));
}

#[test]
fn a_recorded_history_needs_no_header_and_no_plan() {
    let mut trial = Trial::eventful("", 500, 4);
    (trial.plan, trial.trial) = (None, None);
    let folder = trial.write();
    let text = folder.read("history.jsonl");
    let (_, events) = text.split_once('\n').expect("there is a header");
    folder.write("history.jsonl", events);
    let content = content_of(&folder);
    assert_eq!(
        (content.name.as_str(), content.again.as_deref(), content.concurrency),
        ("recorded history", None, None)
    );
    // Retired processes share lanes with their successors, so there are fewer lanes than processes.
    let processes = content.operations.iter().map(|op| op.process).max().expect("there are operations");
    assert!(content.operations.lanes < processes, "{} lanes", content.operations.lanes);
    built(&folder);
}

#[test]
fn the_report_of_an_empty_history_has_a_remark() {
    let mut trial = Trial::new("nothing", 10);
    trial.verdicts = vec![Verdict::new("linearizability", Validity::Unknown, "There is nothing to examine.")];
    let folder = trial.write();
    let content = content_of(&folder);
    assert!(content.remarks[0].contains("no client operations"), "{:?}", content.remarks);
    let (built, _) = built(&folder);
    assert_eq!(built.pictures.len(), 4);
}

#[test]
fn the_worst_verdict_counts_and_without_verdicts_the_report_is_unknown() {
    let folder = Trial::new("no verdicts", 1).write();
    let content = content_of(&folder);
    assert_eq!((content.validity, content.why.as_str()), (Validity::Unknown, "No checker ran."));
    let mut trial = Trial::eventful("harsh", 200, 2);
    trial.verdicts.truncate(1);
    let folder = trial.write();
    let verdicts = folder.read("verdicts.json");
    folder
        .write("verdicts.json", &verdicts.replacen("\"validity\":\"valid\"", "\"validity\":\"invalid\"", 1));
    assert_eq!(content_of(&folder).validity, Validity::Invalid);
    let stale = Trial::stale("harsh", 2_000, 2).write();
    let verdicts = stale.read("verdicts.json");
    let at = verdicts.rfind("\"validity\":\"invalid\"").expect("the merged answer");
    let (head, tail) = verdicts.split_at(at);
    let lenient = head.to_owned() + &tail.replacen("invalid", "valid", 1);
    folder.write("verdicts.json", &lenient);
    assert_eq!(content_of(&folder).validity, Validity::Invalid);
}

#[test]
fn an_unreadable_file_is_named_in_the_error() {
    let folder = Folder::empty("broken");
    let error = |folder: &Folder| build(folder).expect_err("it is not whole").to_string();
    assert!(error(&folder).contains("history.jsonl"), "{}", error(&folder));
    let whole = Trial::eventful("x", 100, 2).write();
    std::fs::copy(whole.path().join("history.jsonl"), folder.path().join("history.jsonl"))
        .expect("it is there");
    assert!(error(&folder).contains("verdicts.json"), "{}", error(&folder));
    folder.write("verdicts.json", "{\"version\":2,\"validity\":\"valid\",\"verdicts\":[]}");
    assert!(error(&folder).contains("version 2 is newer"), "{}", error(&folder));
    folder.write("verdicts.json", "{");
    assert!(error(&folder).contains("verdicts.json"), "{}", error(&folder));
    folder.write(
        "history.jsonl",
        "{\"index\":0,\"time\":1,\"process\":0,\"type\":\"ok\",\"f\":\"read\",\"value\":1}\n{}\n",
    );
    assert!(error(&folder).contains("history.jsonl"), "{}", error(&folder));
    assert!(!folder.path().join("report").exists(), "nothing is left behind");
}

#[test]
fn incomplete_files_cause_remarks() {
    let folder = Trial::eventful("torn", 200, 2).write();
    let text = folder.read("history.jsonl");
    folder.write("history.jsonl", &text[..text.len() - 9]);
    folder.write("plan.json", "[1, 2");
    let content = content_of(&folder);
    assert_eq!(content.remarks.len(), 2, "{:?}", content.remarks);
    assert!(
        content.remarks[0].contains("truncated") && content.remarks[1].contains("plan.json"),
        "{:?}",
        content.remarks
    );
    built(&folder);
}

#[test]
fn the_nodes_of_a_scripted_trial_are_those_of_its_script() {
    let mut trial = Trial::eventful("scripted", 200, 3);
    let content = content_of(&trial.write());
    assert_eq!([0, 1, 2].map(|lane| content.lane_name(lane)), ["0 → n1", "1 → n2", "2 → n3"]);
    trial.plan.as_mut().expect("a plan")["script"] = json!({ "seats": ["n4", "n1", "n4"] });
    let content = content_of(&trial.write());
    assert_eq!([0, 1, 2].map(|lane| content.lane_name(lane)), ["0 → n4", "1 → n1", "2 → n4"]);
    let (_, by_node) = content.statistics.iter().find(|(group, _)| *group == "node").expect("a table");
    let counts: Vec<bool> = by_node.iter().map(|row| row.count > 0).collect();
    assert_eq!(counts, [true, false, false, true, false]);
}

#[test]
fn a_picture_that_cannot_be_written_causes_a_remark() {
    let folder = Trial::eventful("one picture short", 500, 5).write();
    std::fs::create_dir_all(folder.path().join("report/rate.png/in the way"))
        .expect("the folder can be written");
    let built = build(&folder).expect("a picture is no reason to fail");
    assert_eq!(names(&built), ["latency-raw.png", "latency-quantiles.png", "timeline.png"]);
    assert!(
        built.failures[0].to_string().starts_with("rate.png could not be drawn:"),
        "{:?}",
        built.failures
    );
    let page = folder.read("report/index.html");
    assert!(page.contains("rate.png could not be drawn:") && page.contains("banner valid"));
}

const BAD: &str = "</script><img src=x onerror=\"window.hacked=1\"><!-- '\u{202e}\u{0}\n${1} &lt;";

/// A trial in which every recorded text contains markup that must be escaped.
fn with_markup() -> Trial {
    let mut trial = Trial::new(BAD, 2);
    trial.header.workload = BAD.into();
    let text = || Value::str(BAD);
    let mut call = event(1_000_000, 0, Kind::Invoke, BAD, None, text());
    call.key = Some(text());
    let mut done = event(2_000_000, 0, Kind::Fail, BAD, None, text());
    (done.key, done.error) = (Some(text()), Some(text()));
    let mut note =
        event(3_000_000, u32::MAX, Kind::Info, BAD, None, Value::Map(Box::new([(text(), text())])));
    note.f = BAD.into();
    let mut fault = event(500_000, u32::MAX, Kind::Info, BAD, None, Value::Nil);
    let fields = [("fault", Value::Int(1)), ("phase", Value::str("injected"))];
    fault.value = Value::Map(fields.map(|(k, v)| (Value::str(k), v)).into());
    fault.error = Some(text());
    trial.events = vec![fault, call, done, note];
    let mut verdict = Verdict::new(BAD, Validity::Invalid, BAD).with_figure(BAD, BAD);
    verdict.class = Some(BAD.into());
    let time = elenchus_core::time::Time(1_000_000);
    verdict.anomalies.push(Anomaly {
        class: BAD.into(),
        key: Some(BAD.into()),
        sentence: BAD.into(),
        operations: vec![Exhibit {
            call: 1,
            done: Some(2),
            process: 0,
            text: BAD.into(),
            called: time,
            ended: Some(time),
            guilty: true,
        }],
        context: vec![],
    });
    trial.verdicts = vec![verdict];
    trial.plan = Some(json!({ "again": BAD, BAD: BAD, "nested": { BAD: [BAD] } }));
    trial.trial = Some(json!({ "isolation": BAD, "end": BAD, "why": BAD }));
    trial
}

#[test]
fn recorded_markup_is_escaped() {
    let folder = with_markup().write();
    let (built, page) = built(&folder);
    assert_eq!(built.pictures.len(), 5);
    assert!(!page.contains("<img") && !page.contains("<!--") && !page.contains('\u{202e}'));
    assert!(!page.contains('\0') && page.contains(r"'\u{202e}\u{0} ${1}"), "they are shown by number");
    assert_eq!(page.matches("</script>").count(), 3, "the page's own scripts");
    assert!(page.contains("&lt;/script&gt;&lt;img src=x"), "it is shown, not hidden");
}

/// A trial of a SQL database whose anomaly has one transaction, which begins at the event `call`.
fn with_transaction(call: u32) -> Folder {
    let mut trial = with_markup();
    trial.verdicts[0].anomalies[0].operations[0].call = call;
    trial.verdicts[0].anomalies[0].context.clear();
    let folder = trial.write();
    let log = [
        json!({ "version": 1 }),
        json!({ "process": 0, "time": 900_000, "sql": "an earlier operation" }),
        json!({ "process": 0, "time": 1_100_000, "sql": "SELECT v" }),
        json!({ "process": 1, "time": 1_200_000, "sql": "another process" }),
        json!({ "process": 0, "time": 1_300_000, "rows": ["it's"] }),
        json!({ "process": 0, "time": 1_400_000, "sql": BAD.replace('\n', " ") }),
        json!({ "process": 0, "time": 2_100_000, "sql": "a later operation" }),
    ];
    let log = log.map(|line| format!("{line}\n")).concat() + "{\"torn";
    std::fs::write(folder.path().join("sql.jsonl"), log).expect("our own directory");
    folder
}

#[test]
fn sql_has_the_statements_that_the_operation_sent_one_per_line() {
    let (_, page) = built(&with_transaction(1));
    let (_, sql) = page.split_once("-- process 0: ").expect("the transaction is shown");
    let lines: Vec<&str> = sql[..sql.find('<').expect("it is closed")].lines().collect();
    let [_, "SELECT v; -- 'it''s'", statement, error] = lines[..] else { panic!("{lines:?}") };
    assert!(statement.starts_with("&lt;/script&gt;") && !page.contains(['\0', '\u{202e}']), "{statement}");
    assert!(error.starts_with("-- fail: "), "{error}");
}

#[test]
fn a_transaction_that_the_history_lacks_has_no_sql() {
    let (_, page) = built(&with_transaction(99));
    assert!(
        page.contains("id=\"anomaly-0\"") && !page.contains("SQL statements") && !page.contains("repro.sql")
    );
}

#[test]
fn the_script_is_linked_with_its_status() {
    let folder = with_transaction(1);
    let script = "\u{feff}-- Anomaly: <b>skew\r\n-- Status: not reproduced: <img>\r\n";
    std::fs::write(folder.path().join("repro.sql"), script).expect("our own directory");
    let link = "<a href=\"../repro.sql\">repro.sql</a>, a script for &lt;b&gt;skew: <b>not reproduced: &lt;img&gt;</b>";
    assert!(built(&folder).1.contains(link));
}

#[test]
fn a_warning_shows_flags_as_code() {
    let mut trial = Trial::eventful("warned", 100, 2);
    let warning = "add `--session-isolation <level>`";
    let why = format!("DB 1 at SERIALIZABLE; warning: {warning}");
    let verdict = Verdict::new("sql-sessions", Validity::Valid, why).with_figure("warnings", vec![warning]);
    trial.verdicts.push(verdict);
    let (_, page) = built(&trial.write());
    assert!(page.contains("<li>Warning: add <code>--session-isolation &lt;level&gt;</code>.</li>"));
}

#[test]
fn the_page_of_a_hundred_thousand_operations_has_a_limited_size() {
    let folder = Trial::stale("many", 122_000, 20).write();
    let since = std::time::Instant::now();
    let content = content_of(&folder);
    println!("story: {:?}, {} operations", since.elapsed(), content.operations.count);
    assert!(content.operations.count > 100_000);
    assert_eq!(content.drawn.len(), content.operations.count);
    let since = std::time::Instant::now();
    let (_, page) = built(&folder);
    println!("build: {:?}, {} bytes", since.elapsed(), page.len());
    assert!(page.len() < 60 * content.operations.count, "{} bytes", page.len());
}

#[test]
fn a_selection_keeps_the_proof_and_operations_in_doubt() {
    let folder = Trial::stale("sampled", 5_000, 10).write();
    let content = content_of(&folder);
    let all = Vec::from_iter(content.operations.iter());
    let chosen = content.operations.choose(1_000);
    assert_eq!(chosen.len(), 1_000);
    assert!(chosen.is_sorted_by(|a, b| a.call < b.call), "each once, in order");
    let must = |op: &elenchus_report::operations::Op| op.role != Role::None || op.outcome >= Outcome::Info;
    assert_eq!(chosen.iter().filter(|op| must(op)).count(), all.iter().filter(|op| must(op)).count());
    let half = all[all.len() / 2].called;
    let early = chosen.iter().filter(|op| op.called < half).count();
    assert!((300..700).contains(&early), "{early} of 1,000 in the first half");
    assert_eq!(content.operations.choose(all.len()).len(), all.len());
    assert_eq!(content.operations.choose(3).len(), 3);
}

/// Checks a PNG: its signature, the checksums of its chunks, its size and its end.
#[track_caller]
fn assert_png(path: &Path) {
    let bytes = std::fs::read(path).expect("the picture is there");
    let mut rest = bytes.strip_prefix(b"\x89PNG\r\n\x1a\n").expect("a PNG begins like one");
    let mut kinds = Vec::new();
    while !rest.is_empty() {
        let length = u32::from_be_bytes(rest[..4].try_into().expect("four bytes")) as usize;
        let (chunk, crc) = (&rest[4..8 + length], &rest[8 + length..12 + length]);
        assert_eq!(checksum(chunk).to_be_bytes(), crc, "{}: a damaged chunk", path.display());
        if &chunk[..4] == b"IHDR" {
            let size = |at: usize| u32::from_be_bytes(chunk[at..at + 4].try_into().expect("four bytes"));
            assert!(
                (1200..=4000).contains(&size(4)) && (300..=2400).contains(&size(8)),
                "{} x {}",
                size(4),
                size(8)
            );
        }
        kinds.push(chunk[..4].to_vec());
        rest = &rest[12 + length..];
    }
    assert_eq!(kinds.last().map(Vec::as_slice), Some(b"IEND".as_slice()));
}

/// CRC-32 as in PNG, bit by bit.
fn checksum(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(u32::MAX, |crc, &byte| {
        (0..8).fold(crc ^ u32::from(byte), |crc, _| (crc >> 1) ^ (0xedb8_8320 & (crc & 1).wrapping_neg()))
    })
}

fn draw(content: &Content, name: &str) -> Picture {
    pictures::draw(content, name).expect("it can be drawn").expect("there is something to draw")
}

/// Whether any pixel has exactly the colour of this kind of fault.
fn has_colour_of(kind: &str, picture: &Picture) -> bool {
    let [_, rgb @ ..] = fault_colours::light(kind).to_be_bytes();
    picture.rgb.chunks(3).any(|pixel| *pixel == rgb)
}

/// The number of pixels between the axes of a plot that are not grey.
fn coloured(picture: &Picture) -> usize {
    const AREA: std::ops::Range<usize> = 100..530;
    let row = picture.width as usize * 3;
    let pixels = picture.rgb[AREA.start * row..AREA.end * row].chunks(3);
    pixels.filter(|rgb| rgb.iter().max().unwrap() - rgb.iter().min().unwrap() > 60).count()
}

#[test]
fn every_picture_shows_the_faults_in_force() {
    let content = content_of(&Trial::stale("with faults", 3_000, 10).write());
    let mut without = content.clone();
    without.faults.clear();
    without.anomalies.iter_mut().flat_map(|shown| &mut shown.scene).for_each(|scene| scene.bands.clear());
    let scene = content.anomalies[0].scene.as_ref().expect("it has operations");
    for name in pictures::NAMES {
        let kinds = match name {
            "anomaly.png" => scene.bands.iter().map(|band| band.fault.as_str()).collect(),
            _ => content.fault_kinds(),
        };
        assert!(!kinds.is_empty(), "{name}");
        let (with, without) = (draw(&content, name), draw(&without, name));
        for kind in kinds {
            assert!(has_colour_of(kind, &with), "{name} does not show the fault {kind}");
            assert!(!has_colour_of(kind, &without), "{name} has the colour of {kind} without that fault");
        }
    }
}

#[test]
fn plots_show_the_operations_and_the_name_of_the_trial() {
    let mut content = content_of(&Trial::stale("one name", 3_000, 10).write());
    content.faults.clear();
    let renamed = Content { name: "another name".into(), ..content.clone() };
    let empty = content_of(&Trial::new("no operations", 10).write());
    let (operations, series) = (empty.operations, empty.series);
    let idle = Content { operations, series, drawn: Vec::new(), texts: Vec::new(), ..content.clone() };
    for name in pictures::NAMES.into_iter().filter(|name| *name != "anomaly.png") {
        let picture = draw(&content, name);
        assert!(coloured(&picture) > 200, "{name} shows no operations");
        assert_eq!(coloured(&draw(&idle, name)), 0, "{name} shows operations that do not exist");
        let (rows, others) = (picture.rgb.chunks(3 * 1200), draw(&renamed, name).rgb);
        let differing: Vec<usize> = rows
            .zip(others.chunks(3 * 1200))
            .enumerate()
            .filter(|(_, (row, other))| row != other)
            .map(|(row, _)| row)
            .collect();
        assert!(!differing.is_empty(), "{name} does not show the name of the trial");
        assert!(differing.iter().all(|row| *row < 45), "{name}: the name changes the rows {differing:?}");
    }
    let calm = content_of(&Trial::eventful("calm", 100, 2).write());
    assert!(pictures::draw(&calm, "anomaly.png").expect("it can be left out").is_none());
}

/// Opens a file of a report in a window of this width.
fn open(browser: &mut Browser, folder: &Folder, name: &str, width: u32, dark: bool) {
    browser.emulate(width, dark);
    browser.open(&format!("file://{}/report/{name}", folder.path().display()));
}

/// Saves the open page in the trial's directory, if that is kept.
fn screenshot(browser: &mut Browser, folder: &Folder, width: u32, dark: bool) {
    if std::env::var_os("ELENCHUS_KEEP").is_some() {
        let answer = browser.call("Page.captureScreenshot", json!({ "captureBeyondViewport": true }));
        let png = BASE64_STANDARD.decode(answer["data"].as_str().expect("a picture")).expect("it is base64");
        let name = format!("{width}-{}.png", if dark { "dark" } else { "light" });
        std::fs::write(folder.path().join(name), png).expect("our own directory");
    }
}

/// Uses the controls of a report's page, checks what every page must get right, and returns the rest.
#[track_caller]
fn inspect(browser: &mut Browser, folder: &Folder, width: u32, dark: bool) -> serde_json::Value {
    open(browser, folder, "index.html", width, dark);
    // A frame that is still pending would keep the page from asking for the next.
    browser.eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    let found = browser.eval(include_str!("inspect.js"));
    screenshot(browser, folder, width, dark);
    assert!(browser.complaints.is_empty(), "{:?}", browser.complaints);
    assert_eq!((found["ready"].as_str(), found["failed"].as_str()), (Some("1"), Some("")), "{found}");
    assert!(found["overflow"].as_i64().is_some_and(|px| px <= 0), "wider than its window: {found}");
    assert_eq!(found["hacked"], "undefined");
    assert_eq!(found["images"], 0);
    found
}

#[test]
fn the_page_works_in_both_colour_schemes_and_on_small_screens() {
    if !is_here("chromium") {
        return;
    }
    let folder = Trial::stale("register under fire", 3_000, 10).write();
    built(&folder);
    let mut browser = Browser::start();
    for (width, dark) in [(1280, false), (1280, true), (360, false), (360, true)] {
        let found = inspect(&mut browser, &folder, width, dark);
        assert_eq!((found["dark"].as_bool(), found["width"].as_u64()), (Some(dark), Some(u64::from(width))));
        for canvas in ["scatter", "lanes"] {
            assert!(found[canvas].as_u64().is_some_and(|colours| colours > 4), "{canvas} is blank: {found}");
        }
        for act in ["zoomed", "panned", "wheeled", "anomaly"] {
            assert_eq!(found[act], true, "{act}: {found}");
        }
        assert!(found["detail"].as_u64() > Some(40) && found["readout"].as_u64() > Some(40), "{found}");
        assert_ne!(found["shown"], found["filtered"]);
        assert_ne!(found["shown"], found["process"]);
    }
    let images: String = pictures::NAMES.iter().map(|name| format!("<img src=\"{name}\">")).collect();
    folder.write("report/all.html", &format!("<!DOCTYPE html>{images}"));
    open(&mut browser, &folder, "all.html", 1280, false);
    assert_eq!(browser.eval("[...document.images].filter((image) => image.naturalWidth == 1200).length"), 5);
}

#[test]
fn the_page_works_with_recorded_markup_and_without_operations() {
    if !is_here("chromium") {
        return;
    }
    let folder = with_markup().write();
    built(&folder);
    let mut browser = Browser::start();
    inspect(&mut browser, &folder, 600, false);
    let mut trial = Trial::new("nothing", 10);
    trial.verdicts = vec![Verdict::new("linearizability", Validity::Unknown, "There is nothing to examine.")];
    let folder = trial.write();
    built(&folder);
    inspect(&mut browser, &folder, 600, false);
}

#[test]
fn the_page_works_with_a_hundred_thousand_operations() {
    if !is_here("chromium") {
        return;
    }
    let folder = Trial::stale("many", 122_000, 20).write();
    built(&folder);
    let found = inspect(&mut Browser::start(), &folder, 1280, false);
    println!("a frame of the whole trial takes {} ms", found["frame"]);
    assert_eq!(found["zoomed"], true);
}
