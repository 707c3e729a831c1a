//! Warns of settings that will make a verdict misleading, before any time is spent on the trial.

use crate::check::checks::sql_sessions::foreseen_warning;
use crate::check::signature;
use crate::plan::TrialSpec;
use crate::terminal;
use elenchus_checkers::linearizability;

const SHELLS: [&str; 4] = ["sh", "bash", "dash", "zsh"];

pub(in crate::cli) fn print_cautions(trial: &TrialSpec) {
    foreseen_warning(trial).inspect(|warning| terminal::wrapped("warning: ", warning));
    if trial.application.as_ref().is_some_and(|application| hides_exit_code(&application.command)) {
        terminal::wrapped(
            "warning: ",
            "the script hides the exit code of its tests, so Elenchus sees a failure only if a common test runner prints \
             its summary; remove the pipeline or the `|| true`, because Elenchus saves the output itself",
        );
    }
    if has_unchecked_upgrade(trial) {
        terminal::wrapped(
            "note: ",
            "any other image counts as an upgrade; to check that the server's version changes too, set \
             `cluster.upgrade.version`",
        );
    }
    broad_acceptances(trial).iter().for_each(|warning| terminal::wrapped("warning: ", warning));
}

/// Whether the command is a shell script that ignores an exit code, or may return that of a pipeline's last program.
fn hides_exit_code(command: &[String]) -> bool {
    let is_shell = |program: &String| program.rsplit('/').next().is_some_and(|name| SHELLS.contains(&name));
    if !command.first().is_some_and(is_shell) {
        return false;
    }
    let words = Vec::from_iter(command.iter().filter_map(|script| shlex::split(script)).flatten());
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let has_pipe = words.iter().any(|word| ["|", "|&"].contains(word));
    let has_pipefail = words.iter().any(|word| word.starts_with("pipefail"));
    let always_passes = matches!(words[..], [.., "||", "true" | ":"] | [.., "exit", "0"]);
    has_pipe && !has_pipefail || always_passes
}

fn has_unchecked_upgrade(trial: &TrialSpec) -> bool {
    let upgrade = trial.cluster.as_ref().and_then(|cluster| cluster.upgrade.as_ref());
    trial.new_image().is_some() && upgrade.is_some_and(|upgrade| upgrade.version.is_none())
}

/// A warning for each entry of `accept` that has no fingerprint.
fn broad_acceptances(trial: &TrialSpec) -> Vec<String> {
    let warning = |accepted: &String| {
        if trial.model_program().is_some() && signature::is_named(accepted, "nonlinearizable") {
            return format!(
                "accepting `{accepted}` has no effect: each violation of your model has a signature that names its \
                 operation, such as `{}/stale-get-result`",
                linearizability::NAME
            );
        }
        format!("accepting `{accepted}` lets every anomaly of that class pass, even that of a new bug")
    };
    trial.accept.iter().filter(|accepted| !signature::has_fingerprint(accepted)).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::CampaignPlan;
    use crate::registry::Registry;
    use crate::settings::Campaign;

    /// The plan of a server in an image, with these further keys.
    fn planned(keys: &str) -> TrialSpec {
        let cluster = "cluster.image = 'kv:1'\ncluster.ports.client = 6379\ncluster.ready.tcp = '{ip}:{port.client}'\n\
                       cluster.command = ['kv']\ncluster.client.kind = 'redis'";
        let campaign = Campaign::parse(&format!("{keys}\n{cluster}")).unwrap();
        CampaignPlan::of(&Registry::builtin(), &campaign, 7, None).unwrap().trials.remove(0)
    }

    #[test]
    fn a_pipeline_without_pipefail_hides_the_exit_code_and_a_retry_does_not() {
        let hides = |command: &str| hides_exit_code(&shlex::split(command).unwrap());
        assert!(hides("sh -c 'pytest | tee log'") && hides("/bin/bash -c 'pytest |& tee log'"));
        assert!(hides("sh -c 'pytest >log || true'") && !hides("sh -c 'rm log || true; pytest'"));
        assert!(!hides("bash -o pipefail -c 'pytest | tee log'"));
        assert!(!hides("sh -c 'pytest || pytest --last-failed'"));
        assert!(!hides(r#"sh -c "go test -run 'Pay | Refund'""#) && !hides("jest -t 'pay | refund'"));
    }

    #[test]
    fn only_an_accepted_class_without_a_fingerprint_gets_a_warning() {
        let trial = planned("accept = ['crashes/panic-0832613921e7', 'crashes/exit']");
        let warning =
            "accepting `crashes/exit` lets every anomaly of that class pass, even that of a new bug";
        assert_eq!(broad_acceptances(&trial), [warning]);
    }

    #[test]
    fn an_upgrade_to_an_image_is_unchecked_without_a_version() {
        let upgrade = "nemesis = 'upgrade'\ncluster.upgrade.image = 'kv:2'";
        assert!(has_unchecked_upgrade(&planned(upgrade)));
        assert!(!has_unchecked_upgrade(&planned(&format!(
            "{upgrade}\ncluster.upgrade.version = 'kv --version'"
        ))));
    }
}
