//! Names without values: they must be the same in every run, and must not show anyone's data.

mod letters;
mod matching;
mod variants;

pub use matching::is_named;

use super::sql::{Dialect, Token, tokens};
use elenchus_secrets::Secrets;
use sha1_smol::Sha1;

/// A longer name is cut, and ends with a hash of the whole.
const NAME_CHARS_MAX: usize = 72;
/// How much of a key or a path is looked at.
const WORD_BYTES_MAX: usize = 256;
/// A secret that begins in that part ends within this many bytes more.
const SECRET_BYTES_MAX: usize = 4 << 10;
const UUID_BYTES: usize = 36;

/// A key, a channel or a path, with `#` for each number, id, e-mail address and known secret.
pub(super) fn word(bytes: &[u8]) -> String {
    let searched = &bytes[..bytes.len().min(WORD_BYTES_MAX + SECRET_BYTES_MAX)];
    let public = without_secrets(&elenchus_secrets::known(), searched);
    without_ids(&public, |run| is_id(run) || letters::is_random(run))
}

/// A command, a keyword or the name of a column. Programmers abbreviate these, so their letters may look random.
pub(super) fn identifier(bytes: &[u8]) -> String {
    without_ids(bytes, is_id)
}

/// The same bytes with an id in place of each secret. Once its own digits are replaced, a secret cannot be found.
fn without_secrets(secrets: &Secrets, bytes: &[u8]) -> Vec<u8> {
    const ID: &[u8] = b"000";
    let mut public = Vec::with_capacity(bytes.len());
    let mut end = 0;
    for secret in secrets.find_unmistakable(bytes) {
        public.extend([&bytes[end..secret.start], ID].concat());
        end = secret.end;
    }
    public.extend(&bytes[end..]);
    public
}

fn without_ids(bytes: &[u8], is_id: fn(&[u8]) -> bool) -> String {
    let mut rest = &bytes[..bytes.len().min(WORD_BYTES_MAX)];
    let mut name = String::new();
    if !rest.iter().all(|byte| byte.is_ascii_graphic() || *byte == b' ') {
        return "#".into();
    }
    while let Some(first) = rest.first() {
        let run = rest.iter().take_while(|byte| byte.is_ascii_alphanumeric()).count();
        let (length, is_id) = if let Some(length) = email_length(rest) {
            (length, true)
        } else if starts_with_uuid(rest) {
            (UUID_BYTES, true)
        } else {
            (run.max(1), run > 0 && is_id(&rest[..run]))
        };
        match is_id {
            true => name.push('#'),
            false if run == 0 => name.push(char::from(*first)),
            false => name.extend(rest[..length].iter().copied().map(char::from)),
        }
        rest = &rest[length..];
    }
    name
}

/// The length of the e-mail address at the start, whose `@` may be percent-encoded.
fn email_length(bytes: &[u8]) -> Option<usize> {
    let is_at = |from: usize| bytes[from..].starts_with(b"%40");
    let is_local =
        |at: &usize| (bytes[*at].is_ascii_alphanumeric() || b"._+-%'".contains(&bytes[*at])) && !is_at(*at);
    let local = (0..bytes.len()).take_while(is_local).count();
    let rest = bytes[local..].strip_prefix(b"@").or(bytes[local..].strip_prefix(b"%40"))?;
    let domain = rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b".-".contains(byte)).count();
    (local > 0 && rest[..domain].contains(&b'.')).then_some(bytes.len() - rest.len() + domain)
}

fn starts_with_uuid(bytes: &[u8]) -> bool {
    let fits = |(at, byte): (usize, &u8)| {
        if [8, 13, 18, 23].contains(&at) { *byte == b'-' } else { byte.is_ascii_hexdigit() }
    };
    bytes.get(..UUID_BYTES).is_some_and(|start| start.iter().enumerate().all(fits))
}

