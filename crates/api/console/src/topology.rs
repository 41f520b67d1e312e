//! The topology: zones with their masters, instances and tasks, drawn to scale.
//!
//! Every instance is a cell of its zone's map, but only one page of instances is drawn with tasks. The cost of the
//! page therefore does not depend on the number of tasks in the cluster.

mod bar;
mod map;

use std::collections::BTreeMap;
use std::time::Duration;

use askama::Template;
use barque_proto::control::v1::{
    InstanceSummary, ListInstanceSummariesRequest, ListTaskSummariesRequest, ListTaskSummariesResponse,
};
use barque_proto::types::v1::Resources;

use crate::api::ApiError;
use crate::context::Context;
use crate::events;
use crate::overview::master_badge;
use crate::ui::{Badge, Card, Empty, Filter, Html, Meter, Notice, Page, Pager, Tone, format};
use crate::url::Url;
use bar::Bars;

/// Instances per zone on one page.
const PAGE_INSTANCES: usize = 20;
/// Zones on one page.
const PAGE_ZONES: usize = 9;
/// Maximum number of instances in one call. Authorization rejects more from a caller that policies restrict.
const CALL_INSTANCES_MAX: usize = 100;
const INSTANCE_PAGES_MAX: usize = 10;
const EVENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// The resource that determines sizes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scale {
    Cpu,
    Memory,
}

impl Scale {
    fn of(self, resources: Option<Resources>) -> u64 {
        let Resources { cpu_units, memory_mib } = resources.unwrap_or_default();
        u64::from(if self == Self::Cpu { cpu_units } else { memory_mib })
    }

    fn format(self, amount: u64) -> String {
        if self == Self::Cpu { format::cpu(amount) } else { format::memory(amount) }
    }
}

#[derive(Template)]
#[template(path = "topology/zone.html")]
struct Zone<'a> {
    name: &'a str,
    summary: String,
    reservation: Html,
    masters: Vec<(&'a str, Html)>,
    problems: Html,
    map: Html,
    instances: Html,
}

pub(crate) async fn page(context: Context) -> Page {
    let (cluster, clusters) = context.select_cluster().await;
    let scale = if context.query("scale") == "cpu" { Scale::Cpu } else { Scale::Memory };
    let statuses =
        [("", "All"), ("active", "Active"), ("draining", "Draining"), ("disconnected", "Disconnected")];
    let filter = Filter::new(&context.url)
        .search("q", "Filter by instance or zone")
        .choice("cluster", "Cluster", &cluster, clusters.iter().map(|name| (name, name)))
        .choice("status", "Status", context.query("status"), statuses)
        .choice("scale", "Size by", context.query("scale"), [("memory", "Memory"), ("cpu", "CPU")]);
    let page = Page::new(&context, "Topology")
        .subtitle("Each bar is an instance's capacity, and each block is a task's reservation.")
        .refresh_ms(2000)
        .push(filter);
    // Events need a leader, and must not hold back the picture of an election.
    let mut events_context = context.clone();
    events_context.api.timeout = context.api.timeout.min(EVENTS_TIMEOUT);
    let (instances, events) =
        tokio::join!(instances(&context, &cluster), events::card(&events_context, &cluster));
    match instances {
        Ok(instances) => {
            let zones = zones(&context, &cluster, scale, &instances).await;
            page.push(Html::element("div", "stack", zones)).push(events)
        }
        Err(error) => page.error(error),
    }
}

fn status(instance: &InstanceSummary) -> &str {
    if instance.connected { &instance.status } else { "DISCONNECTED" }
}

