//! The API calls that the suite measures.

use clap::ValueEnum;
/// An ECS operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Operation {
    DescribeTasks,
    ListTasks,
    RunTask,
}
