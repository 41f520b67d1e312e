//! The API calls that the suite measures.

use clap::ValueEnum;
/// An ECS operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    DescribeTasks,
    ListTasks,
    /// Sets a 256-byte tag on the cluster, like a write of the suite `writes`.
    TagResource,
    RunTask,
}

impl Operation {
    /// Returns whether the operation changes the state.
    pub(super) const fn is_write(self) -> bool {
        matches!(self, Self::TagResource | Self::RunTask)
    }
}