/// Words such as `v3`, `utf8mb4` and `deadbeef` are not ids.
fn is_id(run: &[u8]) -> bool {
    let digits = run.iter().filter(|byte| byte.is_ascii_digit()).count();
    let is_hex = run.iter().all(u8::is_ascii_hexdigit);
    digits == run.len()
        || digits >= 3
        || digits > 0 && is_hex && run.len() >= 8
        || is_hex && run.len() >= 12
        || digits > 0 && run.len() >= 16
}

/// A statement without its comments, and with `?` for each literal, each list of them and each savepoint.
pub(super) fn statement(sql: &[u8], dialect: Dialect) -> String {
    let mut name = String::new();
    let sql = without_secrets(&elenchus_secrets::known(), sql);
    for (token, text) in tokens(&sql, dialect) {
        match token {
            Token::Space if name.is_empty() || name.ends_with(' ') => {}
            Token::Space => name.push(' '),
            Token::Literal => push_literal(&mut name),
            Token::Word => name += &identifier(text),
        }
    }
    match name.trim_end() {
        "" | ";" => "an empty statement".into(),
        name => shortened(&variants::merged(name)),
    }
}

/// A list of literals is one `?`, whatever its length.
fn push_literal(name: &mut String) {
    let listed = name.trim_end().strip_suffix("?,").map(str::len);
    name.truncate(listed.unwrap_or(name.len()));
    name.push('?');
}

pub(super) fn shortened(name: &str) -> String {
    const HASH_CHARS: usize = 4;
    if name.chars().count() <= NAME_CHARS_MAX {
        return name.to_owned();
    }
    // The table of a query says more than its columns.
    let is_query = name.get(..7).is_some_and(|verb| verb.eq_ignore_ascii_case("select "));
    let from = name.to_ascii_uppercase().find(" FROM ");
    let telling = match from {
        Some(from) if is_query && from > 6 => format!("{} ...{}", &name[..6], &name[from..]),
        _ => name.to_owned(),
    };
    let start = String::from_iter(telling.chars().take(NAME_CHARS_MAX - HASH_CHARS - 1));
    format!("{start}~{}", &hash(name.as_bytes())[..HASH_CHARS])
}

/// SHA-1 in hexadecimal, by which Redis knows its scripts.
pub(super) fn hash(bytes: &[u8]) -> String {
    Sha1::from(bytes).digest().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_secret_is_removed_before_its_digits_are() {
        elenchus_secrets::learn(&serde_json::json!({ "token": "quiet-Harbour-lantern-4471" }));
        assert_eq!(word(b"session:quiet-Harbour-lantern-4471:cart"), "session:#:cart");
        assert_eq!(word(b"/hooks/quiet%2DHarbour%2Dlantern%2D4471"), "/hooks/#");
        let at_the_limit = format!("{}quiet-Harbour-lantern-4471", ":".repeat(WORD_BYTES_MAX - 9));
        assert!(word(at_the_limit.as_bytes()).ends_with(":#"));
        assert_eq!(
            statement(br#"LISTEN "quiet-Harbour-lantern-4471""#, Dialect::Postgres),
            r##"LISTEN "#""##
        );
    }

    #[test]
    fn addresses_and_random_letters_are_removed() {
        for (key, name) in [
            ("login:ada.byron+shop@mail.example.org:tries", "login:#:tries"),
            ("/users/ada%40example.org/orders", "/users/#/orders"),
            ("reset:qhzvkxwpjd", "reset:#"),
            ("session:RtKwoPzLmaXe", "session:#"),
            ("invite_b7QkxTe2vw", "invite_#"),
        ] {
            assert_eq!(word(key.as_bytes()), name);
        }
    }

    #[test]
    fn words_that_programmers_choose_stay() {
        for key in [
            "leaderboard:acknowledged:idempotency",
            "/oauth2token/getUserById/XMLHttpRequest",
            "bullmq:workflows:healthcheck:ratelimit:postgresql",
            "celery@worker:base64url",
        ] {
            assert_eq!(word(key.as_bytes()), key);
        }
        let query = "SELECT nspname, pg_get_indexdef(indexrelid), xmlconcat FROM pg_index";
        assert_eq!(statement(query.as_bytes(), Dialect::Postgres), query);
    }
}
