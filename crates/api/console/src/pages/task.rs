//! The page of a task.

mod list;
pub(super) mod logs;
mod timeline;

use axum::extract::Path;
use barque_proto::control::v1::{GetTaskRequest, PlanTasksRequest, TaskView};
use barque_proto::types::v1::{ContainerState, Task};

pub(super) use self::list::{Scope, list, table};
use super::link;
use super::widget::usage::Usage;
use super::widget::{self, div, lines, log, placement, two_lines};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Facts, Html, Notice, Page, Table, Tone, format};
use crate::url::Url;

pub(super) async fn get(context: &Context, cluster: &str, id: &str) -> Result<TaskView, ApiError> {
    let request = GetTaskRequest { cluster: cluster.into(), task: id.into(), stale: context.stale };
    Ok(context.api.tasks().get_task(request).await?.into_inner().task.unwrap_or_default())
}

/// Returns whether a task has stopped, or is stopping, because something went wrong.
fn has_failed(task: &Task) -> bool {
    match task.stop_code.as_str() {
        "TaskFailedToStart" => true,
        "EssentialContainerExited" => {
            task.containers.iter().any(|each| each.exit_code.is_some_and(|code| code != 0))
        }
        _ => false,
    }
}

fn badges(task: &Task) -> Html {
    let status = match (task.last_status.as_str(), task.desired_status.as_str()) {
        ("STOPPED", _) if has_failed(task) => "FAILED",
        ("RUNNING", "STOPPED") => "STOPPING",
        (status, _) => status,
    };
    let is_unhealthy = task.health == "UNHEALTHY"
        || task.target_health.as_ref().is_some_and(|health| health.failure.is_some());
    let health = if is_unhealthy { "UNHEALTHY" } else { &task.health };
    let health = (status == "RUNNING" && health.ends_with("HEALTHY")).then(|| Badge::status(health));
    Html::element("span", "row", Html::from(Badge::status(status)).and(health))
}

pub(super) async fn show(context: Context, Path((cluster, id)): Path<(String, String)>) -> Page {
    let page = Page::new(&context, format!("Task {}", format::short_id(&id)))
        .breadcrumb(&Url::new(["tasks"]).with("cluster", &cluster), &format!("Tasks in {cluster}"));
    let mut view = match get(&context, &cluster, &id).await {
        Ok(view) => view,
        Err(error) => return page.error(error),
    };
    let task = view.task.take().unwrap_or_default();
    let page = match task.service.as_str() {
        "" => page,
        service => page.breadcrumb(&Url::new(["services", &cluster, service]), service),
    };
    let is_waiting = task.instance.is_empty() && task.desired_status == "RUNNING";
    let main = if is_waiting { explain(&context, &task).await } else { logs::card(&context, &task).await };
    let usage = Usage::load(&context, &cluster, &task.service).await;
    let stop = link::action("stop-task", &[("cluster", &cluster), ("task", &task.id)]);
    let main = div("stack", [Card::new("Containers", containers(&context, &task)).into(), main]);
    let page = page
        .badge(badges(&task))
        .action((task.desired_status == "RUNNING").then(|| Html::button(&stop, "Stop", "danger")))
        .push(notices(&task, &view))
        .push(Card::new("Timeline", Html::render(&timeline::steps(&task))))
        .push(div(
            "columns main-side",
            [main, Card::new("Details", facts(&task, &view, &usage, context.now_ms)).into()],
        ));
    if task.last_status == "STOPPED" || is_waiting { page } else { page.refresh_ms(log::REFRESH_MS) }
}

async fn explain(context: &Context, task: &Task) -> Html {
    let mut request = PlanTasksRequest {
        cluster: task.cluster.clone(),
        task_definition: format!("{}:{}", task.family, task.revision),
        service: task.service.clone(),
        overrides: task.overrides.clone(),
        ..Default::default()
    };
    if task.service.is_empty() {
        request.placement_constraints.clone_from(&task.placement_constraints);
    }
    placement::explain(context, request).await
}

