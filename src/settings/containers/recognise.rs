//! Tells what a container is for by its image, command and environment. The known systems bring the data for it.

use super::{Containers, Server, words};
use elenchus_systems::catalogue::ENTRIES;
use serde::Deserialize;
use serde_json::Value;
use std::sync::LazyLock;

/// The programs and images of load balancers and connection pools.
const PROXIES: &str = "caddy envoy haproxy maxscale nginx odyssey pgbouncer pgcat pgpool proxy proxysql socat tiproxy traefik twemproxy";
/// Programs that do one job in any image.
const JOBS: [&str; 4] = ["curl", "wget", "chown", "openssl"];
/// Commands that say nothing about the purpose of a script.
const TRIVIAL: &str = ": [ [[ } ash bash break cd done echo esac exit export fi for printf set sh sleep tail test trap true wait";
/// Words at the end of an image's name that do not change its program.
const EDITIONS: &str = "alpine amd64 arm64 ce cluster community db debug dev ee enterprise image local nightly node \
    server test unstable";

/// What a container is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It is a server of a known system.
    Server(Recognised),
    /// It has the image of this known system, and a command that may or may not start its server.
    Unclear(&'static str),
    /// It passes connections on.
    Proxy,
    /// It waits for somebody to run commands in it.
    Idle,
    /// It does one job and exits.
    Job,
    Unknown,
}

/// A server of a known system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Recognised {
    /// The name of the entry.
    pub system: &'static str,
    /// Its role there, if the entry has roles.
    pub role: Option<&'static str>,
    /// The port for clients; `None` if its role has no clients.
    pub port: Option<u16>,
    /// Its flags and variables because of which clients need a login or TLS.
    pub login: Vec<&'static str>,
    /// Why the entry would mislead with its settings. Each is the rest of a sentence that begins with its name.
    pub questions: Vec<&'static str>,
}

/// What recognition needs of an entry.
#[derive(Deserialize)]
pub(crate) struct Known {
    #[serde(skip)]
    pub name: &'static str,
    nodes: Option<u16>,
    cluster: Value,
    /// Empty for an entry that starts no server.
    #[serde(default)]
    containers: Containers,
}

/// The entries that do not build on another one.
static KNOWN: LazyLock<Vec<Known>> = LazyLock::new(|| {
    let own = ENTRIES.iter().filter(|entry| crate::settings::catalogue::parent(entry).is_none());
    own.map(|it| Known { name: it.name, ..toml::from_str(it.campaign()).expect("a test reads every entry") })
        .collect()
});

impl Known {
    /// The entry of this name, or the one that it builds on.
    pub fn named(name: &str) -> Option<&'static Known> {
        let entry = crate::settings::catalogue::named(name)?;
        let name = crate::settings::catalogue::parent(entry).unwrap_or(entry).name;
        KNOWN.iter().find(|known| known.name == name)
    }

    /// The system whose name a container has, or has as a word of its image. That alone proves nothing.
    pub(crate) fn resembling(container: &str, image: &str) -> Option<&'static str> {
        let words = image_words(image);
        let has_name = |known: &&Known| {
            let mut names = known.containers.server.first().into_iter().flat_map(|server| &server.names);
            names.any(|name| name == container || words.contains(&name.as_str()))
        };
        KNOWN.iter().find(has_name).map(|known| known.name)
    }

    pub fn has_role(&self, name: &str) -> bool {
        self.cluster["role"].get(name).is_some()
    }

    /// Whether its servers form no cluster by default.
    pub(crate) fn is_single_server(&self) -> bool {
        self.nodes == Some(1)
    }

    /// The role that clients connect to, if it has roles.
    pub(crate) fn client_role(&'static self) -> Option<&'static str> {
        let mut roles = self.cluster["role"].as_object()?.iter();
        roles.find(|(_, role)| role["clients"] == true).map(|(name, _)| name.as_str())
    }

    /// The default port for the clients of a role.
    pub fn port(&self, role: Option<&str>) -> Option<u16> {
        let section = role.map_or(&self.cluster, |role| &self.cluster["role"][role]);
        section["ports"]["client"].as_u64()?.try_into().ok()
    }

    /// The role that a server has in this system: `Some(None)` if the system has no roles. A role that is named like
    /// another system takes the servers of that one.
    pub fn role_of(&self, server: &Recognised) -> Option<Option<&'static str>> {
        match server.system == self.name {
            true => Some(server.role),
            false => self.has_role(server.system).then_some(Some(server.system)),
        }
    }
}

