//! The file descriptor limit of this process.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Raises the soft limit to the hard limit. Each agent needs a connection, and the default of 1024 exists
/// only for programs that use `select`. Do not call this in a process that starts containers, because they
/// would inherit the limit.
pub(crate) fn raise_limit() {
    let raised = getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard_limit)| setrlimit(Resource::RLIMIT_NOFILE, hard_limit, hard_limit));
    if let Err(error) = raised {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
}
