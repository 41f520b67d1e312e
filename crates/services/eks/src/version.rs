//! The Kubernetes versions that clusters and node groups can run.

/// The supported minor versions, oldest first and without gaps.
pub(crate) const SUPPORTED: [&str; 2] = ["1.33", "1.34"];
/// The version of a cluster that names none.
pub(crate) const DEFAULT: &str = "1.34";

/// Returns the `N` of `1.N`.
pub(crate) fn minor(version: &str) -> Option<u32> {
    version.strip_prefix("1.")?.parse().ok()
}
