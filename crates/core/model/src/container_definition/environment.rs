use alloc::string::String;

/// A reference to a value in a secret store, resolved when the task starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Name of the environment variable or log driver option, or the absolute path of a file.
    pub name: String,
    /// ARN of a secret or of a parameter, or the name of a parameter.
    pub value_from: String,
}

impl Secret {
    /// Returns whether a container receives this entry of its `secrets` as a read-only file in memory instead of
    /// an environment variable.
    #[must_use]
    pub fn is_file(&self) -> bool {
        self.name.starts_with('/')
    }
}
