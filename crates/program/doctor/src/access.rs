//! Checks that the user of the master's service can read the files that its configuration names.

use super::finding::Finding;
use barque_daemon::server::ServerConfig;
use nix::unistd::{User, geteuid, getgrouplist};
use std::ffi::CString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// The configuration that the master's unit uses.
const SERVICE_CONFIG: &str = "/etc/barque/server.toml";
/// The user in the supplied unit.
const DEFAULT_USER: &str = "barque";
const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const SEARCH: u32 = 0o1;

/// A user and its groups.
struct Account {
    name: String,
    user: u32,
    groups: Vec<u32>,
}

/// Checks the files of the configuration at `path`. Root can read everything, so the other checks miss these
/// problems. A configuration other than the service's is assumed to be for the calling user.
pub(super) fn check(path: &Path, config: &ServerConfig) -> Vec<Finding> {
    let is_service = path
        .canonicalize()
        .is_ok_and(|path| Path::new(SERVICE_CONFIG).canonicalize().is_ok_and(|own| own == path));
    let Some(name) = (is_service && geteuid().is_root()).then(service_user).flatten() else {
        return Vec::new();
    };
    let Some(account) = Account::find(&name) else {
        let advice = format!("useradd --system --home-dir /var/lib/barque --shell /usr/sbin/nologin {name}");
        return vec![Finding::failure(
            "permissions",
            format!("the service's user {name} does not exist"),
            advice,
        )];
    };
    let keys = [&config.authority, &config.aws_certificate, &config.aws_certificate_key]
        .into_iter()
        .flatten()
        .cloned();
    let backup_key = config.backup.iter().filter_map(|backup| backup.key_file.clone());
    let files =
        keys.chain(backup_key).chain([config.encryption.secret_file(&config.data_dir), path.to_owned()]);
    let mut findings: Vec<Finding> = files.filter_map(|file| account.check(&file, READ)).collect();
    findings.extend(account.check(&config.data_dir, READ | WRITE | SEARCH));
    if findings.is_empty() {
        findings
            .push(Finding::ok("permissions", format!("the user {name} can read the configuration and keys")));
    }
    findings
}

/// Returns the user that the master runs as, or `None` if that is root or the host has no systemd.
fn service_user() -> Option<String> {
    let arguments = ["show", "--property", "User,LoadState", "barque-server.service"];
    let output =
        Command::new("systemctl").args(arguments).output().ok().filter(|output| output.status.success())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let configured = text
        .lines()
        .find_map(|line| line.strip_prefix("User="))
        .filter(|_| text.contains("LoadState=loaded"));
    Some(configured.unwrap_or(DEFAULT_USER))
        .filter(|name| !["", "root", "0"].contains(name))
        .map(str::to_owned)
}

impl Account {
    fn find(name: &str) -> Option<Self> {
        let user = User::from_name(name).ok()??;
        let groups = getgrouplist(&CString::new(name).ok()?, user.gid).unwrap_or_else(|_| vec![user.gid]);
        let groups = groups.into_iter().map(|group| group.as_raw()).collect();
        Some(Self { name: name.to_owned(), user: user.uid.as_raw(), groups })
    }

    /// Returns a failure if `path` exists and its mode, or that of a directory above it, denies `access`.
    fn check(&self, path: &Path, access: u32) -> Option<Finding> {
        let resolved = path.canonicalize().ok()?;
        let name = &self.name;
        let advice = match resolved.ancestors().skip(1).find(|dir| !self.may(dir, SEARCH)) {
            Some(dir) => format!("chmod o+x {}", dir.display()),
            None if self.may(&resolved, access) => return None,
            None if access == READ => format!("chown {name} {0} && chmod u+r {0}", resolved.display()),
            None => format!("chown -R {name}: {}", resolved.display()),
        };
        let verb = if access == READ { "read" } else { "write" };
        let found = format!("the master runs as the user {name}, which cannot {verb} {}", path.display());
        Some(Finding::failure("permissions", found, advice))
    }

    fn may(&self, path: &Path, access: u32) -> bool {
        let Ok(file) = fs::metadata(path) else { return true };
        let shift = match (file.uid() == self.user, self.groups.contains(&file.gid())) {
            (true, _) => 6,
            (false, true) => 3,
            (false, false) => 0,
        };
        // systemd grants access to a service's credentials with an ACL, which the mode does not show.
        (file.mode() >> shift) & access == access || path.starts_with("/run/credentials")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn reports_key_that_the_user_cannot_read() {
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("authority.pem");
        fs::write(&key, "").unwrap();
        let metadata = fs::metadata(&key).unwrap();
        let check = |dir_mode, key_mode, groups: &[u32]| {
            fs::set_permissions(dir.path(), fs::Permissions::from_mode(dir_mode)).unwrap();
            fs::set_permissions(&key, fs::Permissions::from_mode(key_mode)).unwrap();
            let account =
                Account { name: "barque".into(), user: metadata.uid() + 1, groups: groups.to_vec() };
            // The test does not control the directories above its own.
            let is_reachable = dir.path().ancestors().skip(1).all(|above| account.may(above, SEARCH));
            is_reachable.then(|| account.check(&key, READ).map(|finding| finding.advice).unwrap_or_default())
        };
        assert!(check(0o755, 0o600, &[]).is_none_or(|advice| advice.starts_with("chown barque ")));
        assert!(check(0o700, 0o644, &[]).is_none_or(|advice| advice.starts_with("chmod o+x ")));
        assert!(check(0o755, 0o640, &[metadata.gid()]).is_none_or(|advice| advice.is_empty()));
    }
}
