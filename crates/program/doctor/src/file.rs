//! Checks the permissions of secret files and the expiry of credentials.

use super::finding::Finding;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns a warning if a secret file is world-readable.
pub(super) fn check_permissions(check_name: &'static str, file: &Path) -> Option<Finding> {
    let mode = fs::metadata(file).ok()?.permissions().mode();
    let name = file.display();
    (mode & 0o004 != 0).then(|| {
        let found = format!("{name} contains secrets and is world-readable");
        Finding::warning(check_name, found, format!("chmod o-rwx {name}"))
    })
}

/// Checks an expiry time. Warns if less than `warn_within` remains.
pub(super) fn check_expiry(
    check_name: &'static str,
    subject: &str,
    expires_at: SystemTime,
    warn_within: Duration,
    advice: &str,
) -> Finding {
    match expires_at.duration_since(SystemTime::now()) {
        Err(_) => Finding::failure(check_name, format!("{subject} has expired"), advice.into()),
        Ok(remaining) => {
            let days = remaining.as_secs() / DAY.as_secs();
            let found = format!("{subject} expires in {days} days");
            if remaining < warn_within {
                Finding::warning(check_name, found, advice.into())
            } else {
                Finding::ok(check_name, found)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;

    #[test]
    fn warns_only_about_world_readable_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let check_mode = |mode| {
            fs::set_permissions(file.path(), fs::Permissions::from_mode(mode)).unwrap();
            check_permissions("configuration", file.path())
        };
        assert_eq!(check_mode(0o640), None);
        assert!(check_mode(0o644).unwrap().advice.starts_with("chmod o-rwx /"));
    }

    #[test]
    fn warns_before_expiry() {
        let severity = |at| check_expiry("certificate", "it", at, 10 * DAY, "renew").severity;
        let now = SystemTime::now();
        assert_eq!(severity(now + 30 * DAY), Severity::Ok);
        assert_eq!(severity(now + 3 * DAY), Severity::Warning);
        assert_eq!(severity(now - DAY), Severity::Failure);
    }
}
