//! Container instances.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use axum::extract::Path;
use barque_proto::control::v1::{
    GetInstanceRequest, InstanceSummary, InstanceView, ListInstanceSummariesRequest,
};
use barque_proto::types::v1::{Attribute, ContainerInstance, Resources};

use super::link;
use super::task::{self, Scope};
use super::widget::usage::Usage;
use super::widget::{self, Search, chips, div, page_of};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Facts, Html, Meter, Notice, Page, Stat, Table, Tone, format};
use crate::url::Url;

const PAGE_ROWS: usize = 50;

/// Returns the status, which is DISCONNECTED for a registered instance without an agent.
fn state(status: &str, connected: bool) -> &str {
    if connected || status == "INACTIVE" { status } else { "DISCONNECTED" }
}

/// Returns the reserved and the registered amount of CPU, and of memory.
fn usage(instance: &InstanceSummary) -> [(u32, u32); 2] {
    let reserved = instance.reserved.unwrap_or_default();
    let total = instance.registered.unwrap_or_default();
    [(reserved.cpu_units, total.cpu_units), (reserved.memory_mib, total.memory_mib)]
}

async fn summaries(context: &Context, cluster: &str) -> Result<Vec<InstanceSummary>, ApiError> {
    let mut request =
        ListInstanceSummariesRequest { cluster: cluster.into(), stale: context.stale, ..Default::default() };
    let mut instances = Vec::new();
    loop {
        let page = context.api.summaries().list_instance_summaries(request.clone()).await?.into_inner();
        instances.extend(page.instances);
        if page.next_page_token.is_empty() {
            return Ok(instances);
        }
        request.page_token = page.next_page_token;
    }
}

pub(super) async fn list(context: Context) -> Page {
    let (cluster, clusters) = context.select_cluster().await;
    let (instances, used) = tokio::join!(summaries(&context, &cluster), Usage::load(&context, &cluster, ""));
    let table = instances.map(|instances| table(&context, &cluster, &clusters, instances, &used));
    Page::new(&context, "Instances").push(Card::new("", table))
}

fn table(
    context: &Context,
    cluster: &str,
    clusters: &[String],
    mut instances: Vec<InstanceSummary>,
    used: &Usage,
) -> Html {
    let zones: BTreeSet<&str> =
        instances.iter().map(|each| each.zone.as_str()).filter(|zone| !zone.is_empty()).collect();
    let zones: Vec<_> = [("", "All")].into_iter().chain(zones.into_iter().map(|zone| (zone, zone))).collect();
    let states =
        [("", "All"), ("ACTIVE", "Active"), ("DRAINING", "Draining"), ("DISCONNECTED", "Disconnected")];
    let orders = [("", "Name"), ("cpu", "CPU"), ("memory", "Memory"), ("tasks", "Tasks")];
    let zone = context.query("zone");
    let status = context.query("status");
    let order = context.query("sort");
    let columns = [
        "Name",
        "Status",
        "~Zone",
        "~CPU reserved",
        "~Memory reserved",
        "#~CPU used",
        "#~Memory used",
        "#Tasks",
    ];
    let table = Table::new(&context.url, &columns).filter(|filter| {
        filter
            .search("q", "Filter by name or ID")
            .choice("cluster", "Cluster", cluster, clusters.iter().map(|name| (name, name)))
            .choice("zone", "Zone", zone, zones)
            .choice("status", "Status", status, states)
            .choice("sort", "Sort by", order, orders)
    });
    let table = match instances.len() {
        0 => table.empty("No instances in this cluster", Html::command("barque join --help")),
        _ => table.empty(
            "No matches",
            Html::link(&Url::new(["instances"]).with("cluster", cluster), "Clear the filters"),
        ),
    };
    let search = Search::new(context.query("q"));
    instances.retain(|each| {
        (zone.is_empty() || each.zone == zone)
            && (status.is_empty() || each.status == status || state(&each.status, each.connected) == status)
            && search.matches(&[&each.name, &each.id])
    });
    let load = |each: &InstanceSummary| match (order, usage(each)) {
        ("cpu", [(used, total), _]) | ("memory", [_, (used, total)]) => {
            format::percent(used.into(), total.into())
        }
        ("tasks", _) => each.running_task_count.into(),
        _ => 0,
    };
    let mut sorted: Vec<_> =
        instances.iter().map(|each| ((Reverse(load(each)), each.name.as_str()), each)).collect();
    sorted.sort_by_key(|(key, _)| *key);
    let (shown, pager) = page_of(context, "page", &sorted, PAGE_ROWS);
    let rows = shown.iter().map(|(_, each)| {
        let [(cpu, cpu_total), (memory, memory_total)] = usage(each);
        let ([cpu_used, memory_used], _) =
            used.totals(each.running_task_count, |report| report.instance_name == each.name);
        [
            link::instance(cluster, &each.id, &each.name),
            Badge::status(state(&each.status, each.connected)).into(),
            Html::from(&each.zone),
            meter(cpu, cpu_total, &format::cpu(cpu_total)),
            meter(memory, memory_total, &format::memory(memory_total)),
            cpu_used,
            memory_used,
            Html::from(each.running_task_count + each.pending_task_count),
        ]
    });
    Html::from(table.rows(rows)).and(pager)
}

