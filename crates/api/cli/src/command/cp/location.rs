//! Parses the source and destination of a copy.

use crate::argument::ArgumentError;
use crate::container::{ARN, ContainerName};
use std::path::PathBuf;
use std::str::FromStr;

/// Number of colons in an ARN.
const ARN_COLONS: usize = 5;

/// The source or destination of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Location {
    /// A local path.
    Local(PathBuf),
    /// A path in a container.
    Container(ContainerPath),
    /// Standard input or output.
    Stream,
}

/// A path in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ContainerPath {
    pub(super) name: ContainerName,
    /// The path from the container's root.
    pub(super) path: String,
}

impl FromStr for Location {
    type Err = ArgumentError;

    /// As in `docker cp`, an argument that starts with `.` or `/` is always a local path.
    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        if text == "-" {
            return Ok(Self::Stream);
        }
        let colon = text.match_indices(':').nth(if text.starts_with(ARN) { ARN_COLONS } else { 0 });
        match colon {
            Some((at, _)) if !text.starts_with(['.', '/']) => {
                let name = text[..at].parse()?;
                let path = &text[at + 1..];
                if path.is_empty() {
                    return Err(ArgumentError::MissingPath(text.to_owned()));
                }
                Ok(Self::Container(ContainerPath { name, path: path.into() }))
            }
            _ => Ok(Self::Local(text.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_local_and_container_paths() {
        let in_container = |task: &str, container: &str, path: &str| {
            let name = ContainerName { task: task.into(), container: container.into() };
            Location::Container(ContainerPath { name, path: path.into() })
        };
        let arn = "arn:aws:ecs:us-east-1:000000000000:task/default/12ab";
        for (text, expected) in [
            ("-", Location::Stream),
            ("file", Location::Local("file".into())),
            ("./a:b", Location::Local("./a:b".into())),
            ("/a:/b", Location::Local("/a:/b".into())),
            ("12ab:/etc", in_container("12ab", "", "/etc")),
            ("12ab/web:/etc:1/", in_container("12ab", "web", "/etc:1/")),
            (&format!("{arn}:/etc"), in_container(arn, "", "/etc")),
            (&format!("{arn}/web:/etc"), in_container(arn, "web", "/etc")),
        ] {
            assert_eq!(text.parse(), Ok(expected), "{text}");
        }
        assert!("12ab:".parse::<Location>().is_err());
    }
}
