//! The output of planning: commands, a wake-up time and a report.

use crate::traffic::TrafficShift;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::limits::{REASON_LENGTH_MAX, SERVICE_EVENTS_MAX};
use barque_model::{LifecycleStage, TaskId, Timestamp};
use barque_placement::PlacementFailure;
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep, RecordServiceEvents};
use core::fmt;

/// The actions to take now, and when to plan again.
///
/// Commands are proposed in order. After a rejection, or a rejected task in the output of `StartTasks`, the
/// remaining commands are dropped and a new plan is computed, because later commands refer to earlier ones
/// ("has started 3 tasks").
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Plan {
    /// The commands to propose.
    pub commands: Vec<Command>,
    /// The traffic shift to perform after the commands are applied.
    pub traffic: Option<TrafficShift>,
    /// When to plan again if no event arrives first; `None` if only events matter.
    pub wake_at: Option<Timestamp>,
    /// What the plan does and what it waits for.
    pub report: Report,
}

impl Plan {
    /// Returns whether the plan has no actions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty() && self.traffic.is_none()
    }

    /// Adds notes for the given deployment steps.
    pub(crate) fn note_steps(&mut self, steps: &[AdvanceDeployment]) {
        for command in steps {
            match &command.step {
                DeploymentStep::Fail { .. } | DeploymentStep::Alarm { .. } => self.note(Note::Failed),
                DeploymentStep::Proceed { from, .. } => self.note(Note::Proceeding(*from)),
                DeploymentStep::Complete
                | DeploymentStep::Retire
                | DeploymentStep::Unplaced { .. }
                | DeploymentStep::Recover { .. }
                | DeploymentStep::Bake
                | DeploymentStep::ShiftTraffic { .. }
                | DeploymentStep::Resume { .. }
                | DeploymentStep::Resize { .. } => {}
            }
        }
    }

    /// Schedules a wake-up at `deadline`, unless an earlier one is already scheduled.
    pub(crate) fn wake_by(&mut self, deadline: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(deadline, |earlier| earlier.min(deadline)));
    }

    /// Appends the plan for another part of the service.
    pub(crate) fn append(&mut self, part: Self) {
        let Self { commands, traffic: _, wake_at, report } = part;
        self.commands.extend(commands);
        self.report.notes.extend(report.notes);
        if let Some(deadline) = wake_at {
            self.wake_by(deadline);
        }
    }

    /// Returns the tasks that the commands so far stop.
    pub(crate) fn stopped_tasks(&self) -> BTreeSet<TaskId> {
        let mut tasks = BTreeSet::new();
        for command in &self.commands {
            if let Command::StopTasks(stop) = command {
                tasks.extend(stop.tasks.iter().copied());
            }
        }
        tasks
    }

    /// Records messages as service events. They are truncated to the limits of the state, which bounds the
    /// command size.
    pub(crate) fn record(&mut self, key: &ServiceKey, mut messages: Vec<String>) {
        messages.drain(..messages.len().saturating_sub(SERVICE_EVENTS_MAX));
        for message in &mut messages {
            message.truncate(message.floor_char_boundary(REASON_LENGTH_MAX));
        }
        if !messages.is_empty() {
            let key = key.clone();
            self.commands.push(Command::RecordServiceEvents(RecordServiceEvents { key, messages }));
        }
    }

    pub(crate) fn note(&mut self, note: Note) {
        self.report.notes.push(note);
    }
}

/// A summary of what a plan does and waits for, used in logs, tests and diagnostics.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// The notes, in plan order.
    pub notes: Vec<Note>,
}

impl Report {
    /// Returns whether an operator should be alerted immediately.
    #[must_use]
    pub fn has_alarm(&self) -> bool {
        self.notes.iter().any(|note| matches!(note, Note::LossHeld { .. }))
    }
}

/// One action or wait condition of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// This many tasks are started.
    Starting(u32),
    /// This many tasks are stopped.
    Stopping(u32),
    /// Required tasks fit on no instance.
    Unplaced(PlacementFailure),
    /// Required tasks are delayed because earlier ones failed to start.
    Throttled {
        /// When the next task may start.
        until: Timestamp,
    },
    /// Tasks are required, but the deployment configuration allows neither a start nor a stop.
    Blocked,
    /// The tasks are unevenly distributed, but none can move.
    Unbalanced,
    /// Tasks are lost, and the service is waiting before it replaces them.
    Waiting {
        /// Number of lost tasks.
        tasks: u32,
        /// When the wait ends.
        until: Timestamp,
    },
    /// Lost tasks are not replaced because too many instances disconnected at once. This is an alarm.
    LossHeld {
        /// Number of instances that disconnected together.
        lost: u32,
        /// Number of instances in the cluster.
        instances: u32,
        /// Number of tasks that are not replaced.
        tasks: u32,
    },
    /// No task can start because the task definition is missing or a constraint cannot be parsed.
    Unreadable,
    /// The active deployment failed.
    Failed,
    /// The active deployment leaves this stage.
    Proceeding(LifecycleStage),
    /// The active deployment is paused in this stage until a user continues it.
    Paused(LifecycleStage),
    /// A deployment was removed from the service.
    Retired,
    /// The primary deployment reached its steady state.
    Completed,
    /// The service became INACTIVE.
    Closed,
    /// This many stopped tasks are purged from the state.
    Purging(u32),
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, note) in self.notes.iter().enumerate() {
            if position > 0 {
                f.write_str("; ")?;
            }
            note.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starting(count) => write!(f, "starts {count}"),
            Self::Stopping(count) => write!(f, "stops {count}"),
            Self::Unplaced(failure) => write!(f, "failed to place {}: {failure}", failure.count),
            Self::Throttled { until } => write!(f, "tasks are failing to start, next attempt at {until}"),
            Self::Blocked => f.write_str("blocked by the deployment configuration"),
            Self::Unbalanced => f.write_str("unbalanced"),
            Self::Waiting { tasks, until } => write!(f, "waiting for {tasks} lost tasks until {until}"),
            Self::LossHeld { lost, instances, tasks } => {
                write!(
                    f,
                    "ALARM: {lost} of {instances} instances disconnected, {tasks} tasks are not replaced"
                )
            }
            Self::Unreadable => f.write_str("the task definition cannot be used"),
            Self::Failed => f.write_str("deployment failed"),
            Self::Proceeding(stage) => write!(f, "{stage} finished"),
            Self::Paused(stage) => write!(f, "paused at {stage}"),
            Self::Retired => f.write_str("deployment retired"),
            Self::Completed => f.write_str("deployment completed"),
            Self::Closed => f.write_str("service closed"),
            Self::Purging(count) => write!(f, "purges {count}"),
        }
    }
}
