//! A repository file as the rules read it.

/// A file in the repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceFile {
    /// Path relative to the workspace root, with `/` separators.
    pub path: String,
    /// File contents.
    pub text: String,
}

impl SourceFile {
    /// Creates a file from its path and contents.
    #[must_use]
    pub fn new(path: &str, text: &str) -> Self {
        Self { path: path.into(), text: text.into() }
    }

    /// Returns whether this is a Rust source file.
    #[must_use]
    pub fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns whether the file has a generated-file marker in its first ten lines.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        self.text.lines().take(10).any(|line| line.contains("@generated"))
    }

    /// Returns the names of the functions that have a test attribute, except those that a macro names.
    pub fn test_functions(&self) -> impl Iterator<Item = &str> {
        let mut lines = self.text.lines().map(str::trim_start);
        let names = std::iter::from_fn(move || {
            lines.find(|line| *line == "#[test]" || line.starts_with("#[tokio::test"))?;
            lines.find_map(|line| line.split_once("fn ")?.1.split('(').next())
        });
        names.filter(|name| !name.starts_with('$'))
    }

    /// Returns the lines with their 1-based numbers.
    pub fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        (1..).zip(self.text.lines())
    }
}
