//! Collections and sorting that compile to little code, for the crates of this workspace. Not a stable API.
//!
//! The standard library compiles a B-tree again for each pair of key and value, and a sort for each call. They
//! were a fifth of all code. What is here costs a tenth of that, and is for few items: nodes, faults, open
//! requests. Where a user's file can bring any number of keys, insertion would take quadratic time: use a B-tree.

mod map;
mod set;
mod sort;
#[cfg(test)]
mod tests;

pub use map::{Entry, SmallMap};
pub use set::SmallSet;
pub use sort::{OrderByKey, sort_by_number};

/// A JSON object with these fields. `collect` would compile a sort for each call.
pub fn json_object(
    fields: impl IntoIterator<Item = (String, serde_json::Value)>,
) -> serde_json::Map<String, serde_json::Value> {
    let mut object = serde_json::Map::new();
    for (name, value) in fields {
        object.insert(name, value);
    }
    object
}
