//! Parses the options of Docker's `local` volume driver, which are the arguments of `mount(8)`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nix::mount::MsFlags;
use serde::{Deserialize, Serialize};

use crate::error::CreateError;

/// Mount flags, each with the option that sets it and the option that clears it.
const FLAGS: [(MsFlags, &str, &str); 11] = [
    (MsFlags::MS_RDONLY, "ro", "rw"),
    (MsFlags::MS_NOSUID, "nosuid", "suid"),
    (MsFlags::MS_NODEV, "nodev", "dev"),
    (MsFlags::MS_NOEXEC, "noexec", "exec"),
    (MsFlags::MS_SYNCHRONOUS, "sync", "async"),
    (MsFlags::MS_DIRSYNC, "dirsync", "nodirsync"),
    (MsFlags::MS_MANDLOCK, "mand", "nomand"),
    (MsFlags::MS_NOATIME, "noatime", "atime"),
    (MsFlags::MS_NODIRATIME, "nodiratime", "diratime"),
    (MsFlags::MS_RELATIME, "relatime", "norelatime"),
    (MsFlags::MS_STRICTATIME, "strictatime", "nostrictatime"),
];

/// Options without effect here, because a container's mounts never propagate out of it.
pub(crate) const PROPAGATION_OPTIONS: [&str; 8] =
    ["private", "rprivate", "shared", "rshared", "slave", "rslave", "unbindable", "runbindable"];

/// The file system that backs a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileSystem {
    /// The file system type, such as `tmpfs` or `nfs`.
    pub(crate) kind: String,
    pub(crate) device: String,
    /// The bits of [`MsFlags`].
    pub(crate) flags: u64,
    /// Options that the file system itself interprets.
    pub(crate) data: Vec<String>,
    /// For a volume that tasks share, the directory that lists the shims that have mounted it.
    pub(crate) users: Option<PathBuf>,
}

impl FileSystem {
    /// Parses the driver options of the named volume. Returns `None` if there are none.
    pub(crate) fn parse(
        volume: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<Option<Self>, CreateError> {
        if options.is_empty() {
            return Ok(None);
        }
        if let Some(option) = options.keys().find(|name| !matches!(name.as_str(), "type" | "device" | "o")) {
            return Err(CreateError::UnknownVolumeOption {
                volume: volume.to_owned(),
                option: option.clone(),
            });
        }
        let required = |option: &'static str| {
            let missing = || CreateError::MissingVolumeOption { volume: volume.to_owned(), option };
            options.get(option).cloned().ok_or_else(missing)
        };
        let mut flags = MsFlags::empty();
        let mut data = Vec::new();
        for option in options.get("o").into_iter().flat_map(|list| list.split(',')) {
            match FLAGS.iter().find(|(_, set, clear)| option == *set || option == *clear) {
                Some((flag, set, _)) => flags.set(*flag, option == *set),
                None if matches!(option, "" | "defaults") || PROPAGATION_OPTIONS.contains(&option) => {}
                None => data.push(option.to_owned()),
            }
        }
        let kind = required("type")?;
        let device = required("device")?;
        Ok(Some(Self { kind, device, flags: flags.bits(), data, users: None }))
    }

    pub(crate) fn flags(&self) -> MsFlags {
        MsFlags::from_bits_truncate(self.flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(options: &[(&str, &str)]) -> Result<Option<FileSystem>, CreateError> {
        FileSystem::parse(
            "v",
            &options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        )
    }

    #[test]
    fn separates_flags_from_file_system_options() {
        let options =
            [("type", "nfs"), ("device", ":/export"), ("o", "addr=nas,ro,noexec,exec,rshared,soft")];
        let parsed = parse(&options).unwrap().unwrap();
        assert_eq!(parsed.flags(), MsFlags::MS_RDONLY);
        assert_eq!(parsed.data, ["addr=nas", "soft"]);
    }

    /// The agent's policy checks only volumes that have a device.
    #[test]
    fn rejects_incomplete_and_unknown_options() {
        let error = |options: &[(&str, &str)]| parse(options).unwrap_err().to_string();
        assert!(error(&[("type", "overlay"), ("o", "lowerdir=/etc")]).contains("option device"));
        assert!(error(&[("device", "tmpfs")]).contains("option type"));
        assert!(error(&[("colour", "red")]).contains("option colour"));
    }
}
