//! Tables of tasks.

use barque_proto::control::v1::{ListStoppedTasksRequest, ListTasksRequest, TaskView};
use tonic::Code;

use super::{badges, get};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::widget::two_lines;
use crate::pages::widget::usage::Usage;
use crate::ui::{Card, Html, Page, Table};

const PAGE_ROWS: usize = 100;

/// The tasks that a table covers. Empty fields match all tasks of the cluster.
#[derive(Clone, Copy, Default)]
pub(crate) struct Scope<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) service: &'a str,
    pub(crate) instance: &'a str,
    pub(crate) family: &'a str,
}

pub(crate) async fn list(context: Context) -> Page {
    let (cluster, clusters) = context.select_cluster().await;
    let [service, instance, family] = ["service", "instance", "family"].map(|name| context.query(name));
    let table = table(&context, &Scope { cluster: &cluster, service, instance, family }, &clusters).await;
    let restrictions = ["service", "instance", "family"]
        .into_iter()
        .filter(|name| !context.query(name).is_empty())
        .map(|name| {
            let all = Html::link(&context.url.with(name, "").with("token", ""), "Show all");
            Html::text(format!("Only the {name} {}. ", context.query(name))).and(all).and(" ")
        });
    Page::new(&context, "Tasks").subtitle(restrictions.collect::<Html>()).push(Card::new("", table))
}

/// Returns one API page of the tasks that the parameter `status` selects, and the next token.
async fn fetch(
    context: &Context,
    scope: &Scope<'_>,
    token: &str,
) -> Result<(Vec<TaskView>, String), ApiError> {
    let [cluster, service, instance, family, page_token] =
        [scope.cluster, scope.service, scope.instance, scope.family, token].map(str::to_owned);
    let page_size = PAGE_ROWS as u32;
    let stale = context.stale;
    let is_stopped = context.query("status").eq_ignore_ascii_case("stopped");
    // The archive of stopped tasks cannot be filtered by instance.
    if is_stopped && instance.is_empty() {
        let request = ListStoppedTasksRequest {
            cluster,
            service,
            family,
            page_size,
            page_token,
            stale,
            ..Default::default()
        };
        let page = context.api.tasks().list_stopped_tasks(request).await?.into_inner();
        return Ok((page.tasks, page.next_page_token));
    }
    let desired_status = match context.query("status") {
        _ if is_stopped => "STOPPED".to_owned(),
        "all" => "ALL".to_owned(),
        _ => "RUNNING".to_owned(),
    };
    let request = ListTasksRequest {
        cluster,
        service,
        instance,
        family,
        desired_status,
        page_size,
        page_token,
        stale,
        ..Default::default()
    };
    let page = context.api.tasks().list_tasks(request).await?.into_inner();
    Ok((page.tasks, page.next_page_token))
}

/// Finds the tasks of the service, instance or family named `name`, or the task whose ID starts with it. These
/// lookups use indexes, unlike a text search.
async fn look_up(
    context: &Context,
    scope: &Scope<'_>,
    name: &str,
) -> Result<(Vec<TaskView>, String), ApiError> {
    let is_miss = |error: &ApiError| {
        matches!(error.code, Code::NotFound | Code::InvalidArgument | Code::FailedPrecondition)
    };
    let narrower = [
        scope.service.is_empty().then_some(Scope { service: name, ..*scope }),
        scope.instance.is_empty().then_some(Scope { instance: name, ..*scope }),
        scope.family.is_empty().then_some(Scope { family: name, ..*scope }),
    ];
    for scope in narrower.iter().flatten() {
        match fetch(context, scope, context.query("token")).await {
            Ok(page) if !page.0.is_empty() => return Ok(page),
            Err(error) if !is_miss(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    match get(context, scope.cluster, name).await {
        Err(error) if !is_miss(&error) => Err(error),
        found => Ok((found.into_iter().collect(), String::new())),
    }
}

/// Returns the table of a scope's tasks. If they fit on one page, the filter searches their text.
pub(crate) async fn table(context: &Context, scope: &Scope<'_>, clusters: &[String]) -> Html {
    let query = context.query("q").trim();
    let token = context.query("token");
    let status = context.query("status");
    let mut page = fetch(context, scope, if query.is_empty() { token } else { "" }).await;
    let is_complete = token.is_empty() && page.as_ref().is_ok_and(|(_, next)| next.is_empty());
    if !is_complete && !query.is_empty() && page.is_ok() {
        page = look_up(context, scope, query).await;
    }
    let last_column = if status == "stopped" { "~Stopped" } else { "~Created" };
    let table = Table::new(
        &context.url,
        &[
            "Task",
            "Status",
            "~Service",
            "Definition",
            "~Instance",
            "~Zone",
            "#~CPU used",
            "#~Memory used",
            last_column,
        ],
    );
    let table = table.page_rows(PAGE_ROWS).empty("No tasks", "No task has this status.");
    let table = match is_complete {
        true => table.searchable("Filter tasks"),
        false => table.filter(|filter| filter.search("q", "Task ID, service, instance or family")),
    };
    let table = table.filter(|mut filter| {
        if !clusters.is_empty() {
            filter =
                filter.choice("cluster", "Cluster", scope.cluster, clusters.iter().map(|name| (name, name)));
        }
        filter.choice(
            "status",
            "Status",
            status,
            [("", "Active"), ("all", "Active and recent"), ("stopped", "Stopped")],
        )
    });
    let (mut tasks, next) = match page {
        Ok(page) => page,
        Err(error) => return Html::from(error).and(table.empty("No tasks to show", "")),
    };
    let table = if is_complete { table } else { table.next_token(next) };
    let table = match is_complete || query.is_empty() {
        true => table,
        false => table.empty(
            "No matches",
            "Enter the start of a task ID, or the full name of a service, an instance or a family.",
        ),
    };
    if is_complete && status != "stopped" {
        tasks.sort_by_key(|view| view.task.as_ref().map(|task| std::cmp::Reverse(task.created_at_ms)));
    }

    let usage = Usage::load(context, scope.cluster, scope.service).await;
    table.rows(tasks.iter().filter_map(|view| row(view, &usage, status == "stopped"))).into()
}

fn row(view: &TaskView, usage: &Usage, is_stopped: bool) -> Option<[Html; 9]> {
    let task = view.task.as_ref()?;
    let [cpu, memory] = usage.of_task(task);
    Some([
        // The hidden text lets the filter find a task by its full ID.
        link::task(&task.cluster, &task.id).and(Html::element("span", "search-only", &task.id)),
        two_lines(
            badges(task),
            (!task.stopped_reason.is_empty()).then(|| Html::element("div", "reason", &task.stopped_reason)),
        ),
        link::service(&task.cluster, &task.service),
        link::definition(&task.family, task.revision),
        link::instance(&task.cluster, &task.instance, &view.instance_name),
        Html::element("span", "nowrap", &view.zone),
        cpu,
        memory,
        Html::time(if is_stopped { task.stopped_at_ms } else { task.created_at_ms }),
    ])
}
