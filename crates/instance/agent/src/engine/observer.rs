//! Logs, counts and traces the start and stop of a task, with the ID of the API request that caused each.

use barque_model::{Task, TaskId, TaskReport, TaskStatus};
use barque_task_engine::{Action, Fact};
use barque_telemetry::RequestId;
use barque_telemetry::metrics::{self, Counted, Timer};
use barque_telemetry::trace::Span;
use futures::FutureExt;
use tracing::field::display;

/// Observes one task. It has no influence on the task.
#[derive(Debug)]
pub(super) struct Observer {
    task: TaskId,
    /// The request behind the latest start or stop.
    request: Option<RequestId>,
    /// The last status, or `None` before the first report.
    status: Option<TaskStatus>,
    /// Whether a start or stop was requested in this process, as opposed to before an agent restart.
    is_requested: bool,
    counted: Counted,
    /// Runs while the task is starting.
    start_timer: Option<Timer>,
    /// The start or stop in progress, if it is traced.
    span: Option<Box<Span>>,
}

impl Observer {
    pub(super) fn new(task: TaskId) -> Self {
        let counted = Counted::default();
        Self {
            task,
            request: None,
            status: None,
            is_requested: false,
            counted,
            start_timer: None,
            span: None,
        }
    }

    /// Records that the masters have assigned a new task.
    pub(super) fn starting(&mut self, task: &Task, request: Option<RequestId>) {
        tracing::info!(request_id = request.map(display), task = %self.task, definition = %task.definition, "starting a task");
        self.start_timer =
            Some(Timer::start(metrics::agent().map(|metrics| metrics.task_start_duration.clone())));
        self.begin("start task", task, request);
    }

    /// Records that the masters have requested the task's stop.
    pub(super) fn stopping(&mut self, task: &Task, request: Option<RequestId>) {
        if self.status == Some(TaskStatus::Stopped) {
            return;
        }
        tracing::info!(request_id = request.map(display), task = %self.task, "stopping a task");
        self.end(Some("the task was stopped before it was running"));
        self.begin("stop task", task, request);
    }

    fn begin(&mut self, name: &str, task: &Task, request: Option<RequestId>) {
        (self.request, self.is_requested) = (request, true);
        self.span = request.and_then(|request| Span::caused_by(request, name)).map(|span| {
            let span = span.with("aws.ecs.task.id", task.id).with("barque.cluster", &task.cluster);
            Box::new(span.with("barque.task_definition", &task.definition))
        });
    }

    /// Ends the start or stop in progress. `start_error` applies only to a start.
    fn end(&mut self, start_error: Option<&str>) {
        let timer = self.start_timer.take();
        let error = start_error.filter(|_| timer.is_some());
        if let (Some(timer), Some(_)) = (timer, error) {
            timer.discard();
        }
        if let Some(span) = self.span.take() {
            span.end(error.map(str::to_owned));
        }
    }

    /// Records the task's current status.
    pub(super) fn report(&mut self, report: &TaskReport) {
        let status = report.last_status;
        let previous = self.status.replace(status);
        if previous == Some(status) {
            return;
        }
        self.counted = Counted::new(metrics::agent().map(|metrics| metrics.tasks.with([status.as_str()])));
        // The first status of a task that the agent has resumed is not a change.
        if previous.is_none() && !self.is_requested {
            return;
        }
        let request_id = self.request.map(display);
        if status == TaskStatus::Running {
            tracing::info!(request_id, task = %self.task, "a task is running");
            if self.start_timer.is_some() {
                self.end(None);
            }
        } else if status == TaskStatus::Stopped {
            let stop_code = report.stop_code.map_or("Requested", |code| code.as_str());
            let reason = Some(report.reason.as_str()).filter(|reason| !reason.is_empty());
            tracing::info!(request_id, task = %self.task, stop_code, reason, "a task has stopped");
            if let Some(metrics) = metrics::agent() {
                metrics.tasks_stopped.with([stop_code]).inc();
            }
            // A short task can complete without ever being reported as RUNNING.
            self.end(report.started_at.is_none().then_some(&report.reason));
        }
    }

    /// Returns an observer for one action.
    pub(super) fn action(&self, action: &Action) -> ActionObserver {
        let (operation, subject) = match action {
            Action::CreateSandbox => ("create_sandbox", None),
            Action::Pull { image } => ("pull_image", Some(("container.image.name", image))),
            Action::Create { container } => ("create_container", Some(("container.name", container))),
            Action::Start { container } => ("start_container", Some(("container.name", container))),
            Action::Restart { container } => ("restart_container", Some(("container.name", container))),
            Action::Signal { container, .. } => ("signal_container", Some(("container.name", container))),
            Action::CheckHealth { container } => ("check_health", Some(("container.name", container))),
            Action::RemoveSandbox => ("remove_sandbox", None),
        };
        let span = self.span.as_ref().map(|parent| match subject {
            Some((key, value)) => Box::new(parent.child(operation).with(key, value)),
            None => Box::new(parent.child(operation)),
        });
        let timer =
            Timer::start(metrics::agent().map(|metrics| metrics.operation_duration.with([operation])));
        ActionObserver { operation, _timer: timer, span }
    }
}

/// Observes one call to the container runtime.
#[derive(Debug)]
pub(super) struct ActionObserver {
    operation: &'static str,
    _timer: Timer,
    span: Option<Box<Span>>,
}

impl ActionObserver {
    /// Records the result of `execution`, which is `None` on timeout.
    pub(super) fn observe(
        self,
        execution: impl Future<Output = Option<Fact>>,
    ) -> impl Future<Output = Option<Fact>> {
        execution.inspect(move |fact| self.end(fact.as_ref()))
    }

    fn end(self, fact: Option<&Fact>) {
        let error = match fact {
            Some(Fact::Failed { failure, .. }) => Some(failure.reason.as_str()),
            Some(_) => None,
            None => Some("timed out"),
        };
        if let (Some(metrics), Some(_)) = (metrics::agent(), error) {
            metrics.operation_failures.with([self.operation]).inc();
        }
        if let Some(span) = self.span {
            span.end(error.map(str::to_owned));
        }
    }
}
