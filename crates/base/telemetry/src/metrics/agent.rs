//! The metrics that the components of an agent record.

use super::catalog::{Catalog, Labeled, slow_histogram};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;

/// The metrics of an agent. The help texts in [`AgentMetrics::register`] describe them.
#[derive(Debug)]
pub struct AgentMetrics {
    /// Whether the agent has a session.
    pub connected: Gauge,
    /// Sessions that were established.
    pub sessions_opened: Counter,
    /// Failed attempts to establish a session.
    pub connection_failures: Counter,
    /// Tasks by status.
    pub tasks: Labeled<Gauge, 1>,
    /// Stopped tasks by stop code.
    pub tasks_stopped: Labeled<Counter, 1>,
    /// Time from a task's assignment until it is RUNNING.
    pub task_start_duration: Histogram,
    /// Duration of runtime operations, by operation.
    pub operation_duration: Labeled<Histogram, 1>,
    /// Failed runtime operations, by operation.
    pub operation_failures: Labeled<Counter, 1>,
}

impl AgentMetrics {
    /// Adds the metrics to a catalog.
    pub fn register(catalog: &mut Catalog) -> Self {
        let metrics = Self {
            connected: catalog.add(
                "barque_agent_connected",
                "1 if the agent has a session with a master, otherwise 0",
                Gauge::default(),
            ),
            sessions_opened: catalog.add(
                "barque_agent_sessions_opened",
                "Sessions that the agent has established",
                Counter::default(),
            ),
            connection_failures: catalog.add(
                "barque_agent_connection_failures",
                "Failed attempts to establish a session",
                Counter::default(),
            ),
            tasks: catalog.add_labeled(
                "barque_agent_tasks",
                "Tasks on this instance by last status, including STOPPED tasks that are not cleaned up yet",
                ["status"],
                Gauge::default,
            ),
            tasks_stopped: catalog.add_labeled(
                "barque_agent_tasks_stopped",
                "Tasks that have stopped. `stop_code` is ECS's stop code, or `Requested` if the masters requested the stop",
                ["stop_code"],
                Counter::default,
            ),
            task_start_duration: catalog.add(
                "barque_agent_task_start_duration_seconds",
                "Time from the arrival of a task's assignment until the task is RUNNING",
                slow_histogram(),
            ),
            operation_duration: catalog.add_labeled(
                "barque_agent_runtime_operation_duration_seconds",
                "Duration of container runtime operations, such as `pull_image` and `start_container`",
                ["operation"],
                slow_histogram,
            ),
            operation_failures: catalog.add_labeled(
                "barque_agent_runtime_operation_failures",
                "Container runtime operations that failed or timed out",
                ["operation"],
                Counter::default,
            ),
        };
        // `rate` does not see the first increment of a new series.
        for status in ["PENDING", "RUNNING", "STOPPED"] {
            metrics.tasks.with([status]);
        }
        for code in ["Requested", "TaskFailedToStart", "EssentialContainerExited"] {
            metrics.tasks_stopped.with([code]);
        }
        for operation in ["create_sandbox", "pull_image", "create_container", "start_container"] {
            metrics.operation_failures.with([operation]);
        }
        metrics
    }
}
