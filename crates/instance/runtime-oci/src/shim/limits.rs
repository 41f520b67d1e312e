//! Limits of processes (`ulimits`).

use barque_host::privileges;
use barque_runtime::Ulimit;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use serde_json::{Value, json};

use super::error::{ShimError, failed};

/// What can be limited, by the names of the shell.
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

/// Limits as libcontainer is told them.
///
/// # Errors
/// In words: the kernel would refuse one, for only who has `SYS_RESOURCE` may raise what holds for himself.
pub(super) fn of(ulimits: &[Ulimit], is_root: bool) -> Result<Vec<Value>, ShimError> {
    let may_raise = is_root && privileges::has_system_resource();
    let limit = |ulimit: &Ulimit| {
        let known = RESOURCES.iter().find(|(name, _)| *name == ulimit.name);
        let (name, resource) = known.ok_or_else(|| ShimError::UnknownUlimit(ulimit.name.clone()))?;
        let hard = ulimit.hard.unwrap_or(RLIM_INFINITY);
        let (_, ours) = getrlimit(*resource).map_err(failed(format!("read the ulimit {name}")))?;
        if hard > ours && !may_raise {
            return Err(ShimError::UlimitTooHigh { name, requested: hard, allowed: ours });
        }
        let soft = ulimit.soft.unwrap_or(RLIM_INFINITY).min(hard);
        Ok(json!({ "type": format!("RLIMIT_{}", name.to_ascii_uppercase()), "soft": soft, "hard": hard }))
    };
    ulimits.iter().map(limit).collect()
}
