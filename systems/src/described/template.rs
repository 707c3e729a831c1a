//! Texts with placeholders for the values of each node: `--name={node} --peers={peers:{ip}:{port.peer}}`.
//!
//! A placeholder is a word in braces. Other braces (JSON, a shell's `${HOME}`) are not changed. An unknown
//! word in braces is an error, so that a typing mistake does not reach a program.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

/// The values of placeholders for one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVariables {
    /// `{node}`: its name. In a cluster with roles this is the name of an instance, `n1/pd`.
    pub node: String,
    /// `{index}`: its number, from 1 on.
    pub index: usize,
    /// `{campaign}`: the directory of the campaign file.
    pub campaign: String,
    /// `{ip}`: its address.
    pub ip: String,
    /// `{dir}`: its working directory.
    pub dir: String,
    /// `{data}`: the directory for its durable data.
    pub data: String,
    /// `{port.NAME}`: its ports.
    pub ports: BTreeMap<String, u16>,
}

impl NodeVariables {
    /// The values of a node of which only name and number are known.
    pub fn of(node: &str, index: usize) -> NodeVariables {
        let none = String::new;
        let (campaign, ip, dir, data) = (none(), none(), none(), none());
        NodeVariables { node: node.into(), index, campaign, ip, dir, data, ports: BTreeMap::new() }
    }

    /// The node of an instance.
    pub(super) fn machine(&self) -> &str {
        self.node.split_once('/').map_or(&self.node, |(node, _)| node)
    }

    /// Whether this is an instance of the role. Without roles, every node counts.
    fn has_role(&self, role: &Option<String>) -> bool {
        role.is_none() || self.node.split_once('/').map(|(_, own)| own) == role.as_deref()
    }
}

/// What the placeholders of a text may name.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'d> {
    /// The role for which the text is filled, if the cluster has roles.
    pub role: Option<&'d str>,
    /// The names of its ports.
    pub ports: &'d [&'d str],
    /// All roles, each with the names of its ports.
    pub roles: &'d BTreeMap<&'d str, Vec<&'d str>>,
}

impl<'d> Scope<'d> {
    /// Reads the `.ROLE` that may follow the name of a placeholder. Returns the scope of that role, or
    /// else this one, and the rest of the text; `None` if there is no such role.
    fn select(self, text: &str) -> Option<(Scope<'d>, &str)> {
        let Some(named) = text.strip_prefix('.').filter(|_| self.role.is_some()) else {
            return Some((self, text));
        };
        let (name, rest) = named.split_at(named.find([':', '(']).unwrap_or(named.len()));
        let (role, ports) = self.roles.get_key_value(name)?;
        Some((Scope { role: Some(role), ports, ..self }, rest))
    }
}

/// A text with placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Node,
    /// `{node}` of an instance.
    Machine,
    Index,
    Ip,
    Bind,
    Dir,
    Data,
    Campaign,
    /// The number of instances of the role.
    Count(Option<String>),
    Port(String),
    /// Once for each instance of the role, joined by the separator; `others` leaves out that of this node.
    Each {
        role: Option<String>,
        others: bool,
        separator: String,
        of: Template,
    },
    /// Filled by the first instance of the role.
    First(Option<String>, Template),
    /// Filled by the instance of the role on this node.
    Local(String, Template),
}

/// An error in the placeholders of a text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// An unknown placeholder.
    #[error(
        "unknown placeholder `{{{0}}}`: use {{node}}, {{index}}, {{count}}, {{ip}}, {{bind}}, {{dir}}, \
         {{data}}, {{campaign}}, {{port.NAME}}, {{peers:…}}, {{others:…}}, {{peers(SEPARATOR):…}} or {{first:…}}"
    )]
    Unknown(String),
    /// An unknown port.
    #[error("`{{port.{port}}}`: no such port; {known}")]
    Port {
        /// The name.
        port: String,
        /// A description of the known ports.
        known: String,
    },
    /// A brace that is never closed.
    #[error("`{{{0}` is never closed")]
    Open(String),
}

impl Template {
    /// Parses a text. `ports` are the names of the known ports.
    pub fn parse(text: &str, ports: &[&str]) -> Result<Template, TemplateError> {
        Template::parse_in(text, Scope { role: None, ports, roles: &BTreeMap::new() })
    }

    pub(crate) fn parse_in(text: &str, scope: Scope<'_>) -> Result<Template, TemplateError> {
        let (mut parts, mut plain, mut rest) = (Vec::new(), String::new(), text);
        while let Some(at) = rest.find('{') {
            let (before, placeholder) = rest.split_at(at);
            plain.push_str(before);
            if before.ends_with('$') || !placeholder[1..].starts_with(|c: char| c.is_ascii_alphabetic()) {
                plain.push('{');
                rest = &placeholder[1..];
                continue;
            }
            let inner = closed(placeholder)
                .ok_or_else(|| TemplateError::Open(placeholder[1..].chars().take(20).collect()))?;
            match Part::parse(inner, scope)? {
                Some(part) => {
                    parts.extend((!plain.is_empty()).then(|| Part::Text(std::mem::take(&mut plain))));
                    parts.push(part);
                    rest = &placeholder[inner.len() + 2..];
                }
                None => {
                    plain.push('{');
                    rest = &placeholder[1..];
                }
            }
        }
        plain.push_str(rest);
        parts.extend((!plain.is_empty()).then_some(Part::Text(plain)));
        Ok(Template(parts))
    }

