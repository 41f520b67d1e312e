//! Process resource limits (`ulimits`).

use barque_host::privileges;
use barque_runtime::Ulimit;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use serde_json::{Value, json};

use super::error::{ShimError, failed};

/// The supported resources, by their `ulimit` names.
const RESOURCES: [(&str, Resource); 15] = [
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("nproc", Resource::RLIMIT_NPROC),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("rttime", Resource::RLIMIT_RTTIME),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// Converts limits to OCI `rlimits` entries.
///
/// # Errors
///
/// Returns an error if a limit is unknown, or if it exceeds the agent's hard limit and the agent lacks
/// `SYS_RESOURCE`.
pub(super) fn rlimits(ulimits: &[Ulimit], is_root: bool) -> Result<Vec<Value>, ShimError> {
    let may_raise = is_root && privileges::has_sys_resource();
    let limit = |ulimit: &Ulimit| {
        let entry = RESOURCES.iter().find(|(name, _)| *name == ulimit.name);
        let (name, resource) = entry.ok_or_else(|| ShimError::UnknownUlimit(ulimit.name.clone()))?;
        let hard = ulimit.hard.unwrap_or(RLIM_INFINITY);
        let (_, agent_hard) = getrlimit(*resource).map_err(failed(format!("read the ulimit {name}")))?;
        if hard > agent_hard && !may_raise {
            return Err(ShimError::UlimitTooHigh { name, requested: hard, allowed: agent_hard });
        }
        let soft = ulimit.soft.unwrap_or(RLIM_INFINITY).min(hard);
        Ok(json!({ "type": format!("RLIMIT_{}", name.to_ascii_uppercase()), "soft": soft, "hard": hard }))
    };
    ulimits.iter().map(limit).collect()
}
