//! The `value` of an operation: how it is written in a campaign, and how it is generated.
//!
//! A bare string always names a generator, so that a typo is an error and not a constant.

use elenchus_core::plain::{from_json, to_json};
use elenchus_core::random::Rng;
use elenchus_core::value::Value;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use std::collections::{BTreeMap, VecDeque};

const WORDS: &str = "`unique`, `previous`, `small`, `random` or `null`";
const TABLES: &str = "`between`, `one-of`, `text`, `object`, `result-of` or `constant`";
/// How many of a key's latest results of one function are kept for `result-of`.
const REPLIES_MAX: usize = 8;
/// A plan must stay readable, and serde_json limits nesting to 128.
const DEPTH_MAX: usize = 32;

/// A generator of arguments. It is stored as it was written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Json", into = "Json")]
pub struct Argument {
    written: Json,
    form: Form,
}

#[derive(Clone, Debug, PartialEq)]
enum Form {
    Constant(Value),
    Unique,
    Previous,
    Between(i64, i64),
    OneOf(Vec<Form>),
    List(Vec<Form>),
    Object(Vec<(Value, Form)>),
    /// The concatenation of its parts.
    Text(Vec<Form>),
    ResultOf(ResultOf),
}

/// `{ result-of = "reserve", at = "/id", except = ["sold-out"] }`
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct ResultOf {
    #[serde(rename = "result-of")]
    f: String,
    /// A JSON pointer (RFC 6901) to the part of the result.
    #[serde(default)]
    at: String,
    #[serde(default)]
    except: Vec<Json>,
}

impl ResultOf {
    /// The values that it can draw. Nil is none, since it stands for a missing id.
    fn choices<'r>(&'r self, replies: &'r Replies) -> impl Iterator<Item = &'r Json> {
        let results = replies.0.get(self.f.as_str()).into_iter().flatten();
        let parts = results.filter_map(|result| result.pointer(&self.at));
        parts.filter(|part| !part.is_null() && !self.except.contains(part))
    }
}