/// What a container is for. `command` has the words that replace the image's entry point, if any do, and then the
/// arguments.
pub(crate) fn purpose(image: &str, command: &[String], env: &[(String, String)]) -> Purpose {
    let name = image_words(image);
    let is_named = |server: &Server| {
        server.names.iter().map(|it| it.split('-')).any(|it| name.ends_with(&it.collect::<Vec<_>>()))
    };
    let servers = KNOWN.iter().flat_map(|known| known.containers.server.iter().map(move |it| (known, it)));
    // `redis-sentinel` is more specific than `sentinel` would be, and comes later in its entry.
    let of_image = servers.clone().rfind(|(_, server)| is_named(server));
    let mut commands = words::commands(command);
    if let Some((known, server)) = of_image {
        add_entry_point(&mut commands, &known.containers, server);
    }
    let longest = |patterns: &[String], command: &[String]| {
        patterns.iter().filter(|pattern| matches(pattern, command)).map(|it| it.split(' ').count()).max()
    };
    let is_tool = |list: fn(&Containers) -> &Vec<String>, command: &Vec<String>| {
        KNOWN.iter().any(|known| longest(list(&known.containers), command).is_some())
    };
    let is_proxy = |name: &str| PROXIES.split(' ').any(|proxy| proxy == name);

    let mut started = Vec::new();
    for command in commands.iter().filter(|it| !is_tool(|it| &it.proxies, it) && !is_tool(|it| &it.jobs, it))
    {
        for (known, server) in servers.clone() {
            let rank = longest(&server.commands, command).map(|length| (length, is_named(server)));
            started.extend(rank.map(|rank| (rank, known, server, &command[1..])));
        }
    }
    match (started.into_iter().max_by_key(|(rank, ..)| *rank), of_image) {
        // An image such as `mariadb-galera` adds its own flags to the command of another system.
        (Some(((1, false), _, found, arguments)), Some((known, server))) if shares_program(found, server) => {
            return Purpose::Server(describe(known, server, arguments, env));
        }
        (Some((_, known, server, arguments)), _) => {
            return Purpose::Server(describe(known, server, arguments, env));
        }
        (None, Some((known, server))) if commands.is_empty() => {
            return Purpose::Server(describe(known, server, &[], env));
        }
        _ => {}
    }

    let is_endless =
        commands.iter().any(|command| match &Vec::from_iter(command.iter().map(String::as_str))[..] {
            ["tail", flags @ ..] => {
                flags.iter().any(|flag| flag.starts_with('-') && flag.contains(['f', 'F']))
            }
            ["sleep", time] => {
                commands.len() == 1
                    || time.parse::<f32>().is_ok_and(|it| it > 600.0)
                    || time.ends_with(['h', 'd'])
            }
            _ => false,
        });
    let is_job = |command: &Vec<String>| JOBS.contains(&&*command[0]) || is_tool(|it| &it.jobs, command);
    let mut telling = commands.iter().filter(|command| TRIVIAL.split(' ').all(|word| word != command[0]));
    let loops = command.iter().any(|word| word.contains("while true") || word.contains("while :"));
    if commands.iter().any(|command| is_proxy(&command[0]) || is_tool(|it| &it.proxies, command)) {
        Purpose::Proxy
    } else if (is_endless || loops) && telling.clone().all(is_job) {
        Purpose::Idle
    } else if !is_endless && !loops && telling.next_back().is_some_and(is_job) {
        Purpose::Job
    } else if let Some((known, _)) = of_image {
        Purpose::Unclear(known.name)
    } else if name.last().is_some_and(|word| is_proxy(word)) {
        Purpose::Proxy
    } else {
        Purpose::Unknown
    }
}

