//! The description of a store with an HTTP interface: a request for each operation, and the meaning of its
//! answers.
//!
//! An invalid description is refused before anything is started, with the key that is wrong.

use super::HttpConnector;
use super::not_done::{self, BodyPattern};
use super::placeholder::{Encoding, Template, Variable, name};
use super::when::When;
use crate::described::client::{AnyConnector, ClientKind, ClientNodes, ClientOptions, default_address};
use crate::described::description::{InvalidDescription, Secret};
use elenchus_core::client::Capability;
use elenchus_core::outcome::Cause;
use elenchus_core::value::Value;
use hyper::header::HeaderName;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) const KIND: ClientKind =
    ClientKind::new::<HttpOptions>("http", "HTTP requests defined in the campaign").requiring("…").with_tls();

/// `[cluster.client]` of kind `http`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct HttpOptions {
    /// The address of the node, with placeholders: `{ip}:{port.client}`.
    #[serde(default = "default_address")]
    pub address: String,
    /// Headers of all requests, with placeholders; secrets by reference.
    #[serde(default)]
    pub headers: BTreeMap<String, Secret>,
    /// Reads a key.
    #[serde(default)]
    pub get: Option<Operation>,
    /// Sets a key.
    #[serde(default)]
    pub put: Option<Operation>,
    /// Sets a key if it has the expected value.
    #[serde(default)]
    pub cas: Option<Operation>,
    /// Removes a key.
    #[serde(default)]
    pub delete: Option<Operation>,
    /// Appends text to the value of a key; without it, a get and a cas are used.
    #[serde(default)]
    pub append: Option<Operation>,
    /// Reads a key from the node's own copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peek: Option<Operation>,
}

/// The request of an operation, and the meaning of its answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Operation {
    /// `GET`, `PUT`…
    pub method: String,
    /// Path and query; values are percent-encoded.
    pub path: String,
    /// Headers of this request, which replace those of all requests; values are not encoded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// A text body; values are not encoded.
    #[serde(default)]
    pub body: Option<String>,
    /// A JSON body; values are encoded as JSON.
    #[serde(default)]
    pub json: Option<String>,
    /// Statuses that mean success.
    #[serde(default = "ok")]
    pub ok: Vec<u16>,
    /// An additional condition for success.
    #[serde(default)]
    pub ok_when: Option<When>,
    /// Statuses that mean that the store refused the operation because of the key's value.
    #[serde(default)]
    pub refused: Vec<u16>,
    /// The condition that makes an answer with status ok such a refusal.
    #[serde(default)]
    pub refused_when: Option<When>,
    /// Statuses that mean that nothing was done and nothing will be.
    #[serde(default)]
    pub not_done: Vec<u16>,
    /// Bodies that mean the same, whatever the status.
    #[serde(default, deserialize_with = "not_done::one_or_more", skip_serializing_if = "Vec::is_empty")]
    pub not_done_when: Vec<BodyPattern>,
    /// Statuses that mean that the key is absent.
    #[serde(default)]
    pub absent: Vec<u16>,
    /// The condition that makes an answer with status ok mean that the key is absent.
    #[serde(default)]
    pub absent_when: Option<When>,
    /// The pointer (RFC 6901) to the value in a JSON answer; without it, the text of the answer is the value.
    #[serde(default)]
    pub value: Option<String>,
    /// Whether the value is in base64.
    #[serde(default)]
    pub base64: bool,
    /// The pointer to the key's version in the answer, or the name of its header, for a cas that uses it.
    #[serde(default)]
    pub version: Option<String>,
    /// The version of an absent key.
    #[serde(default)]
    pub version_absent: Option<String>,
}

fn ok() -> Vec<u16> {
    vec![200]
}

/// The parsed texts of an operation.
#[derive(Clone, Debug)]
pub(super) struct Templates {
    pub path: Template,
    pub headers: Vec<(String, Template)>,
    pub body: Option<Template>,
    /// The content type of the body, unless a header sets another.
    pub kind: &'static str,
}

