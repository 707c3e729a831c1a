//! Hides the passwords and tokens that a campaign has written out, in everything that is made for sharing.
//!
//! In a plan they are recognised by the words around them. Other text, such as a fencing token in a verdict, may look
//! the same and be no secret, so only the values from the plan and the passwords in URLs are hidden there.

use elenchus_core::sorting::OrderBy;
use elenchus_core::store::file;
use elenchus_core::verdict::Verdict;
use regex_automata::meta::Regex;
use serde_json::Value;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;

/// What replaces a secret.
pub const MARK: &str = "[redacted]";

/// The end of the name of a key, variable, header or flag whose value is a secret.
const NAME: &str = concat!(
    r"(?:(?i-u:pass(?:word|wd|phrase)?|pwd|secret|token|auth(?:orization)?|cookie|credentials?|(?:api|access|secret|master|encryption|license)[_-]?key(?:_base)?)|_KEY)",
    // These endings tell several secrets apart. Others, as in `TOKEN_TTL`, name settings.
    r"(?i-u:[_-]?[0-9]+|[_-](?:prod|production|staging|dev|test|old|new|admin|root|primary|secondary|value|hash|b64|base64))?",
);
/// The ends of names that only look like those, in lower case and without separators.
const HARMLESS_NAMES: &str = "initialclustertoken initialtoken fencingtoken bypass compass oldpwd oauth2 \
    partitionkey primarykey 
    publickey routingkey shardkey sortkey hashkey rangekey cachekey lockkey leaderkey startkey endkey";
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
/// A shorter secret is hidden only where it is recognised, because other words contain it by chance.
const CHARS_MIN: usize = 5;
/// A longer word or number does not occur by chance.
const ORDINARY_MAX: usize = 10;
/// The keys of a plan whose values a report must show, even if a password is the same word.
const PUBLIC: [&str; 5] = ["name", "kind", "user", "database", "workload"];

fn compile(patterns: &[&str]) -> Vec<Regex> {
    patterns.iter().map(|pattern| Regex::new(pattern).expect("the expression is valid")).collect()
}

static IS_NAME: LazyLock<Vec<Regex>> = LazyLock::new(|| compile(&[&format!("{NAME}$")]));
static URLS: LazyLock<Vec<Regex>> = LazyLock::new(|| compile(&[IN_URL]));
/// Secrets in commands, statements and configuration files. Each group is one.
static SETTINGS: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    compile(&[
        IN_URL,
        r"://([^ \t\r\n/:@]{16,})@",
        &format!(r#"{NAME}["']?[ \t]*[=:][ \t]*(?:(?i-u:bearer|basic|token) )?{VALUE}"#),
        &format!(r"(?:(?:^|[ \t])--?[a-zA-Z0-9_.-]*{NAME}|requirepass|masterauth|Bearer)[ \t]+{ARGUMENT}"),
        r#"(?i-u:password|identified (?:with [a-z0-9_]+ )?by)[ \t]+\\?["']([^"'\\]+)"#,
        &format!(r"(?:(?:redis|valkey)-cli[^\n;|]* -a |(?:mysql|mariadb)[^\n;|]* -p){ARGUMENT}"),
        &format!(r"<[a-zA-Z0-9_.-]*{NAME}>([^<]+)</"),
        // YAML needs no quotes around several words, and Kubernetes lists variables as names and values.
        r#"(?m)^[ -]*[a-zA-Z0-9_.-]*(?i-u:password|passphrase|secret): +([a-zA-Z0-9][^\r\n#,;"'=:]*[^ \r\n#,;"'=:]) *(?:#|\r|$)"#,
        &format!(r#"name: ["']?[a-zA-Z0-9_]*{NAME}["']?[,\r\n ]+value: +{VALUE}"#),
        // A Redis ACL, a JAAS file, and a data source of Go's MySQL driver.
        r#"(?i-u:user) [^\n]*(?-u:\b)on(?: [^\n>]*)? ['"]?>([^ \t\r\n"']+)"#,
        r#"(?-u:\b)user_[a-zA-Z0-9]+="([^"]+)"[ \t]*(?:;|\\|$|\n|user_)"#,
        r":([^ \t\r\n:]+)@(?:tcp|unix)\(",
        r#"(?:^|[ \t])(?:-u|--user)[ =]["']?[^ \t\r\n:"']+:([^ \t\r\n"']+)"#,
    ])
});

/// The secrets of one trial. By default there are none, and only passwords in URLs are hidden.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Secrets {
    /// The longest first, because it may contain another.
    values: Vec<String>,
}

impl Secrets {
    /// Those in the plan of the trial in this directory, and in the variables that it names for them.
    pub fn of_trial(folder: &Path) -> Secrets {
        Secrets::with_variables(folder).0
    }