/// Returns the instances that match the filter, sorted by name with `node-9` before `node-10`.
async fn instances(context: &Context, cluster: &str) -> Result<Vec<InstanceSummary>, ApiError> {
    let mut instances = Vec::new();
    let mut page_token = String::new();
    for _ in 0..INSTANCE_PAGES_MAX {
        let cluster = cluster.to_owned();
        let service = context.query("service").to_owned();
        let request = ListInstanceSummariesRequest { cluster, service, page_token, stale: context.stale };
        let page = context.api.summaries().list_instance_summaries(request).await?.into_inner();
        instances.extend(page.instances);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let text = context.query("q").trim().to_lowercase();
    let selected = context.query("status");
    instances.retain(|instance| {
        let fields = [&instance.name, &instance.zone];
        (selected.is_empty() || status(instance).eq_ignore_ascii_case(selected))
            && (text.is_empty()
                || instance.id == text
                || fields.iter().any(|own| own.to_lowercase().contains(&text)))
    });
    instances.sort_by_cached_key(|instance| {
        let stem = instance.name.trim_end_matches(|character: char| character.is_ascii_digit());
        (stem.to_owned(), instance.name.len(), instance.name.clone())
    });
    Ok(instances)
}

async fn zones(context: &Context, cluster: &str, scale: Scale, instances: &[InstanceSummary]) -> Html {
    let url = &context.url.with("cluster", cluster);
    let masters = context.site.status.as_ref().map_or(&[][..], |status| &status.masters);
    let mut zones: BTreeMap<&str, Vec<&InstanceSummary>> =
        masters.iter().map(|master| (master.zone.as_str(), Vec::new())).collect();
    for instance in instances {
        zones.entry(&instance.zone).or_default().push(instance);
    }
    let (zone_pager, range) = Pager::numbered(url, "zones", zones.len(), PAGE_ZONES);
    let zones: Vec<_> = zones.into_iter().skip(range.start).take(range.len()).collect();
    let largest = zones.iter().map(|(_, instances)| instances.len()).max().unwrap_or(0);
    let (pager, range) = Pager::numbered(url, "page", largest, PAGE_INSTANCES);
    let on_page = |zone: &[&'_ InstanceSummary]| zone.len().min(range.start)..zone.len().min(range.end);
    let shown: Vec<_> = zones.iter().flat_map(|(_, zone)| &zone[on_page(zone)]).copied().collect();
    let (tasks, notice) = match tasks(context, cluster, &shown).await {
        Ok(found) => {
            let notice =
                Notice::new(Tone::Warning, "Some tasks are not drawn.", "Filter the instances to see them.");
            (found.tasks, Html::from(found.truncated.then_some(notice)))
        }
        Err(error) => (Vec::new(), error.into()),
    };
    let bars = Bars::new(url, scale, &shown, &tasks);
    let cards = zones.iter().map(|(name, zone)| {
        let own = masters.iter().filter(|master| master.zone == *name);
        let sum = |field: fn(&InstanceSummary) -> Option<Resources>| -> u64 {
            zone.iter().map(|instance| scale.of(field(instance))).sum()
        };
        let reserved = sum(|instance| instance.reserved);
        let capacity = sum(|instance| instance.registered);
        let label = format!("{} of {}", scale.format(reserved), scale.format(capacity));
        let running: u64 = zone.iter().map(|instance| u64::from(instance.running_task_count)).sum();
        Html::render(&Zone {
            name,
            summary: format!(
                "{} · {}",
                format::plural(zone.len() as u64, "instance"),
                format::plural(running, "task")
            ),
            reservation: (capacity > 0).then(|| Meter::new(reserved, capacity).label(label)).into(),
            masters: own.map(|master| (master.name.as_str(), master_badge(master))).collect(),
            problems: problems(url, zone),
            map: (largest > PAGE_INSTANCES).then(|| map::render(url, scale, zone, range.start)).into(),
            instances: zone[on_page(zone)].iter().map(|instance| bars.render(instance)).collect(),
        })
    });
    Html::element("div", "stack", notice.and(instances.is_empty().then(|| empty(context, cluster))))
        .and(bars.legend(largest > PAGE_INSTANCES))
        .and(Html::element("div", "zones", cards.collect::<Html>()))
        .and(pager)
        .and(zone_pager)
}

async fn tasks(
    context: &Context,
    cluster: &str,
    instances: &[&InstanceSummary],
) -> Result<ListTaskSummariesResponse, ApiError> {
    let mut all = ListTaskSummariesResponse::default();
    for instances in instances.chunks(CALL_INSTANCES_MAX) {
        let instances = instances.iter().map(|instance| instance.id.clone()).collect();
        let request =
            ListTaskSummariesRequest { cluster: cluster.to_owned(), instances, stale: context.stale };
        let found = context.api.summaries().list_task_summaries(request).await?.into_inner();
        all.tasks.extend(found.tasks);
        all.truncated |= found.truncated;
    }
    Ok(all)
}

/// Returns links to the draining and the disconnected instances, which may be on other pages.
fn problems(url: &Url, zone: &[&InstanceSummary]) -> Html {
    let link = |(name, tone): (&str, Tone)| {
        let count = zone.iter().filter(|instance| status(instance).eq_ignore_ascii_case(name)).count();
        let badge = Badge::new(tone, format!("{} {name}", format::count(count as u64)));
        (count > 0).then(|| Html::link(&url.with("page", "").with("status", name), badge))
    };
    [("draining", Tone::Warning), ("disconnected", Tone::Bad)].into_iter().map(link).collect()
}

fn empty(context: &Context, cluster: &str) -> Card {
    let empty = if ["q", "status", "service"].iter().all(|name| context.query(name).is_empty()) {
        Empty::new(
            "This cluster has no instances",
            Html::from("Start ").and(Html::code("barque agent")).and(" on a machine."),
        )
    } else {
        let all = Url::new(["topology"]).with("cluster", cluster).with("scale", context.query("scale"));
        Empty::new("No instance matches", Html::link(&all, "Clear the filter"))
    };
    Card::new("", empty)
}
