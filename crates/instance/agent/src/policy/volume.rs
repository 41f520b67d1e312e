//! Checks the mount options of volumes that use Docker's `local` driver.

use super::mount_error::MountError;
use barque_runtime::Volume;
use std::path::{Path, PathBuf};

/// File system types whose source is not a path or device on this host.
const ALLOWED_FS_TYPES: [&str; 5] = ["nfs", "nfs4", "cifs", "smb3", "tmpfs"];

/// Checks that a volume may be mounted with its options. A host path in the options is checked and resolved
/// by `admit_path`, like any other host path.
///
/// # Errors
///
/// Returns an error naming the violated rule.
pub(super) fn admit(
    volume: &mut Volume,
    admit_path: impl Fn(&Path) -> Result<PathBuf, MountError>,
) -> Result<(), MountError> {
    // Options of volume plugins are outside the scope of this policy.
    if !matches!(volume.driver.as_str(), "" | "local") {
        return Ok(());
    }
    let kind = volume.options.get("type").map(|kind| kind.to_ascii_lowercase()).unwrap_or_default();
    if let Some(path) = volume.bound_path() {
        let admitted = admit_path(path)?;
        volume.bind(&admitted);
        return Ok(());
    }
    let Some(device) = volume.options.get("device") else { return Ok(()) };
    if ALLOWED_FS_TYPES.contains(&kind.as_str()) {
        return Ok(());
    }
    Err(MountError::FileSystemType { device: device.clone(), kind, allowed: &ALLOWED_FS_TYPES })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(options: &[(&str, &str)], expected: Result<&str, &str>) {
        let text = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut volume = Volume { options: options.iter().map(text).collect(), ..Volume::default() };
        let admitted = admit(&mut volume, |path| {
            if path.starts_with("/etc") {
                Err(MountError::Resolve {
                    path: path.to_owned(),
                    source: std::io::Error::other("/etc is denied"),
                })
            } else {
                Ok(Path::new("/real").join(path.file_name().unwrap()))
            }
        });
        let device = admitted.map(|()| volume.options.get("device").cloned().unwrap_or_default());
        match (device, expected) {
            (Ok(device), Ok(expected)) => assert_eq!(device, expected, "{options:?}"),
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{options:?}: {error}"),
            (other, _) => panic!("{options:?}: {other:?}"),
        }
    }

    #[test]
    fn volume_options_cannot_bypass_policy() {
        check(&[], Ok(""));
        check(&[("type", "nfs"), ("o", "addr=10.0.0.1,rw"), ("device", ":/export")], Ok(":/export"));
        check(&[("type", "tmpfs"), ("device", "tmpfs"), ("o", "size=1m")], Ok("tmpfs"));
        check(&[("type", "none"), ("o", "bind"), ("device", "/srv/data")], Ok("/real/data"));
        check(&[("type", "none"), ("o", "ro, RBIND"), ("device", "/etc")], Err("/etc is denied"));
        check(&[("type", "nfs"), ("o", "bind"), ("device", "/etc")], Err("/etc is denied"));
        check(&[("type", "ext4"), ("device", "/dev/sda1")], Err("/dev/sda1"));
        check(&[("type", "overlay"), ("o", "lowerdir=/etc"), ("device", "overlay")], Err("overlay"));
    }

    #[test]
    fn ignores_plugin_options() {
        let options = [("device".to_owned(), "/etc".to_owned())].into();
        admit(&mut Volume { driver: "sshfs".into(), options, ..Volume::default() }, |_| {
            panic!("plugin options should not be checked")
        })
        .unwrap();
    }
}
