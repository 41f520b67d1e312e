//! Options shared by most commands.

use crate::connection::Target;
use crate::output::Output;
use clap::Args;

/// Connection and output options.
#[derive(Debug, Args)]
pub struct CommonArgs {
    #[command(flatten)]
    pub(super) target: Target,
    #[command(flatten)]
    pub(super) output: Output,
}
