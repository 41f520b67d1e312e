//! Errors in the agent's configuration.

use crate::config::FileError;
use barque_agent::RegistryAuthError;
use barque_model::Invalid;
use rustls::pki_types::pem;
use std::path::PathBuf;

/// The agent's configuration is invalid. Each message names the offending key.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path}: {source}")]
    InFile { path: PathBuf, source: Box<ConfigError> },
    #[error("{}", .0.message())]
    Deserialize(#[from] toml::de::Error),
    #[error("`{0}` is required: set it in the configuration file or pass --{0}")]
    Missing(&'static str),
    #[error("expected {expected}, found \"{text}\"")]
    Format { text: String, expected: &'static str },
    #[error("{key}: expected {expected}, found \"{text}\"")]
    Value { key: &'static str, text: String, expected: &'static str },
    #[error("{key} must be {requirement}")]
    OutOfRange { key: &'static str, requirement: &'static str },
    #[error("{key} must be at least {min_s} s")]
    TooShort { key: &'static str, min_s: u64 },
    #[error("this setting can be set only in the configuration file")]
    FileOnly,
    #[error("{0} must be a table")]
    NotATable(&'static str),
    #[error("cpu_units and memory_mib must be set together")]
    PartialResources,
    #[error("`instances` and `[simulation]` require runtime = \"sim\"")]
    RequiresSimulation,
    #[error(
        "`instances` cannot be combined with `join_token`: simulated instances have no certificates and need masters on loopback"
    )]
    SimulatedJoinToken,
    #[error("failed to read the host name: {0}; set `name`")]
    HostName(#[source] nix::Error),
    #[error("instance_tags: {0}")]
    Tags(#[source] Invalid),
    #[error("{0}")]
    Attribute(#[source] Invalid),
    #[error("registries.\"{0}\": user and password must be set together")]
    PartialCredentials(String),
    #[error("registries.\"{0}\": only user and password can be set for part of a registry")]
    RepositorySettings(String),
    #[error("engine_auth_data: {0}")]
    EngineAuth(#[from] RegistryAuthError),
    #[error("failed to read CA certificates from {path}: {source}")]
    Certificates { path: PathBuf, source: pem::Error },
    #[error("{0} contains no PEM certificate")]
    NoCertificates(PathBuf),
}
