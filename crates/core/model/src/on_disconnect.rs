//! What becomes of the tasks of a service while the agent of their machine is silent.
//!
//! ECS leaves them alone until somebody deregisters the instance. Here a service may choose, and says so by a tag, which
//! every client of ECS can set: `barque:on-disconnect`.

use crate::tag::Tag;

/// Key of the tag.
pub const ON_DISCONNECT_TAG: &str = "barque:on-disconnect";

/// Shortest silence after which an agent may stop tasks, in seconds. The masters call an agent lost after eight; a change of
/// leader must never stop a container.
pub const FENCE_AFTER_S_MIN: u32 = 10;

/// What `fence` means without a number.
const FENCE_AFTER_S: u32 = 30;

/// What a service wants. Silence says nothing about containers: they may run on, cut off, or be gone with their machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnDisconnect {
    /// `keep`: they count as running, for as long as the instance is registered. As in ECS.
    Keep,
    /// `replace` or `replace:SECONDS`: after so long others take their place. Should the agent come back, all run, and the
    /// service keeps those that suit it best. With 0 seconds, the default.
    Replace {
        /// Seconds from when the agent was found silent.
        after_s: u32,
    },
    /// `fence` or `fence:SECONDS`: an agent that has heard no master for so long stops them, and only then others take their
    /// place. For what must never run twice. Holds for tasks that start after it was set.
    Fence {
        /// Seconds from the last sign of a master.
        after_s: u32,
    },
}

impl Default for OnDisconnect {
    fn default() -> Self {
        Self::Replace { after_s: 0 }
    }
}

impl OnDisconnect {
    /// Reads the value of the tag.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (word, seconds) = match text.split_once(':') {
            Some((word, seconds)) => (word, Some(seconds.parse::<u32>().ok()?)),
            None => (text, None),
        };
        match (word, seconds) {
            ("keep", None) => Some(Self::Keep),
            ("replace", after_s) => Some(Self::Replace { after_s: after_s.unwrap_or_default() }),
            ("fence", after_s) => {
                let after_s = after_s.unwrap_or(FENCE_AFTER_S);
                (after_s >= FENCE_AFTER_S_MIN).then_some(Self::Fence { after_s })
            }
            _ => None,
        }
    }

    /// What these tags say; the default if they say nothing.
    #[must_use]
    pub fn of(tags: &[Tag]) -> Self {
        let tag = tags.iter().find(|tag| tag.key == ON_DISCONNECT_TAG);
        tag.and_then(|tag| Self::parse(&tag.value)).unwrap_or_default()
    }

    /// After how many seconds of silence an agent stops a task that starts now.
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
    fn a_tag_says_it_and_nonsense_does_not() {
        assert_eq!(OnDisconnect::parse("keep"), Some(OnDisconnect::Keep));
        assert_eq!(OnDisconnect::parse("replace"), Some(OnDisconnect::default()));
        assert_eq!(OnDisconnect::parse("replace:300"), Some(OnDisconnect::Replace { after_s: 300 }));
        assert_eq!(OnDisconnect::parse("fence"), Some(OnDisconnect::Fence { after_s: 30 }));
        for nonsense in ["", "keep:1", "fence:9", "fence:", "replace:-1", "stop"] {
            assert_eq!(OnDisconnect::parse(nonsense), None, "{nonsense}");
        }
    }
}
