use alloc::string::String;

/// A reference to a value in a secret store, resolved when the task starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Name of the environment variable or log driver option.
    pub name: String,
    /// ARN of a secret or of a parameter, or the name of a parameter.
    pub value_from: String,
}
