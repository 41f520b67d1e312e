//! Task definition families and their revisions.

use axum::extract::Path;
use barque_proto::control::v1::{
    GetTaskDefinitionRequest, ListTaskDefinitionFamiliesRequest, ListTaskDefinitionsRequest,
};
use barque_proto::types::v1::{ContainerDefinition, TaskDefinition, TaskDefinitionSpec};
use futures::future::join_all;
use tonic::Code;

use super::link;
use super::widget::{self, Search, chips, diff, div, lines, log, page_of};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Empty, Facts, Filter, Html, Page, Table, format};
use crate::url::Url;

/// Each row of the list of families costs one call.
const PAGE_ROWS: usize = 25;
const FAMILIES_MAX: usize = 20_000;
const STATUSES: [(&str, &str); 2] = [("", "Active"), ("INACTIVE", "Inactive")];

/// Returns the revision `FAMILY:REVISION`, or the latest active one of `FAMILY`.
pub(super) async fn get(context: &Context, name: &str) -> Result<TaskDefinition, ApiError> {
    let request = GetTaskDefinitionRequest { task_definition: name.into(), stale: context.stale };
    Ok(context
        .api
        .task_definitions()
        .get_task_definition(request)
        .await?
        .into_inner()
        .task_definition
        .unwrap_or_default())
}

fn start(context: &Context, title: &str) -> Page {
    Page::new(context, title).breadcrumb(&Url::new(["task-definitions"]), "Task definitions")
}

/// Returns the CPU units and the MiB of memory that a task reserves.
pub(super) fn reserved(spec: &TaskDefinitionSpec) -> (u32, u32) {
    let total = |amount: fn(&ContainerDefinition) -> u32| {
        spec.containers.iter().map(amount).fold(0, u32::saturating_add)
    };
    let memory = |each: &ContainerDefinition| each.memory_reservation_mib.or(each.memory_mib).unwrap_or(0);
    (
        spec.cpu_units.unwrap_or_else(|| total(|each| each.cpu_units)),
        spec.memory_mib.unwrap_or_else(|| total(memory)),
    )
}

/// Returns the cells for the images, CPU, memory and registration time.
fn summary(definition: &TaskDefinition) -> [Html; 4] {
    let Some(spec) = &definition.spec else { return Default::default() };
    let (cpu_units, memory_mib) = reserved(spec);
    [
        lines(spec.containers.iter().map(|each| Html::code(&each.image))),
        format::cpu(cpu_units).into(),
        format::memory(memory_mib).into(),
        Html::time(definition.registered_at_ms),
    ]
}

pub(super) async fn families(context: Context) -> Page {
    let table = family_table(&context).await;
    Page::new(&context, "Task definitions").push(Card::new("", table))
}

