//! Histories that other programs recorded, if the directory exists: every file is read and written without
//! loss.

use elenchus_core::event::Kind;
use elenchus_core::format::{Format, edn, jsonl, read};
use std::fs;

#[test]
fn every_recorded_history_is_read_and_written_without_loss() {
    let Some(folder) = crate::needs::recorded_histories() else { return };
    let manifest = fs::read_to_string(folder.join("manifest.tsv")).expect("the manifest is text");
    let mut files = 0;
    for line in manifest.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let [name, format, ..] = columns[..] else { panic!("manifest: {line}") };
        let bytes = fs::read(folder.join(name)).expect("the manifest names files that exist");
        let recording = read(&bytes, None).unwrap_or_else(|error| panic!("{name}: {error}"));
        let expected = if format == "jepsen-log" { Format::JepsenLog } else { Format::Edn };
        assert_eq!(read(&bytes, Some(expected)).as_ref(), Ok(&recording), "{name}");
        assert_eq!(recording.history.len(), count_types(&bytes), "{name}");
        assert!(recording.complaints.is_empty(), "{name}: {:?}", recording.complaints);
        assert_round_trip(&recording.history, name);
        files += 1;
    }
    assert!(files > 0, "the manifest lists no files");
}

/// How often a type occurs in the text: once in each event.
fn count_types(bytes: &[u8]) -> usize {
    let text = String::from_utf8_lossy(bytes);
    let kinds = [Kind::Invoke, Kind::Ok, Kind::Fail, Kind::Info];
    kinds.map(|kind| text.matches(&format!(":{}", kind.name())).count()).iter().sum()
}

fn assert_round_trip(history: &elenchus_core::history::History, name: &str) {
    let (mut as_edn, mut as_json) = (Vec::new(), Vec::new());
    edn::write_history(&mut as_edn, history);
    history.events().for_each(|event| jsonl::write_event(&mut as_json, &event));
    assert_eq!(&edn::read(&as_edn).unwrap().history, history, "{name}");
    assert_eq!(&jsonl::read(&as_json).unwrap().history, history, "{name}");
}
