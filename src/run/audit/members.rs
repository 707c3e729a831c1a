//! Compares the nodes' member lists, which `cluster.audit.members` prints.

use super::record::Step;
use super::replicas::Patience;
use super::{Auditor, Runner, Stop, list};
use elenchus_core::client::Capability;
use elenchus_core::process::NodeId;
use elenchus_systems::described::command::one_line;
use std::collections::BTreeSet;

const LINE_CHARS_MAX: usize = 200;

impl Auditor<'_> {
    /// `None` if nothing reports them.
    pub(super) fn compare_members(&self, runner: &mut Runner<'_>) -> Result<Option<Step>, Stop> {
        let command = self.plan.audit_table().and_then(|table| table.members.as_ref());
        let source = self.source(command, Capability::Members);
        let (Some(source), Some(system)) = (source, &self.servers.described) else { return Ok(None) };
        let mut patience = Patience::new(runner.now());
        let mut last = None;
        loop {
            let step = compare(&self.plan.audited_instances(), &self.ask_each(runner, system, source)?);
            if matches!(step, Step::Diverged(_)) && last.as_ref() != Some(&step) {
                patience.saw_change(runner.now());
            }
            if matches!(step, Step::Passed(_)) || patience.has_settled(runner.now()) {
                return Ok(Some(step));
            }
            if patience.is_over(runner.now()) {
                return Ok(Some(Step::Undecided("the member lists kept changing".into())));
            }
            last = Some(step);
            patience.pause(runner)?;
        }
    }
}

fn compare(instances: &[NodeId], outputs: &[Result<String, String>]) -> Step {
    let mut lists: Vec<(&NodeId, BTreeSet<&str>)> = Vec::new();
    for (instance, output) in instances.iter().zip(outputs) {
        match output.as_deref().map(str::trim) {
            Ok("") => {
                return Step::Undecided(format!("`cluster.audit.members` printed nothing on {instance}"));
            }
            Ok(text) => {
                lists.push((instance, text.lines().map(str::trim).filter(|it| !it.is_empty()).collect()))
            }
            Err(why) => {
                return Step::Undecided(format!("`cluster.audit.members` failed on {instance}: {why}"));
            }
        }
    }
    let all = BTreeSet::from_iter(lists.iter().flat_map(|(_, members)| members));
    for member in &all {
        let whose =
            |has: bool| list(lists.iter().filter(|(_, own)| own.contains(*member) == has).map(|(it, _)| *it));
        if !whose(false).is_empty() {
            let member = one_line(member, LINE_CHARS_MAX).replace('`', "'");
            return Step::Diverged(format!(
                "`{member}` is a member according to {}, but not {}",
                whose(true),
                whose(false)
            ));
        }
    }
    match (all.len(), instances.len()) {
        (listed, nodes) if listed == nodes => {
            Step::Passed(format!("{} list the same members", list(instances)))
        }
        (listed, nodes) => Step::Undecided(format!(
            "the member lists agree, but their length is {listed} instead of {nodes}: either the members are wrong, or \
             `cluster.audit.members` does not print one line for each"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compared(outputs: [&str; 2]) -> Step {
        compare(&NodeId::numbered(2), &outputs.map(|text| Ok(text.to_owned())))
    }

    #[test]
    fn only_complete_and_equal_lists_pass() {
        assert!(matches!(compared(["a\nb\n", "b\r\n\r\na"]), Step::Passed(_)));
        assert_eq!(
            compared(["a\nb", "a\nb\nc"]),
            Step::Diverged("`c` is a member according to n2, but not n1".into())
        );
        for outputs in [["a\nb", ""], ["not found"; 2], ["a\nb\nc"; 2]] {
            assert!(matches!(compared(outputs), Step::Undecided(_)), "{outputs:?}");
        }
    }
}