    /// The text for node `me` of these.
    pub fn fill(&self, me: usize, nodes: &[NodeVariables]) -> String {
        self.fill_bound(me, nodes, &[])
    }

    /// The same, with the addresses that the nodes bind instead of their `{ip}`.
    pub(super) fn fill_bound(&self, me: usize, nodes: &[NodeVariables], binds: &[Option<IpAddr>]) -> String {
        let mut text = String::new();
        self.write(me, nodes, binds, &mut text, &mut None);
        text
    }

    /// An instance that a `{local.ROLE:…}` needs, and that is not among these.
    pub(crate) fn missing_instance(&self, me: usize, nodes: &[NodeVariables]) -> Option<String> {
        let mut missing = None;
        self.write(me, nodes, &[], &mut String::new(), &mut missing);
        missing
    }

    fn write(
        &self,
        me: usize,
        nodes: &[NodeVariables],
        binds: &[Option<IpAddr>],
        to: &mut String,
        missing: &mut Option<String>,
    ) {
        let variables = &nodes[me];
        let members = |role| (0..nodes.len()).filter(move |node| nodes[*node].has_role(role));
        for part in &self.0 {
            match part {
                Part::Text(text) => to.push_str(text),
                Part::Node => to.push_str(&variables.node),
                Part::Machine => to.push_str(variables.machine()),
                Part::Index => to.push_str(&variables.index.to_string()),
                Part::Ip => push_address(to, &variables.ip),
                Part::Bind => match binds.get(me) {
                    Some(Some(bind)) => push_address(to, &bind.to_string()),
                    _ => push_address(to, &variables.ip),
                },
                Part::Dir => to.push_str(&variables.dir),
                Part::Data => to.push_str(&variables.data),
                Part::Campaign => to.push_str(&variables.campaign),
                Part::Count(role) => to.push_str(&members(role).count().to_string()),
                Part::Port(name) => to.push_str(&variables.ports[name].to_string()),
                Part::First(role, of) => {
                    members(role).take(1).for_each(|first| of.write(first, nodes, binds, to, missing));
                }
                Part::Local(role, of) => {
                    let name = format!("{}/{role}", variables.machine());
                    match nodes.iter().position(|other| other.node == name) {
                        Some(local) => of.write(local, nodes, binds, to, missing),
                        None => *missing = Some(name),
                    }
                }
                Part::Each { role, others, separator, of } => {
                    let is_here = |node: usize| {
                        node == me || role.is_some() && nodes[node].machine() == variables.machine()
                    };
                    for (nth, node) in members(role).filter(|node| !others || !is_here(*node)).enumerate() {
                        to.push_str(if nth == 0 { "" } else { separator });
                        of.write(node, nodes, binds, to, missing);
                    }
                }
            }
        }
    }
}

/// As the host of a URL, an IPv6 address is in brackets (RFC 3986, section 3.2.2).
fn push_address(to: &mut String, address: &str) {
    match to.ends_with("://") && address.parse::<Ipv6Addr>().is_ok() {
        true => to.extend(["[", address, "]"]),
        false => to.push_str(address),
    }
}

/// The text between this opening brace and its closing brace.
fn closed(placeholder: &str) -> Option<&str> {
    let mut depth = 0;
    for (at, c) in placeholder.char_indices() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return Some(&placeholder[1..at]);
        }
    }
    None
}

