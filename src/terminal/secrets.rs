//! Keeps the secrets of the command line and of the campaign out of everything that is printed.

use elenchus_report::secrets::Secrets;
use std::sync::{Mutex, PoisonError};

static KNOWN: Mutex<Vec<Secrets>> = Mutex::new(Vec::new());

/// Hides the secrets in these settings from now on.
pub(crate) fn hide_secrets_of(mut settings: serde_json::Value) {
    // A hunt plans hundreds of trials of the same cluster.
    static SEARCHED: Mutex<serde_json::Value> = Mutex::new(serde_json::Value::Null);
    let mut searched = SEARCHED.lock().unwrap_or_else(PoisonError::into_inner);
    if *searched == settings {
        return;
    }
    searched.clone_from(&settings);
    let secrets = Secrets::take_from(&mut settings).with_those_in(Vec::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if !secrets.is_empty() && !known.contains(&secrets) {
        known.push(secrets);
    }
}

/// Prose without secrets.
pub(crate) fn without_secrets(text: &str) -> String {
    let known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.iter().fold(text.into(), |text, secrets| secrets.hide(&text))
}

/// The same for a result, which may be JSON or a path, and must not lose a word that equals a password by chance.
pub(super) fn without_unmistakable(text: &str) -> String {
    let known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.iter().fold(text.into(), |text, secrets| secrets.unmistakable().hide(&text))
}
