//! Which operations of a history are reads, and which are writes.

use crate::value::Value;

/// The writes of a workload that does not declare its own. Acquiring a lock is not among them: it
/// may wait for the holder.
const USUAL_WRITES: &str = "write put cas delete append add add-and-fetch fetch-and-add inc increment dec \
    decrement reset enqueue push insert remove transfer";

/// What an operation does to the state of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It changes nothing.
    Read,
    /// It may change the state.
    Write,
    /// Neither, such as a watch or the acquisition of a lock.
    Other,
    /// The workload does not declare its writes, and the name says nothing.
    Unknown,
}

impl Access {
    /// Classifies an operation by its function and value. `writes` are the functions that
    /// [`Workload::writes`](crate::workload::Workload::writes) declares.
    pub fn of(f: &str, value: &Value, writes: Option<&[String]>) -> Access {
        let is_read = |step: &Value| {
            matches!(step.as_items().and_then(|step| step.first()?.as_text()), Some("r" | "rp"))
        };
        let steps = value.as_items().filter(|_| f == "txn");
        match writes {
            _ if steps.is_some_and(|steps| steps.iter().all(is_read)) => Access::Read,
            Some(writes) if writes.iter().any(|write| write == f) => Access::Write,
            _ if f.starts_with("read") || f.starts_with("get") => Access::Read,
            Some(_) => Access::Other,
            None if steps.is_some() || USUAL_WRITES.split(' ').any(|write| write == f) => Access::Write,
            None if f == "watch" => Access::Other,
            None => Access::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_writes_replace_the_usual_names() {
        let declared = ["get-and-set".to_owned(), "txn".to_owned()];
        let of = |f, value: &Value| [None, Some(&declared[..])].map(|writes| Access::of(f, value, writes));
        assert_eq!(of("get-and-set", &Value::Nil), [Access::Read, Access::Write]);
        assert_eq!(of("decrement", &Value::Nil), [Access::Write, Access::Other]);
        assert_eq!(of("acquire", &Value::Nil), [Access::Unknown, Access::Other]);
        let txn = |f| Value::vector([Value::vector([Value::str(f), Value::Int(1), Value::Nil])]);
        assert_eq!((of("txn", &txn("r")), of("txn", &txn("w"))), ([Access::Read; 2], [Access::Write; 2]));
    }
}
