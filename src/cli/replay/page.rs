//! `elenchus replay` for a page of Hermitage.

use crate::cli::{Ended, broken};
use crate::plan::TrialSpec;
use crate::registry::Registry;
use crate::reproduce::sql::database;
use crate::reproduce::sql::hermitage::{Case, difference};
use crate::reproduce::sql::runner::{Runner, Status};
use crate::terminal;
use elenchus_core::verdict::Validity;

/// Runs each script, and says whether the database behaves as the page claims.
pub(super) fn run(registry: &Registry, plan: &TrialSpec, cases: &[Case]) -> Ended {
    message!("running {} scripts on {}", cases.len(), plan.system_name());
    let ran = database::with(registry, plan, async |sql, mut stop| {
        let (mut version, mut results) = (String::new(), Vec::new());
        for Case { script, .. } in cases {
            let check = async |runner: &mut Runner<'_>| {
                version.clone_from(&runner.version);
                runner.check(&script.clone()?).await
            };
            results.push(Runner::with(sql, Box::pin(&mut stop), check).await?);
        }
        Ok((version, results))
    });
    let (version, results) = ran.and_then(|ran| ran).map_err(|why| broken(format!("not checked: {why}")))?;
    output!("server: {}\n", terminal::in_line(&version));
    let (mut worst, mut agreeing) = (Validity::Valid, 0);
    for (Case { claim, script }, result) in cases.iter().zip(results) {
        let (validity, word, why) = match (script, &result) {
            (Err(why), _) | (_, Err(why) | Ok((_, Status::NotChecked(why)))) => {
                (Validity::Unknown, "not checked", why.clone())
            }
            (Ok(script), Ok((run, status))) => match difference(claim, script, run, status) {
                Some(why) => (Validity::Invalid, "differs", why),
                None if status.is_confirmed() => (Validity::Valid, "as written", "not serializable".into()),
                None => (Validity::Valid, "as written", "serializable".into()),
            },
        };
        terminal::verdict(validity, ["", word, ": "], &terminal::in_line(&format!("{claim} [{why}]")));
        (worst, agreeing) = (worst.max(validity), agreeing + usize::from(validity == Validity::Valid));
    }
    output!("\n{agreeing} of {} scripts ran as written", cases.len());
    Ok(worst.into())
}
