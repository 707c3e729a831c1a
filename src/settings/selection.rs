//! The flags that choose a campaign's variant and say where its cluster runs.

use super::Setting;
use super::containers::images;
use super::containers::images::RoleImage;
use super::containers::orchestrated::is_orchestrated;
use super::layers::{self, Table, string};
use super::{fields, running};
use elenchus_systems::described::description::check_image_name;
use elenchus_systems::described::hosts::HostAddress;

/// Flags that change the campaign's tables, and so apply before it is read.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Selection {
    /// Variant of the system or campaign file (see `elenchus list systems`)
    #[arg(long, value_name = "NAME")]
    pub variant: Option<String>,
    /// Server executable to use instead of the installed one, or the directory of a release
    #[arg(long, value_name = "PATH")]
    pub binary: Option<String>,
    /// Upgrade the nodes to this server executable in each trial, or their containers to this image
    #[arg(long, value_name = "PATH|IMAGE", value_parser = path_or_image, conflicts_with = "at")]
    pub upgrade_to: Option<String>,
    /// Set any key of the campaign, as in cluster.start-timeout=60s; repeatable
    ///
    /// The value is TOML, or plain text. A list that begins with "..." extends the campaign's.
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<Setting>,
    /// Run the nodes on these SSH hosts, comma-separated
    #[arg(long, value_name = "USER@HOST:PORT", value_delimiter = ',', value_parser = host, conflicts_with = "at")]
    pub hosts: Vec<String>,
    /// Run the nodes in containers of this image; repeatable as ROLE=IMAGE
    ///
    /// The Docker engine must have the image: it is never pulled.
    #[arg(long, value_name = "IMAGE", conflicts_with_all = ["at", "hosts"])]
    pub image: Vec<RoleImage>,
    /// Take the nodes from this compose file
    #[arg(long, value_name = "FILE", value_parser = absolute, conflicts_with_all = ["at", "hosts", "image"])]
    pub compose: Option<String>,
    /// Test a running cluster at these addresses, comma-separated, instead of starting one
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = address)]
    pub at: Vec<String>,
    /// TLS mode: `require` accepts any certificate, `verify` only a trusted one
    #[arg(long, value_name = "MODE", value_parser = ["off", "require", "verify"])]
    tls: Option<String>,
    /// CA certificates (PEM) for `--tls verify` [default: the system's]
    #[arg(long, value_name = "FILE", value_parser = absolute)]
    tls_ca: Option<String>,
    /// Client certificate (PEM)
    #[arg(long, value_name = "FILE", value_parser = absolute)]
    tls_cert: Option<String>,
    /// Private key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", value_parser = absolute)]
    tls_key: Option<String>,
    /// User name that clients log in with
    #[arg(long, value_name = "USER")]
    client_user: Option<String>,
    /// Environment variable that holds the password or token
    #[arg(long, value_name = "VARIABLE")]
    password_env: Option<String>,
    /// Database in which SQL clients create their tables
    #[arg(long, value_name = "NAME")]
    database: Option<String>,
    /// Where SQL clients send their requests [default: node]
    #[arg(long, value_name = "ROUTE", value_parser = ["node", "primary", "replica-reads"])]
    route: Option<String>,
    /// Whether to test a Redis that may evict other keys [default: refuse]
    #[arg(long, value_name = "MODE", value_parser = ["refuse", "allow"])]
    eviction: Option<String>,
    /// Existing S3 bucket, in which clients write under --key-prefix
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Region for which S3 requests are signed [default: us-east-1]
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// Environment variable that holds the S3 access key ID
    #[arg(long, value_name = "VARIABLE", conflicts_with = "client_user")]
    user_env: Option<String>,
    /// Environment variable that holds the S3 session token
    #[arg(long, value_name = "VARIABLE")]
    session_token_env: Option<String>,

    /// The application's command, set-up and workers, which only some subcommands take.
    #[arg(skip)]
    pub command: Vec<String>,
    #[arg(skip)]
    pub setup: Option<String>,
    #[arg(skip)]
    pub workers: Vec<String>,
    /// Whether the subcommand is `up`.
    #[arg(skip)]
    pub is_up: bool,
    /// Whether it is `hunt`, which gives a command call faults.
    #[arg(skip)]
    pub is_hunt: bool,
}

fn host(text: &str) -> Result<String, String> {
    text.parse::<HostAddress>().map(|_| text.to_owned())
}

fn address(text: &str) -> Result<String, &'static str> {
    let is_host = |host: &str| {
        !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:[]".contains(c))
    };
    match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<std::num::NonZeroU16>().is_ok() => {
            Ok(text.into())
        }
        _ => Err("expected HOST:PORT, without a scheme or a login; see --tls and --password-env"),
    }
}

/// Only the campaign shows whether a name that is no file stands for an image.
fn path_or_image(text: &str) -> std::io::Result<String> {
    let may_be_image = check_image_name(text).is_ok() && !std::path::Path::new(text).is_file();
    if may_be_image { Ok(text.into()) } else { absolute(text) }
}

fn absolute(text: &str) -> std::io::Result<String> {
    std::path::absolute(text).map(|path| path.to_string_lossy().into_owned())
}

impl Selection {
    /// The same flags with this variant.
    pub(crate) fn with_variant(&self, name: &str) -> Selection {
        Selection { variant: Some(name.into()), ..self.clone() }
    }

