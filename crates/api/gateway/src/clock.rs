//! The time source for signature and ticket expiry.

use std::sync::Arc;
use std::time::SystemTime;

/// Reads the time of day; replaced in tests.
pub(crate) type Clock = Arc<dyn Fn() -> SystemTime + Send + Sync>;
