//! What happens to a service's tasks while their agent is disconnected.
//!
//! ECS leaves them alone until the instance is deregistered. Here a service chooses a policy with the tag
//! `barque:on-disconnect`, which any ECS client can set.

use crate::tag::Tag;

/// Key of the tag.
pub const ON_DISCONNECT_TAG: &str = "barque:on-disconnect";

/// Minimum time without contact after which an agent may stop tasks, in seconds. The masters consider an
/// agent lost after eight seconds, and a leader change must never stop a container.
pub const FENCE_AFTER_S_MIN: u32 = 10;

/// Default timeout of `fence`, in seconds.
const FENCE_AFTER_S_DEFAULT: u32 = 30;

/// A service's disconnect policy. The containers of a disconnected agent may still be running behind a
/// partition, or may have been lost with their host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnDisconnect {
    /// `keep`: the tasks count as running while the instance is registered, as in ECS.
    Keep,
    /// `replace` or `replace:SECONDS`: the tasks are replaced after the delay. If the agent reconnects, both
    /// sets run until the service stops the surplus. The default policy is `replace:0`.
    Replace {
        /// Seconds since the agent was marked disconnected.
        after_s: u32,
    },
    /// `fence` or `fence:SECONDS`: the agent stops the tasks after this long without contact with a master,
    /// and only then are they replaced. For workloads that must never run twice. Applies to tasks started
    /// after the tag was set.
    Fence {
        /// Seconds since the last contact with a master.
        after_s: u32,
    },
}

impl Default for OnDisconnect {
    fn default() -> Self {
        Self::Replace { after_s: 0 }
    }
}

impl OnDisconnect {
    /// Parses the value of the tag.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (mode, seconds) = match text.split_once(':') {
            Some((mode, seconds)) => (mode, Some(seconds.parse::<u32>().ok()?)),
            None => (text, None),
        };
        match (mode, seconds) {
            ("keep", None) => Some(Self::Keep),
            ("replace", after_s) => Some(Self::Replace { after_s: after_s.unwrap_or_default() }),
            ("fence", after_s) => {
                let after_s = after_s.unwrap_or(FENCE_AFTER_S_DEFAULT);
                (after_s >= FENCE_AFTER_S_MIN).then_some(Self::Fence { after_s })
            }
            _ => None,
        }
    }

    /// Returns the policy specified by `tags`, or the default.
    #[must_use]
    pub fn from_tags(tags: &[Tag]) -> Self {
        let tag = tags.iter().find(|tag| tag.key == ON_DISCONNECT_TAG);
        tag.and_then(|tag| Self::parse(&tag.value)).unwrap_or_default()
    }

    /// Returns the fencing timeout, in seconds, for a task that starts now.
    #[must_use]
    pub const fn fence_after_s(self) -> Option<u32> {
        match self {
            Self::Fence { after_s } => Some(after_s),
            Self::Keep | Self::Replace { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_values_and_rejects_others() {
        assert_eq!(OnDisconnect::parse("keep"), Some(OnDisconnect::Keep));
        assert_eq!(OnDisconnect::parse("replace"), Some(OnDisconnect::default()));
        assert_eq!(OnDisconnect::parse("replace:300"), Some(OnDisconnect::Replace { after_s: 300 }));
        assert_eq!(OnDisconnect::parse("fence"), Some(OnDisconnect::Fence { after_s: 30 }));
        for invalid in ["", "keep:1", "fence:9", "fence:", "replace:-1", "stop"] {
            assert_eq!(OnDisconnect::parse(invalid), None, "{invalid}");
        }
    }
}
