//! Writes the first version of a campaign for `elenchus init`, from a compose file or from the pods of a namespace.

pub(crate) mod compose;
pub(crate) mod kubernetes;
