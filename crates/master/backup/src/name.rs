//! What backups are called, and which of them are outdated.

use barque_model::Timestamp;
use jiff::tz::TimeZone;
use sha2::{Digest, Sha256};
use std::time::Duration;

const SUFFIX: &str = ".backup";
const TIME: &str = "%Y%m%dT%H%M%SZ";

/// A backup as the store lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// `barque-INSTALLATION-TIME-INDEX.backup`.
    pub name: String,
    /// When it was made.
    pub made_at: Timestamp,
    /// Index of the last log entry in it.
    pub index: u64,
    /// How large it is.
    pub size_bytes: u64,
}

/// What the names of an installation's backups begin with. It stays when the cluster is recovered or restored.
pub(crate) fn prefix(cluster_id: &str, former_cluster_ids: &[String]) -> String {
    let first = former_cluster_ids.first().map_or(cluster_id, String::as_str);
    format!("barque-{}-", hex::encode(&Sha256::digest(first)[..4]))
}

/// The name of a backup.
pub(crate) fn name(prefix: &str, made_at: Timestamp, index: u64) -> String {
    let seconds = i64::try_from(made_at.0 / 1000).unwrap_or_default();
    let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    format!("{prefix}{}-{index}{SUFFIX}", time.strftime(TIME))
}

/// What a master calls one that nobody has read back yet.
pub(crate) fn draft(prefix: &str, master: &str) -> String {
    format!("{prefix}{master}.draft")
}

/// How long until another one is due. One from the far future was made by a wrong clock, and must not be the last for years.
pub(crate) fn due_in(stored: &[Stored], now: Timestamp, every: Duration) -> Duration {
    let nearest = stored.iter().map(|stored| now.0.abs_diff(stored.made_at.0)).min();
    nearest.map_or(Duration::ZERO, |age| every.saturating_sub(Duration::from_millis(age)))
}

/// Reads a name, whatever installation's; `None` if it is no backup's.
pub(crate) fn read(name: &str, size_bytes: u64) -> Option<Stored> {
    let parts: Vec<&str> = name.strip_suffix(SUFFIX)?.split('-').collect();
    let ["barque", _, time, index] = parts[..] else { return None };
    let time = jiff::civil::DateTime::strptime(TIME, time).ok()?.to_zoned(TimeZone::UTC).ok()?;
    let made_at = Timestamp(u64::try_from(time.timestamp().as_millisecond()).ok()?);
    Some(Stored { name: name.to_owned(), made_at, index: index.parse().ok()?, size_bytes })
}

/// Those that are to go: the oldest that are too many, and those that are too old. The newest one stays, however old.
/// `stored` has the newest first.
pub(crate) fn outdated(
    stored: &[Stored],
    now: Timestamp,
    count_max: usize,
    kept: Duration,
) -> impl Iterator<Item = &Stored> {
    let oldest = now.0.saturating_sub(u64::try_from(kept.as_millis()).unwrap_or(u64::MAX));
    let is_outdated = move |(at, one): &(usize, &Stored)| *at >= count_max || one.made_at.0 < oldest;
    stored.iter().enumerate().skip(1).filter(is_outdated).map(|(_, one)| one)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_says_whose_it_is_and_of_when() {
        let ours = prefix("c-1", &[]);
        assert_eq!(ours, prefix("c-2", &["c-1".into()]), "after a recovery, too");
        let name = name(&ours, Timestamp(1_797_541_552_318), 42);
        assert_eq!(name, format!("{ours}20261217T210552Z-42.backup"));
        let stored = read(&name, 7).unwrap();
        assert_eq!((stored.made_at, stored.index), (Timestamp(1_797_541_552_000), 42));
        assert!(!name.starts_with(&prefix("another", &[])));
        for other in ["notes.txt", &name[..name.len() - 1], &format!("{ours}today-42.backup")] {
            assert_eq!(read(other, 7), None, "{other}");
        }
    }

    #[test]
    fn the_next_one_is_due_after_the_last_one_and_not_after_a_wrong_clock() {
        let day = |day: u64| Timestamp(day * 86_400_000);
        let stored = |days: &[u64]| -> Vec<Stored> {
            let at = |at: &u64| Stored { name: String::new(), made_at: day(*at), index: 0, size_bytes: 0 };
            days.iter().map(at).collect()
        };
        let days = |count: u64| Duration::from_secs(count * 86_400);
        let due_in = |made: &[u64]| due_in(&stored(made), day(100), days(7));
        assert_eq!(due_in(&[95, 88]), days(2));
        assert_eq!(due_in(&[9000, 95]), days(2));
        assert_eq!([due_in(&[]), due_in(&[90]), due_in(&[9000, 90])], [Duration::ZERO; 3]);
    }

    #[test]
    fn the_oldest_go_by_count_and_by_age_and_the_newest_stays() {
        let stored = |days: &[u64]| -> Vec<Stored> {
            let at = |day: &u64| Stored {
                name: day.to_string(),
                made_at: Timestamp(day * 86_400_000),
                index: 0,
                size_bytes: 0,
            };
            days.iter().map(at).collect()
        };
        let check = |days: &[u64], count_max: usize, kept_days: u64| -> Vec<String> {
            let kept = Duration::from_secs(kept_days * 86_400);
            let stored = stored(days);
            outdated(&stored, Timestamp(100 * 86_400_000), count_max, kept)
                .map(|one| one.name.clone())
                .collect()
        };
        assert_eq!(check(&[99, 98, 97, 96], 2, 30), ["97", "96"]);
        assert_eq!(check(&[99, 60, 50], 9, 30), ["60", "50"]);
        assert_eq!(check(&[60, 50], 9, 30), ["50"], "the last one is better than none");
        assert!(check(&[60], 0, 30).is_empty() && check(&[], 0, 0).is_empty());
    }
}
