//! Checks the clock skew between this host and the masters.

use super::finding::Finding;

/// Advice for a host whose clock is not synchronized.
pub(super) const ADVICE: &str = "install a time synchronization daemon: apt-get install chrony";
/// Tolerated skew. Masters report time in whole seconds, and the response adds latency.
const SKEW_TOLERANCE_S: i64 = 3;
/// Skew at which certificates and request signatures may be rejected.
const SKEW_FAILURE_S: i64 = 60;

/// Reports the largest skew, given how many seconds each master's clock is ahead. Returns `None` if there are
/// no masters.
pub(super) fn check_skew(masters: &[(String, i64)]) -> Option<Finding> {
    let (master, ahead_s) = masters.iter().max_by_key(|(_, ahead_s)| ahead_s.abs())?;
    let direction = if *ahead_s > 0 { "behind" } else { "ahead of" };
    let found = format!("the local clock is {} s {direction} {master}", ahead_s.abs());
    Some(match ahead_s.abs() {
        0..=SKEW_TOLERANCE_S => Finding::ok("clock", "in sync with the masters"),
        ahead_s if ahead_s < SKEW_FAILURE_S => Finding::warning("clock", found, ADVICE.into()),
        _ => Finding::failure("clock", found, ADVICE.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;

    #[test]
    fn reports_largest_skew() {
        let check = |ahead_s: &[i64]| {
            let masters: Vec<(String, i64)> = ahead_s.iter().map(|s| (format!("m{s}"), *s)).collect();
            check_skew(&masters).map(|finding| (finding.severity, finding.message))
        };
        assert_eq!(check(&[]), None);
        assert_eq!(check(&[1, -3]), Some((Severity::Ok, "in sync with the masters".into())));
        let behind = "the local clock is 20 s behind m20".to_owned();
        assert_eq!(check(&[0, 20]), Some((Severity::Warning, behind)));
        let ahead = "the local clock is 600 s ahead of m-600".to_owned();
        assert_eq!(check(&[-600, 20]), Some((Severity::Failure, ahead)));
    }
}
