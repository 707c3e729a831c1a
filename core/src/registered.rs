//! What the registries of this process have added, for the `Deserialize` of plans and campaigns, which takes no registry.

use std::sync::{PoisonError, RwLock};

/// A list in which each name has the meaning that it was given last.
#[derive(Debug)]
pub struct Registered<T: 'static>(RwLock<&'static [T]>);

impl<T: Copy> Registered<T> {
    /// A list that begins with these entries.
    pub const fn new(built_in: &'static [T]) -> Self {
        Registered(RwLock::new(built_in))
    }

    /// The entries, in the order in which they were added.
    pub fn all(&self) -> &'static [T] {
        *self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The previous list is never freed, since callers hold `&'static` entries.
    pub fn add(&self, entry: T, name: fn(&T) -> &str) {
        let mut all = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let others = all.iter().copied().filter(|other| name(other) != name(&entry));
        *all = Vec::from_iter(others.chain([entry])).leak();
    }
}