    /// The flags of the client, each with its key in `[cluster.client]` and its value.
    fn client_flags(&self) -> [(&'static str, &'static str, &Option<String>); 13] {
        [
            ("--tls", "tls", &self.tls),
            ("--tls-ca", "tls-ca", &self.tls_ca),
            ("--tls-cert", "tls-cert", &self.tls_cert),
            ("--tls-key", "tls-key", &self.tls_key),
            ("--client-user", "user", &self.client_user),
            ("--password-env", "password.env", &self.password_env),
            ("--database", "database", &self.database),
            ("--route", "route", &self.route),
            ("--eviction", "eviction", &self.eviction),
            ("--bucket", "bucket", &self.bucket),
            ("--region", "region", &self.region),
            ("--user-env", "user.env", &self.user_env),
            ("--session-token-env", "session-token.env", &self.session_token_env),
        ]
    }

    /// Those of them that are given.
    pub(super) fn client(&self) -> impl Iterator<Item = (&'static str, &'static str, &String)> {
        self.client_flags().into_iter().filter_map(|(flag, key, value)| Some((flag, key, value.as_ref()?)))
    }

    /// The flag that has set this dotted key.
    pub(super) fn flag_of(key: &str) -> String {
        let none = Selection::default();
        let of_client =
            none.client_flags().into_iter().find(|it| key.strip_prefix("cluster.client.") == Some(it.1));
        match key.split_once('.') {
            Some(("cluster", "hosts")) => "--hosts".into(),
            Some(("cluster", rest)) if rest.starts_with("upgrade") => "--upgrade-to".into(),
            Some(("cluster", rest)) if rest.rsplit('.').next() == Some("image") => "--image".into(),
            Some(("cluster", rest))
                if rest.starts_with("compose.")
                    || rest.ends_with(".nodes")
                    || rest.ends_with("ports.client") =>
            {
                "--compose".into()
            }

            Some(("cluster", _)) => of_client.map_or("--at", |it| it.0).into(),
            Some((table, _)) => format!("--{table}"),
            None => format!("--{key}"),
        }
    }

    /// The given flags with their values.
    pub(crate) fn flags(&self) -> Vec<(&'static str, String)> {
        let list = |items: &[String]| (!items.is_empty()).then(|| items.join(","));
        let own = [
            ("--variant", self.variant.clone()),
            ("--binary", self.binary.clone()),
            ("--upgrade-to", self.upgrade_to.clone()),
            ("--hosts", list(&self.hosts)),
            ("--at", list(&self.at)),
            ("--compose", self.compose.clone()),
        ];
        let own = own.into_iter().filter_map(|(flag, value)| Some((flag, value?)));
        let own = own.chain(self.image.iter().map(|image| ("--image", image.to_string())));
        let own = own.chain(self.set.iter().map(|setting| ("--set", setting.to_string())));
        let own = own.chain(self.setup.iter().map(|command| ("--setup", command.clone())));
        let own = own.chain(self.workers.iter().map(|command| ("--worker", command.clone())));
        own.chain(self.client().map(|(flag, _, value)| (flag, value.clone()))).collect()
    }

    /// The keys of `--set` as the topmost file, without the servers' configuration.
    pub(super) fn layer(&self) -> Table {
        let mut layer = Table::new();
        for setting in self.set.iter().filter(|setting| !Setting::is_of_servers(&setting.path)) {
            setting.apply(&mut layer);
        }
        layer
    }

    /// The dotted keys of `--set`.
    pub(crate) fn set_keys(&self) -> Vec<String> {
        let mut all = Table::new();
        self.set.iter().for_each(|setting| setting.apply(&mut all));
        running::changed_keys(&all).into_iter().map(|(_, key)| key).collect()
    }

    /// Writes the servers' configuration from `--set`, and `--upgrade-to`, `--hosts` and `--at` into a campaign.
    pub(super) fn set_nodes(&self, campaign: &mut Table) {
        for setting in self.set.iter().filter(|setting| Setting::is_of_servers(&setting.path)) {
            setting.apply(campaign);
        }
        let has_containers = images::has_images(campaign) || is_orchestrated(campaign);
        match &self.upgrade_to {
            Some(image) if has_containers => {
                fields::UPGRADE_BINARY.remove(campaign);
                fields::UPGRADE_IMAGE.set(campaign, image);
            }
            Some(binary) => fields::UPGRADE_BINARY.set(campaign, absolute(binary).as_ref().unwrap_or(binary)),
            None => {}
        }
        if !self.hosts.is_empty() {
            fields::HOSTS.set(campaign, self.hosts.clone());
        }
        if !self.at.is_empty() {
            fields::NODES.remove(campaign);
            fields::EXTERNAL.set(campaign, true);
            let addresses = (1..).zip(&self.at).map(|(number, address)| (format!("n{number}"), &**address));
            fields::ADDRESSES.put(campaign, layers::from_json(&addresses.collect()));
        }
    }

    /// Writes the flags of the client into a campaign.
    pub(super) fn set_client(&self, campaign: &mut Table) {
        if !fields::CLIENT.is_set(campaign) {
            fields::CLIENT.put(campaign, toml::de::DeValue::Table(Table::new()));
        }
        let Some(client) = fields::CLIENT.table_mut(campaign) else { return };
        for (_, key, value) in self.client() {
            // The file may have a string where the flag sets a table.
            if let Some(secret) = key.strip_suffix(".env") {
                client.remove(secret);
            }
            layers::set(client, key, string(value));
        }
    }
}
