//! Logs of this process: to standard error, filtered by `BARQUE_LOG` or `RUST_LOG`.

use serde::{Deserialize, Serialize};
use tracing_subscriber::EnvFilter;

/// Logs of a process whose standard output is for people: warnings only.
pub(crate) fn start_quiet() {
    let filter = EnvFilter::try_from_env("BARQUE_LOG").unwrap_or_else(|_| EnvFilter::new("warn"));
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .try_init();
}

/// How much is logged, in the words of ECS's agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Level {
    /// Errors, as `Error`.
    Crit,
    /// Errors.
    Error,
    /// Also what may become one.
    Warn,
    /// Also what happens.
    #[default]
    Info,
    /// Also why.
    Debug,
}

impl Level {
    /// Libraries say more than people want to know.
    fn filter(self) -> &'static str {
        match self {
            Self::Crit | Self::Error => "error",
            // openraft warns about every failed RPC; `barque-consensus` reports each outage once.
            Self::Warn => "warn,openraft=error",
            Self::Info => "info,openraft=error,h2=warn,raft_engine=warn",
            Self::Debug => "info,barque=debug,barque_agent=debug,barque_runtime=debug,barque_host=debug,barque_image=debug,h2=warn",
        }
    }
}

/// Starts logging. A second call does nothing: one process, one log.
pub(crate) fn start(level: Level) {
    let filter = EnvFilter::try_from_env("BARQUE_LOG")
        .or_else(|_| EnvFilter::try_from_default_env())
        .unwrap_or_else(|_| EnvFilter::new(level.filter()));
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .try_init();
}
