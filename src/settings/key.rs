//! The declaration of a key, and what follows from it: its field in [`Campaign`], its flag, help and default.

use super::keys::KEYS;
use super::{Campaign, WorkloadOptions, workloads};
use clap::builder::ValueParser;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use serde::Serialize;
use serde_json::{Value, json};

/// Declares [`Campaign`] and `KEYS`. A key is a documented field in a group of the help, followed by calls of the
/// methods of [`Key`]. `= DEFAULT` adds a method of the field's name, which applies the default. `by PARSER` reads the
/// flag, instead of the type's own parser.
macro_rules! keys {
    (
        $($group:literal { $(
            $(#[doc = $doc:literal])+
            $vis:vis $field:ident: $shape:ident $(<$type:ty>)? $(= $default:literal)? $(by $parser:path)?
            $(, $method:ident($argument:expr))*;
        )+ })+
        without flags { $($others:tt)* }
    ) => {
        /// A campaign as the user wrote it. [`crate::plan::CampaignPlan`] is the same with every choice made.
        #[derive(Clone, Debug, Default, PartialEq, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
        pub struct Campaign {
            $($($(#[doc = $doc])+ $vis $field: $shape $(<$type>)?,)+)+
            $($others)*
        }

        impl Campaign {
            $($(keys!(@accessor $field $($type)? $(, $default)?);)+)+
        }

        /// The keys that have a flag, in the order of the help.
        pub(crate) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| Key::unshadowed(vec![$($(
            Key {
                get: |campaign| campaign.$field.given(),
                take: |campaign, matches, name| campaign.$field = Shape::take(matches, name),
                clear: |campaign| campaign.$field = Default::default(),
                ..Key::new(stringify!($field), $group, concat!($($doc, "\n"),+), <$shape $(<$type>)?>::ACTION)
            }
            .parser(keys!(@parser $($type)? $(, $parser)?))
            $(.usually($default))?
            $(.$method($argument))*,
        )+)+]));
    };
    (@accessor $field:ident $type:ty, $default:literal) => {
        pub(crate) fn $field(&self) -> $type {
            let default = || serde_json::from_value($default.into()).expect("a key accepts its default");
            Option::clone(&self.$field).unwrap_or_else(default)
        }
    };
    (@accessor $field:ident $($type:ty)?) => {};
    (@parser) => { clap::value_parser!(bool) };
    (@parser $type:ty) => { clap::value_parser!($type) };
    (@parser $type:ty, $parser:path) => { $parser };
}
pub(super) use keys;

/// The keys that existed when users could first name the options of their workloads. This list must not grow: any
/// other key gives way to an option of its name.
const RESERVED: &str = "about bug campaign-directory check-memory check-timeout checker cluster compress-traces \
    concurrency consistency converges fail-fast isolation key-prefix leave-running log-events \
    log-pattern name nemesis nemesis-interval nodes ok-min on-crash port-base priorities \
    progress-within protocol protocol-options quorums rate require-progress require-recovery \
    requires retry-reads rto-min scenario scenarios schedule seed session-isolation silence-max sim \
    simulation ssh-private-key strict-host-key-checking swarm system test-count time-limit timeout \
    tolerates trace transaction-isolation unset username vary workload";

/// Whether no option of a workload can have this name.
pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.split(' ').any(|reserved| reserved == name)
}

/// A top-level key of a campaign, which is also a flag.
pub(crate) struct Key {
    pub name: String,
    /// Its heading in the help and in the reference.
    pub group: &'static str,
    /// The first paragraph of its documentation, and the others.
    pub(super) summary: String,
    pub(super) details: String,
    pub(super) default: Option<Value>,
    /// How the planner chooses the value, if no single one is the default.
    pub(super) derived: Option<&'static str>,
    /// The page that says more, relative to `docs/reference`.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes the reference"))]
    pub(super) see: Option<&'static str>,
    pub effect: Effect,
    pub(super) arg: Arg,
    pub(super) get: fn(&Campaign) -> Option<Value>,
    pub(super) take: fn(&mut Campaign, &ArgMatches, &str),
    pub(super) clear: fn(&mut Campaign),
}

impl Key {
    pub(super) fn new(field: &str, group: &'static str, doc: &str, action: ArgAction) -> Key {
        let name = field.replace('_', "-");
        let (summary, details) = doc.split_once("\n\n").unwrap_or((doc, ""));
        let [summary, details] =
            [summary, details].map(|text| Vec::from_iter(text.split_whitespace()).join(" "));
        // Clap's names must be static, and the table is made once.
        let id: &str = name.clone().leak();
        let delimiter = matches!(action, ArgAction::Append).then_some(',');
        Key {
            arg: Arg::new(id).long(id).action(action).value_delimiter(delimiter),
            name,
            group,
            summary,
            details,
            default: None,
            derived: None,
            see: None,
            effect: Effect::Load,
            get: |_| None,
            take: |_, _, _| {},
            clear: |_| {},
        }
    }

    /// What the help calls its value.
    pub(super) fn value(self, name: &'static str) -> Key {
        Key { arg: self.arg.value_name(name), ..self }
    }

    /// Lets the flag of a single text be repeated. `take` reads all its values.
    pub(super) fn repeatable(self, take: fn(&mut Campaign, &ArgMatches, &str)) -> Key {
        Key { arg: self.arg.action(ArgAction::Append), take, ..self }
    }

    pub(super) fn short(self, letter: char) -> Key {
        Key { arg: self.arg.short(letter), ..self }
    }

    pub(super) fn parser(self, parser: impl Into<ValueParser>) -> Key {
        Key { arg: self.arg.value_parser(parser.into()), ..self }
    }

    /// The default, where the planner applies it because other keys can change it.
    pub(super) fn usually(self, default: impl Into<Value>) -> Key {
        Key { default: Some(default.into()), ..self }
    }

    pub(super) fn derived(self, how: &'static str) -> Key {
        Key { derived: Some(how), ..self }
    }

    pub(super) fn see(self, page: &'static str) -> Key {
        Key { see: Some(page), ..self }
    }

    pub(super) fn effect(self, effect: Effect) -> Key {
        Key { effect, ..self }
    }

    /// These keys, without the later ones whose names the options of a user's workload have.
    pub(super) fn unshadowed(mut keys: Vec<Key>) -> Vec<Key> {
        keys.retain(|key| is_reserved(&key.name) || workloads::option(&key.name).is_none());
        keys
    }

    pub(super) fn named(name: &str) -> Option<&'static Key> {
        KEYS.iter().find(|key| key.name == name)
    }

    fn flag(&self) -> Arg {
        let default = |text: &str| format!(" [default: {text}]");
        let help =
            self.summary.clone() + &self.default.as_ref().map(word).as_deref().map_or(String::new(), default);
        let details = match &*self.name {
            "workload" => format!("One of {}.", workloads::names().join(", ")),
            _ => self.details.clone(),
        };
        // The short help must fit on one screen.
        let derived = self.derived.map_or(String::new(), default);
        self.arg.clone().long_help(format!("{help}{derived}\n\n{details}").trim_end().to_owned()).help(help)
    }
}

/// A value as a flag takes it.
pub(super) fn word(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(word)).join(","),
        _ => value.as_f64().filter(|_| value.is_f64()).map_or_else(|| value.to_string(), |it| it.to_string()),
    }
}