    /// Also the values of its other variables, whatever their names: a server may log its whole environment.
    pub fn for_logs(folder: &Path) -> Secrets {
        let (mut secrets, values) = Secrets::with_variables(folder);
        let values = values.into_iter().filter(|value| value.len() >= CHARS_MIN && !is_harmless("", value));
        secrets.values.extend(values.flat_map(spellings));
        secrets.values.order_by_key(|value| std::cmp::Reverse(value.len()));
        secrets
    }

    fn with_variables(folder: &Path) -> (Secrets, Vec<String>) {
        let plan = std::fs::read(folder.join(file::PLAN)).unwrap_or_default();
        let (mut plan, mut values) = (serde_json::from_slice(&plan).unwrap_or_default(), Vec::new());
        resolve_variables(&mut plan, &mut values);
        (Secrets::take_from(&mut plan), values)
    }

    /// Hides the secrets in a plan, and returns them.
    pub fn take_from(plan: &mut Value) -> Secrets {
        let (mut values, mut public) = (Vec::new(), Vec::new());
        take("", plan, &mut values, &mut public);
        values.retain(|value| value.len() >= CHARS_MIN && !public.contains(value));
        let mut values = Vec::from_iter(values.into_iter().flat_map(spellings));
        values.order_by_key(|value| std::cmp::Reverse(value.len()));
        let secrets = Secrets { values };
        secrets.hide_in_json(plan);
        secrets
    }

    /// These and those that some `lines` of configuration have, also as JSON and HTML would write them.
    pub fn with_those_in(mut self, lines: Vec<String>) -> Secrets {
        self.values.extend(Secrets::take_from(&mut lines.join("\n").into()).values);
        for value in self.values.clone() {
            let json = Value::from(value.as_str()).to_string();
            let json = &json[1..json.len() - 1];
            self.values.extend([json.into(), crate::escape::json_for_script(json), maud::html!((value)).0]);
        }
        self.values.order_by_key(|value| std::cmp::Reverse(value.len()));
        self.values.dedup();
        self
    }

    /// The text without secrets.
    pub fn hide(&self, text: &str) -> String {
        let text = if text.contains("://") { replaced(text, &find(&URLS, text)) } else { text.to_owned() };
        self.values.iter().fold(text, |text, value| replaced(&text, &occurrences(&text, value)))
    }

    /// Those that can be removed from code or markup without breaking it.
    pub fn unmistakable(&self) -> Secrets {
        Secrets { values: self.values.iter().filter(|value| !is_ordinary(value)).cloned().collect() }
    }

    /// Whether no value is known.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The same for a command line, which may also have secrets that no plan is at hand for.
    pub fn hide_in_command(&self, command: &str) -> String {
        self.hide(&replaced(command, &find_in_setting(command)))
    }

    /// Hides them in all strings.
    pub fn hide_in_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.hide(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in_json(item)),
            Value::Object(entries) => entries.values_mut().for_each(|item| self.hide_in_json(item)),
            _ => {}
        }
    }

    /// Hides them in what a verdict quotes.
    pub fn hide_in_verdict(&self, verdict: &mut Verdict) {
        verdict.why = self.hide(&verdict.why);
        verdict.figures.values_mut().for_each(|figure| self.hide_in_json(figure));
        for anomaly in &mut verdict.anomalies {
            anomaly.sentence = self.hide(&anomaly.sentence);
            for exhibit in anomaly.operations.iter_mut().chain(&mut anomaly.context) {
                exhibit.text = self.hide(&exhibit.text);
            }
        }
    }
}

/// A secret, and how a log in JSON may spell it. Python's escapes all that is not ASCII.
fn spellings(secret: String) -> Vec<String> {
    let quoted = Value::from(secret.as_str()).to_string();
    let json = &quoted[1..quoted.len() - 1];
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    let mut all = vec![secret, json.into(), json.encode_utf16().map(escape).collect()];
    all.dedup();
    all
}

/// Replaces each `{ env = "NAME" }` with the variable's value, which a server may repeat in its errors.
fn resolve_variables(value: &mut Value, found: &mut Vec<String>) {
    match value["env"].as_str().and_then(|name| std::env::var(name).ok()) {
        Some(secret) => {
            *value = secret.as_str().into();
            found.push(secret);
        }
        None => {
            value.as_object_mut().into_iter().flatten().for_each(|(_, item)| resolve_variables(item, found))
        }
    }
}

