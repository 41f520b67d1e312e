//! Where a copy comes to be: what people know from docker's `cp`.

use barque_files::Top;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The destination of a copy does not fit its source.
#[derive(Debug, thiserror::Error)]
pub(super) enum DestinationError {
    #[error("cannot overwrite file {0} with a directory")]
    IsFile(PathBuf),
    #[error("{0} is not a directory")]
    NotADirectory(PathBuf),
    #[error("directory {0} does not exist; create it first")]
    NoSuchDirectory(PathBuf),
}

/// What is to be copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Source {
    /// The last name of its path; `None` if what is below it is meant, as with `/.` at its end.
    name: Option<OsString>,
    is_directory: bool,
}

impl Source {
    pub(super) fn new(path: &Path, is_directory: bool) -> Self {
        let bytes = path.as_os_str().as_bytes();
        let means_content = bytes.ends_with(b"/.") || bytes == b".";
        let name = path.file_name().filter(|_| !means_content).map(OsString::from);
        Self { name, is_directory }
    }
}

/// The directory that it comes into, and under which name. `there` is what stands at `to`: whether it is a directory.
pub(super) fn aim(
    source: &Source,
    to: &Path,
    there: Option<bool>,
) -> Result<(PathBuf, Top), DestinationError> {
    let wants_directory = to.as_os_str().as_bytes().ends_with(b"/");
    match there {
        Some(true) => return Ok((to.into(), source.name.clone().map_or(Top::Dropped, Top::Called))),
        Some(false) if source.is_directory => {
            return Err(DestinationError::IsFile(to.into()));
        }
        Some(false) if wants_directory => return Err(DestinationError::NotADirectory(to.into())),
        None if wants_directory && !source.is_directory => {
            return Err(DestinationError::NoSuchDirectory(to.into()));
        }
        Some(false) | None => {}
    }
    let name = to.file_name().ok_or_else(|| DestinationError::NoSuchDirectory(to.into()))?;
    let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty());
    Ok((directory.unwrap_or(Path::new(".")).into(), Top::Called(name.into())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// `there`: `dir`, `file` or `nothing` stands at the destination.
    fn check(source: &str, is_directory: bool, to: &str, expected: Expect) {
        let source = Source::new(Path::new(source), is_directory);
        let outcomes =
            [("dir", Some(true)), ("file", Some(false)), ("nothing", None)].map(|(what, there)| {
                let place = aim(&source, Path::new(to), there).map(|(directory, top)| match top {
                    Top::Called(name) => directory.join(name).display().to_string(),
                    Top::Dropped | Top::Kept => format!("what is below, into {}", directory.display()),
                });
                format!("{what}: {}", place.unwrap_or_else(|error| format!("no, {error}")))
            });
        expected.assert_eq(&outcomes.join("\n"));
    }

    #[test]
    fn a_file() {
        check(
            "a/f",
            false,
            "to",
            expect![[r#"
            dir: to/f
            file: ./to
            nothing: ./to"#]],
        );
        check(
            "a/f",
            false,
            "/x/to/",
            expect![[r#"
            dir: /x/to/f
            file: no, /x/to/ is not a directory
            nothing: no, directory /x/to/ does not exist; create it first"#]],
        );
    }

    #[test]
    fn a_directory() {
        check(
            "a/d",
            true,
            "/x/to",
            expect![[r#"
            dir: /x/to/d
            file: no, cannot overwrite file /x/to with a directory
            nothing: /x/to"#]],
        );
        check(
            "a/d/",
            true,
            "to/",
            expect![[r#"
            dir: to/d
            file: no, cannot overwrite file to/ with a directory
            nothing: ./to"#]],
        );
    }

    #[test]
    fn what_is_in_a_directory() {
        check(
            "a/d/.",
            true,
            "/x/to",
            expect![[r#"
            dir: what is below, into /x/to
            file: no, cannot overwrite file /x/to with a directory
            nothing: /x/to"#]],
        );
        check(
            ".",
            true,
            ".",
            expect![[r#"
            dir: what is below, into .
            file: no, cannot overwrite file . with a directory
            nothing: no, directory . does not exist; create it first"#]],
        );
    }
}
