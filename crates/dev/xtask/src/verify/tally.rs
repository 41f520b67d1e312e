//! Decides whether a test passed, failed or did not run, and counts the results.

use std::fmt::{self, Display, Formatter};

use super::libtest;
use super::shard::Label;
use crate::panics;
use crate::steps::Finished;

/// The results of a shard, or of a whole run.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) passed: usize,
    pub(super) failed: usize,
    pub(super) not_run: usize,
    /// Tests that failed as their label predicts. They neither pass nor fail the run.
    pub(super) known_failures: usize,
    /// Explanations of the failures, the known failures and the waived prerequisites.
    pub(super) remarks: Vec<String>,
}

impl Tally {
    pub(super) fn not_run(count: usize) -> Self {
        Self { not_run: count, ..Self::default() }
    }

    pub(super) fn failure(name: &str, cause: impl Display) -> Self {
        Self { failed: 1, remarks: vec![format!("FAILED {name}: {cause}")], ..Self::default() }
    }

    /// Counts a command as one test.
    pub(super) fn of_command(name: &str, finished: &Finished) -> Self {
        match &finished.result {
            Ok(()) => Self { passed: 1, ..Self::default() },
            Err(error) => Self::failure(name, error),
        }
    }

    /// Counts a process that was to run exactly one test.
    pub(super) fn of_test(name: &str, label: &Label, finished: &Finished, waived: &[String]) -> Self {
        let totals = libtest::totals(&finished.lines);
        let lacks_prerequisite = finished.lines.iter().any(|line| line.starts_with("this test needs "));

        let mut tally = match (&finished.result, &label.known_failure) {
            (Ok(()), _) if totals.passed == 0 => Self::failure(name, "the executable ran no test"),
            (Ok(()), Some(case)) => {
                Self::failure(name, format!("it passes now; remove `known failure: {case}` from its label"))
            }
            (Err(_), Some(case)) if totals.failed > 0 && !lacks_prerequisite => {
                let remarks = vec![format!("known failure {name}: {case}")];
                Self { known_failures: 1, remarks, ..Self::default() }
            }
            _ => Self::of_command(name, finished),
        };

        tally.add(Self::of_ignored(finished, waived));
        tally
    }

    /// Counts a run of the default tier.
    pub(super) fn of_default_tier(finished: &Finished, waived: &[String]) -> Self {
        let totals = libtest::totals(&finished.lines);
        let remarks = panics::summarize_failed_tests(&finished.lines);
        let mut tally = Self { passed: totals.passed, failed: totals.failed, remarks, ..Self::default() };

        if let Err(error) = &finished.result {
            // An executable that crashes prints no summary.
            tally.failed = tally.failed.max(1);
            tally.remarks.push(format!("FAILED default tier: {error}"));
        }

        tally.add(Self::of_ignored(finished, waived));
        tally
    }

    /// Counts the ignored tests and conformance cases. Labelled tests are left to their shards. Any other lacks a
    /// prerequisite, and fails unless that prerequisite is `waived`.
    fn of_ignored(finished: &Finished, waived: &[String]) -> Self {
        let mut tally = Self::default();

        let ignored = finished.lines.iter().filter_map(|line| libtest::ignored(line));
        for (name, reason) in ignored.filter(|(_, reason)| Label::parse(reason).is_none()) {
            if waived.iter().any(|need| reason == format!("needs {need}")) {
                tally.not_run += 1;
                tally.remarks.push(format!("not run {name}: {reason}"));
            } else {
                tally.add(Self::failure(name, format!("it was ignored: {reason}")));
            }
        }
        tally
    }

    pub(super) fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.not_run += other.not_run;
        self.known_failures += other.known_failures;
        self.remarks.extend(other.remarks);
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed, {} not run", self.passed, self.failed, self.not_run)?;
        if self.known_failures > 0 {
            write!(f, ", {} known to fail", self.known_failures)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::StepError;

    const PASSED: &str = "test result: ok. 1 passed; 0 failed; 0 ignored";
    const FAILED: &str = "test result: FAILED. 0 passed; 1 failed; 0 ignored";

    fn succeeded(output: &[&str]) -> Finished {
        Finished { lines: output.iter().map(|line| (*line).to_owned()).collect(), result: Ok(()) }
    }

    fn failed(output: &[&str]) -> Finished {
        Finished { result: Err(StepError::Failed { log: "log".into() }), ..succeeded(output) }
    }

    #[test]
    fn test_passes_only_if_it_ran() {
        let label = Label::parse("ci: slow").unwrap();
        let count = |finished| Tally::of_test("a", &label, &finished, &[]).to_string();

        assert_eq!(count(succeeded(&[PASSED])), "1 passed, 0 failed, 0 not run");
        assert_eq!(count(succeeded(&["test result: ok. 0 passed"])), "0 passed, 1 failed, 0 not run");
        assert_eq!(count(failed(&[FAILED])), "0 passed, 1 failed, 0 not run");
    }

    #[test]
    fn known_failure_must_run_and_fail() {
        let label = Label::parse("ci: known failure: services case 3").unwrap();
        let count = |finished| Tally::of_test("a", &label, &finished, &[]).to_string();

        assert_eq!(count(failed(&[FAILED])), "0 passed, 0 failed, 0 not run, 1 known to fail");
        assert_eq!(count(succeeded(&[PASSED])), "0 passed, 1 failed, 0 not run");
        assert_eq!(count(failed(&["this test needs root", FAILED])), "0 passed, 1 failed, 0 not run");
    }

    #[test]
    fn missing_prerequisite_fails_unless_it_is_waived() {
        let run = succeeded(&["test a ... ignored, ci: slow", "test b ... ignored, needs nft", PASSED]);

        assert_eq!(Tally::of_default_tier(&run, &[]).to_string(), "1 passed, 1 failed, 0 not run");
        assert_eq!(
            Tally::of_default_tier(&run, &["nft".into()]).to_string(),
            "1 passed, 0 failed, 1 not run"
        );
    }

    #[test]
    fn ignored_case_of_a_passing_test_is_counted() {
        let label = Label::parse("ci: slow").unwrap();
        let run = succeeded(&["test kernel: a GPU ... ignored, needs RESOURCE:GPU", PASSED]);
        let count = |waived: &[String]| Tally::of_test("a", &label, &run, waived).to_string();

        assert_eq!(count(&[]), "1 passed, 1 failed, 0 not run");
        assert_eq!(count(&["RESOURCE:GPU".into()]), "1 passed, 0 failed, 1 not run");
    }

    #[test]
    fn crashed_executable_fails_the_default_tier() {
        assert_eq!(Tally::of_default_tier(&failed(&[PASSED]), &[]).failed, 1);
    }
}
