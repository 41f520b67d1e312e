//! The error type of the controller's extension traits.

/// The error of an alarm source, load balancer or machine driver. Each implementation has its own error type;
/// the controller logs the error and retries.
pub type ProviderError = Box<dyn std::error::Error + Send + Sync>;
