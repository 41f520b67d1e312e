//! Commands for persistent volumes.

use alloc::collections::BTreeMap;
use alloc::string::String;
use barque_model::{InstanceId, VolumeHold, VolumeKey};

/// Changes the record of a persistent volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeVolume {
    /// The volume.
    pub key: VolumeKey,
    /// The change.
    pub change: VolumeChange,
}

/// A change of a volume's record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VolumeChange {
    /// Records a volume that has no record. No task will create its copy, so the proposer provides one.
    Create {
        /// The instance that has the copy.
        home: InstanceId,
        /// The labels.
        labels: BTreeMap<String, String>,
    },
    /// Takes or renews a hold. Its ID must be above the generation and above the ID of an expired hold.
    Hold(VolumeHold),
    /// Ends the hold with this ID, if it is the current one. No hold has the ID 0, with which the command only advances
    /// the state's clock and notifies the services of the volume's home.
    Release {
        /// The ID of the hold.
        id: u64,
    },
    /// Gives the volume another home or copy, and ends the hold. Every task that uses it must have been stopped.
    Relocate {
        /// The ID of the hold, which must not have expired.
        id: u64,
        /// The new home.
        home: InstanceId,
        /// Whether the holder has filled the copy of the generation `id`. If not, the generation stays.
        is_new_copy: bool,
    },
    /// Removes the record. Every task that uses the volume must have been stopped.
    Delete,
}
