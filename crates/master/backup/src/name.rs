//! Backup naming, scheduling and retention.

use barque_model::Timestamp;
use jiff::tz::TimeZone;
use sha2::{Digest, Sha256};
use std::time::Duration;

const SUFFIX: &str = ".backup";
/// The suffix of a backup that lacks some of the blobs that its state refers to.
const INCOMPLETE_SUFFIX: &str = ".incomplete.backup";
const TIME: &str = "%Y%m%dT%H%M%SZ";

/// A backup as listed by the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBackup {
    /// `barque-INSTALLATION-TIME-INDEX.backup`, or `.incomplete.backup` if the backup lacks blobs.
    pub name: String,
    /// Creation time.
    pub created_at: Timestamp,
    /// Index of the last log entry in the backup.
    pub index: u64,
    /// Size in bytes.
    pub size_bytes: u64,
}

impl StoredBackup {
    /// Returns whether the backup has all the blobs that its state refers to.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        !self.name.ends_with(INCOMPLETE_SUFFIX)
    }
}

/// Returns the name under which a backup's attachments are stored, which is the name that it has if it is complete.
#[must_use]
pub fn attachments_name(name: &str) -> String {
    name.replace(INCOMPLETE_SUFFIX, SUFFIX)
}

/// Returns the name that marks the backup `name` as incomplete.
pub(crate) fn incomplete(name: &str) -> String {
    name.replace(SUFFIX, INCOMPLETE_SUFFIX)
}

/// Returns the name prefix of an installation's backups. It is unchanged by a recovery or restore.
pub(crate) fn prefix(cluster_id: &str, former_cluster_ids: &[String]) -> String {
    let first = former_cluster_ids.first().map_or(cluster_id, String::as_str);
    format!("barque-{}-", hex::encode(&Sha256::digest(first)[..4]))
}

/// Returns the name of a backup.
pub(crate) fn name(prefix: &str, created_at: Timestamp, index: u64) -> String {
    let seconds = i64::try_from(created_at.0 / 1000).unwrap_or_default();
    let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    format!("{prefix}{}-{index}{SUFFIX}", time.strftime(TIME))
}

/// Returns the name under which a master writes a backup before verifying it.
pub(crate) fn draft(prefix: &str, master: &str) -> String {
    format!("{prefix}{master}.draft")
}

/// Returns the time until the next backup is due. Neither an incomplete backup nor one that a wrong clock has dated
/// far in the future suspends the schedule.
pub(crate) fn due_in(stored: &[StoredBackup], now: Timestamp, interval: Duration) -> Duration {
    let complete = stored.iter().filter(|stored| stored.is_complete());
    let nearest = complete.map(|stored| now.0.abs_diff(stored.created_at.0)).min();
    nearest.map_or(Duration::ZERO, |age| interval.saturating_sub(Duration::from_millis(age)))
}

/// Parses a backup name of any installation. Returns `None` for other names.
pub(crate) fn parse(name: &str, size_bytes: u64) -> Option<StoredBackup> {
    let stem = name.strip_suffix(INCOMPLETE_SUFFIX).or_else(|| name.strip_suffix(SUFFIX))?;
    let parts: Vec<&str> = stem.split('-').collect();
    let ["barque", _, time, index] = parts[..] else { return None };
    let time = jiff::civil::DateTime::strptime(TIME, time).ok()?.to_zoned(TimeZone::UTC).ok()?;
    let created_at = Timestamp(u64::try_from(time.timestamp().as_millisecond()).ok()?);
    Some(StoredBackup { name: name.to_owned(), created_at, index: index.parse().ok()?, size_bytes })
}

/// Returns the complete backups that exceed the count or age limit. The newest is always kept. `stored` must be
/// sorted newest first.
pub(crate) fn outdated(
    stored: &[StoredBackup],
    now: Timestamp,
    count_max: usize,
    retention: Duration,
) -> impl Iterator<Item = &StoredBackup> {
    let oldest = now.0.saturating_sub(u64::try_from(retention.as_millis()).unwrap_or(u64::MAX));
    let is_outdated =
        move |(at, backup): &(usize, &StoredBackup)| *at >= count_max || backup.created_at.0 < oldest;
    let complete = stored.iter().filter(|backup| backup.is_complete());
    complete.enumerate().skip(1).filter(is_outdated).map(|(_, backup)| backup)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_encodes_installation_time_and_index() {
        let ours = prefix("c-1", &[]);
        assert_eq!(ours, prefix("c-2", &["c-1".into()]), "the prefix should survive a recovery");
        let name = name(&ours, Timestamp(1_797_541_552_318), 42);
        assert_eq!(name, format!("{ours}20261217T210552Z-42.backup"));
        let stored = parse(&name, 7).unwrap();
        assert_eq!((stored.created_at, stored.index), (Timestamp(1_797_541_552_000), 42));
        assert!(!name.starts_with(&prefix("another", &[])));
        for other in ["notes.txt", &name[..name.len() - 1], &format!("{ours}today-42.backup")] {
            assert_eq!(parse(other, 7), None, "{other}");
        }
    }

    #[test]
    fn schedule_ignores_backups_from_wrong_clock() {
        let day = |day: u64| Timestamp(day * 86_400_000);
        let stored = |days: &[u64]| -> Vec<StoredBackup> {
            let at = |at: &u64| StoredBackup {
                name: String::new(),
                created_at: day(*at),
                index: 0,
                size_bytes: 0,
            };
            days.iter().map(at).collect()
        };
        let days = |count: u64| Duration::from_secs(count * 86_400);
        let due_in = |ages: &[u64]| due_in(&stored(ages), day(100), days(7));
        assert_eq!(due_in(&[95, 88]), days(2));
        assert_eq!(due_in(&[9000, 95]), days(2));
        assert_eq!([due_in(&[]), due_in(&[90]), due_in(&[9000, 90])], [Duration::ZERO; 3]);
    }

    #[test]
    fn incomplete_backup_counts_towards_neither_schedule_nor_retention() {
        let day = Duration::from_hours(24);
        let now = Timestamp(100 * 86_400_000);
        let complete = name("barque-1-", Timestamp(0), 1);
        let newest = name("barque-1-", now, 2).replace(".backup", ".incomplete.backup");
        let stored = [newest, complete].map(|name| parse(&name, 0).unwrap());

        assert_eq!(due_in(&stored, now, day), Duration::ZERO);
        assert_eq!(outdated(&stored, now, 1, day).count(), 0);
    }

    #[test]
    fn retention_applies_count_and_age_but_keeps_newest() {
        let stored = |days: &[u64]| -> Vec<StoredBackup> {
            let at = |day: &u64| StoredBackup {
                name: day.to_string(),
                created_at: Timestamp(day * 86_400_000),
                index: 0,
                size_bytes: 0,
            };
            days.iter().map(at).collect()
        };
        let check = |days: &[u64], count_max: usize, kept_days: u64| -> Vec<String> {
            let retention = Duration::from_secs(kept_days * 86_400);
            let stored = stored(days);
            outdated(&stored, Timestamp(100 * 86_400_000), count_max, retention)
                .map(|backup| backup.name.clone())
                .collect()
        };
        assert_eq!(check(&[99, 98, 97, 96], 2, 30), ["97", "96"]);
        assert_eq!(check(&[99, 60, 50], 9, 30), ["60", "50"]);
        assert_eq!(check(&[60, 50], 9, 30), ["50"], "the newest backup should always be kept");
        assert!(check(&[60], 0, 30).is_empty() && check(&[], 0, 0).is_empty());
    }
}
