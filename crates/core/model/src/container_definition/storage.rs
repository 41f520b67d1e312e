use alloc::string::String;

/// A volume mounted in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountPoint {
    /// Name of the volume in the task definition.
    pub source_volume: String,
    /// Mount path in the container.
    pub container_path: String,
    /// Whether the mount is read-only.
    pub read_only: Option<bool>,
}

/// Mounts all volumes of another container at the same paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeFrom {
    /// Name of the other container.
    pub source_container: String,
    /// Whether the mount is read-only.
    pub read_only: Option<bool>,
}
