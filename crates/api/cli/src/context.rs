//! Named contexts: the addresses and credentials of installations, stored in a TOML file.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The file that `barque init` and `barque join --master` write. Only root can read it.
pub const SYSTEM_FILE: &str = "/etc/barque/client.toml";

/// The environment variable that names the only file to use.
const FILE_VARIABLE: &str = "BARQUE_CONFIG";

/// The content of a configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Contexts {
    /// Name of the context that commands use by default.
    pub current: Option<String>,
    /// The contexts by name.
    pub contexts: BTreeMap<String, Context>,
}

/// How to reach one installation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// gRPC addresses of masters, such as `https://10.0.1.10:7010`, in order of preference.
    pub endpoints: Vec<String>,
    /// Absolute path of the operator certificate file. Masters without TLS need none.
    pub identity: Option<PathBuf>,
    /// The settings that `barque env` prints.
    pub aws: Option<AwsSettings>,
}

/// Settings for AWS clients.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AwsSettings {
    /// URL of the AWS API, such as `https://10.0.1.10:7030`.
    pub endpoint: String,
    /// The installation's region.
    pub region: String,
    /// Absolute path of the CA certificate file.
    pub ca_bundle: Option<PathBuf>,
    /// Access key ID.
    pub access_key_id: String,
    /// Secret access key.
    pub secret_access_key: String,
}

impl std::fmt::Debug for AwsSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AwsSettings").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

/// A failure to read, write or select a context.
#[derive(Debug, Error)]
pub enum ContextError {
    /// A file cannot be read.
    #[error("failed to read {}: {cause}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// A file cannot be written.
    #[error("failed to write {}: {cause}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// A file is not valid. The error does not quote the line, which may contain a secret.
    #[error("failed to parse {}, line {line}: {message}", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// Line number, starting at 1.
        line: usize,
        /// The parser's message.
        message: String,
    },
    /// No context has the name.
    #[error("context '{0}' does not exist; `barque context ls` lists the contexts")]
    NotFound(String),
    /// The user's file has no location.
    #[error("failed to locate the configuration file: set HOME or {FILE_VARIABLE}")]
    NoHome,
}

impl Contexts {
    /// Reads a configuration file. A file that does not exist has no contexts.
    ///
    /// # Errors
    ///
    /// Returns [`ContextError::Read`] or [`ContextError::Parse`].
    pub fn load(path: &Path) -> Result<Self, ContextError> {
        match std::fs::read_to_string(path) {
            Ok(text) => parse(path, &text),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(cause) => Err(ContextError::Read { path: path.to_owned(), cause }),
        }
    }

    /// Atomically replaces a configuration file with one that only its owner can read.
    ///
    /// # Errors
    ///
    /// Returns [`ContextError::Write`].
    pub fn save(&self, path: &Path) -> Result<(), ContextError> {
        let text = toml::to_string(self)
            .map_err(|error| ContextError::Write { path: path.to_owned(), cause: io::Error::other(error) })?;
        write_private(path, &text)
    }

    /// Returns the contexts that this user can use: those of `$BARQUE_CONFIG` if it is set, and otherwise
    /// those of the user's file and of [`SYSTEM_FILE`]. The user's file takes precedence.
    pub(crate) fn visible() -> Result<Self, ContextError> {
        if variable(FILE_VARIABLE).is_some() {
            return Self::load(&user_file()?);
        }
        let own = user_file().map_or_else(|_| Ok(Self::default()), |path| Self::load_if_permitted(&path))?;
        let mut all = Self::load_if_permitted(Path::new(SYSTEM_FILE))?;
        crate::discovery::add_local_masters(&mut all);
        all.contexts.extend(own.contexts);
        all.current = own.current.or(all.current);
        Ok(all)
    }

    fn load_if_permitted(path: &Path) -> Result<Self, ContextError> {
        match Self::load(path) {
            Err(ContextError::Read { cause, .. }) if cause.kind() == ErrorKind::PermissionDenied => {
                Ok(Self::default())
            }
            loaded => loaded,
        }
    }

    /// Returns the named context, or else the current one if there is one.
    pub(crate) fn select(&self, name: Option<&str>) -> Result<Option<&Context>, ContextError> {
        let find =
            |name: &str| self.contexts.get(name).ok_or_else(|| ContextError::NotFound(name.to_owned()));
        name.or(self.current.as_deref()).map(find).transpose()
    }
}

/// Returns the file that `barque context` changes.
pub(crate) fn user_file() -> Result<PathBuf, ContextError> {
    let directory = || variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    variable(FILE_VARIABLE)
        .or_else(|| Some(directory()?.join("barque/config.toml")))
        .ok_or(ContextError::NoHome)
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Parses the TOML text of the file at `path`.
pub(crate) fn parse<T: serde::de::DeserializeOwned>(path: &Path, text: &str) -> Result<T, ContextError> {
    toml::from_str(text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = 1 + before.filter(|byte| *byte == b'\n').count();
        ContextError::Parse { path: path.to_owned(), line, message: error.message().to_owned() }
    })
}

/// Writes a file and any missing directories, all accessible only to their owner.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<(), ContextError> {
    let write = || {
        let path = std::path::absolute(path)?;
        if let Some(directory) = path.parent() {
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        }
        barque_files::durable::write(&path, text.as_bytes())
    };
    write().map_err(|cause| ContextError::Write { path: path.to_owned(), cause })
}