fn notices(task: &Task, view: &TaskView) -> Html {
    let mut notices = Vec::new();
    if !task.stopped_reason.is_empty() {
        let exits = task.containers.iter().filter(|each| !each.reason.is_empty() || each.exit_code.is_some());
        let exits = exits.map(|each| match each.exit_code {
            Some(code) => format!("Container {} exited with code {code}. {}", each.name, each.reason),
            None => format!("Container {}: {}", each.name, each.reason),
        });
        let tone = if has_failed(task) { Tone::Bad } else { Tone::Neutral };
        notices.push(Notice::new(tone, "Stop reason:", Html::from(&task.stopped_reason).and(lines(exits))));
    }
    if let Some(failure) = task.target_health.as_ref().and_then(|health| health.failure.as_ref()) {
        notices.push(Notice::new(
            Tone::Warning,
            format!("The load balancer's health check of port {} fails.", failure.port),
            &failure.reason,
        ));
    }
    if task.instance.is_empty() && task.desired_status == "RUNNING" {
        let detail = format!(
            "It starts when an instance of the capacity provider {} can accept it.",
            task.capacity_provider
        );
        notices.push(Notice::new(Tone::Busy, "The task is waiting for capacity.", detail));
    } else if !view.connected && task.last_status != "STOPPED" {
        notices.push(Notice::new(
            Tone::Warning,
            "The instance's agent is not connected.",
            "This page shows the task's last reported state.",
        ));
    }
    notices.into_iter().collect()
}

fn containers(context: &Context, task: &Task) -> Table {
    let row = |each: &ContainerState| {
        let status = match each.exit_code {
            Some(code) if each.last_status == "STOPPED" => Badge::new(
                if code != 0 && has_failed(task) { Tone::Bad } else { Tone::Neutral },
                format!("Exited with {code}"),
            ),
            _ => Badge::status(&each.last_status),
        };
        let health = (each.last_status == "RUNNING" && each.health.ends_with("HEALTHY"))
            .then(|| Badge::status(&each.health));
        let ports = each.network_bindings.iter().map(|port| {
            Html::code(format!("{} → {}/{}", port.host_port, port.container_port, port.protocol))
        });
        [
            two_lines(Html::element("strong", "", &each.name), Html::element("span", "mono", &each.image)),
            two_lines(Html::element("span", "row", Html::from(status).and(health)), &each.reason),
            lines(ports),
            each.restart_count.into(),
        ]
    };
    Table::new(&context.url, &["Container", "Status", "~Ports", "#~Restarts"])
        .rows(task.containers.iter().map(row))
}

fn facts(task: &Task, view: &TaskView, usage: &Usage, now_ms: u64) -> Facts {
    let [cpu, memory] = usage.of_task(task);
    let report = usage.get(task);
    // A report has 0 for a rate that the instance cannot measure, so only other values are shown.
    let rates = |rates: Option<[(u64, &str); 2]>| {
        let measured = rates.into_iter().flatten().filter(|(bytes, _)| *bytes > 0);
        lines(measured.map(|(bytes, verb)| format!("{}/s {verb}", format::bytes(bytes))))
    };
    Facts::default()
        .fact("Service", link::service(&task.cluster, &task.service))
        .fact("Definition", link::definition(&task.family, task.revision))
        .fact("Instance", link::instance(&task.cluster, &task.instance, &view.instance_name))
        .fact("Zone", &view.zone)
        .fact("Address", task.interface.as_ref().map(|interface| Html::code(&interface.address)))
        .fact("CPU used", cpu)
        .fact("Memory used", memory)
        .fact("Network", rates(report.map(|it| [(it.received_bytes, "received"), (it.sent_bytes, "sent")])))
        .fact("Disk", rates(report.map(|it| [(it.read_bytes, "read"), (it.written_bytes, "written")])))
        .fact("Capacity provider", &task.capacity_provider)
        .fact("Started by", (!task.started_by.is_empty()).then(|| Html::code(&task.started_by)))
        .fact(
            "Protection ends",
            (task.protected_until_ms > now_ms).then(|| Html::time(task.protected_until_ms)),
        )
        .fact("Stop code", (!task.stop_code.is_empty()).then(|| Html::code(&task.stop_code)))
        .fact("Tags", widget::tags(&task.tags))
        .fact("ARN", Html::code(&view.arn))
}
