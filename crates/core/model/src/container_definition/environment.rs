use alloc::string::String;

/// A value that is kept in a store of secrets and read when the task starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Name of the variable or of the option of a log driver.
    pub name: String,
    /// ARN of a secret or of a parameter, or the name of a parameter.
    pub value_from: String,
}
