//! Which test and which lines of the user's project have sent a call.

use crate::test_report::TestPhase;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The directories in which test runners expect tests.
const TEST_DIRECTORIES: [&str; 4] = ["test", "tests", "__tests__", "spec"];
/// The files and directories whose code prepares and examines the data of tests.
const HELPERS: [&str; 4] = ["conftest.py", "testutil", "testutils", "testdata"];

/// It is empty if no plugin has seen the call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The test that was running, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// The phase of that test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<TestPhase>,
    /// Places in the project as `path:line`, innermost first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// The installed package that wrote to the socket, such as a driver.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub library: String,
}

/// Whose call it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The application's, as far as is known.
    #[default]
    Application,
    /// The body of a test has used a library itself, as an assertion does.
    Test,
    /// It was sent before or after the body of a test, or by a helper of tests.
    Fixture,
}

impl Origin {
    /// What the caller is to the test.
    pub fn role(&self) -> Role {
        match (self.phase, self.own_frames().first()) {
            (Some(TestPhase::Setup | TestPhase::Teardown), _) => Role::Fixture,
            (Some(TestPhase::Call), Some(innermost)) if is_helper(innermost) => Role::Fixture,
            (_, Some(innermost)) if is_test_code(innermost) => Role::Test,
            _ => Role::Application,
        }
    }

    /// Its frames without those of a wrapper: code that the suite has put between the application and its driver. A
    /// callback in the test's own file is no wrapper.
    pub fn own_frames(&self) -> &[String] {
        let wrapper_length = self.frames.iter().take_while(|frame| is_test_code(frame)).count();
        let (wrapper, callers) = self.frames.split_at(wrapper_length);
        let in_stack = callers.iter().map(String::as_str).rfind(|frame| is_test_code(frame));
        let test_file = in_stack.or(self.file_in_name()).map(path_of);
        let is_wrapper = test_file.is_some_and(|file| wrapper.iter().all(|frame| path_of(frame) != file));
        if is_wrapper && !callers.is_empty() { callers } else { &self.frames }
    }

    /// A stack of Node.js may end before it reaches the test, but the name of that test begins with its file.
    fn file_in_name(&self) -> Option<&str> {
        let (first, _) = self.test.as_deref()?.split_once(" > ")?;
        is_test_code(first).then_some(first)
    }

    /// The test in whose body it was sent.
    pub fn body(&self) -> Option<&str> {
        self.test.as_deref().filter(|_| self.phase == Some(TestPhase::Call))
    }

    /// Whether it was sent during a test, with none of the files of that test's stack. It then ran beside the test.
    pub fn is_apart_from(&self, frames: &[String]) -> bool {
        let is_shared = |own: &String| frames.iter().any(|other| path_of(own) == path_of(other));
        self.test.is_some() && !frames.is_empty() && !self.frames.iter().any(is_shared)
    }

    /// Whether it was sent below a function of the test's own file that the application has called, such as a job.
    pub fn is_in_callback(&self) -> bool {
        let frames = self.own_frames();
        let Some(test) = frames.iter().rposition(|frame| is_test_code(frame)) else { return false };
        let mut from_callback =
            frames[..test].iter().skip_while(|frame| path_of(frame) != path_of(&frames[test]));
        from_callback.any(|frame| !is_test_code(frame))
    }

    /// Whether its stack and the other one begin in the same file.
    pub fn begins_like(&self, frames: &[String]) -> bool {
        self.frames.last().zip(frames.last()).is_some_and(|(own, other)| path_of(own) == path_of(other))
    }

    /// The way through the code that has led to the call. Tests that take the same way through the application share it.
    pub fn path(&self) -> Vec<&str> {
        let frames = self.own_frames().iter().map(String::as_str);
        match self.role() {
            Role::Fixture => Vec::new(),
            _ if self.frames.is_empty() => Vec::from_iter(self.body()),
            Role::Test => frames.collect(),
            Role::Application => frames.take_while(|frame| !is_test_code(frame)).collect(),
        }
    }
}

/// Whether a `path:line` is in a file that the conventions of test runners set apart from the application.
pub fn is_test_code(frame: &str) -> bool {
    let path = path_of(frame);
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let is_test_file = matches!(stem, "test" | "tests")
        || stem.starts_with("test_")
        || ["_test", ".test", ".spec"].iter().any(|suffix| stem.ends_with(suffix));
    let mut directories = path.parent().into_iter().flatten();
    is_test_file
        || is_helper(frame)
        || directories.any(|directory| TEST_DIRECTORIES.iter().any(|name| directory == *name))
}

fn is_helper(frame: &str) -> bool {
    path_of(frame).iter().any(|part| HELPERS.iter().any(|name| part == *name))
}

fn path_of(frame: &str) -> &Path {
    Path::new(frame.rsplit_once(':').map_or(frame, |(path, _)| path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(phase: TestPhase, frames: &[&str]) -> Origin {
        let frames = frames.iter().map(|frame| (*frame).into()).collect();
        Origin { test: Some("t".into()), phase: Some(phase), frames, ..Origin::default() }
    }

    #[test]
    fn only_the_frames_below_a_test_are_those_of_the_application() {
        let through_view =
            origin(TestPhase::Call, &["shop/db.py:3", "shop/views.py:9", "shop/tests.py:5", "manage.py:1"]);
        assert_eq!(through_view.role(), Role::Application);
        assert_eq!(through_view.path(), ["shop/db.py:3", "shop/views.py:9"]);
        for file in ["shop/tests.py:5", "src/cart.test.ts:1", "db_test.go:7", "src/test/java/Cart.java:2"] {
            assert_eq!(origin(TestPhase::Call, &[file, "manage.py:1"]).role(), Role::Test, "{file}");
        }
        assert_eq!(origin(TestPhase::Call, &["contest/latest.py:1"]).role(), Role::Application);
        assert_eq!(origin(TestPhase::Setup, &["shop/db.py:3"]).role(), Role::Fixture);
        assert_eq!(origin(TestPhase::Call, &["internal/testutil/seed.go:3"]).role(), Role::Fixture);
        assert_eq!(origin(TestPhase::Call, &[]).path(), ["t"]);
    }

    #[test]
    fn a_wrapper_around_the_driver_hides_no_call_of_the_application() {
        let wrapped = origin(TestPhase::Call, &["test/audit.ts:7", "src/db.ts:3", "test/sendTest.ts:5"]);
        assert_eq!((wrapped.role(), wrapped.path()), (Role::Application, vec!["src/db.ts:3"]));
        let cut_short = Origin {
            test: Some("test/sendTest.ts > sends".into()),
            ..origin(TestPhase::Call, &["test/audit.ts:7", "src/db.ts:3"])
        };
        assert_eq!(cut_short.path(), ["src/db.ts:3"]);
        let callback = origin(TestPhase::Call, &["db_test.go:7", "transaction.go:3", "db_test.go:5"]);
        assert_eq!(callback.role(), Role::Test);
        assert!(callback.is_in_callback() && !wrapped.is_in_callback());
        let through_helper =
            origin(TestPhase::Call, &["db.go:3", "db_test.go:9", "db_test.go:5", "main.go:1"]);
        assert!(!through_helper.is_in_callback());
    }
}