/// What a setting does to the documented verdicts of a campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Nothing: it says where the trial runs, or how it is recorded and checked.
    None,
    /// It may hide an anomaly.
    Load,
    /// They no longer apply.
    Subject,
}

impl Effect {
    /// The effect of a dotted key or a flag. One that is neither declared nor listed here changes the load.
    pub fn of(key: &str) -> Effect {
        const NONE: &str = "variant about requires campaign-directory checker log-pattern log-events cluster.hosts \
            cluster.ssh cluster.bind cluster.user cluster.logs cluster.start-timeout cluster.install-timeout cluster.external \
            cluster.kubernetes cluster.addresses cluster.control cluster.client.user cluster.client.password cluster.client.token \
            cluster.client.database cluster.client.tls cluster.client.tls-ca cluster.client.tls-cert \
            cluster.client.tls-key cluster.client.start-timeout";
        let is_in = |keys: &str| {
            keys.split(' ')
                .any(|it| key.strip_prefix(it).is_some_and(|rest| rest.is_empty() || rest.starts_with('.')))
        };
        match key.split('.').next().and_then(Key::named) {
            Some(declared) => declared.effect,
            None if is_in(NONE) => Effect::None,
            None if is_in("schedule scenario cluster.client") => Effect::Subject,
            None => Effect::Load,
        }
    }
}

/// The type of a key's field: a switch, one value or a list.
pub(super) trait Shape {
    const ACTION: ArgAction;
    /// Its value, if it is set.
    fn given(&self) -> Option<Value>;
    fn take(matches: &ArgMatches, name: &str) -> Self;
}

impl Shape for bool {
    const ACTION: ArgAction = ArgAction::SetTrue;
    fn given(&self) -> Option<Value> {
        self.then_some(true.into())
    }
    fn take(matches: &ArgMatches, name: &str) -> bool {
        matches.get_flag(name)
    }
}

impl<T: Serialize + Clone + Send + Sync + 'static> Shape for Option<T> {
    const ACTION: ArgAction = ArgAction::Set;
    fn given(&self) -> Option<Value> {
        serde_json::to_value(self.as_ref()?).ok()
    }
    fn take(matches: &ArgMatches, name: &str) -> Option<T> {
        matches.get_one(name).cloned()
    }
}

impl<T: Serialize + Clone + Send + Sync + 'static> Shape for Vec<T> {
    const ACTION: ArgAction = ArgAction::Append;
    fn given(&self) -> Option<Value> {
        (!self.is_empty()).then(|| json!(self))
    }
    fn take(matches: &ArgMatches, name: &str) -> Vec<T> {
        matches.get_many(name).into_iter().flatten().cloned().collect()
    }
}

/// `--system a --system b` is `--system a,b`.
pub(super) fn take_systems(campaign: &mut Campaign, matches: &ArgMatches, name: &str) {
    let systems: Vec<String> = Shape::take(matches, name);
    campaign.system = (!systems.is_empty()).then(|| systems.join(","));
}

impl Campaign {
    /// The keys with a flag that it sets, and their values.
    pub(crate) fn given(&self) -> Vec<(String, Value)> {
        let own = KEYS.iter().filter_map(|key| Some((key.name.clone(), (key.get)(self)?)));
        own.chain(self.workload_options.0.clone()).collect()
    }

    /// The same campaign without one of those keys.
    pub(crate) fn without(&self, name: &str) -> Campaign {
        let mut campaign = self.clone();
        campaign.workload_options.0.remove(name);
        Key::named(name).inspect(|key| (key.clear)(&mut campaign));
        campaign
    }
}

impl Args for Campaign {
    fn augment_args(command: Command) -> Command {
        command.args(KEYS.iter().map(Key::flag)).args(workloads::flags())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Campaign {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Campaign, clap::Error> {
        let mut campaign = Campaign { workload_options: WorkloadOptions::of(matches), ..Campaign::default() };
        KEYS.iter().for_each(|key| (key.take)(&mut campaign, matches, &key.name));
        Ok(campaign)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Campaign::from_arg_matches(matches).map(|campaign| *self = campaign)
    }
}
