//! Recognises secrets by the words around them, in settings, commands and configuration files.
//!
//! Other text, such as a fencing token in a verdict, may look the same and be no secret. Only [`find_anywhere`] is
//! meant for that.

use super::replaced_by;
use elenchus_core::sorting::OrderBy;
use regex_automata::meta::Regex;
use serde_json::Value;
use std::ops::Range;
use std::sync::LazyLock;

/// The end of the name of a key, variable, header or flag whose value is a secret.
pub(super) const NAME: &str = concat!(
    r"(?:(?i-u:pass(?:word|wd|phrase)?|pwd|secret|token|auth(?:orization)?|cookie|credentials?|(?:api|access|secret|master|encryption|license|private)[_-]?key(?:_base)?)|_KEY)",
    // These endings tell several secrets apart. Others, as in `TOKEN_TTL`, name settings.
    r"(?i-u:[_-]?[0-9]+|[_-](?:prod|production|staging|dev|test|old|new|admin|root|primary|secondary|value|hash|b64|base64))?",
);
/// The ends of names that only look like those, in lower case and without separators.
const HARMLESS_NAMES: &str = "initialclustertoken initialtoken fencingtoken bypass compass oldpwd oauth2 \
    partitionkey primarykey publickey routingkey shardkey sortkey hashkey rangekey cachekey lockkey leaderkey startkey endkey";
/// Values that switch a feature or name a method.
const SWITCHES: &str = "true false yes no on off 0 1 none null nil enable enabled disable disabled required optional \
    trust md5 scram scram-sha-256 peer ident simple plain basic anonymous jwt sasl";
/// The ends of a path that says where a secret is.
const KEY_FILES: [&str; 5] = [".pem", ".key", ".crt", ".json", ".txt"];
/// What begins a block of text in YAML.
const BLOCK_STARTS: [&str; 6] = ["|", "|-", "|+", ">", ">-", ">+"];
/// A quoted value, or a word.
const VALUE: &str = r#"(?:"([^"]+)"|'([^']+)'|([^ \t\r\n"'&;]+))"#;
/// The same, unless it is the next flag.
const ARGUMENT: &str = r#"(?:"([^"]+)"|'([^']+)'|([^ \t\r\n"'&;-][^ \t\r\n"'&;]*))"#;
/// The password in a URL.
const IN_URL: &str = r#"://[^ \t\r\n/:"]*:([^ \t\r\n/"]+)@"#;
/// The key that a web address has instead of a login, as that of Sentry does. Other servers have a user's name there.
const IN_WEB_URL: &str = r"(?:https?|wss?)://([a-zA-Z0-9_.~%+=-]{8,})@";
/// The credentials in an HTTP header, which may be quoted or escaped.
const IN_HEADER: &str =
    r#"(?i-u:authorization(?:[\\"':= \[]|&quot;)+(?:basic|bearer)) +((?:[a-zA-Z0-9+/._~=-]|\\/){8,})"#;

fn compile(patterns: &[&str]) -> Vec<Regex> {
    patterns.iter().map(|pattern| Regex::new(pattern).expect("the expression is valid")).collect()
}

