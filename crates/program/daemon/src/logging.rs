//! Sets up logging to standard error, filtered by `BARQUE_LOG` or `RUST_LOG`.

use barque_agent::OwnLog;
use serde::{Deserialize, Serialize};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::{MakeWriter, MakeWriterExt as _};

/// Starts logging at warning level, for interactive commands.
pub fn start_quiet() {
    let filter = EnvFilter::try_from_env("BARQUE_LOG").unwrap_or_else(|_| EnvFilter::new("warn"));
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .try_init();
}

/// Log level, with the values of `ECS_LOGLEVEL`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// Same as `Error`.
    Crit,
    /// Errors only.
    Error,
    /// Errors and warnings.
    Warn,
    /// Errors, warnings and normal events.
    #[default]
    Info,
    /// All of the above, and diagnostic detail.
    Debug,
}

impl Level {
    /// Returns the filter directives, which silence verbose dependencies.
    fn filter(self) -> &'static str {
        match self {
            Self::Crit | Self::Error => "error",
            // openraft warns about every failed RPC; `barque-consensus` reports each outage once.
            Self::Warn => "warn,openraft=error",
            Self::Info => "info,openraft=error,h2=warn,raft_engine=warn",
            Self::Debug => {
                "info,barque=debug,barque_agent=debug,barque_runtime=debug,barque_host=debug,barque_image=debug,h2=warn"
            }
        }
    }
}

/// Starts logging. Later calls have no effect.
pub fn start(level: Level) {
    start_with_writer(level, std::io::stderr);
}

/// Like [`start`], and also writes each record to `copy`.
pub(crate) fn start_with_copy(level: Level, copy: OwnLog) {
    start_with_writer(level, std::io::stderr.and(move || copy.clone()));
}

fn start_with_writer(level: Level, writer: impl for<'w> MakeWriter<'w> + Send + Sync + 'static) {
    let filter = EnvFilter::try_from_env("BARQUE_LOG")
        .or_else(|_| EnvFilter::try_from_default_env())
        .unwrap_or_else(|_| EnvFilter::new(level.filter()));
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer).with_ansi(false).try_init();
}
