//! The line with which a run ends. Its first word is the verdict, for people and for `grep`.

use super::exit::Exit;
use crate::store::results::Ending;
use crate::terminal;

/// Prints the verdict and what it means. `--fail-on` changes the exit code, but never this line.
pub(super) fn print(result: impl Into<Ending>, meaning: &str) {
    let result = result.into();
    terminal::verdict(result, ["", &format!("{result:?}"), ": "], meaning);
}

/// Prints the verdict of one trial or history.
pub(super) fn print_for_one(result: impl Into<Ending>) {
    let result = result.into();
    let meaning = match result {
        Ending::Valid => "no violation found.",
        Ending::Unknown => "something could not be checked; see above.",
        Ending::Broken => "the run failed before it had a verdict; see above.",
        Ending::Invalid => "a violation was found.",
    };
    print(result, meaning);
}

/// Prints the `result` of several trials, which have these `endings`.
pub(super) fn print_for_trials(result: Exit, endings: impl IntoIterator<Item = Ending>) {
    let result = Ending::from(result);
    print(result, &meaning(result, &Vec::from_iter(endings)));
}

fn meaning(result: Ending, endings: &[Ending]) -> String {
    let all = match endings.len() {
        1 => "1 trial".to_owned(),
        count => format!("{count} trials"),
    };
    let alike = endings.iter().filter(|ending| **ending == result).count();
    match (result, alike) {
        (Ending::Valid, _) => format!("no violation found in {all}."),
        (Ending::Invalid, _) => format!("a violation was found in {alike} of {all}."),
        (Ending::Unknown, 0) => {
            format!("no violation found in {all}, but not everything was tested; see above.")
        }
        (Ending::Unknown, _) => format!("something could not be checked in {alike} of {all}; see above."),
        (Ending::Broken, 0) => format!("the run ended early, after {all}; see above."),
        (Ending::Broken, _) => format!("{alike} of {all} could not run; see above."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Ending::*;

    #[test]
    fn the_line_counts_the_trials_that_decide_the_verdict() {
        assert_eq!(meaning(Valid, &[Valid]), "no violation found in 1 trial.");
        assert_eq!(meaning(Invalid, &[Valid, Invalid, Unknown]), "a violation was found in 1 of 3 trials.");
        assert_eq!(meaning(Broken, &[Broken, Valid]), "1 of 2 trials could not run; see above.");
    }

    #[test]
    fn valid_trials_do_not_hide_that_others_are_missing() {
        assert!(meaning(Unknown, &[Valid, Valid]).contains("not everything was tested"));
        assert!(meaning(Broken, &[Valid, Valid]).contains("ended early"));
    }
}