async fn family_table(context: &Context) -> Result<Html, ApiError> {
    let status = if context.query("status") == "INACTIVE" { "INACTIVE" } else { "ACTIVE" };
    let mut request = ListTaskDefinitionFamiliesRequest {
        status: status.into(),
        page_size: 1000,
        stale: context.stale,
        ..Default::default()
    };
    let search = Search::new(context.query("q"));
    let mut families = Vec::new();
    while families.len() < FAMILIES_MAX {
        let page =
            context.api.task_definitions().list_task_definition_families(request.clone()).await?.into_inner();
        families.extend(page.families.into_iter().filter(|family| search.matches(&[family])));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let (shown, pager) = page_of(context, "page", &families, PAGE_ROWS);
    let calls: Vec<_> = shown.iter().map(|family| get(context, family)).collect();
    let latest = join_all(calls).await;
    // The other errors are expected, because an inactive family has no latest revision.
    let error = latest.iter().filter_map(|each| each.as_ref().err()).find(|error| {
        matches!(
            error.code,
            Code::PermissionDenied | Code::ResourceExhausted | Code::Unavailable | Code::DeadlineExceeded
        )
    });
    let error = error.cloned();
    let rows = shown.iter().zip(latest).map(|(family, latest)| {
        let latest = latest.unwrap_or_default();
        let url = Url::new(["task-definitions", family]).with("status", context.query("status"));
        [Html::link(&url, family), link::definition(&latest.family, latest.revision)]
            .into_iter()
            .chain(summary(&latest))
    });
    let hint = search
        .is_empty()
        .then(|| Html::command("aws ecs register-task-definition --cli-input-json file://task.json"));
    let table =
        Table::new(&context.url, &["Family", "Latest", "~Images", "#~CPU", "#~Memory", "~Registered"])
            .filter(|filter| {
                filter.search("q", "Filter families").choice(
                    "status",
                    "Status",
                    context.query("status"),
                    STATUSES,
                )
            })
            .empty(if search.is_empty() { "No task definitions" } else { "No matches" }, hint);
    Ok(Html::from(table.rows(rows)).and(pager).and(error))
}

pub(super) async fn revisions(context: Context, Path(family): Path<String>) -> Page {
    let request = ListTaskDefinitionsRequest {
        family: family.clone(),
        status: context.query("status").into(),
        descending: true,
        page_size: PAGE_ROWS as u32,
        page_token: context.query("token").into(),
        stale: context.stale,
        read_mask: None,
    };
    let page = match context.api.task_definitions().list_task_definitions(request).await {
        Ok(response) => response.into_inner(),
        Err(status) => return start(&context, &family).error(status.into()),
    };
    let row = |each: &TaskDefinition| {
        let changes = Url::new(["task-definitions", &family, &each.revision.to_string()]).with("tab", "diff");
        let changes = (each.revision > 1).then(|| Html::link(&changes, "Changes"));
        [link::definition(&family, each.revision)].into_iter().chain(summary(each)).chain([changes.into()])
    };
    let table =
        Table::new(&context.url, &["Revision", "~Images", "#~CPU", "#~Memory", "Registered", "Compare"])
            .filter(|filter| filter.choice("status", "Status", context.query("status"), STATUSES))
            .empty("No revisions", "The family has no revisions with this status.")
            .next_token(page.next_page_token)
            .rows(page.task_definitions.iter().map(row));
    start(&context, &family).push(Card::new("", table))
}

pub(super) async fn show(context: Context, Path((family, revision)): Path<(String, String)>) -> Page {
    let name = format!("{family}:{revision}");
    let page = start(&context, &name).breadcrumb(&Url::new(["task-definitions", &family]), &family);
    let definition = match get(&context, &name).await {
        Ok(definition) => definition,
        Err(error) => return page.error(error),
    };
    let tabs = [("", "Overview"), ("diff", "Changes"), ("json", "JSON")];
    let page = page.badge(Badge::status(&definition.status)).push(widget::tabs(
        &context,
        &Url::new(["task-definitions", &family, &revision]),
        &tabs,
    ));
    match context.query("tab") {
        "diff" => page.push(Card::new("", changes(&context, &definition).await)),
        "json" => page.push(Card::new(
            "",
            diff::definition(&context, &name).await.map(|json| Html::command(&format!("{json:#}"))),
        )),
        _ => {
            let spec = definition.spec.clone().unwrap_or_default();
            let containers = spec
                .containers
                .iter()
                .map(|each| Card::new(format!("Container {}", each.name), container(each)));
            page.push(div(
                "columns main-side",
                [
                    div("stack", [containers.collect()]),
                    Card::new("Details", facts(&definition, &spec)).into(),
                ],
            ))
        }
    }
}

/// Compares a revision with the one in the parameter `base`, which is its predecessor by default.
async fn changes(context: &Context, definition: &TaskDefinition) -> Html {
    let TaskDefinition { family, revision, .. } = definition;
    let base = context.query("base").parse().unwrap_or(revision.saturating_sub(1));
    if base == 0 {
        return Empty::new("No earlier revision", "This is the first revision of the family.").into();
    }
    let nearby = (revision.saturating_sub(50).max(1)..*revision).rev().filter(|other| *other != base);
    let options = [base].into_iter().chain(nearby).map(|other| (other, format!("{family}:{other}")));
    let filter = Filter::new(&context.url).choice("base", "Changes since", &base.to_string(), options);
    let changes =
        diff::definitions(context, &format!("{family}:{base}"), &format!("{family}:{revision}")).await;
    div("comparison", [filter.into(), changes.into()])
}

fn facts(definition: &TaskDefinition, spec: &TaskDefinitionSpec) -> Facts {
    let [_, cpu, memory, registered] = summary(definition);
    Facts::default()
        .fact("Network mode", &spec.network_mode)
        .fact("CPU", cpu)
        .fact("Memory", memory)
        .fact("Task role", link::role(&spec.task_role_arn))
        .fact("Execution role", link::role(&spec.execution_role_arn))
        .fact("Volumes", chips(spec.volumes.iter().map(|volume| volume.name.clone())))
        .fact(
            "Constraints",
            lines(spec.placement_constraints.iter().map(|each| Html::code(&each.expression))),
        )
        .fact("Registered", registered)
        .fact("Registered by", link::resource_of(&definition.registered_by))
        .fact("Tags", widget::tags(&spec.tags))
}

fn container(container: &ContainerDefinition) -> Facts {
    let words = |words: &[String]| (!words.is_empty()).then(|| Html::code(super::action::shell_words(words)));
    let limit = |label: &str, mib: Option<u32>| mib.map(|mib| format!("{} {label}", format::memory(mib)));
    let group =
        log::destination(container).map(|(group, _)| Html::link(&Url::new(["log-groups", &group]), &group));
    let ports = container.port_mappings.iter().map(|each| match each.container_port {
        0 => format!("{}/{}", each.container_port_range, each.protocol),
        port => format!("{port}/{}", each.protocol),
    });
    Facts::default()
        .fact("Image", Html::code(&container.image))
        .fact("Essential", if container.essential() { "Yes" } else { "No" })
        .fact("CPU", (container.cpu_units > 0).then(|| format::cpu(container.cpu_units)))
        .fact(
            "Memory",
            lines(
                limit("limit", container.memory_mib)
                    .into_iter()
                    .chain(limit("reserved", container.memory_reservation_mib)),
            ),
        )
        .fact("Entry point", words(&container.entry_point))
        .fact("Command", words(&container.command))
        .fact("Ports", chips(ports))
        .fact(
            "Environment",
            lines(container.environment.iter().map(|(name, value)| Html::code(format!("{name}={value}")))),
        )
        .fact(
            "Secrets",
            lines(
                container.secrets.iter().map(|each| {
                    Html::code(format!("{} ← {}", each.name, link::resource_of(&each.value_from)))
                }),
            ),
        )
        .fact(
            "Mounts",
            lines(
                container
                    .mount_points
                    .iter()
                    .map(|each| Html::code(format!("{} ← {}", each.container_path, each.source_volume))),
            ),
        )
        .fact(
            "Depends on",
            chips(
                container.depends_on.iter().map(|each| format!("{} {}", each.container_name, each.condition)),
            ),
        )
        .fact("Health check", container.health_check.as_ref().and_then(|check| words(&check.command)))
        .fact(
            "Logs",
            group.or_else(|| container.log_configuration.as_ref().map(|log| Html::from(&log.driver))),
        )
}
