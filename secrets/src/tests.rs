use super::*;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::json;
use std::fs;

fn of(settings: Value) -> Secrets {
    Secrets::default().with(&settings)
}

fn prose(secrets: &Secrets, text: &str) -> String {
    secrets.hide(Syntax::Prose, text).into()
}

#[test]
fn a_secret_is_hidden_in_every_spelling() {
    let secrets = of(json!({ "password": "Zebra ü/\"<'😀+1" }));
    for spelling in [
        "Zebra ü/\"<'😀+1",
        "Zebra%20%C3%BC%2F%22%3C%27%F0%9F%98%80%2B1",
        "Zebra+%c3%bc/%22%3c'%f0%9f%98%80%2b1",
        "Zebra%2520%25C3%25BC%252F%2522%253C%2527%25F0%259F%2598%2580%252B1",
        r#"Zebra \u00fc\/\"\u003C'\ud83d\ude00+1"#,
        r#"Zebra \\u00fc/\\\"<'\\ud83d\\ude00+1"#,
        r#"Zebra \xc3\xbc/"<\'\xf0\x9f\x98\x80+1"#,
        "Zebra &#252;/&quot;&lt;&#x27;😀+1",
        r"Zebra ü/\&quot;&lt;'😀+1",
        r"Zebra ü/\u0026quot;\u0026lt;'😀+1",
        r#"Zebra ü/"<'\''😀+1"#,
        r#"Zebra ü/"<'"'"'😀+1"#,
        r#"Zebra\ ü/\"\<\'😀+1"#,
    ] {
        assert_eq!(prose(&secrets, &format!("a={spelling};")), "a=[redacted];", "{spelling}");
    }
}

