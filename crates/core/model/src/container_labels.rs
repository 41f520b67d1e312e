//! Docker labels that carry the settings of Docker and Docker Compose that a task definition cannot express.
//!
//! Each label affects only its own task or service, so none needs a permission. An invalid value has no effect.

use crate::container_definition::ContainerDefinition;
use crate::task_definition::TaskDefinitionSpec;
use alloc::string::String;
use core::fmt;

/// The container's host name, in any network mode.
pub const HOSTNAME_LABEL: &str = "barque.hostname";
/// The maximum number of the container's processes and threads. It cannot raise the agent's limit.
pub const PIDS_LIMIT_LABEL: &str = "barque.pids-limit";
/// A [`Restart`] policy, which takes precedence over the container's `restartPolicy`.
pub const RESTART_LABEL: &str = "barque.restart";
/// If `true`, a service does not replace a task whose health checks fail, unless its circuit breaker is watching.
pub const KEEP_UNHEALTHY_LABEL: &str = "barque.keep-unhealthy";
/// If `true`, a service can have [`TARGET_GROUPS_MAX`] target groups instead of the five of ECS.
pub const MANY_PORTS_LABEL: &str = "barque.many-ports";
/// The secret files that are copied into a shared volume instead of being mounted, and their directories. The value
/// is the JSON object `{MOUNT_PATH: {RELATIVE_PATH: [UID, GID, MODE]}}`, in which the empty path is the volume's root.
pub const COPIES_LABEL: &str = "barque.copies";
/// If `true`, an `interactive` container starts only once a client has attached to it, and ends with that session.
pub const ATTACH_LABEL: &str = "barque.attach";

/// The limit under [`MANY_PORTS_LABEL`], which is the number of listeners that a load balancer can have.
pub const TARGET_GROUPS_MAX: usize = 50;
/// Linux's `HOST_NAME_MAX`.
const HOSTNAME_LENGTH_MAX: usize = 64;

/// A restart policy of Docker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// The container runs once.
    No,
    /// The container is restarted after a non-zero exit code, at most this many times if there is a limit.
    OnFailure(Option<u32>),
    /// The container is restarted after every exit.
    Always,
}

impl Restart {
    /// Parses `no`, `on-failure`, `on-failure:N`, `always` or `unless-stopped`. The last two are alike, because only a
    /// request starts a service that was stopped.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "no" => Some(Self::No),
            "always" | "unless-stopped" => Some(Self::Always),
            "on-failure" => Some(Self::OnFailure(None)),
            _ => {
                let limit: u32 = text.strip_prefix("on-failure:")?.parse().ok()?;
                Some(Self::OnFailure((limit > 0).then_some(limit)))
            }
        }
    }

    /// Returns the policy of a container's [`RESTART_LABEL`].
    #[must_use]
    pub fn of(container: &ContainerDefinition) -> Option<Self> {
        Self::parse(container.docker_labels.get(RESTART_LABEL)?)
    }

    /// Returns whether a container runs again after it was restarted `restart_count` times and has exited.
    #[must_use]
    pub fn repeats(self, exit_code: i32, restart_count: u32) -> bool {
        match self {
            Self::No => false,
            Self::OnFailure(limit) => exit_code != 0 && limit.is_none_or(|limit| restart_count < limit),
            Self::Always => true,
        }
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::No => formatter.write_str("no"),
            Self::OnFailure(None) => formatter.write_str("on-failure"),
            Self::OnFailure(Some(limit)) => write!(formatter, "on-failure:{limit}"),
            Self::Always => formatter.write_str("always"),
        }
    }
}

/// Returns whether a container of the definition has `label` with the value `true`.
#[must_use]
pub fn is_set(spec: &TaskDefinitionSpec, label: &str) -> bool {
    spec.containers.iter().any(|container| container.docker_labels.get(label).is_some_and(|it| it == "true"))
}

/// Returns whether `name` can be a host name, and an entry of `/etc/hosts`.
#[must_use]
pub fn is_hostname(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=HOSTNAME_LENGTH_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

/// Returns the value of a container's [`HOSTNAME_LABEL`].
#[must_use]
pub fn hostname(container: &ContainerDefinition) -> Option<&str> {
    container.docker_labels.get(HOSTNAME_LABEL).map(String::as_str).filter(|name| is_hostname(name))
}

/// Returns the value of a container's [`PIDS_LIMIT_LABEL`], which is positive.
#[must_use]
pub fn pids_limit(container: &ContainerDefinition) -> Option<u32> {
    container.docker_labels.get(PIDS_LIMIT_LABEL)?.parse().ok().filter(|limit| *limit > 0)
}

/// Returns whether a container waits for a client, as [`ATTACH_LABEL`] describes.
#[must_use]
pub fn awaits_client(container: &ContainerDefinition) -> bool {
    container.interactive == Some(true)
        && container.docker_labels.get(ATTACH_LABEL).is_some_and(|it| it == "true")
}
