//! Finds the values in `COM_STMT_EXECUTE`. Many drivers send their types only with a statement's first execution.

use super::split_number;

const FLAGS_AND_ITERATIONS_BYTES: usize = 5;
const TYPE_BYTES: usize = 2;

pub(super) struct Parameters<'p> {
    /// The bitmap of those that are `NULL`.
    pub nulls: &'p [u8],
    pub types: &'p [u8],
    /// They end with the packet.
    pub values: &'p [u8],
}

/// `arguments` follow the statement's id.
pub(super) fn read(arguments: &[u8], mut count: usize, has_attributes: bool) -> Option<Parameters<'_>> {
    let mut rest = arguments.get(FLAGS_AND_ITERATIONS_BYTES..)?;
    if has_attributes {
        let (with_attributes, after) = split_number(rest)?;
        count = usize::try_from(with_attributes).ok()?;
        rest = after;
    }
    let (nulls, rest) = rest.split_at_checked(count.div_ceil(8))?;
    let (has_types, after_flag) = rest.split_first()?;
    let mut rest = after_flag;
    if *has_types == 0 {
        return Some(Parameters { nulls, types: &[], values: rest });
    }
    for _ in 0..count {
        rest = rest.get(TYPE_BYTES..)?;
        if has_attributes {
            let (name_length, after) = split_number(rest)?;
            rest = after.get(usize::try_from(name_length).ok()?..)?;
        }
    }
    Some(Parameters { nulls, types: &after_flag[..after_flag.len() - rest.len()], values: rest })
}
