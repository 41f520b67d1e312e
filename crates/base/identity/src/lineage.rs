//! IDs of the Raft clusters that recovery and restore create.
//!
//! A cluster knows its ancestors, but a backup does not know about recoveries that happened after it was
//! created. Such an ID is therefore `ROOT.STAMP`: the ID of the installation's first cluster, and the time of
//! creation. This lets an agent move to a newer branch of its own installation, and never back.

/// Hexadecimal digits of a stamp: twelve for the time, and four random ones.
const STAMP_DIGITS: usize = 16;

/// Returns the ID of a cluster that is created at `now_ms` and replaces `former_ids`, oldest first.
#[must_use]
pub fn successor_id(former_ids: &[String], now_ms: u64, nonce: u16) -> String {
    let first = former_ids.first().map_or("", String::as_str);
    let root = split(first).map_or(first, |(root, _)| root);
    format!("{root}.{now_ms:012x}{nonce:04x}")
}

/// Returns whether the cluster `id`, which replaced `former_ids`, supersedes the cluster `other`.
#[must_use]
pub fn supersedes(id: &str, former_ids: &[String], other: &str) -> bool {
    let is_newer_branch = split(id)
        .zip(split(other))
        .is_some_and(|((root, stamp), (other_root, other_stamp))| root == other_root && stamp > other_stamp);
    is_newer_branch || former_ids.iter().any(|former| former == other)
}

fn split(id: &str) -> Option<(&str, u64)> {
    let (root, stamp) = id.rsplit_once('.').filter(|(_, stamp)| stamp.len() == STAMP_DIGITS)?;
    Some((root, u64::from_str_radix(stamp, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_descendants_and_newer_branches_supersede() {
        let first = ["first".to_owned()];
        let foreign = ["foreign".to_owned()];
        let recovered = successor_id(&first, 1000, 9);
        let restored = successor_id(&first, 2000, 0);
        assert!(supersedes(&recovered, &first, "first"));
        assert!(supersedes(&restored, &first, &recovered));
        assert!(!supersedes(&recovered, &first, &restored));
        assert!(!supersedes(&restored, &first, &restored));
        assert!(!supersedes("first", &[], &recovered));
        assert!(!supersedes(&successor_id(&foreign, 3000, 0), &foreign, &recovered));
    }
}
