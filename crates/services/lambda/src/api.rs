//! The operations of the API.

mod alias;
mod invoke;
mod permission;
mod read;
mod settings;
mod tags;
mod write;

use crate::pool::Pool;
use std::sync::Arc;

/// Implements the operations that perform I/O.
#[derive(Clone, Default)]
pub(crate) struct Api {
    pub(crate) pool: Arc<Pool>,
}
