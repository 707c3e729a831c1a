//! Histories of registers with chosen keys and lengths.

/// A history with one register for each key, each valid unless its flag is set. The key `stuck` is the
/// shortest, so that it is examined last even with one thread.
pub fn history_with(keys: &[(&str, usize, bool)]) -> String {
    let mut lines = String::new();
    let mut event = |kind: &str, f: &str, key: &str, value: String| {
        lines += &format!(
            "{{\"process\":0,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":\"{key}\",\"value\":{value}}}\n"
        );
    };
    for (key, writes, is_stale) in keys {
        for value in 0..*writes {
            event("invoke", "write", key, value.to_string());
            event("ok", "write", key, value.to_string());
        }
        let seen = if *is_stale { 0 } else { writes - 1 };
        event("invoke", "read", key, "null".into());
        event("ok", "read", key, seen.to_string());
    }
    lines
}