impl ClientOptions for HttpOptions {
    fn capabilities(&self) -> Vec<Capability> {
        if self.get.is_none() || self.put.is_none() {
            return Vec::new();
        }
        let mut capabilities = match self.cas {
            Some(_) => vec![Capability::Kv, Capability::Append],
            None => vec![Capability::ReadWrite],
        };
        capabilities.extend(self.peek.as_ref().map(|_| Capability::Peek));
        capabilities
    }

    fn check(&self) -> Result<(), InvalidDescription> {
        for name in self.headers.keys() {
            header("client", name)?;
        }
        for (name, exchange) in self.exchanges() {
            exchange.headers.keys().try_for_each(|key| header(&format!("client.{name}"), key))?;
            let refuse =
                |(key, what): Refused| InvalidDescription { key: format!("client.{name}.{key}"), what };
            exchange.check(name).map_err(refuse)?;
        }
        if self.capabilities().is_empty() {
            let what = "define get and put: every workload needs them".into();
            return Err(InvalidDescription { key: "client".into(), what });
        }
        let by_version = self.cas.as_ref().is_some_and(|cas| cas.names(Variable::Version));
        if by_version && self.get.as_ref().is_none_or(|get| get.version.is_none()) {
            let what =
                "cas uses `{version}`: add a pointer to it in the get response, or its header's name".into();
            return Err(InvalidDescription { key: "client.get.version".into(), what });
        }
        Ok(())
    }

    fn templates(&self) -> Vec<(&str, &str)> {
        vec![("address", &self.address)]
    }

    fn connector(&self, nodes: &ClientNodes<'_>) -> Result<Rc<dyn AnyConnector>, Cause> {
        let endpoints = nodes.endpoints(&self.address)?;
        Ok(Rc::new(HttpConnector::to(self.clone(), endpoints, |me, text| nodes.fill(me, text))))
    }

    fn routes_itself(&self) -> bool {
        true
    }

    fn secrets(&self) -> Vec<(String, &Secret)> {
        self.headers.iter().map(|(name, secret)| (format!("headers.{name}"), secret)).collect()
    }
}

impl HttpOptions {
    fn exchanges(&self) -> impl Iterator<Item = (&'static str, &Operation)> {
        let all = [
            ("get", &self.get),
            ("put", &self.put),
            ("cas", &self.cas),
            ("delete", &self.delete),
            ("append", &self.append),
            ("peek", &self.peek),
        ];
        all.into_iter().filter_map(|(name, exchange)| Some((name, exchange.as_ref()?)))
    }
}

