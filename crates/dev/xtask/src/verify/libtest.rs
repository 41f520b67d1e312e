//! Parses the output of the standard test harness, which the custom harnesses imitate.

/// The sums of all `test result:` lines.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) ignored: usize,
}

pub(crate) fn totals(output: &[String]) -> Totals {
    let summaries = output.iter().filter_map(|line| line.strip_prefix("test result: "));
    let fields = summaries.flat_map(|summary| summary.split(['.', ';']));

    let sum = |suffix: &str| {
        fields.clone().filter_map(|field| field.strip_suffix(suffix)?.trim().parse::<usize>().ok()).sum()
    };
    Totals { passed: sum(" passed"), failed: sum(" failed"), ignored: sum(" ignored") }
}

/// Returns the name and the reason from a line that reports an ignored test.
pub(crate) fn ignored(line: &str) -> Option<(&str, &str)> {
    let (name, reason) = line.strip_prefix("test ")?.split_once(" ... ignored")?;

    // libtest prints the reason after a comma, and libtest-mimic in parentheses.
    let reason = reason.strip_prefix(", ").or_else(|| reason.strip_prefix(" (")?.strip_suffix(')'));
    Some((name.trim().trim_end_matches(" - should panic"), reason.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_all_suites() {
        let output = [
            "test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; finished in 0.25s",
            "a test prints that 9 passed",
            "test result: FAILED. 4 passed; 2 failed; 5 ignored",
        ];
        assert_eq!(totals(&output.map(str::to_owned)), Totals { passed: 7, failed: 2, ignored: 6 });
    }

    #[test]
    fn reads_the_reasons_of_both_harnesses() {
        assert_eq!(ignored("test a::b ... ignored, ci: needs root"), Some(("a::b", "ci: needs root")));
        assert_eq!(ignored("test b    ... ignored (needs nft)"), Some(("b", "needs nft")));
        assert_eq!(ignored("test b - should panic ... ignored"), Some(("b", "")));
        assert_eq!(ignored("test ignored ... ok"), None);
    }
}
