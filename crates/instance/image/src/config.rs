//! The OCI image configuration.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ImageError;
use super::platform::{canonical_architecture, host_architecture};

/// The fields of an image configuration that are needed to run the image. The store keeps the full
/// configuration as raw bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageConfig {
    /// CPU architecture, such as `amd64` or `arm64`.
    #[serde(default)]
    pub architecture: String,
    /// Operating system; only `linux` is supported.
    #[serde(default)]
    pub os: String,
    /// Defaults for the container's process.
    #[serde(default, deserialize_with = "null_is_default")]
    pub config: ProcessDefaults,
    /// Layers, lowest first.
    pub rootfs: RootFs,
}

/// An image's defaults for the container's process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProcessDefaults {
    /// `user`, `uid`, `user:group` or `uid:gid`.
    #[serde(deserialize_with = "null_is_default")]
    pub user: String,
    /// Environment variables as `NAME=value`.
    #[serde(deserialize_with = "null_is_default")]
    pub env: Vec<String>,
    /// The entry point, which precedes the command.
    #[serde(deserialize_with = "null_is_default")]
    pub entrypoint: Vec<String>,
    /// The command.
    #[serde(deserialize_with = "null_is_default")]
    pub cmd: Vec<String>,
    /// The working directory; empty means `/`.
    #[serde(deserialize_with = "null_is_default")]
    pub working_dir: String,
    /// Paths that the image declares as volumes.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, EmptyObject>,
    /// The stop signal, such as `SIGQUIT`; empty means SIGTERM.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub stop_signal: String,
}

/// The empty value of a set that is serialized as a JSON object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmptyObject {}

/// Layers of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootFs {
    /// Always `layers`.
    #[serde(rename = "type", default)]
    pub kind: String,
    /// The `sha256:` digest of each uncompressed layer archive, lowest first.
    pub diff_ids: Vec<String>,
}

fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// Maximum number of layers in one overlay mount. Docker has the same limit.
const LAYERS_MAX: usize = 125;

impl ImageConfig {
    /// Parses a configuration and checks that this host can run the image.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ImageError> {
        let config: Self =
            serde_json::from_slice(bytes).map_err(|err| ImageError::malformed("image configuration", err))?;
        let host = host_architecture();
        if !config.architecture.is_empty() && canonical_architecture(&config.architecture) != host {
            let reason = format!("built for {}, but this host is {host}", config.architecture);
            return Err(ImageError::malformed("image", reason));
        }
        if !config.os.is_empty() && config.os != "linux" {
            return Err(ImageError::malformed("image", format!("built for {}, not linux", config.os)));
        }
        if config.rootfs.diff_ids.len() > LAYERS_MAX {
            return Err(ImageError::malformed("image", format!("has more than {LAYERS_MAX} layers")));
        }
        if let Some(invalid) = config.rootfs.diff_ids.iter().find(|id| super::digest::hex_of(id).is_none()) {
            return Err(ImageError::malformed(
                "image configuration",
                format!("\"{invalid}\" is not a sha256 digest"),
            ));
        }
        Ok(config)
    }
}