/// The key that is wrong, and why.
type Refused = (&'static str, String);

impl Operation {
    /// Parses the texts. They are checked when a trial is planned.
    pub(super) fn texts(&self) -> Result<Templates, Refused> {
        let body = match (&self.body, &self.json) {
            (Some(_), Some(_)) => return Err(("json", "use either `body` or `json`".into())),
            (Some(text), None) => Some(Template::parse(text, Encoding::Text).map_err(|why| ("body", why))?),
            (None, Some(json)) => Some(Template::parse(json, Encoding::Json).map_err(|why| ("json", why))?),
            (None, None) => None,
        };
        let path = Template::parse(&self.path, Encoding::Percent).map_err(|why| ("path", why))?;
        let kind = if self.json.is_some() { "application/json" } else { "text/plain" };
        let header = |(name, text): (&String, &String)| {
            Ok((name.clone(), Template::parse(text, Encoding::Text).map_err(|why| ("headers", why))?))
        };
        let headers = self.headers.iter().map(header).collect::<Result<_, Refused>>()?;
        Ok(Templates { path, headers, body, kind })
    }

    /// The header of the answer that has the version, unless `version` is a pointer.
    pub(super) fn version_header(&self) -> Option<&str> {
        self.version.as_deref().filter(|name| HeaderName::from_bytes(name.as_bytes()).is_ok())
    }

    /// This cas for a key that is absent and has no version, if it is conditional in the standard way
    /// (RFC 9110, section 13.1).
    pub(super) fn if_absent(&self) -> Option<Operation> {
        let mut create = self.clone();
        create.headers.retain(|name, _| !name.eq_ignore_ascii_case("if-match"));
        create.headers.insert("If-None-Match".into(), "*".into());
        (!create.names(Variable::Version)).then_some(create)
    }

    /// Whether the request has a placeholder for this.
    pub(super) fn names(&self, variable: Variable) -> bool {
        self.texts().is_ok_and(|texts| texts.names(variable))
    }

    fn check(&self, operation: &str) -> Result<(), Refused> {
        let texts = self.texts()?;
        if hyper::Method::from_bytes(self.method.as_bytes()).is_err() {
            return Err(("method", format!("`{}` is not an HTTP method", self.method)));
        }
        if !self.path.starts_with('/') || self.path.contains(|c: char| c.is_control() || c == ' ' || c == '#')
        {
            return Err(("path", format!("`{}`: a path begins with / and must be escaped", self.path)));
        }
        texts.check(operation)?;
        self.check_json(&texts)?;
        self.check_statuses()?;
        self.check_keys(operation)?;
        self.not_done_when.iter().try_for_each(BodyPattern::check).map_err(|why| ("not-done-when", why))?;
        let patterns = self.not_done_when.iter().map(|pattern| ("not-done-when", pattern.at.as_ref()));
        let version = self.version.as_ref().filter(|_| self.version_header().is_none());
        let pointers = [("value", self.value.as_ref()), ("version", version)];
        let conditions = [
            ("ok-when", &self.ok_when),
            ("refused-when", &self.refused_when),
            ("absent-when", &self.absent_when),
        ];
        for (key, condition) in conditions {
            condition.iter().try_for_each(When::check).map_err(|why| (key, why))?;
        }
        let conditions = conditions
            .into_iter()
            .filter_map(|(key, condition)| Some((key, condition.as_ref()?.at.as_ref())));
        for (key, pointer) in pointers.into_iter().chain(conditions).chain(patterns) {
            if let Some(pointer) = pointer.filter(|pointer| !pointer.is_empty() && !pointer.starts_with('/'))
            {
                return Err((key, format!("`{pointer}`: a pointer has the form /like/0/this (RFC 6901)")));
            }
        }
        Ok(())
    }

    /// Checks that the body is JSON with numbers and with text as values.
    fn check_json(&self, texts: &Templates) -> Result<(), Refused> {
        let Some(body) = texts.body.as_ref().filter(|_| self.json.is_some()) else { return Ok(()) };
        for sample in [Value::Int(1), Value::str("a\"b")] {
            let text = body.fill(|_| Some(&sample)).map_err(|why| ("json", why))?;
            if let Err(error) = serde_json::from_str::<serde_json::Value>(&text) {
                let hint = "text values already have quotes; {value:base64} and similar do not";
                return Err(("json", format!("with the value {sample} it is not JSON ({error}): {hint}")));
            }
        }
        Ok(())
    }

    /// Checks that each status has only one meaning.
    fn check_statuses(&self) -> Result<(), Refused> {
        let lists = [
            ("ok", &self.ok),
            ("refused", &self.refused),
            ("not-done", &self.not_done),
            ("absent", &self.absent),
        ];
        let mut seen = BTreeMap::new();
        for (key, list) in lists {
            for status in list {
                if !(200..=599).contains(status) {
                    return Err((key, format!("{status} is not a final status")));
                }
                if let Some(other) = seen.insert(*status, key) {
                    return Err((key, format!("{status} is already in `{other}`")));
                }
            }
        }
        if self.ok.is_empty() { Err(("ok", "needs at least one status, for success".into())) } else { Ok(()) }
    }

    /// Refuses keys that have no effect for this operation.
    fn check_keys(&self, operation: &str) -> Result<(), Refused> {
        let of_get = [
            ("absent", !self.absent.is_empty()),
            ("absent-when", self.absent_when.is_some()),
            ("version", self.version.is_some()),
            ("version-absent", self.version_absent.is_some()),
        ];
        let of_cas = [("refused", !self.refused.is_empty()), ("refused-when", self.refused_when.is_some())];
        let of_both = [("value", self.value.is_some()), ("base64", self.base64)];
        let unused = |key: &'static str, where_: &str| Err((key, format!("applies to {where_} only")));
        match (operation, first(&of_get), first(&of_cas), first(&of_both)) {
            ("get" | "peek", _, Some(key), _) => unused(key, "cas"),
            ("cas", Some(key), _, _) => unused(key, "get"),
            ("get" | "peek" | "cas", ..) | (_, None, None, None) => Ok(()),
            (_, Some(key), _, _) => unused(key, "get"),
            (_, _, Some(key), _) => unused(key, "cas"),
            (_, _, _, Some(key)) => unused(key, "get and cas"),
        }
    }
}

fn first(keys: &[(&'static str, bool)]) -> Option<&'static str> {
    keys.iter().find(|(_, is_set)| *is_set).map(|(key, _)| *key)
}

impl Templates {
    pub(super) fn names(&self, variable: Variable) -> bool {
        self.all().any(|(_, template)| template.names(variable))
    }

    /// Each text, with its key.
    fn all(&self) -> impl Iterator<Item = (&'static str, &Template)> {
        let headers = self.headers.iter().map(|(_, value)| ("headers", value));
        [("path", &self.path)].into_iter().chain(headers).chain(self.body.iter().map(|body| ("body", body)))
    }

    /// Checks that the request has all placeholders that the operation needs, and no others.
    fn check(&self, operation: &str) -> Result<(), Refused> {
        let known: &[Variable] = match operation {
            "put" => &[Variable::Key, Variable::Value],
            "cas" => &[Variable::Key, Variable::To, Variable::From, Variable::Version],
            "append" => &[Variable::Key, Variable::Text],
            _ => &[Variable::Key],
        };
        for (key, template) in self.all() {
            if let Some(variable) = template.variables().find(|variable| !known.contains(variable)) {
                return Err((key, format!("a {operation} has no {{{}}}", name(variable))));
            }
        }
        let lacks = |variable: &&Variable| !self.names(**variable);
        let needed = if operation == "cas" { &known[..2] } else { known };
        if let Some(variable) = needed.iter().find(lacks) {
            return Err(("path", format!("neither path nor body contains {{{}}}", name(*variable))));
        }
        if operation == "cas" && !self.names(Variable::From) && !self.names(Variable::Version) {
            return Err(("path", "it needs {from} or {version} for the expected value".into()));
        }
        Ok(())
    }
}

fn header(table: &str, name: &str) -> Result<(), InvalidDescription> {
    let invalid =
        |what: &str| Err(InvalidDescription { key: format!("{table}.headers.{name}"), what: what.into() });
    const AUTOMATIC: [&str; 4] = ["host", "content-length", "transfer-encoding", "connection"];
    if AUTOMATIC.contains(&name.to_ascii_lowercase().as_str()) {
        return invalid("is set automatically: remove it");
    }
    match HeaderName::from_bytes(name.as_bytes()) {
        Ok(_) => Ok(()),
        Err(_) => invalid("is not a valid header name"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GET: &str = "get = { method = \"GET\", path = \"/kv/{key}\", absent = [404] }";
    const PUT: &str = "put = { method = \"PUT\", path = \"/kv/{key}\", body = \"{value}\" }";
    const CAS: &str = "cas = { method = \"POST\", path = \"/kv/{key}\", \
                       json = '{\"from\": {from}, \"to\": {to}}', refused = [409] }";

    fn described(lines: &[&str]) -> HttpOptions {
        toml::from_str(&lines.join("\n")).expect("it is well written")
    }

    #[track_caller]
    fn refused(lines: &[&str], key: &str, word: &str) {
        let invalid = described(lines).check().expect_err("it must be refused");
        assert!(invalid.key == key && invalid.what.contains(word), "{invalid}");
    }

    #[test]
    fn get_and_put_are_enough_and_cas_allows_more_workloads() {
        let whole = described(&[GET, PUT, CAS]);
        assert_eq!((whole.check(), whole.capabilities()), (Ok(()), vec![Capability::Kv, Capability::Append]));
        let plain = described(&[GET, PUT]);
        assert_eq!((plain.check(), plain.capabilities()), (Ok(()), vec![Capability::ReadWrite]));
        refused(&[GET, CAS], "client", "define get and put");
    }

    #[test]
    fn the_error_for_an_invalid_request_names_the_key() {
        let put = |rest: &str| format!("put = {{ method = \"PUT\", {rest} }}");
        let with = |rest: &str, key: &str, word: &str| refused(&[GET, &put(rest), CAS], key, word);
        with("path = \"/kv\", body = \"{value}\"", "client.put.path", "{key}");
        with("path = \"/kv/{key}\"", "client.put.path", "{value}");
        with("path = \"/kv/{key}\", body = \"{from}\"", "client.put.body", "{from}");
        with("path = '/{key}', body = '{value}', headers.A = '{to}'", "client.put.headers", "{to}");
        with("path = '/{key}', body = '{value}', headers.Host = 'x'", "client.put.headers.Host", "remove it");
        with("path = \"kv/{key}\", body = \"{value}\"", "client.put.path", "begins with /");
        with("path = \"/{key}\", body = \"{value}\", json = \"{value}\"", "client.put.json", "either");
        with("path = \"/{key}\", json = '{\"v\": \"{value}\"}'", "client.put.json", "quotes");
        with("path = \"/{key}\", body = \"{value}\", ok = [200, 200]", "client.put.ok", "already");
        with("path = \"/{key}\", body = \"{value}\", ok = [100]", "client.put.ok", "100");
        with("path = \"/{key}\", body = \"{value}\", ok = []", "client.put.ok", "success");
        with("path = \"/{key}\", body = \"{value}\", refused = [409]", "client.put.refused", "cas only");
        with(
            "path = \"/{key}\", body = \"{value}\", ok-when = { at = \"x\" }",
            "client.put.ok-when",
            "RFC 6901",
        );
        for (pattern, word) in [
            ("{ at = '/error' }", "either"),
            ("[{ contains = '' }]", "either"),
            ("{ is = 'a', contains = 'a' }", "either"),
            ("{ at = 'error', is = 'a' }", "RFC 6901"),
        ] {
            let rest = format!("path = '/{{key}}', body = '{{value}}', not-done-when = {pattern}");
            with(&rest, "client.put.not-done-when", word);
        }
        let cas = "cas = { method = \"P T\", path = \"/{key}?to={to}&from={from}\" }";
        refused(&[GET, PUT, cas], "client.cas.method", "not an HTTP method");
        let blind = "cas = { method = \"PUT\", path = \"/{key}?to={to}\" }";
        refused(&[GET, PUT, blind], "client.cas.path", "{from}");
        let version = "cas = { method = \"PUT\", path = \"/{key}?to={to}&cas={version}\" }";
        refused(&[GET, PUT, version], "client.get.version", "add a pointer");
        refused(&["headers = { Host = \"x\" }", GET, PUT, CAS], "client.headers.Host", "remove it");
        refused(
            &["headers = { \"a b\" = \"x\" }", GET, PUT, CAS],
            "client.headers.a b",
            "not a valid header name",
        );
    }
}