/// The words of an image's name, without its repository, tag and edition.
fn image_words(image: &str) -> Vec<&str> {
    let name = image.split('@').next().and_then(|it| it.rsplit('/').next()?.split(':').next());
    let mut words = Vec::from_iter(name.unwrap_or_default().split(['-', '_', '.']));
    let is_edition = |word: &mut &str| {
        EDITIONS.split(' ').any(|edition| edition == *word)
            || word.trim_start_matches('v').chars().all(|c| c.is_ascii_digit())
    };
    while words.pop_if(is_edition).is_some() {}
    words
}

/// Puts the image's program before a command that begins with a flag, a configuration file or a subcommand of it.
fn add_entry_point(commands: &mut [Vec<String>], system: &Containers, server: &Server) {
    let ([command], Some(program)) = (commands, server.commands.first().and_then(|it| it.split(' ').next()))
    else {
        return;
    };
    // All roles of a system may share one image.
    let of_servers = system.server.iter().flat_map(|server| &server.commands);
    let mut patterns = of_servers.chain(&system.proxies).chain(&system.jobs);
    let is_subcommand = |pattern: &String| pattern.split(' ').take(2).eq([program, &command[0]]);
    if command[0].starts_with('-') || command[0].ends_with(".conf") || patterns.any(is_subcommand) {
        command.insert(0, program.into());
    }
}

fn shares_program(one: &Server, other: &Server) -> bool {
    let programs = |server: &Server| {
        Vec::from_iter(server.commands.iter().filter_map(|it| it.split(' ').next().map(String::from)))
    };
    one.role == other.role && programs(one).iter().any(|program| programs(other).contains(program))
}

/// Whether a command has the program of a pattern, and its other words among its arguments.
fn matches(pattern: &str, command: &[String]) -> bool {
    let mut words = pattern.split(' ');
    words.next() == Some(&command[0]) && words.all(|word| argument(word, &command[1..]).is_some())
}

/// The value of a flag: the text after `=`, or else the next argument. Programs differ in their dashes.
fn argument<'a>(flag: &str, arguments: &'a [String]) -> Option<&'a str> {
    let plain = |flag: &str| flag.replacen("--", "-", 1).replace('_', "-");
    arguments.iter().enumerate().find_map(|(at, word)| {
        let next = arguments.get(at + 1).map_or("", String::as_str);
        let (name, value) = word.split_once(['=', ' ']).unwrap_or((word, next));
        (plain(name) == plain(flag)).then_some(value)
    })
}