fn meter(used: u32, total: u32, total_label: &str) -> Html {
    Meter::new(used, total)
        .label(format!("{}% of {total_label}", format::percent(used.into(), total.into())))
        .into()
}

pub(super) async fn get(
    context: &Context,
    cluster: &str,
    id: &str,
) -> Result<(ContainerInstance, InstanceView), ApiError> {
    let request = GetInstanceRequest { cluster: cluster.into(), instance: id.into(), stale: context.stale };
    let mut view =
        context.api.instances().get_instance(request).await?.into_inner().instance.unwrap_or_default();
    Ok((view.instance.take().unwrap_or_default(), view))
}

pub(super) async fn show(context: Context, Path((cluster, id)): Path<(String, String)>) -> Page {
    let start = |title: &str| {
        Page::new(&context, title).breadcrumb(
            &Url::new(["instances"]).with("cluster", &cluster),
            &format!("Instances in {cluster}"),
        )
    };
    let (instance, view) = match get(&context, &cluster, &id).await {
        Ok(found) => found,
        Err(error) => return start(&id).error(error),
    };
    let tasks =
        task::table(&context, &Scope { cluster: &cluster, instance: &instance.id, ..Scope::default() }, &[])
            .await;
    let used = Usage::load(&context, &cluster, "").await;
    let action = |name| link::action(name, &[("cluster", &cluster), ("instance", &instance.id)]);
    let button = match instance.status.as_str() {
        "ACTIVE" => Html::button(&action("drain-instance"), "Drain", "danger"),
        "DRAINING" => Html::button(&action("activate-instance"), "Activate", "primary"),
        _ => Html::default(),
    };
    let is_lost = state(&instance.status, instance.connected) != instance.status;
    let since = Html::text("It disconnected ").and(Html::time(instance.connectivity_changed_at_ms)).and(".");
    start(if instance.name.is_empty() { &instance.id } else { &instance.name })
        .badge(Badge::status(&instance.status))
        .badge(is_lost.then(|| Badge::status("DISCONNECTED")))
        .action(button)
        .push(is_lost.then(|| Notice::new(Tone::Bad, "The agent is not connected.", since)))
        .push(stats(&instance, &view, &used))
        .push(Card::new("Tasks", tasks))
        .push(div(
            "columns",
            [
                Card::new("Details", facts(&instance, &view)).into(),
                Card::new("Attributes", attributes(&instance)).into(),
            ],
        ))
}

fn stats(instance: &ContainerInstance, view: &InstanceView, used: &Usage) -> Html {
    let total: Resources = instance.registered.unwrap_or_default();
    let free: Resources = view.remaining.unwrap_or_default();
    let cpu = total.cpu_units.saturating_sub(free.cpu_units);
    let memory = total.memory_mib.saturating_sub(free.memory_mib);
    let zone = instance
        .attributes
        .iter()
        .find(|each| each.name == "ecs.availability-zone")
        .and_then(|each| each.value.as_deref());
    let [cpu_used, memory_used] =
        used.stats(view.running_task_count, |report| report.instance_name == instance.name);
    let stats = [
        Stat::new("Running tasks", view.running_task_count, format!("{} pending", view.pending_task_count)),
        cpu_used,
        memory_used,
        Stat::new(
            "CPU reserved",
            format::cpu(cpu),
            meter(cpu, total.cpu_units, &format::cpu(total.cpu_units)),
        ),
        Stat::new(
            "Memory reserved",
            format::memory(memory),
            meter(memory, total.memory_mib, &format::memory(total.memory_mib)),
        ),
        Stat::new("Zone", zone.unwrap_or("None"), ""),
    ];
    div("stats", stats.map(Html::from))
}

fn facts(instance: &ContainerInstance, view: &InstanceView) -> Facts {
    Facts::default()
        .fact("ID", Html::code(&instance.id))
        .fact("Capacity provider", &view.capacity_provider)
        .fact("Agent version", &instance.agent_version)
        .fact("Runtime", &instance.runtime_version)
        .fact(
            "Devices",
            chips(instance.devices.iter().map(|device| format!("{} {}", device.kind, device.id))),
        )
        .fact("Registered", Html::time(instance.registered_at_ms))
        .fact("Tags", widget::tags(&instance.tags))
        .fact("ARN", Html::code(&view.arn))
}

fn attributes(instance: &ContainerInstance) -> Html {
    let label = |each: &Attribute| {
        each.value.as_ref().map_or_else(|| each.name.clone(), |value| format!("{} = {value}", each.name))
    };
    let (capabilities, others): (Vec<_>, Vec<_>) =
        instance.attributes.iter().partition(|each| each.name.contains(".capability."));
    let summary = Html::element("summary", "", format!("Capabilities ({})", capabilities.len()));
    chips(others.into_iter().map(label)).and(Html::element(
        "details",
        "more",
        summary.and(chips(capabilities.into_iter().map(label))),
    ))
}
