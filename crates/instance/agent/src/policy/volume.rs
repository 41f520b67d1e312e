//! Volumes that Docker's own driver mounts as their options say.

use super::mount_error::MountError;
use barque_runtime::Volume;
use std::path::{Path, PathBuf};

/// Types of file systems whose source is not on this machine.
const FROM_ELSEWHERE: [&str; 5] = ["nfs", "nfs4", "cifs", "smb3", "tmpfs"];

/// Whether a volume may be mounted as it asks to be. A path of the machine in its options is one like any other: `admit_path` says
/// whether it may be had, and how it really is.
///
/// # Errors
/// What stands against it.
pub(super) fn admit(
    volume: &mut Volume,
    admit_path: impl Fn(&Path) -> Result<PathBuf, MountError>,
) -> Result<(), MountError> {
    // The options of a plugin are between its operator and its users.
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
    if FROM_ELSEWHERE.contains(&kind.as_str()) {
        return Ok(());
    }
    Err(MountError::FileSystemType { device: device.clone(), kind, allowed: &FROM_ELSEWHERE })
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
            (Err(why), Err(part)) => assert!(why.to_string().contains(part), "{options:?}: {why}"),
            (other, _) => panic!("{options:?}: {other:?}"),
        }
    }

    #[test]
    fn options_of_a_volume_do_not_lead_around_the_policy() {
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
    fn the_options_of_a_plugin_are_its_own() {
        let options = [("device".to_owned(), "/etc".to_owned())].into();
        admit(&mut Volume { driver: "sshfs".into(), options, ..Volume::default() }, |_| panic!("not asked"))
            .unwrap();
    }
}