fn describe(
    known: &Known,
    server: &'static Server,
    arguments: &[String],
    env: &[(String, String)],
) -> Recognised {
    let setting = |name: &String| match name.starts_with('-') {
        true => argument(name, arguments),
        false => env.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| &**value),
    };
    // A port, an address, or a list of URLs.
    let port_in = |text: &str| text.split(',').next()?.trim_end_matches('/').rsplit(':').next()?.parse().ok();
    let role = server.role.as_deref();
    let settings =
        Vec::from_iter(arguments.iter().cloned().chain(env.iter().map(|(name, it)| format!("{name}={it}"))));
    let applies = |start: &str| settings.iter().any(|setting| setting.starts_with(start));
    Recognised {
        system: known.name,
        role,
        port: known
            .port(role)
            .map(|usual| server.port.iter().find_map(|it| port_in(setting(it)?)).unwrap_or(usual)),
        login: server.login.iter().filter(|name| setting(name).is_some()).map(String::as_str).collect(),
        questions: server
            .questions
            .iter()
            .filter(|(start, _)| applies(start))
            .map(|(_, why)| &**why)
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recognise(image: &str, command: &[String], env: &[(String, String)]) -> Option<Recognised> {
        if let Purpose::Server(server) = purpose(image, command, env) { Some(server) } else { None }
    }

    fn command(line: &str) -> Vec<String> {
        words::split(line).concat()
    }

    #[test]
    fn servers_are_recognised_by_image_or_by_command() {
        for (image, line, system, role, port) in [
            ("registry.test:5000/a/etcd:v3", "", "etcd", None, Some(2379)),
            (
                "own",
                "/bin/etcd --listen-client-urls http://0.0.0.0:4001,http://a:1",
                "etcd",
                None,
                Some(4001),
            ),
            (
                "a/cockroach-unstable@sha256:0",
                "start --listen-addr=a --sql-addr=:5",
                "cockroachdb",
                None,
                Some(5),
            ),
            ("a/pd", "--name=pd", "tidb", Some("pd"), None),
            ("a/tidb", "-P 4001", "tidb", Some("tidb"), Some(4001)),
            ("redis", "redis-server /a.conf --sentinel", "redis", Some("sentinel"), None),
            ("a/redis-sentinel", "", "redis", Some("sentinel"), None),
            ("valkey/valkey", "/etc/a.conf --port 7000", "redis", Some("server"), Some(7000)),
            ("a/mariadb-galera", "mysqld", "galera", None, Some(3306)),
            ("mariadb", "--wsrep_cluster_address=gcomm://a", "galera", None, Some(3306)),
            ("mariadb", "--skip-name-resolve", "mysql", None, Some(3306)),
            ("patroni", "etcd --name a", "etcd", None, Some(2379)),
            ("own", "sh -c 'yugabyted start; tail -F log'", "yugabytedb", Some("tserver"), Some(5433)),
        ] {
            let found = recognise(image, &command(line), &[]).map(|it| (it.system, it.role, it.port));
            assert_eq!(found, Some((system, role, port)), "{image} {line}");
        }
    }

    #[test]
    fn other_containers_of_a_servers_image_are_no_servers() {
        for (image, line, expected) in [
            ("etcd", "etcd grpc-proxy start", Purpose::Proxy),
            ("patroni", "haproxy", Purpose::Proxy),
            ("a/haproxy:3", "", Purpose::Proxy),
            ("cockroach", "init --host=a", Purpose::Job),
            ("postgres", "sh -c 'until pg_isready; do sleep 1; done; psql -f a; echo ok'", Purpose::Job),
            ("cockroach", "/usr/bin/tail -f /dev/null", Purpose::Idle),
            ("redis", "sleep infinity", Purpose::Idle),
            ("postgres", "sh -c './start.sh; tail -f log'", Purpose::Unclear("postgres")),
            ("consul", "agent -retry-join=a", Purpose::Unclear("consul")),
            ("a/postgres-exporter", "", Purpose::Unknown),
            ("", "", Purpose::Unknown),
        ] {
            assert_eq!(purpose(image, &command(line), &[]), expected, "{image} {line}");
        }
    }

    #[test]
    fn settings_that_the_entry_does_not_expect_are_reported() {
        let env = [("REDIS_PASSWORD".to_owned(), "a".to_owned())];
        let server = recognise("redis", &command("--cluster-enabled yes"), &env).unwrap();
        assert_eq!((server.login, server.questions.len()), (vec!["REDIS_PASSWORD"], 1));
    }

    #[test]
    fn a_subcommand_of_another_role_of_the_image_is_recognised() {
        for (word, role) in [("master", "store"), ("volume", "store"), ("s3", "gateway")] {
            let found = purpose("chrislusf/seaweedfs", &[word.into()], &[]);
            assert!(matches!(&found, Purpose::Server(it) if it.role == Some(role)), "{word}: {found:?}");
        }
    }
}
