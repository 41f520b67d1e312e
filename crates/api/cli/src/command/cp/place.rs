//! The two ends of a copy.

use crate::argument::ArgumentError;
use crate::container::{ARN, ContainerName};
use std::path::PathBuf;
use std::str::FromStr;

/// Colons in an ARN.
const ARN_COLONS: usize = 5;

/// An end of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// On this machine.
    Here(PathBuf),
    /// In a container.
    Inside(Inside),
    /// Standard input or output.
    Stream,
}

/// A path in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Inside {
    pub(super) name: ContainerName,
    /// From its root on.
    pub(super) path: String,
}

impl FromStr for Place {
    type Err = ArgumentError;

    /// As docker's `cp`: what begins with `.` or `/` is here, whatever follows.
    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        if text == "-" {
            return Ok(Self::Stream);
        }
        let colon = text.match_indices(':').nth(if text.starts_with(ARN) { ARN_COLONS } else { 0 });
        match colon {
            Some((at, _)) if !text.starts_with(['.', '/']) => {
                let (name, path) = (text[..at].parse()?, &text[at + 1..]);
                if path.is_empty() {
                    return Err(ArgumentError::MissingPath(text.to_owned()));
                }
                Ok(Self::Inside(Inside { name, path: path.into() }))
            }
            _ => Ok(Self::Here(text.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_tells_containers_from_paths() {
        let inside = |task: &str, container: &str, path: &str| {
            let name = ContainerName { task: task.into(), container: container.into() };
            Place::Inside(Inside { name, path: path.into() })
        };
        let arn = "arn:aws:ecs:us-east-1:000000000000:task/default/12ab";
        for (text, expected) in [
            ("-", Place::Stream),
            ("file", Place::Here("file".into())),
            ("./a:b", Place::Here("./a:b".into())),
            ("/a:/b", Place::Here("/a:/b".into())),
            ("12ab:/etc", inside("12ab", "", "/etc")),
            ("12ab/web:/etc:1/", inside("12ab", "web", "/etc:1/")),
            (&format!("{arn}:/etc"), inside(arn, "", "/etc")),
            (&format!("{arn}/web:/etc"), inside(arn, "web", "/etc")),
        ] {
            assert_eq!(text.parse(), Ok(expected), "{text}");
        }
        assert!("12ab:".parse::<Place>().is_err());
    }
}