impl Part {
    /// Parses a placeholder; `None` if this is not a word, so that its braces are kept.
    fn parse(inner: &str, scope: Scope<'_>) -> Result<Option<Part>, TemplateError> {
        for name in ["peers", "others", "first", "local", "count"] {
            let Some(after) = inner.strip_prefix(name) else { continue };
            let (of_role, rest) = scope.select(after).ok_or_else(|| {
                TemplateError::Unknown(inner.split([':', '(']).next().unwrap_or(inner).into())
            })?;
            let role = of_role.role.map(str::to_owned);
            let separated = match rest.strip_prefix('(') {
                Some(rest) => rest.split_once("):"),
                None => rest.strip_prefix(':').map(|of| (",", of)),
            };
            let parse = |of| Template::parse_in(of, of_role);
            return Ok(Some(match (name, separated, role) {
                ("count", _, role) if rest.is_empty() => Part::Count(role),
                ("peers" | "others", Some((separator, of)), role) => {
                    Part::Each { role, others: name == "others", separator: separator.into(), of: parse(of)? }
                }
                ("first", Some((_, of)), role) if rest.starts_with(':') => Part::First(role, parse(of)?),
                ("local", Some((_, of)), Some(role)) if rest.starts_with(':') && after.starts_with('.') => {
                    Part::Local(role, parse(of)?)
                }
                _ => break,
            }));
        }
        if let ("role", Some(role)) = (inner, scope.role) {
            return Ok(Some(Part::Text(role.into())));
        }
        let ports = scope.ports;
        if let Some(port) = inner.strip_prefix("port.") {
            if ports.contains(&port) {
                return Ok(Some(Part::Port(port.into())));
            }
            let known = if ports.is_empty() {
                "no ports are defined".into()
            } else {
                format!("expected one of {}", ports.join(", "))
            };
            return Err(TemplateError::Port { port: port.into(), known });
        }
        Ok(Some(match inner {
            "node" if scope.role.is_some() => Part::Machine,
            "node" => Part::Node,
            "index" => Part::Index,
            "ip" => Part::Ip,
            "bind" => Part::Bind,
            "dir" => Part::Dir,
            "data" => Part::Data,
            "campaign" => Part::Campaign,
            word if word.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c)) => {
                return Err(TemplateError::Unknown(word.into()));
            }
            _ => return Ok(None),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<NodeVariables> {
        let variables = |index: usize| NodeVariables {
            node: format!("n{index}"),
            index,
            campaign: "/campaigns".into(),
            ip: format!("10.0.0.{index}"),
            dir: format!("/trial/n{index}"),
            data: format!("/trial/n{index}/data"),
            ports: [("peer".to_owned(), 2380)].into(),
        };
        (1..=3).map(variables).collect()
    }

    fn filled(text: &str) -> Result<String, TemplateError> {
        Template::parse(text, &["peer"]).map(|template| template.fill(1, &nodes()))
    }

    #[test]
    fn placeholders_are_replaced_by_the_values_of_the_node() {
        assert_eq!(filled("--name={node} {index}/{count} {data}"), Ok("--name=n2 2/3 /trial/n2/data".into()));
        assert_eq!(
            filled("{peers:{node}=http://{ip}:{port.peer}}"),
            Ok("n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380".into())
        );
        assert_eq!(filled("{others:{node}}"), Ok("n1,n3".into()));
        assert_eq!(filled("{others( ):{node}} {peers(;):{index}}"), Ok("n1 n3 1;2;3".into()));
        assert_eq!(filled("--join {first:{ip}:{port.peer}}"), Ok("--join 10.0.0.1:2380".into()));
    }

    #[test]
    fn placeholders_range_over_one_role() {
        let roles = BTreeMap::from([("pd", vec!["peer"]), ("kv", vec![])]);
        let instance = |name: &str| NodeVariables {
            ports: [("peer".to_owned(), 2380)].into(),
            ..NodeVariables::of(name, 1)
        };
        let instances = ["n1/pd", "n2/kv", "n2/pd", "n3/kv", "n4/kv"].map(instance);
        let parse = |text| Template::parse_in(text, Scope { role: Some("kv"), ports: &[], roles: &roles });
        let filled = |text| parse(text).expect(text).fill(1, &instances);
        assert_eq!(
            filled("{node} {role} {count} {count.pd} {peers:{node}} {first:{node}}"),
            "n2 kv 3 2 n2,n3,n4 n2"
        );
        assert_eq!(filled("{peers.pd(;):{node}/{role}:{port.peer}}"), "n1/pd:2380;n2/pd:2380");
        assert_eq!(filled("{others:{node}} {others.pd:{node}} {first.pd:{node}}"), "n3,n4 n1 n1");
        assert_eq!(filled("{local.pd:{node}:{port.peer}}"), "n2:2380");
        assert_eq!(parse("{local.pd:{ip}}").unwrap().missing_instance(3, &instances), Some("n3/pd".into()));
        assert_eq!(parse("{peers.db:{ip}}"), Err(TemplateError::Unknown("peers.db".into())));
        assert!(matches!(parse("{port.peer}"), Err(TemplateError::Port { .. })));
    }

    #[test]
    fn other_braces_are_kept() {
        let text = "${HOME} {\"a\": {\"b\": 1}} { x } {} }";
        assert_eq!(filled(text), Ok(text.into()));
        assert_eq!(filled("{ip: {node}}"), Ok("{ip: n2}".into()));
        assert_eq!(filled("{local.a: {node}} {count: 1}"), Ok("{local.a: n2} {count: 1}".into()));
    }

    #[test]
    fn an_unknown_placeholder_is_an_error() {
        assert_eq!(filled("{nodes}"), Err(TemplateError::Unknown("nodes".into())));
        assert!(
            filled("{port.client}").expect_err("no such port").to_string().contains("expected one of peer")
        );
        assert_eq!(filled("a {node"), Err(TemplateError::Open("node".into())));
    }

    #[test]
    fn a_node_binds_its_own_address_unless_it_has_another() {
        let template = Template::parse("{ip} {bind} http://{bind}", &[]).unwrap();
        assert_eq!(template.fill(1, &nodes()), "10.0.0.2 10.0.0.2 http://10.0.0.2");
        assert_eq!(template.fill_bound(1, &nodes(), &[None, "::".parse().ok()]), "10.0.0.2 :: http://[::]");
    }
}
