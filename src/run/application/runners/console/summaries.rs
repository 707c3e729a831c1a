//! Reads the line with which a test runner ends, because a pipeline such as `pytest | tee log` hides its exit code.

use crate::patterns::patterns;

patterns! {
    /// The summaries of pytest, unittest, Go, Cargo, Node.js, Jest, Vitest, Mocha, RSpec, Maven and Gradle. With `-qq`,
    /// pytest only lists its failed tests, and shows its progress.
    FAILED = r"^(=+ )?(\d+ \w+, )*\d+ (failed|errors?)(, \d+ \w+)* in [\d.]+s|^FAILED \((failures|errors)=\d"
        r"|^FAIL( {4}\S+ {4}[\d.]+s)?$|^test result: FAILED\. |^(#|\xE2\x84\xB9) fail [1-9]\d*$|^\s*Tests:? +\d+ failed"
        r"|^\s+\d+ failing$|^\d+ examples?, [1-9]\d* failures?|^\[INFO\] BUILD FAILURE$|^BUILD FAILED in "
        r"|^(FAILED|ERROR) \S+\.py(::\S|$| - )";
    PASSED = r"^(=+ )?\d+ passed(, \d+ \w+)* in [\d.]+s|^OK( \(.*\))?$|^ok {6}\S+ {4}|^test result: ok\. "
        r"|^(#|\xE2\x84\xB9) fail 0$|^\s*Tests:? +(\d+ \w+, )*\d+ passed|^\s+\d+ passing \(|^\d+ examples?, 0 failures"
        r"|^\[INFO\] BUILD SUCCESS$|^BUILD SUCCESSFUL in |^[.sx]+ +\[100%\]$";
}

/// What the summaries in the output of a run say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Summary {
    /// None reports a failure, or there is none.
    Clean,
    /// The last one reports a failure.
    Failed,
    /// A pass follows a failure. The command may have retried its failed tests, or have gone on to others.
    Mixed,
}

impl Summary {
    pub fn of(output: &str) -> Summary {
        let after = |so_far: Summary, line: &str| match so_far {
            _ if FAILED.is_match(line) => Summary::Failed,
            Summary::Failed if PASSED.is_match(line) => Summary::Mixed,
            _ => so_far,
        };
        output.lines().fold(Summary::Clean, after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How each runner ends after a failure, and after a pass. Tabs have become four spaces.
    const ENDINGS: [(&str, &str); 13] = [
        ("===== 1 failed, 2 passed in 0.12s =====", "===== 3 passed, 1 xfailed, 2 warnings in 0.12s ====="),
        ("2 passed, 1 error in 61.50s (0:01:01)", "3 passed, 1 rerun in 0.50s"),
        ("F.  [100%]\nFAILED tests/test_pay.py::test_once - assert 2 == 1", "..  [100%]"),
        ("FAILED (failures=1, errors=2)", "OK (skipped=1)"),
        ("FAIL\nFAIL    shop    0.01s\nok      shop/cart    0.01s\nFAIL", "ok      shop    0.01s"),
        ("test result: FAILED. 1 passed; 1 failed", "test result: ok. 2 passed; 0 failed"),
        ("ℹ pass 1\nℹ fail 1\nℹ cancelled 0", "ℹ pass 2\nℹ fail 0"),
        ("Tests:       1 failed, 1 passed, 2 total", "Tests:       1 skipped, 1 passed, 2 total"),
        ("      Tests  1 failed | 1 passed (2)", "      Tests  2 passed (2)"),
        ("  1 passing (5ms)\n  1 failing", "  2 passing (5ms)"),
        ("2 examples, 1 failure", "2 examples, 0 failures"),
        ("[INFO] BUILD FAILURE", "[INFO] BUILD SUCCESS"),
        ("BUILD FAILED in 2s", "BUILD SUCCESSFUL in 2s"),
    ];

    #[test]
    fn the_last_summary_of_each_runner_decides() {
        for (failed, passed) in ENDINGS {
            assert_eq!(Summary::of(failed), Summary::Failed, "{failed}");
            assert_eq!(Summary::of(passed), Summary::Clean, "{passed}");
            assert_eq!(Summary::of(&format!("{passed}\n{failed}")), Summary::Failed, "{failed}");
            assert_eq!(Summary::of(&format!("{failed}\n{passed}")), Summary::Mixed, "{passed}");
        }
    }

    #[test]
    fn what_an_application_logs_is_no_summary() {
        let logged = "FAILED to connect, retrying\nFAIL job 7\nWARN 2 failed in 3s\n3 errors in the batch\n1 failing node";
        assert_eq!(Summary::of(logged), Summary::Clean);
    }
}
