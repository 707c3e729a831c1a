//! The options of workloads. One declaration gives the flag, its help, the campaign key and the entry in the plan.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::panic::RefUnwindSafe;
use std::str::FromStr;

/// The values of options by name, as a plan stores them.
pub type OptionValues = BTreeMap<String, Value>;

/// An option of a workload. `T` is parsed from a flag with `FromStr`, and from a campaign file with serde.
#[derive(Debug)]
pub struct WorkloadOption<T> {
    spec: OptionSpec,
    default: T,
    check: fn(&T) -> Result<(), &'static str>,
}

/// The parts of a [`WorkloadOption`] that do not depend on its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OptionSpec {
    /// The campaign key, and the flag without `--`.
    pub name: &'static str,
    /// What `--help` calls the value; `None` if the flag takes none.
    pub value_name: Option<&'static str>,
    /// The text in `--help`.
    pub help: &'static str,
    /// The possible values with their help, if there are only a few.
    pub choices: &'static [(&'static str, &'static str)],
    /// See `WorkloadOption::tuning`.
    pub is_tuning: bool,
}

impl WorkloadOption<bool> {
    /// An option that is off unless it is given.
    pub const fn flag(name: &'static str, help: &'static str) -> Self {
        let mut option = WorkloadOption::new(name, "", false, help);
        option.spec.value_name = None;
        option
    }
}

impl<T> WorkloadOption<T> {
    /// An option with a value: `--name VALUE_NAME`.
    pub const fn new(name: &'static str, value_name: &'static str, default: T, help: &'static str) -> Self {
        let spec = OptionSpec { name, value_name: Some(value_name), help, choices: &[], is_tuning: false };
        WorkloadOption { spec, default, check: |_| Ok(()) }
    }

    /// Lists the possible values and their help.
    #[must_use]
    pub const fn choices(mut self, choices: &'static [(&'static str, &'static str)]) -> Self {
        self.spec.choices = choices;
        self
    }

    /// Refuses a trial if `check` returns a reason.
    #[must_use]
    pub const fn checked(mut self, check: fn(&T) -> Result<(), &'static str>) -> Self {
        self.check = check;
        self
    }

    /// Marks an option that only shapes the load. Its value in a campaign file is dropped when `--workload` selects
    /// a workload without it; any other option is refused then.
    #[must_use]
    pub(crate) const fn tuning(mut self) -> Self {
        self.spec.is_tuning = true;
        self
    }

    pub(crate) fn value_in(&self, values: &OptionValues) -> T
    where
        T: Clone + DeserializeOwned,
    {
        let read = |value| T::deserialize(value).expect("options are checked when they are read");
        values.get(self.spec.name).map_or_else(|| self.default.clone(), read)
    }
}

/// Why an option cannot have a value.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OptionError {
    /// The text of a flag is no value of the option's type.
    #[error("{0}")]
    Text(String),
    /// A value in a file has another type.
    #[error(transparent)]
    Type(#[from] serde_json::Error),
    /// [`WorkloadOption::checked`] refuses it.
    #[error("{0}")]
    Refused(&'static str),
}

/// A [`WorkloadOption`] of any type, whose values are JSON.
pub trait AnyOption: sealed::Sealed + Debug + Sync + RefUnwindSafe {
    /// Its name and help.
    fn spec(&self) -> &OptionSpec;

    /// Its value where none is given.
    fn default(&self) -> Value;

    /// Parses the value of a flag.
    fn parse(&self, text: &str) -> Result<Value, OptionError>;

    /// Checks the type of a value from a file, and returns the value in its normal form.
    fn read(&self, value: &Value) -> Result<Value, OptionError>;

    /// Whether a trial can run with this value.
    fn check(&self, value: &Value) -> Result<(), OptionError>;
}

mod sealed {
    pub trait Sealed {}
    impl<T> Sealed for super::WorkloadOption<T> {}
}

impl<T> AnyOption for WorkloadOption<T>
where
    T: FromStr<Err: Display> + Serialize + DeserializeOwned + Debug + Sync + RefUnwindSafe,
{
    fn spec(&self) -> &OptionSpec {
        &self.spec
    }

    fn default(&self) -> Value {
        serde_json::json!(self.default)
    }

    fn parse(&self, text: &str) -> Result<Value, OptionError> {
        let value = text.parse::<T>().map_err(|error| OptionError::Text(error.to_string()))?;
        // JSON has no NaN, for one.
        self.read(&serde_json::to_value(value)?)
    }

    fn read(&self, value: &Value) -> Result<Value, OptionError> {
        Ok(serde_json::to_value(T::deserialize(value)?)?)
    }

    fn check(&self, value: &Value) -> Result<(), OptionError> {
        (self.check)(&T::deserialize(value)?).map_err(OptionError::Refused)
    }
}
