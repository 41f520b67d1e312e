//! The API calls that the suite measures.

use clap::ValueEnum;
/// A call of ECS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    DescribeTasks,
    ListTasks,
    RunTask,
}
