//! What an image says about the program it holds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ImageError;

/// The part of an image configuration that running it needs. Everything else is kept as bytes in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageConfig {
    /// `amd64`, `arm64`, ...
    #[serde(default)]
    pub architecture: String,
    /// `linux`.
    #[serde(default)]
    pub os: String,
    /// How to start it.
    #[serde(default, deserialize_with = "null_is_default")]
    pub config: ProcessDefaults,
    /// Layers, lowest first.
    pub rootfs: RootFs,
}

/// How an image wants to be started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProcessDefaults {
    /// `user`, `uid`, `user:group` or `uid:gid`.
    #[serde(deserialize_with = "null_is_default")]
    pub user: String,
    /// `NAME=value`.
    #[serde(deserialize_with = "null_is_default")]
    pub env: Vec<String>,
    /// Stands before the command.
    #[serde(deserialize_with = "null_is_default")]
    pub entrypoint: Vec<String>,
    /// The command.
    #[serde(deserialize_with = "null_is_default")]
    pub cmd: Vec<String>,
    /// Where to start; empty means `/`.
    #[serde(deserialize_with = "null_is_default")]
    pub working_dir: String,
    /// Paths whose contents outlive the image's own layers.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, Nothing>,
    /// Asks it to end, such as `SIGQUIT`; empty means SIGTERM.
    #[serde(deserialize_with = "null_is_default", skip_serializing_if = "String::is_empty")]
    pub stop_signal: String,
}

/// What stands beside a name in a set that is written as a map.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nothing {}

/// Layers of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootFs {
    /// Always `layers`.
    #[serde(rename = "type", default)]
    pub kind: String,
    /// `sha256:...` of each unpacked layer archive, lowest first.
    pub diff_ids: Vec<String>,
}

fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// More layers than this do not fit into one overlay mount (Docker's bound, too).
const LAYERS_MAX: usize = 125;

impl ImageConfig {
    /// Reads a configuration and checks that this machine can run it.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, ImageError> {
        let config: Self =
            serde_json::from_slice(bytes).map_err(|err| ImageError::malformed("image configuration", err))?;
        let machine = machine_architecture();
        if !config.architecture.is_empty() && config.architecture != machine {
            let reason = format!("made for {}, this machine is {machine}", config.architecture);
            return Err(ImageError::malformed("image", reason));
        }
        if !config.os.is_empty() && config.os != "linux" {
            return Err(ImageError::malformed("image", format!("made for {}, not linux", config.os)));
        }
        if config.rootfs.diff_ids.len() > LAYERS_MAX {
            return Err(ImageError::malformed("image", format!("has more than {LAYERS_MAX} layers")));
        }
        if let Some(bad) = config.rootfs.diff_ids.iter().find(|id| super::digest::hex_of(id).is_none()) {
            return Err(ImageError::malformed(
                "image configuration",
                format!("\"{bad}\" is not a sha256 digest"),
            ));
        }
        Ok(config)
    }
}

/// This machine in the names that images use.
pub(crate) fn machine_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
