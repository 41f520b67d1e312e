//! The errors of control loops.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// The error of a pass, or of an alarm source, load balancer or machine driver. Each implementation has its own error
/// type; the driver reports the error and retries.
pub type ProviderError = Box<dyn std::error::Error + Send + Sync>;

/// A panic that was caught, with its message.
#[derive(Debug, thiserror::Error)]
#[error("it panicked: {0}")]
pub struct Panic(String);

/// Runs the work for one resource. A bug that the resource triggers must not end the master, because the next leader
/// would hit it again.
///
/// # Errors
///
/// Returns an error if `work` panics.
pub fn contain<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str);
        Panic(message.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message").to_owned())
    })
}
