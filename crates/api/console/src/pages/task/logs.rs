//! The log of a task. It comes from the task's instance, or from CloudWatch Logs if the instance cannot provide it.

use std::time::Duration;

use barque_proto::control::v1::LogsRequest;
use barque_proto::types::v1::Task;
use tonic::{Code, Status};

use crate::api::ApiError;
use crate::context::Context;
use crate::pages::task_definition;
use crate::pages::widget::log::{self, Line};
use crate::pages::widget::{Search, div};
use crate::ui::{Card, Html, format};
use crate::url::Parameters;

/// The number of lines per container that a search covers, and the most that the page shows.
const SEARCHED_LINES: usize = 5000;
/// Limits what one request holds in memory, because a line can have 16 KiB.
const KEPT_BYTES_MAX: usize = 4 << 20;
const EXCERPT_LINES: usize = 10;
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn card(context: &Context, task: &Task) -> Html {
    let mut filter = log::search(context);
    if task.containers.len() > 1 {
        let names = task.containers.iter().map(|each| (each.name.as_str(), each.name.as_str()));
        filter = filter.choice(
            "container",
            "Container",
            context.query("container"),
            [("", "All")].into_iter().chain(names),
        );
    }
    let body = match context.query("source") {
        "stored" => from_cloudwatch(context, task).await.into(),
        _ => {
            let streams = [("", "All"), ("stdout", "stdout"), ("stderr", "stderr")];
            filter = filter.choice("stream", "Stream", context.query("stream"), streams);
            from_any_source(context, task).await
        }
    };
    let sources = [("", "Instance"), ("stored", "CloudWatch Logs")];
    let filter = filter.choice("source", "Source", context.query("source"), sources);
    Card::new("Logs", div("logs", [filter.into(), body])).into()
}

/// Returns the last lines of a container's log, for the explanation of a failure.
pub(crate) async fn excerpt(context: &Context, task: &Task, container: &str) -> Html {
    let filter = Parameters(vec![("container".to_owned(), container.to_owned())]);
    let (lines, _) = match read(context, task, &filter, EXCERPT_LINES).await {
        Ok(found) => found,
        // A task that never ran has no log.
        Err(_) if task.started_at_ms == 0 => return Html::default(),
        Err(error) => return div("muted", [format!("The log is not available: {error}").into()]),
    };
    if lines.is_empty() {
        return (task.started_at_ms > 0).then(|| div("muted", ["The task wrote no log.".into()])).into();
    }

    let line = |line: &Line| {
        let source = (!line.source.is_empty()).then(|| Html::element("span", "source", &line.source));
        div("", [source.into(), Html::element("span", "text", &line.text)])
    };
    div("log excerpt", [lines.iter().map(line).collect()])
}

async fn from_any_source(context: &Context, task: &Task) -> Html {
    match from_instance(context, task).await {
        Ok(lines) => lines,
        Err(error)
            if task.started_at_ms == 0
                && task.desired_status == "RUNNING"
                && error.code != Code::PermissionDenied =>
        {
            log::viewer(context, &[])
        }
        Err(error) => from_cloudwatch(context, task).await.unwrap_or_else(|_| error.into()),
    }
}

fn is_filtered(filter: &Parameters) -> bool {
    !filter.get("q").trim().is_empty() || !filter.get("stream").is_empty()
}

/// Reads the last `count` lines that match the parameters `q`, `stream` and `container` from the task's instance.
/// Also returns the number of all matches.
pub(crate) async fn read(
    context: &Context,
    task: &Task,
    filter: &Parameters,
    count: usize,
) -> Result<(Vec<Line>, usize), ApiError> {
    let timed_out = |_| Err(Status::deadline_exceeded("The instance did not return the log in time.").into());
    tokio::time::timeout(TIMEOUT, receive(context, task, filter, count)).await.unwrap_or_else(timed_out)
}

async fn receive(
    context: &Context,
    task: &Task,
    filter: &Parameters,
    count: usize,
) -> Result<(Vec<Line>, usize), ApiError> {
    let search = Search::new(filter.get("q"));
    let stream = filter.get("stream");
    let request = LogsRequest {
        cluster: task.cluster.clone(),
        task: task.id.clone(),
        container: filter.get("container").into(),
        tail: if is_filtered(filter) { SEARCHED_LINES } else { count } as u32,
        ..Default::default()
    };
    let mut responses = context.api.tasks().logs(request).await?.into_inner();
    // The containers' lines may arrive in any order, so the oldest are dropped by time.
    let mut kept = std::collections::BTreeMap::new();
    let mut kept_bytes = 0;
    let mut total = 0_usize;
    while let Some(response) = responses.message().await? {
        let Some(line) = response.line else { continue };
        let text = log::printable(&String::from_utf8_lossy(&line.line));
        if stream == if line.stderr { "stdout" } else { "stderr" } || !search.matches(&[&text]) {
            continue;
        }
        let source = if task.containers.len() > 1 { line.container } else { String::new() };
        (kept_bytes, total) = (kept_bytes + text.len(), total + 1);
        kept.insert((line.at_ms, total), Line { at_ms: line.at_ms, source, is_stderr: line.stderr, text });
        while kept.len() > count || kept_bytes > KEPT_BYTES_MAX {
            kept_bytes -= kept.pop_first().map_or(kept_bytes, |(_, line)| line.text.len());
        }
    }
    Ok((kept.into_values().collect(), total))
}

async fn from_instance(context: &Context, task: &Task) -> Result<Html, ApiError> {
    let count = context.query("lines").parse().unwrap_or(log::PAGE_LINES).clamp(1, SEARCHED_LINES);
    let (lines, total) = read(context, task, &context.url.query, count).await?;

    let note = match is_filtered(&context.url.query) {
        true => format!(
            "{} among the last {} of each container.",
            format::plural(total as u64, "matching line"),
            format::count(SEARCHED_LINES as u64)
        ),
        false => format!("The last {}.", format::plural(lines.len() as u64, "line")),
    };
    let more = (lines.len() == count && count < SEARCHED_LINES)
        .then(|| Html::button(&context.url.with("lines", count * 5), "Show more", "small"));
    Ok(log::viewer(context, &lines).and(log::footer(&format!("{note} Times are in UTC."), more.into())))
}

async fn from_cloudwatch(context: &Context, task: &Task) -> Result<Html, ApiError> {
    let definition = task_definition::get(context, &format!("{}:{}", task.family, task.revision)).await?;
    let containers = definition.spec.unwrap_or_default().containers;
    let selected = context.query("container");
    let found =
        containers.iter().filter(|each| selected.is_empty() || each.name == selected).find_map(|each| {
            let (group, prefix) = log::destination(each)?;
            // Without a prefix, the stream is named after the container's runtime ID.
            let runtime_id = task
                .containers
                .iter()
                .find(|state| state.name == each.name)
                .map(|state| state.runtime_id.clone());
            let stream = if prefix.is_empty() {
                runtime_id.filter(|id| !id.is_empty())?
            } else {
                format!("{prefix}{}", task.id)
            };
            Some((group, stream))
        });
    let (group, stream) =
        found.ok_or_else(|| ApiError::not_found("The container does not use the awslogs log driver."))?;
    log::stored(context, &group, &stream).await
}