static IS_NAME: LazyLock<Vec<Regex>> = LazyLock::new(|| compile(&[&format!("{NAME}$")]));
static ANYWHERE: LazyLock<Vec<Regex>> = LazyLock::new(|| compile(&[IN_URL, IN_WEB_URL, IN_HEADER]));
/// Secrets in commands, statements and configuration files. Each group is one.
static SETTINGS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    compile(&[
        IN_URL,
        IN_WEB_URL,
        r"://([^ \t\r\n/:@]{16,})@",
        &format!(r#"{NAME}["']?[ \t]*[=:][ \t]*(?:(?i-u:bearer|basic|token) )?{VALUE}"#),
        &format!(r"(?:(?:^|[ \t])--?[a-zA-Z0-9_.-]*{NAME}|requirepass|masterauth|Bearer)[ \t]+{ARGUMENT}"),
        // The same in a list, as `--set` has it.
        &format!(
            r#"["'](?:--?[a-zA-Z0-9_.-]*{NAME}|--masterauth)\\?["'], *(?:"((?:[^"\\-]|\\.)(?:[^"\\]|\\.)*)"|'([^'-][^']*)')"#
        ),
        r#"(?i-u:password|identified (?:with [a-z0-9_]+ )?by)[ \t]+\\?["']([^"'\\]+)"#,
        &format!(r"(?:(?:redis|valkey)-cli[^\n;|]* -a |(?:mysql|mariadb)[^\n;|]* -p){ARGUMENT}"),
        &format!(r"<[a-zA-Z0-9_.-]*{NAME}>([^<]+)</"),
        // YAML needs no quotes around several words, and Kubernetes lists variables as names and values.
        r#"(?m)^[ -]*[a-zA-Z0-9_.-]*(?i-u:password|passphrase|secret): +([a-zA-Z0-9][^\r\n#,;"'=:]*[^ \r\n#,;"'=:]) *(?:#|\r|$)"#,
        &format!(r#"name: ["']?[a-zA-Z0-9_]*{NAME}["']?[,\r\n ]+value: +{VALUE}"#),
        &format!(r"<name>[^<]*{NAME}</name>[ \t\r\n]*<value>([^<]+)</"),
        &format!(r#"{NAME}["']?[ \t]*[=:][ \t]*\{{[ \t]*["']?value["']?[ \t]*[=:][ \t]*{VALUE}"#),
        // A login in an address without a scheme.
        r"(?:^|[ \t=,])[a-zA-Z0-9_.-]+:([^ \t\r\n:/]+)@[a-zA-Z0-9_.-]+:[0-9]+(?-u:\b)",
        // A Redis ACL, a JAAS file, and a data source of Go's MySQL driver.
        r#"(?i-u:user) [^\n]*(?-u:\b)on(?: [^\n>]*)? ['"]?>([^ \t\r\n"']+)"#,
        r#"(?-u:\b)user_[a-zA-Z0-9]+="([^"]+)"[ \t]*(?:;|\\|$|\n|user_)"#,
        r":([^ \t\r\n:]+)@(?:tcp|unix)\(",
        r#"(?:^|[ \t])(?:-u|--user)[ =]["']?[^ \t\r\n:"']+:([^ \t\r\n"']+)"#,
    ])
});

/// A list of secrets in JSON or TOML, and each of its items.
static LIST: LazyLock<Vec<Regex>> =
    LazyLock::new(|| compile(&[&format!(r#"{NAME}[sS]?["']?[ \t]*[=:][ \t]*\[([^\]]*)\]"#)]));
static ITEM: LazyLock<Vec<Regex>> =
    LazyLock::new(|| compile(&[r#"(?:^|,)[ \t\r\n]*(?:"([^"]+)"|'([^']+)')"#]));

/// The call of a call fault, as `--set` has it. Its name has no values, although it may have `password = ?`.
static CALL: LazyLock<Vec<Regex>> = LazyLock::new(|| compile(&[r#"[{,] *call *= *"((?:[^"\\]|\\.)*)""#]));

/// The recognised secrets in settings.
pub(super) fn all_in(settings: &Value) -> Vec<String> {
    let mut found = Vec::new();
    replace("", &mut settings.clone(), &mut |secret| {
        found.push(secret.to_owned());
        String::new()
    });
    found
}

/// Replaces each recognised secret in the value of a key with its `mark`.
pub(super) fn replace(key: &str, value: &mut Value, mark: &mut dyn FnMut(&str) -> String) {
    match value {
        // See `CALL`.
        Value::Array(_) if key == "call-faults" => {}
        Value::Object(entries) => entries.iter_mut().for_each(|(key, item)| replace(key, item, mark)),
        // A flag and its value are two words of a command.
        Value::Array(items) if items.iter().all(Value::is_string) => {
            let line = items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
            let ranges = find_in_setting(&line);
            let mut start = 0;
            for item in items {
                let Value::String(word) = item else { continue };
                let end = start + word.len();
                let inside = ranges.iter().filter(|range| (start..end).contains(&range.start));
                // An argument is a secret as a whole, also if it has spaces.
                let inside = inside.map(|it| {
                    let until = if it.start == start { end } else { it.end.min(end) };
                    it.start - start..until - start
                });
                *word = replaced_by(word, &Vec::from_iter(inside), &mut *mark);
                start = end + 1;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| replace("", item, mark)),
        Value::String(text) if is_secret_name(key) && !text.is_empty() && !is_harmless(key, text) => {
            *text = mark(text);
        }
        Value::String(text) => *text = replaced_by(text, &find_in_setting(text), mark),
        _ => {}
    }
}

/// Where a text has this secret, and the words before it show that it is one.
pub(super) fn find_named(text: &str, secret: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        let recognised = if line.contains(secret) { find_in_setting(line) } else { Vec::new() };
        for range in recognised {
            // A sentence may go on with a sign.
            let rest = line[range.start..].strip_prefix(secret);
            if rest.is_some_and(|rest| !rest.starts_with(char::is_alphanumeric)) {
                ranges.push(start + range.start..start + range.start + secret.len());
            }
        }
        start += line.len();
    }
    ranges
}

/// Most plans have none of these words, and their reports need not compile the expressions.
pub(super) fn may_have_name(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["pass", "pwd", "secret", "token", "auth", "cookie", "credential", "key"]
        .iter()
        .any(|word| text.contains(word))
}

/// Whether the value of a key, variable or file with this name is a secret.
pub(super) fn is_secret_name(name: &str) -> bool {
    may_have_name(name) && IS_NAME[0].is_match(name)
}

/// The secrets that any text gives away: the passwords in URLs, and the credentials in HTTP headers.
pub(super) fn find_anywhere(text: &str) -> Vec<Range<usize>> {
    let has = |part: &str| memchr::memmem::find(text.as_bytes(), part.as_bytes()).is_some();
    let may_have_url = has("@") && has("://");
    if !may_have_url && !has("uthorization") && !has("UTHORIZATION") {
        return Vec::new();
    }
    let mut ranges = find(&ANYWHERE, text);
    ranges.retain(|range| !is_reference(&text[range.clone()]));
    ranges
}

/// Whether a value is a variable of the shell or a placeholder, which only refers to the secret.
fn is_reference(value: &str) -> bool {
    let is_variable = |name: &str| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    value.starts_with('{') || value.starts_with("${") || value.strip_prefix('$').is_some_and(is_variable)
}

/// The secrets in a command, a statement or a configuration file, in the order of their starts.
pub(super) fn find_in_setting(text: &str) -> Vec<Range<usize>> {
    let lower = text.to_ascii_lowercase();
    if !may_have_name(text)
        && !["://", "bearer", "identified", "-a ", " -p", "-u", "user ", "user_", "@"]
            .iter()
            .any(|it| lower.contains(it))
    {
        return Vec::new();
    }
    let mut ranges = find(&SETTINGS, text);
    ranges.extend(find_below_keys(text));
    ranges.extend(find_in_lists(text));
    ranges.order_by_key(|range| range.start);
    let calls = if text.contains("call-faults") { find(&CALL, text) } else { Vec::new() };
    ranges.retain(|range| {
        let value = &text[range.clone()];
        // A variable or a placeholder only refers to the secret.
        let is_reference = value.starts_with(['$', '{']);
        let begins_list = value == "[";
        // pytest names a test `TestPassword::test_reset`.
        let is_in_path = value.starts_with(':') && text[..range.start].ends_with(':');
        !is_reference
            && !begins_list
            && !is_in_path
            && !calls.iter().any(|call| call.contains(&range.start))
            && !BLOCK_STARTS.contains(&value)
            && !is_harmless(&text[..range.start], value)
    });
    ranges
}

/// The items of lists such as `"passwords": ["a", "b"]`.
fn find_in_lists(text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for list in find(&LIST, text) {
        let name =
            text[..list.start].trim_end_matches(|c: char| !c.is_alphanumeric()).trim_end_matches(['s', 'S']);
        let items = find(&ITEM, &text[list.clone()]).into_iter();
        let items = items.map(|item| list.start + item.start..list.start + item.end);
        ranges.extend(items.filter(|item| !is_harmless(name, &text[item.clone()])));
    }
    ranges
}

/// The secrets that YAML has on the lines below their keys: a block of text, a value or a list.
fn find_below_keys(text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    // The indentation of the secret's key, and whether its value is a block.
    let mut open: Option<(usize, bool)> = None;
    let mut next = 0;
    for line in text.split_inclusive('\n') {
        let end = next + line.trim_end().len();
        next += line.len();
        let indent = line.len() - line.trim_start().len();
        let item = line.trim().strip_prefix("- ");
        let content = item.unwrap_or(line.trim());
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        let entry = content.split_once(": ").or(content.strip_suffix(':').map(|key| (key, "")));
        let is_value = open.is_some_and(|(depth, is_block)| match is_block {
            true => indent > depth,
            false => entry.is_none() && indent + usize::from(item.is_some()) > depth,
        });
        if is_value {
            let is_quoted = content.starts_with(['"', '\'']) && content.ends_with(['"', '\'']);
            let quote = usize::from(is_quoted && content.len() > 2);
            ranges.push(end - content.len() + quote..end - quote);
            continue;
        }
        open = entry.and_then(|(key, rest)| {
            let is_block = BLOCK_STARTS.contains(&rest.trim());
            let is_name = || [key, key.trim_end_matches('s')].iter().any(|name| IS_NAME[0].is_match(name));
            let depth = line.trim_end().len() - content.len();
            ((is_block || rest.is_empty()) && !key.contains(' ') && is_name()).then_some((depth, is_block))
        });
    }
    ranges
}

/// Whether a value is no secret, although the text before it ends with a name that suggests one.
pub(super) fn is_harmless(before: &str, value: &str) -> bool {
    let name = before.trim_end_matches(|c: char| !c.is_alphanumeric());
    let name = name.rsplit(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)).next().unwrap_or_default();
    let name = name.to_ascii_lowercase().replace(['-', '_', '.'], "");
    let value = value.trim_end_matches([',', ')', '}']);
    let is_key_file = KEY_FILES.iter().any(|ending| value.ends_with(ending));
    let is_path = value.starts_with(['/', '.', '{']) && (is_key_file || name == "pwd");
    is_path
        || SWITCHES.split_whitespace().any(|switch| value.eq_ignore_ascii_case(switch))
        || HARMLESS_NAMES.split_whitespace().any(|harmless| name.ends_with(harmless))
}

/// The groups of all matches, in the order of their starts.
fn find(expressions: &[Regex], text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for captures in expressions.iter().flat_map(|expression| expression.captures_iter(text)) {
        ranges.extend(captures.iter().skip(1).flatten().map(|span| span.range()));
    }
    ranges.order_by_key(|range| range.start);
    ranges
}
