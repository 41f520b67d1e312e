//! What most commands take besides.

use crate::connection::Target;
use crate::output::Output;
use clap::Args;

/// Where, and how to print.
#[derive(Debug, Args)]
pub struct Scope {
    #[command(flatten)]
    pub(super) target: Target,
    #[command(flatten)]
    pub(super) output: Output,
}