#[test]
fn the_names_of_calls_and_tests_have_no_secrets() {
    let call = "UPDATE users SET hashed_password=?::VARCHAR";
    let test = "test_users.py::TestPassword::test_reset";
    let flag = format!(r#"application.call-faults=[{{action="reset",call="{call}",test="{test}"}}]"#);
    let plan = json!({ "call-faults": [{ "call": call }], "tests": [test], "again": ["--set", flag] });
    assert!(of(plan).is_empty());
    let command = format!("--set '{flag}' -- env PASSWORD=zebra4711 pytest");
    assert_eq!(hide_recognised(&command), command.replace("zebra4711", MARK));
}

#[test]
fn base64_is_hidden_whatever_comes_before_the_secret() {
    let secrets = of(json!({ "password": "zebra~~~???1" }));
    for user in ["", "a:", "ab:", "abc:"] {
        for encoded in
            [BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD].map(|it| it.encode(format!("{user}zebra~~~???1")))
        {
            assert_eq!(prose(&secrets, &format!("Basic {encoded}")), "Basic [redacted]", "{encoded}");
        }
    }
    let header = of(json!({ "Authorization": format!("Basic {}", BASE64_STANDARD.encode("me:zebra-1")) }));
    assert_eq!(prose(&header, "wrong: zebra-1"), "wrong: [redacted]");
    assert_eq!(
        prose(&Secrets::default(), "Authorization: Basic bWU6eW91"),
        "Authorization: Basic [redacted]"
    );
}

#[test]
fn a_secret_that_was_cut_short_is_hidden() {
    let secrets = of(json!({ "password": "zebra/stripes-1" }));
    for (text, hidden) in [
        ("read zebra/str…", "read [redacted]…"),
        ("read zebra%2…", "read [redacted]…"),
        ("…ripes-1 at the end", "…[redacted] at the end"),
        ("a zebra crossing…", "a zebra crossing…"),
    ] {
        assert_eq!(prose(&secrets, text), hidden);
    }
}

#[test]
fn json_and_markup_stay_whole() {
    let secrets =
        of(json!({ "password": "nzebra-1\\", "token": "123456789012", "secret": "value", "pwd": "UTF-8" }));
    let json = r#"{"time":123456789012,"value":"a\nzebra-1\\","why":"a bad value","kind":"value"}"#;
    let hidden = r#"{"time":123456789012,"value":"a[redacted]","why":"a bad [redacted]","kind":"value"}"#;
    assert_eq!(secrets.hide(Syntax::Json, json), hidden);
    let page = r#"<?xml encoding="UTF-8"?><input value="1" title="a SECRET">bad SECRET<script>let value = 1</script>
        <script type="application/json">["a SECRET"]</script>"#;
    assert_eq!(secrets.hide(Syntax::Markup, &page.replace("SECRET", "value")), page.replace("SECRET", MARK));
    assert_eq!(secrets.hide(Syntax::Code, "SELECT value FROM t"), "SELECT value FROM t");
    assert_eq!(secrets.hide(Syntax::Json, "[1/2] bad value"), "[1/2] bad [redacted]");
}

#[test]
fn ordinary_words_and_numbers_stay() {
    let secrets = of(json!({ "password": "admin", "token": "12345", "secret": "postgres" }));
    assert_eq!(prose(&secrets, "-padmin 12345"), "-p[redacted] [redacted]");
    for innocent in
        ["administer 9123456 0.12345 store/admin/1 admin.toml", "postgres at http://db:80/a@b token: 5"]
    {
        assert_eq!(prose(&secrets, innocent), innocent);
    }
    assert_eq!(prose(&secrets, "postgres://me:postgres@db"), "postgres://me:[redacted]@db");
}

#[test]
fn a_variable_is_a_secret_unless_it_is_plainly_a_setting() {
    // Cargo sets these for a test.
    for (key, variable, is_hidden) in [
        ("LOGIN", "CARGO_PKG_NAME", true),
        ("VERSION", "CARGO_PKG_VERSION", false),
        ("DB_PASSWORD", "CARGO_PKG_VERSION", true),
        ("PLUGINS", "CARGO_MANIFEST_DIR", false),
    ] {
        let secrets = of(json!({ "cluster": { "env": { key: { "env": variable } } } }));
        assert_eq!(prose(&secrets, &std::env::var(variable).unwrap()) == MARK, is_hidden, "{key}");
    }
    let flag = of(json!(["client", "--password-env", "CARGO_PKG_NAME"]));
    assert_eq!(prose(&flag, env!("CARGO_PKG_NAME")), MARK);
}

#[test]
fn the_files_that_settings_name_are_read() {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("a", "zebra-1\n"),
        ("b", "port 7000\nrequirepass zebra-2\n"),
        ("c", "me:zebra-3"),
        ("d.ini", "token=zebra-6"),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let secrets = of(json!({ "cluster": {
        "campaign": directory.path(),
        "command": ["db", "--password-file", "{campaign}/a", "--auth-file={dir}/login", "-c{campaign}/d.ini"],
        "upload": { "db.conf": "b", "login": "c" },
        "files": { "token.txt": { "copy": "zebra-4\n" }, "motd": "zebra-5" },
    }}));
    let hidden = prose(&secrets, "zebra-1 zebra-2 zebra-3 zebra-4 zebra-6 zebra-5 port 7000");
    assert_eq!(hidden, format!("{} zebra-5 port 7000", [MARK; 5].join(" ")));
}

#[test]
fn a_history_keeps_which_of_its_values_are_equal() {
    let secrets = of(json!({ "password": "zebra-1", "token": "zebra-2", "secret": "refused" }));
    let lines = |values: [&str; 4]| String::from_iter(values.map(|it| format!("{{\"value\":\"{it}\"}}\n")));
    let mut history = lines(["zebra-1", "zebra-2", "zebra-1", "refused"]).into_bytes();
    HistoryFilter::new(secrets.into()).unwrap().apply(&mut history);
    assert_eq!(String::from_utf8(history).unwrap(), lines([MARK, "[redacted 2]", MARK, "refused"]));
}

#[test]
fn a_mask_has_the_length_of_its_secret_and_is_shown_as_a_mark() {
    for length in 5..15 {
        assert_eq!(mask(length).len(), length);
        assert_eq!(prose(&Secrets::default(), &format!("a[*] {}", mask(length))), "a[*] [redacted]");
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
    let secrets = of(plan.clone());
    recognise::replace("", &mut plan, &mut mark_for);
    secrets.hide_in_value(&mut plan);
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
    assert_eq!(prose(&secrets, "bad zz03-long at x://a:b@c"), "bad [redacted] at x://a:[redacted]@c");
    let innocent = "postgres at http://db:80/a@b granted fencing token: 5";
    assert_eq!(prose(&secrets, innocent), innocent);
}

#[test]
fn settings_that_only_resemble_secrets_stay() {
    let plan = json!({
        "env": { "ETCD_INITIAL_CLUSTER_TOKEN": "cluster-1", "CLIENT_CERT_AUTH": "false", "TLS_KEY": "{dir}/a.pem" },
        "command": ["db", "--initial-cluster-token", "cluster-2", "--auth=trust", "--cache-bypass=always"],
        "files": { "db.yml": "authorization: disabled\nPARTITION_KEY=tenant\n{\"auth\": False, \"a\": 1}" },
    });
    let mut hidden = plan.clone();
    hide_in_settings(&mut hidden);
    assert!(of(plan.clone()).is_empty());
    assert_eq!(hidden, plan);
}

#[test]
fn secrets_are_found_in_the_formats_of_servers() {
    for line in [
        "<password>zz</password>",
        "user default on >zz ~* +@all",
        "secret_key_base: zz",
        r#"--set 'cluster.command=["...","--password","zz","--no-auth","-v"]'"#,
        "DB_PASSWORD_PROD=zz MY_PASSWORD2=zz TOKEN_1=zz TOKEN_TTL=3600",
        "- secret: |\n    zz\n    zz\n  port: 7\n",
        "password:\n  \"zz\"\ntokens:\n- zz\n- zz\nauth:\n  mode: fast\nhosts:\n- a\n",
        "- name: DB_PASSWORD\n  value: zz\n- name: MODE\n  value: fast",
        "db: app:zz@tcp(db:3306)/app",
        r#"Server { user_admin="zz"; };"#,
    ] {
        assert_eq!(hide_recognised(line), line.replace("zz", MARK));
    }
    assert_eq!(hide_recognised("passphrase: a b # c"), "passphrase: [redacted] # c");
}

#[test]
fn the_parts_of_a_list_a_login_or_an_object_are_secrets_too() {
    for (value, part) in [
        ("Zebra-key-1,Zebra-key-2", "Zebra-key-2"),
        ("app:Zebra-login", "Zebra-login"),
        (r#"{"private_key":"Zebra-private","id":"account-17"}"#, "Zebra-private"),
    ] {
        let secrets = Secrets::default().with(&json!({ "password": value }));
        let shown = secrets.hide(Syntax::Prose, &format!("account-17 has {part}")).into_owned();
        assert_eq!(shown, format!("account-17 has {MARK}"), "{value}");
    }
}

#[test]
fn secrets_are_found_in_lists_properties_and_addresses() {
    for line in [
        r#"{"passwords": ["zz", "zz"], "hosts": ["a"], "fencing_tokens": ["7a"]}"#,
        "<name>db.password</name> <value>zz</value><name>db.user</name><value>app</value>",
        r#"env.DB_PASSWORD = ["zz"]"#,
        r#"env.DB_PASSWORD = { value = "zz" }"#,
        "--at app:zz@db:5432 --image etcd:3.5@sha256:123abc",
    ] {
        assert_eq!(hide_recognised(line), line.replace("zz", MARK));
    }
}

#[test]
fn the_parts_that_test_runners_print_are_hidden() {
    let secrets = of(
        json!({ "token": "zqT7hW2mKp9xLc4RvB8nYd3sFg6JaE1u", "password": "otter-lantern-biscuit-harbour" }),
    );
    for (text, hidden) in [
        ("assert 'zqT7hW2mKp9x...Yd3sFg6JaE1u' == 'a'", "assert '[redacted]...[redacted]' == 'a'"),
        ("{'key': 'otter-l...harbour'}", "{'key': '[redacted]...[redacted]'}"),
        ("'otter-lan[13 chars]harbour' != ''", "'[redacted][13 chars][redacted]' != ''"),
        ("'a[9 chars]ntern-biscuit[8 chars]'", "'a[9 chars][redacted][8 chars]'"),
        ("otter-lantern [truncated]...", "[redacted] [truncated]..."),
        ("\"otter-lant<... truncated>", "\"[redacted]<... truncated>"),
        ("- \t\"Kp9xLc4RvB8n\",", "- \t\"[redacted]\","),
        ("Received: \"otter-lantern-biscuit-harboux\"", "Received: \"[redacted]x\""),
    ] {
        assert_eq!(prose(&secrets, text), hidden);
        assert!(!secrets.find_unmistakable(text.as_bytes()).is_empty(), "{text}");
    }
}

#[test]
fn words_that_a_secret_shares_with_other_text_stay() {
    let secrets = of(
        json!({ "password": "test-shop-production-connection", "token": "mysql://app:zebra-1@localhost:3306/shop" }),
    );
    for innocent in [
        "/srv/shop-production/store",
        "running test...",
        "closing connection...",
        "app at localhost:3306/shop",
    ] {
        assert_eq!(prose(&secrets, innocent), innocent);
    }
}

#[test]
fn the_key_of_a_web_address_is_hidden_and_the_user_of_a_database_is_not() {
    let line = "DSN=https://4f9a27c1be@errors.example/1";
    assert_eq!(prose(&Secrets::default(), line), "DSN=https://[redacted]@errors.example/1");
    let log = [b"\xff ", line.as_bytes()].concat();
    assert_eq!(Secrets::default().find_in_log(&log).first(), Some(&(14..24)));
    for innocent in
        ["postgres://reporting_user@db/x", "https://git@example.org", "https://example.org/@somebody"]
    {
        assert_eq!(prose(&Secrets::default(), innocent), innocent);
    }
}

#[test]
fn a_weak_password_leaves_a_log_only_where_it_is_named() {
    let log = "open sesame\nlogin with --password=sesame.\npassword=sesamestreet\n";
    let found = of(json!({ "password": "sesame" })).find_unmistakable(log.as_bytes());
    assert_eq!(
        replaced(log, &found),
        "open sesame\nlogin with --password=[redacted].\npassword=sesamestreet\n"
    );
}

#[test]
fn only_the_secrets_of_the_command_line_are_withheld() {
    let arguments = [
        "test",
        "--system",
        "redis",
        "--set",
        r#"env.DB_PASSWORD="ze\"bra-1""#,
        "--",
        "t",
        "--token",
        "lion",
    ];
    let mut plan = json!({
        "env": { "DB_PASSWORD": "ze\"bra-1", "COPY": "a ze\"bra-1", "API_TOKEN": "written-1", "PASSWORD": "redis" },
        "command": ["t", "--token", "lion", "lion.py"],
    });
    let known = of(json!(arguments)).with(&plan);
    let mut withheld = withheld::Withheld::new();
    withheld.arguments = arguments.map(String::from).into();
    withheld.name_secrets(&known);
    withheld.withhold(&known, &mut plan);
    let stored = |secret: &str| {
        let (name, _) = withheld.values.iter().find(|(_, value)| *value == secret).unwrap();
        format!("[redacted${name}]")
    };
    let password = stored("ze\"bra-1");
    let wanted = json!({
        "env": { "DB_PASSWORD": password, "COPY": format!("a {password}"), "API_TOKEN": "written-1", "PASSWORD": "redis" },
        "command": ["t", "--token", stored("lion"), "lion.py"],
    });
    assert_eq!(plan, wanted);
    hide_in_settings(&mut plan);
    assert_eq!(plan["command"], wanted["command"]);
}

#[test]
fn a_file_cannot_ask_for_any_other_variable() {
    let text = "[redacted$CARGO_PKG_NAME] [redacted$ELENCHUS_SECRET_77] [redacted]";
    assert_eq!(restored(text), text);
    assert_eq!(Vec::from_iter(Missing::check(text).unwrap_err().variables), ["ELENCHUS_SECRET_77"]);
}
