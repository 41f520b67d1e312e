//! The time source for signature and ticket expiry.

use std::sync::Arc;
use std::time::SystemTime;

/// Returns the wall-clock time. Replaced in tests.
pub type Clock = Arc<dyn Fn() -> SystemTime + Send + Sync>;