/// The latest successful results of a key, by function.
#[derive(Default)]
pub(super) struct Replies(BTreeMap<&'static str, VecDeque<Json>>);

impl Replies {
    pub fn add(&mut self, f: &'static str, result: &Value) {
        let Ok(result) = to_json(result) else { return };
        let latest = self.0.entry(f).or_default();
        // A result that repeats, such as "sold-out", must not push out all ids.
        latest.retain(|earlier| *earlier != result);
        latest.push_back(result);
        if latest.len() > REPLIES_MAX {
            latest.pop_front();
        }
    }
}

/// What arguments are drawn from.
pub(super) struct Source {
    pub rng: Rng,
    pub next_unique: i64,
}

impl Argument {
    /// Draws a value. `previous` is the last unique value of the operation's key, and is updated.
    pub(super) fn draw(&self, source: &mut Source, previous: &mut Option<i64>, replies: &Replies) -> Value {
        self.form.draw(*previous, source, previous, replies)
    }

    /// Whether there are the replies that it needs.
    pub(super) fn is_ready(&self, replies: &Replies) -> bool {
        self.form.results().iter().all(|result| result.choices(replies).next().is_some())
    }

    /// The functions whose results it uses.
    pub fn sources(&self) -> Vec<&str> {
        self.form.results().into_iter().map(|result| result.f.as_str()).collect()
    }

    /// Whether it always has the same value.
    pub fn is_constant(&self) -> bool {
        self.form.is_constant()
    }
}

impl Default for Argument {
    fn default() -> Argument {
        Argument { written: Json::Null, form: Form::Constant(Value::Nil) }
    }
}

impl TryFrom<Json> for Argument {
    type Error = String;

    fn try_from(written: Json) -> Result<Argument, String> {
        if depth(&written) > DEPTH_MAX {
            return Err(format!("a value can be nested at most {DEPTH_MAX} levels deep"));
        }
        Ok(Argument { form: Form::parse(&written)?, written })
    }
}

impl From<Argument> for Json {
    fn from(argument: Argument) -> Json {
        argument.written
    }
}

fn depth(json: &Json) -> usize {
    let items = json.as_array().into_iter().flatten();
    let fields = json.as_object().into_iter().flat_map(|fields| fields.values());
    items.chain(fields).map(|inner| depth(inner) + 1).max().unwrap_or(0)
}

impl Form {
    fn parse(json: &Json) -> Result<Form, String> {
        match json {
            Json::String(word) => Form::named(word).ok_or_else(|| {
                format!(
                    "unknown generator {json}: expected {WORDS}; write a literal string as {{ \
                    constant = {json} }}"
                )
            }),
            Json::Array(items) => Form::parse_all(items).map(Form::List),
            Json::Object(table) if table.contains_key("result-of") => Form::of_result(json),
            Json::Object(table) => match table.iter().next() {
                Some((kind, content)) if table.len() == 1 => Form::of_table(kind, content),
                _ => Err(format!("expected a table with one key: {TABLES}")),
            },
            constant => Ok(Form::Constant(from_json(constant.clone()))),
        }
    }

    fn of_result(json: &Json) -> Result<Form, String> {
        let result = ResultOf::deserialize(json).map_err(|error| {
            format!("{error}; write {{ result-of = \"reserve\" }}, optionally with `at = \"/id\"` and `except = [...]`")
        })?;
        if !result.at.is_empty() && !result.at.starts_with('/') {
            return Err(format!("`at` is a JSON pointer, which begins with a slash: \"/{}\"", result.at));
        }
        Ok(Form::ResultOf(result))
    }

    fn results(&self) -> Vec<&ResultOf> {
        match self {
            Form::ResultOf(result) => vec![result],
            Form::OneOf(parts) | Form::List(parts) => parts.iter().flat_map(Form::results).collect(),
            Form::Object(fields) => fields.iter().flat_map(|(_, form)| form.results()).collect(),
            Form::Constant(_) | Form::Unique | Form::Previous | Form::Between(..) | Form::Text(_) => {
                Vec::new()
            }
        }
    }

    fn parse_all(items: &[Json]) -> Result<Vec<Form>, String> {
        items.iter().map(Form::parse).collect()
    }

    fn named(word: &str) -> Option<Form> {
        Some(match word {
            "unique" => Form::Unique,
            "previous" => Form::Previous,
            "small" => Form::Between(0, 4),
            "random" => Form::Between(0, i32::MAX.into()),
            "null" => Form::Constant(Value::Nil),
            _ => return None,
        })
    }

    fn of_table(kind: &str, content: &Json) -> Result<Form, String> {
        match (kind, content) {
            ("constant", _) => Ok(Form::Constant(from_json(content.clone()))),
            ("between", _) => match <(i64, i64)>::deserialize(content) {
                Ok((low, high)) if low <= high => Ok(Form::Between(low, high)),
                _ => Err("`between` takes two integers, the lower one first: [1, 10]".into()),
            },
            ("one-of", Json::Array(items)) if !items.is_empty() => Form::parse_all(items).map(Form::OneOf),
            ("one-of", _) => Err("`one-of` takes a list of at least one value".into()),
            ("object", Json::Object(fields)) => {
                let field = |(name, json): (&String, &Json)| Ok((Value::str(name), Form::parse(json)?));
                fields.iter().map(field).collect::<Result<_, _>>().map(Form::Object)
            }
            ("object", _) => Err("`object` takes a table: { amount = \"small\" }".into()),
            ("text", Json::String(template)) => Form::of_template(template),
            ("text", _) => Err("`text` takes a string: \"item-{unique}\"".into()),
            _ => Err(format!("unknown generator `{kind}`: expected {TABLES}")),
        }
    }

    fn of_template(mut template: &str) -> Result<Form, String> {
        let mut parts = Vec::new();
        while let Some((before, rest)) = template.split_once('{') {
            let placeholder = rest.split_once('}').and_then(|(word, rest)| Some((Form::named(word)?, rest)));
            let (form, rest) = placeholder.ok_or_else(|| {
                format!(
                    "a placeholder in `text` must be {WORDS}; use `constant` for a string with other braces"
                )
            })?;
            parts.extend([Form::Constant(Value::str(before)), form]);
            template = rest;
        }
        parts.push(Form::Constant(Value::str(template)));
        Ok(Form::Text(parts))
    }

    fn is_constant(&self) -> bool {
        match self {
            Form::Constant(_) => true,
            Form::Unique | Form::Previous | Form::Between(..) | Form::OneOf(_) | Form::ResultOf(_) => false,
            Form::List(parts) | Form::Text(parts) => parts.iter().all(Form::is_constant),
            Form::Object(fields) => fields.iter().all(|(_, form)| form.is_constant()),
        }
    }

    /// New unique values go to `latest`, so that `previous` is the same in every part.
    fn draw(
        &self,
        previous: Option<i64>,
        source: &mut Source,
        latest: &mut Option<i64>,
        replies: &Replies,
    ) -> Value {
        let mut draw = |form: &Form, source: &mut Source| form.draw(previous, source, latest, replies);
        match self {
            Form::ResultOf(result) => match &Vec::from_iter(result.choices(replies))[..] {
                [] => Value::Nil,
                choices => from_json((*source.rng.pick(choices)).clone()),
            },
            Form::Constant(value) => value.clone(),
            Form::Previous => previous.into(),
            Form::Between(low, high) => {
                Value::Int(low.wrapping_add_unsigned(source.rng.between(0, high.abs_diff(*low))))
            }
            Form::OneOf(forms) => draw(source.rng.pick(forms), source),
            Form::List(forms) => Value::vector(forms.iter().map(|form| draw(form, source))),
            Form::Object(fields) => {
                Value::Map(fields.iter().map(|(name, form)| (name.clone(), draw(form, source))).collect())
            }
            Form::Text(parts) => {
                let text = |part| match draw(part, source) {
                    Value::Str(text) => text.into_string(),
                    Value::Nil => String::new(),
                    number => number.to_string(),
                };
                Value::str(&parts.iter().map(text).collect::<String>())
            }
            Form::Unique => {
                *latest = Some(source.next_unique);
                source.next_unique += 1;
                (*latest).into()
            }
        }
    }
}
