use alloc::string::String;

/// A volume in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountPoint {
    /// Name of the volume in the task definition.
    pub source_volume: String,
    /// Where it is mounted.
    pub container_path: String,
    /// No writes.
    pub read_only: Option<bool>,
}

/// All volumes of another container, where they are there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeFrom {
    /// The other's name.
    pub source_container: String,
    /// No writes.
    pub read_only: Option<bool>,
}
