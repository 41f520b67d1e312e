//! Parses container references, which consist of a task and an optional container name.

use crate::argument::ArgumentError;
use std::str::FromStr;

/// `TASK` or `TASK/CONTAINER`. The task may be an ARN, which itself contains slashes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ContainerName {
    pub(crate) task: String,
    /// Empty selects the only container, or the first essential one.
    pub(crate) container: String,
}

/// The prefix of every ARN.
pub(crate) const ARN: &str = "arn:";
/// Number of slashes in a task ARN: one before the cluster and one before the ID.
const ARN_SLASHES: usize = 2;

impl FromStr for ContainerName {
    type Err = ArgumentError;

    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        let slash = text.match_indices('/').nth(if text.starts_with(ARN) { ARN_SLASHES } else { 0 });
        let (task, container) = slash.map_or((text, ""), |(at, _)| (&text[..at], &text[at + 1..]));
        if task.is_empty() || container.contains('/') || text.ends_with('/') {
            return Err(ArgumentError::Container(text.to_owned()));
        }
        Ok(Self { task: task.into(), container: container.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_task_with_optional_container() {
        let arn = "arn:aws:ecs:us-east-1:000000000000:task/default/0123456789abcdef0123456789abcdef";
        let named = format!("{arn}/web");
        for (text, task, container) in
            [("12ab", "12ab", ""), ("12ab/web", "12ab", "web"), (arn, arn, ""), (&named, arn, "web")]
        {
            let expected = ContainerName { task: task.into(), container: container.into() };
            assert_eq!(text.parse(), Ok(expected));
        }
        for invalid in ["", "/web", "12ab/", "12ab/web/more"] {
            assert!(invalid.parse::<ContainerName>().is_err(), "{invalid}");
        }
    }
}
