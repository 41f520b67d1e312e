//! The failed tasks of a service, by the rule that the CLI also follows.

use std::collections::{HashMap, HashSet};

use barque_client::{DeploymentFailures, TaskFailure};
use barque_proto::control::v1::{ListStoppedTasksRequest, ListTasksRequest, ServiceSummary};
use barque_proto::types::v1::{Service, Task};

use super::Loaded;
use crate::context::Context;
use crate::pages::widget::lines;
use crate::pages::{link, task};
use crate::ui::{Badge, Html, Notice, Tone, format};

/// The number of pages of 1,000 tasks that are read for each desired status.
const PAGES_MAX: usize = 5;
/// How far a list searches the cluster's stopped tasks for services that look steady but are not.
const SEARCHED_MS: u64 = 600_000;
const SEARCHED_TASKS_MAX: u32 = 200;
/// The number of services in a list whose tasks are read.
const SERVICES_MAX: usize = 25;

/// At least one failed task of a deployment.
pub(crate) struct Failures {
    count: usize,
    latest: Task,
    cause: TaskFailure,
    /// Whether the deployment is the primary one. Otherwise it was rolled back.
    pub(super) is_primary: bool,
    is_deploying: bool,
}

/// Returns the tasks of a service that the caller may list.
async fn tasks(context: &Context, service: &Service, desired_status: &str) -> Vec<Task> {
    let mut request = ListTasksRequest {
        cluster: service.cluster.clone(),
        service: service.name.clone(),
        desired_status: desired_status.into(),
        page_size: 1000,
        stale: context.stale,
        ..Default::default()
    };

    let mut tasks = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = context.api.tasks().list_tasks(request.clone()).await;
        let page = page.map(tonic::Response::into_inner).unwrap_or_default();
        tasks.extend(page.tasks.into_iter().filter_map(|view| view.task));

        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    tasks
}

/// Returns the names of a cluster's services of which a task has failed lately.
async fn recently_failed(context: &Context, cluster: &str) -> HashSet<String> {
    let request = ListStoppedTasksRequest {
        cluster: cluster.into(),
        since_ms: context.now_ms.saturating_sub(SEARCHED_MS),
        page_size: SEARCHED_TASKS_MAX,
        stale: context.stale,
        ..Default::default()
    };
    let page = context.api.tasks().list_stopped_tasks(request).await;
    let views = page.map(|page| page.into_inner().tasks).unwrap_or_default();

    let failed =
        views.into_iter().filter_map(|view| view.task).filter(|task| TaskFailure::of(task).is_some());
    failed.map(|task| task.service).collect()
}

impl Failures {
    pub(super) async fn of(context: &Context, service: &Service) -> Option<Self> {
        // A sound service has no failed task, so its running tasks, which can be thousands, are not read.
        let stopped = tasks(context, service, "STOPPED").await;
        stopped.iter().find_map(TaskFailure::of)?;
        let running = tasks(context, service, "RUNNING").await;

        let found = DeploymentFailures::of(service, stopped.iter().chain(&running), context.now_ms)?;
        let deployment = service.deployments.iter().find(|each| each.id == found.task.deployment);
        Some(Self {
            count: found.count,
            latest: found.task.clone(),
            cause: found.failure,
            is_primary: found.is_primary,
            is_deploying: deployment.is_some_and(|deployment| deployment.rollout_state != "COMPLETED"),
        })
    }

    /// Returns the failures of a cluster's services, by name.
    pub(crate) async fn of_services(
        context: &Context,
        cluster: &str,
        services: &[ServiceSummary],
    ) -> HashMap<String, Self> {
        let failed = recently_failed(context, cluster).await;
        let is_unsteady = |each: &ServiceSummary| {
            each.running_count < each.desired_count
                || each.primary.as_ref().is_some_and(|primary| primary.rollout_state != "COMPLETED")
        };
        let mut suspects =
            Vec::from_iter(services.iter().filter(|it| failed.contains(&it.name) || is_unsteady(it)));
        suspects.sort_by_key(|each| !failed.contains(&each.name));

        let mut failures = HashMap::new();
        for summary in suspects.into_iter().take(SERVICES_MAX) {
            let service = Service {
                cluster: cluster.into(),
                name: summary.name.clone(),
                desired_count: summary.desired_count,
                deployments: summary.primary.iter().cloned().collect(),
                ..Service::default()
            };
            failures.extend(Self::of(context, &service).await.map(|found| (service.name, found)));
        }
        failures
    }

    pub(crate) fn badge(&self) -> Badge {
        match (self.is_primary, self.is_deploying) {
            (false, _) => Badge::new(Tone::Warning, "Rolled back"),
            (true, true) => Badge::new(Tone::Bad, "Deployment failing"),
            (true, false) => Badge::new(Tone::Bad, "Tasks failing"),
        }
    }

    /// Returns a phrase such as `3 tasks failed`.
    pub(crate) fn summary(&self) -> String {
        format!("{} failed", format::plural(self.count as u64, "task"))
    }

    /// Returns the count, and the stop reason, the exit code and the last log lines of the latest task.
    pub(super) async fn notice(&self, context: &Context, loaded: &Loaded) -> Notice {
        let task = &self.latest;
        let count = format::plural(self.count as u64, "task");
        let title = format!("{count} of {}:{} failed.", task.family, task.revision);

        let all =
            Html::link(&loaded.url().with("tab", "tasks").with("status", "stopped"), "Show stopped tasks");
        let latest = Html::text("Task ")
            .and(link::task(&task.cluster, &task.id))
            .and(", ")
            .and(Html::time(task.stopping_at_ms.max(task.stopped_at_ms)))
            .and(format!(": {}", self.cause));
        let log = task::logs::excerpt(context, task, &self.cause.container).await;
        Notice::new(self.badge().tone, title, all.and(lines([latest])).and(log))
    }
}
