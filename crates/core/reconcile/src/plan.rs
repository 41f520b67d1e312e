//! What a plan is.

use crate::traffic::TrafficShift;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::limits::{REASON_LENGTH_MAX, SERVICE_EVENTS_MAX};
use barque_model::{LifecycleStage, TaskId, Timestamp};
use barque_placement::Refusal;
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep, RecordServiceEvents};
use core::fmt;

/// What to do now, and when to look again.
///
/// Commands are proposed in their order. After a rejection, or a refused task in the output of `StartTasks`, the rest
/// is dropped and a new plan made: later commands speak of earlier ones ("has started 3 tasks").
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Plan {
    /// What to propose.
    pub commands: Vec<Command>,
    /// What to do about traffic once they are applied.
    pub traffic: Option<TrafficShift>,
    /// When something is due though no event comes; `None` if only events matter.
    pub wake_at: Option<Timestamp>,
    /// What was done and what is waited for.
    pub report: Report,
}

impl Plan {
    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty() && self.traffic.is_none()
    }

    /// Says what steps a deployment takes.
    pub(crate) fn notes_of(&mut self, steps: &[AdvanceDeployment]) {
        for command in steps {
            match &command.step {
                DeploymentStep::Fail { .. } | DeploymentStep::Alarm { .. } => self.note(Note::Failed),
                DeploymentStep::Proceed { from, .. } => self.note(Note::Proceeding(*from)),
                DeploymentStep::Complete
                | DeploymentStep::Retire
                | DeploymentStep::Delay { .. }
                | DeploymentStep::Unplaced { .. }
                | DeploymentStep::Recover { .. }
                | DeploymentStep::Bake
                | DeploymentStep::Direct { .. }
                | DeploymentStep::Resume { .. }
                | DeploymentStep::Resize { .. } => {}
            }
        }
    }

    /// Looks again at `at`, or earlier if that is planned already.
    pub(crate) fn wake_by(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// Adds what was planned for another part of the service.
    pub(crate) fn append(&mut self, part: Self) {
        let Self { commands, traffic: _, wake_at, report } = part;
        self.commands.extend(commands);
        self.report.notes.extend(report.notes);
        if let Some(at) = wake_at {
            self.wake_by(at);
        }
    }

    /// Tasks that the commands so far tell to stop.
    pub(crate) fn tasks_told_to_stop(&self) -> BTreeSet<TaskId> {
        let mut tasks = BTreeSet::new();
        for command in &self.commands {
            if let Command::StopTasks(stop) = command {
                tasks.extend(stop.tasks.iter().copied());
            }
        }
        tasks
    }

    /// Adds messages to the events of a service. They are cut to what the state keeps, which bounds the command.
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

/// What a plan did and what it waits for: for logs, tests and people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// In the order of the plan.
    pub notes: Vec<Note>,
}

impl Report {
    /// Whether somebody should be told at once.
    #[must_use]
    pub fn has_alarm(&self) -> bool {
        self.notes.iter().any(|note| matches!(note, Note::LossHeld { .. }))
    }
}

/// One thing that a plan did or waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// Tasks are started.
    Starting(u32),
    /// Tasks are stopped.
    Stopping(u32),
    /// Tasks are wanted but fit nowhere.
    Unplaced(Refusal),
    /// Tasks are wanted, but those before failed to start.
    Throttled {
        /// When the next may start.
        until: Timestamp,
    },
    /// Tasks are wanted, but neither may one start nor one stop under the deployment configuration.
    Blocked,
    /// The tasks stand unevenly, but none can move.
    Uneven,
    /// Tasks are lost, and the service waits before it replaces them.
    Waiting {
        /// How many.
        tasks: u32,
        /// Until then.
        until: Timestamp,
    },
    /// Tasks are lost, but so many instances went silent at once that they are not replaced: an alarm.
    LossHeld {
        /// Instances that went silent together.
        lost: u32,
        /// Instances of the cluster.
        instances: u32,
        /// Tasks that are not replaced.
        tasks: u32,
    },
    /// The definition is gone or one of its constraints cannot be read: nothing can start.
    Unreadable,
    /// The deployment under way is given up.
    Failed,
    /// The deployment under way leaves this stage.
    Proceeding(LifecycleStage),
    /// The deployment under way waits in this stage until somebody continues it.
    Paused(LifecycleStage),
    /// A deployment left the list.
    Retired,
    /// The primary deployment reached its steady state.
    Completed,
    /// The service became INACTIVE.
    Closed,
    /// Stopped tasks leave the state.
    Forgetting(u32),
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
            Self::Unplaced(refusal) => write!(f, "no place for {}: {refusal}", refusal.count),
            Self::Throttled { until } => write!(f, "tasks fail to start, next try at {until}"),
            Self::Blocked => f.write_str("blocked by the deployment configuration"),
            Self::Uneven => f.write_str("stands unevenly"),
            Self::Waiting { tasks, until } => write!(f, "waits for {tasks} lost tasks until {until}"),
            Self::LossHeld { lost, instances, tasks } => {
                write!(
                    f,
                    "ALARM: {lost} of {instances} instances went silent, {tasks} tasks are not replaced"
                )
            }
            Self::Unreadable => f.write_str("the task definition cannot be used"),
            Self::Failed => f.write_str("deployment failed"),
            Self::Proceeding(stage) => write!(f, "{stage} is over"),
            Self::Paused(stage) => write!(f, "paused at {stage}"),
            Self::Retired => f.write_str("deployment retired"),
            Self::Completed => f.write_str("deployment completed"),
            Self::Closed => f.write_str("service closed"),
            Self::Forgetting(count) => write!(f, "forgets {count}"),
        }
    }
}
