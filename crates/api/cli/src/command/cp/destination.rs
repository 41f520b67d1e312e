//! Resolves the destination of a copy, following the rules of `docker cp`.

use barque_files::TopLevel;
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

/// The source of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Source {
    /// The final path component, or `None` to copy the directory's contents, as for a path that ends in `/.`.
    name: Option<OsString>,
    is_directory: bool,
}

impl Source {
    pub(super) fn new(path: &Path, is_directory: bool) -> Self {
        let bytes = path.as_os_str().as_bytes();
        let copies_contents = bytes.ends_with(b"/.") || bytes == b".";
        let name = path.file_name().filter(|_| !copies_contents).map(OsString::from);
        Self { name, is_directory }
    }
}

/// Returns the directory to copy into and the name to use there. `existing_is_dir` is whether `to` is a
/// directory, or `None` if it does not exist.
pub(super) fn resolve_destination(
    source: &Source,
    to: &Path,
    existing_is_dir: Option<bool>,
) -> Result<(PathBuf, TopLevel), DestinationError> {
    let has_trailing_slash = to.as_os_str().as_bytes().ends_with(b"/");
    match existing_is_dir {
        Some(true) => {
            return Ok((to.into(), source.name.clone().map_or(TopLevel::Dropped, TopLevel::Renamed)));
        }
        Some(false) if source.is_directory => {
            return Err(DestinationError::IsFile(to.into()));
        }
        Some(false) if has_trailing_slash => return Err(DestinationError::NotADirectory(to.into())),
        None if has_trailing_slash && !source.is_directory => {
            return Err(DestinationError::NoSuchDirectory(to.into()));
        }
        Some(false) | None => {}
    }
    let name = to.file_name().ok_or_else(|| DestinationError::NoSuchDirectory(to.into()))?;
    let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty());
    Ok((directory.unwrap_or(Path::new(".")).into(), TopLevel::Renamed(name.into())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// Checks the result for a destination that is a directory, is a file, or does not exist.
    fn check(source: &str, is_directory: bool, to: &str, expected: Expect) {
        let source = Source::new(Path::new(source), is_directory);
        let outcomes = [("dir", Some(true)), ("file", Some(false)), ("nothing", None)].map(
            |(label, existing_is_dir)| {
                let destination =
                    resolve_destination(&source, Path::new(to), existing_is_dir).map(|(directory, top)| {
                        match top {
                            TopLevel::Renamed(name) => directory.join(name).display().to_string(),
                            TopLevel::Dropped | TopLevel::Kept => {
                                format!("contents into {}", directory.display())
                            }
                        }
                    });
                format!("{label}: {}", destination.unwrap_or_else(|error| format!("error: {error}")))
            },
        );
        expected.assert_eq(&outcomes.join("\n"));
    }

    #[test]
    fn resolves_file_destination() {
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
                file: error: /x/to/ is not a directory
                nothing: error: directory /x/to/ does not exist; create it first"#]],
        );
    }

    #[test]
    fn resolves_directory_destination() {
        check(
            "a/d",
            true,
            "/x/to",
            expect![[r#"
                dir: /x/to/d
                file: error: cannot overwrite file /x/to with a directory
                nothing: /x/to"#]],
        );
        check(
            "a/d/",
            true,
            "to/",
            expect![[r#"
                dir: to/d
                file: error: cannot overwrite file to/ with a directory
                nothing: ./to"#]],
        );
    }

    #[test]
    fn resolves_directory_contents_destination() {
        check(
            "a/d/.",
            true,
            "/x/to",
            expect![[r#"
                dir: contents into /x/to
                file: error: cannot overwrite file /x/to with a directory
                nothing: /x/to"#]],
        );
        check(
            ".",
            true,
            ".",
            expect![[r#"
                dir: contents into .
                file: error: cannot overwrite file . with a directory
                nothing: error: directory . does not exist; create it first"#]],
        );
    }
}