/// Hides the recognised secrets in the value of a key and adds them to `found`.
fn take(key: &str, value: &mut Value, found: &mut Vec<String>, public: &mut Vec<String>) {
    match value {
        Value::Object(entries) => entries.iter_mut().for_each(|(key, item)| take(key, item, found, public)),
        // A flag and its value are two words of a command.
        Value::Array(items) if items.iter().all(Value::is_string) => {
            let line = items.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
            let (ranges, mut start) = (find_in_setting(&line), 0);
            for item in items {
                let Value::String(word) = item else { continue };
                let end = start + word.len();
                let inside = ranges.iter().filter(|range| (start..end).contains(&range.start));
                // An argument is a secret as a whole, also if it has spaces.
                let inside = inside.map(|it| {
                    let until = if it.start == start { end } else { it.end.min(end) };
                    it.start - start..until - start
                });
                take_ranges(word, &inside.collect::<Vec<_>>(), found);
                start = end + 1;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| take("", item, found, public)),
        Value::String(text)
            if may_have_name(key)
                && IS_NAME[0].is_match(key)
                && !text.is_empty()
                && !is_harmless(key, text) =>
        {
            // A server's error may quote the token of `Bearer TOKEN` alone.
            found.extend(text.split_once(' ').map(|(_, token)| token.to_owned()));
            found.push(std::mem::replace(text, MARK.into()));
        }
        Value::String(text) => {
            public.extend(PUBLIC.contains(&key).then(|| text.clone()));
            take_ranges(text, &find_in_setting(text), found);
        }
        _ => {}
    }
}

fn take_ranges(text: &mut String, ranges: &[Range<usize>], found: &mut Vec<String>) {
    found.extend(ranges.iter().map(|range| text[range.clone()].to_owned()));
    *text = replaced(text, ranges);
}

/// Most plans have none of these words, and their reports need not compile the expressions.
fn may_have_name(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["pass", "pwd", "secret", "token", "auth", "cookie", "credential", "key"]
        .iter()
        .any(|word| text.contains(word))
}

fn find_in_setting(text: &str) -> Vec<Range<usize>> {
    let lower = text.to_ascii_lowercase();
    if !may_have_name(text)
        && !["://", "bearer", "identified", "-a ", " -p", "-u", "user ", "user_", "@tcp", "@unix"]
            .iter()
            .any(|it| lower.contains(it))
    {
        return Vec::new();
    }
    let mut ranges = find(&SETTINGS, text);
    ranges.extend(find_below_keys(text));
    ranges.order_by_key(|range| range.start);
    ranges.retain(|range| {
        let value = &text[range.clone()];
        // A variable or a placeholder only refers to the secret.
        let is_reference = value.starts_with(['$', '{']);
        !is_reference && !BLOCK_STARTS.contains(&value) && !is_harmless(&text[..range.start], value)
    });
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
fn is_harmless(before: &str, value: &str) -> bool {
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

/// Whether a secret is an ordinary word or a number, which other text may have by chance.
fn is_ordinary(secret: &str) -> bool {
    let is_word = secret.bytes().all(|byte| byte.is_ascii_lowercase());
    secret.len() <= ORDINARY_MAX && (is_word || secret.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Where a text has a secret. An ordinary one does not count as a part of a longer word or number.
fn occurrences(text: &str, secret: &str) -> Vec<Range<usize>> {
    let is_alike =
        |c: char| if secret.starts_with(char::is_numeric) { c.is_numeric() } else { c.is_lowercase() };
    // A flag or an escape, such as `-p` or `\n`, may come directly before it.
    let ends_in_word =
        |before: &str| before.strip_suffix(is_alike).is_some_and(|it| !it.ends_with(['-', '\\']));
    let is_part = |at: &Range<usize>| ends_in_word(&text[..at.start]) || text[at.end..].starts_with(is_alike);
    let ranges = text.match_indices(secret).map(|(start, _)| start..start + secret.len());
    ranges.filter(|range| !(is_ordinary(secret) && is_part(range))).collect()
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

/// The text with a mark for each run of overlapping ranges.
fn replaced(text: &str, ranges: &[Range<usize>]) -> String {
    let (mut hidden, mut end) = (String::new(), 0);
    for range in ranges {
        if range.start >= end {
            hidden.extend([&text[end..range.start], MARK]);
        }
        end = end.max(range.end);
    }
    hidden + &text[end..]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_secret_is_hidden_as_a_log_in_json_spells_it() {
        let secrets = Secrets::take_from(&mut json!({ "password": "Zebraü\"1" }));
        assert_eq!(secrets.hide(r#"Zebra\u00fc\"1 Zebraü\"1"#), format!("{MARK} {MARK}"));
        // A history quotes such a log.
        assert_eq!(secrets.with_those_in(Vec::new()).hide(r#"Zebra\\u00fc\\\"1"#), MARK);
    }

    #[test]
    fn the_value_of_a_secret_variable_is_hidden_too() {
        let (trial, value) = (tempfile::tempdir().unwrap(), std::env::var("PATH").unwrap());
        for (name, shown) in [("DB_PASSWORD", MARK), ("PLUGINS", &value)] {
            let plan = json!({ "cluster": { "env": { name: { "env": "PATH" } } } });
            std::fs::write(trial.path().join(file::PLAN), plan.to_string()).unwrap();
            assert_eq!(Secrets::of_trial(trial.path()).hide(&value), shown);
            assert_eq!(Secrets::for_logs(trial.path()).hide(&value), MARK);
        }
    }

    #[test]
    fn written_secrets_are_hidden_in_the_plan_and_wherever_they_are_quoted() {
        let mut plan = json!({
            "again": "elenchus test --at https://me:zz01@db/x --password-env PW --ops-per-key 7 --seed 1",
            "client": { "kind": "postgres", "password": "zz02-long", "headers": { "Authorization": "Bearer zz03-long" } },
            "env": { "MINIO_ROOT_PASSWORD": "postgres", "AWS_SECRET_ACCESS_KEY": "zz04", "PW": { "env": "PGPASSWORD" } },
            "command": ["db", "--requirepass", "zz05 zz06", "--token=zz07", "--no-auth", "--port", "7", "-x", "zz02-long"],
            "setup": [
                "psql -c \"CREATE USER u PASSWORD 'zz08'\" 'host=db password=zz09'",
                "redis-cli -h db -a zz10 ping; mysql -u root -pzz11; curl -u me:zz12 'http://db/?token=zz13&kept=1'",
                "etcdctl --password \"$PW\" auth enable",
            ],
            "files": { "db.conf": "masterauth zz14\nsecret: \"zz15 zz16\"\nport 7", "url": "amqp://:zz17@zz18@mq" },
        });
        let secrets = Secrets::take_from(&mut plan);
        let shown = plan.to_string();
        assert!(!shown.contains("zz"), "{shown}");
        for kept in [
            "me:[redacted]@db/x --password-env PW --ops-per-key 7 --seed 1",
            r#""kind":"postgres""#,
            "PGPASSWORD",
            r#""--no-auth","--port","7""#,
            "&kept=1",
            r#"\"$PW\" auth enable"#,
            r"\nport 7",
        ] {
            assert!(shown.contains(kept), "{kept}: {shown}");
        }
        assert_eq!(secrets.hide("bad zz03-long at x://a:b@c"), "bad [redacted] at x://a:[redacted]@c");
        let innocent = "postgres at http://db:80/a@b granted fencing token: 5";
        assert_eq!(secrets.hide(innocent), innocent);
    }

    #[test]
    fn settings_that_only_resemble_secrets_stay() {
        let plan = json!({
            "env": { "ETCD_INITIAL_CLUSTER_TOKEN": "cluster-1", "CLIENT_CERT_AUTH": "false", "TLS_KEY": "{dir}/a.pem" },
            "command": ["db", "--initial-cluster-token", "cluster-2", "--auth=trust", "--cache-bypass=always"],
            "files": { "db.yml": "authorization: disabled\nPARTITION_KEY=tenant\n{\"auth\": False, \"a\": 1}" },
        });
        let mut hidden = plan.clone();
        assert!(Secrets::take_from(&mut hidden).is_empty());
        assert_eq!(hidden, plan);
    }

    #[test]
    fn secrets_are_found_in_the_formats_of_servers() {
        for line in [
            "<password>zz</password>",
            "user default on >zz ~* +@all",
            "secret_key_base: zz",
            "DB_PASSWORD_PROD=zz MY_PASSWORD2=zz TOKEN_1=zz TOKEN_TTL=3600",
            "- secret: |\n    zz\n    zz\n  port: 7\n",
            "password:\n  \"zz\"\ntokens:\n- zz\n- zz\nauth:\n  mode: fast\nhosts:\n- a\n",
            "- name: DB_PASSWORD\n  value: zz\n- name: MODE\n  value: fast",
            "db: app:zz@tcp(db:3306)/app",
            r#"Server { user_admin="zz"; };"#,
        ] {
            assert_eq!(Secrets::default().hide_in_command(line), line.replace("zz", MARK));
        }
        assert_eq!(Secrets::default().hide_in_command("passphrase: a b # c"), "passphrase: [redacted] # c");
        let secrets = Secrets::take_from(&mut json!({ "password": "admin", "token": "12345" }));
        assert_eq!(
            secrets.hide("administer 9123456 -padmin 12345"),
            "administer 9123456 -p[redacted] [redacted]"
        );
    }
}
