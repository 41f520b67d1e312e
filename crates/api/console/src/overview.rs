//! The overview: masters, alarms, deployments, clusters and events.

use std::collections::BTreeMap;

use askama::Template;
use barque_proto::control::v1::{
    ClusterView, ControlLoop, GetStatusResponse, ListServiceSummariesRequest, Master, ServiceSummary,
};
use serde_json::{Value, json};

use crate::api::ApiError;
use crate::context::Context;
use crate::events;
use crate::pages::Failures;
use crate::ui::{Badge, Card, Html, Meter, Notice, Page, Stat, Table, Tone, format};
use crate::url::Url;

/// Maximum number of clusters, and of pages of services in each, that are searched for deployments.
const CLUSTERS_MAX: usize = 50;
const SERVICE_PAGES_MAX: usize = 5;
const ROWS: usize = 6;

pub(crate) async fn page(context: Context) -> Page {
    let clusters = context.clusters().await;
    let (deployments, alarms, events) =
        tokio::join!(deployments(&context, &clusters), alarms(&context), events::card(&context, ""));
    let link = |segment, label| Html::link(&Url::new([segment]), label);
    let failing_count = deployments.as_ref().map_or(0, |(_, count)| *count);

    let mut page = Page::new(&context, "Overview").refresh_ms(2000);
    if let Ok(status) = &context.site.status {
        let alarms: Html = status.alarms.iter().map(|alarm| Html::element("span", "item", alarm)).collect();
        let notice = (!alarms.is_empty()).then(|| Notice::new(Tone::Warning, "Needs attention", alarms));
        page = page
            .badge(health(status, failing_count))
            .subtitle(format!("Barque {} · feature level {}", status.version, status.feature_level))
            .push(Html::element("div", "stack", notice))
            .push(stats(status));
    }

    let failing = format!("{} with failed tasks", format::plural(failing_count, "service"));
    let page = page.badge((failing_count > 0).then(|| Badge::new(Tone::Bad, failing)));

    let deployments = deployments.map(|(table, _)| table);
    let attention = Html::from(Card::new("Deployments", deployments).aside(link("services", "All services")))
        .and(Card::new("Alarms", alarms).aside(link("alarms", "All alarms")));
    page.push(masters(&context))
        .push(Html::element("div", "columns", attention))
        .push(Card::new("Clusters", clusters.map(|clusters| cluster_table(&context, &clusters))))
        .push(events)
        .push(
            context
                .site
                .status
                .as_ref()
                .ok()
                .map(|status| Card::new("Control loops", loop_table(&context, status))),
        )
}

fn loop_table(context: &Context, status: &GetStatusResponse) -> Table {
    let time = |at_ms| Html::from((at_ms > 0).then(|| Html::time(at_ms)));
    let row = |control_loop: &ControlLoop| {
        [
            Html::text(&control_loop.name),
            Html::text(control_loop.queue_depth),
            Html::text(control_loop.failing_count),
            time(control_loop.last_success_at_ms),
            time(control_loop.last_error_at_ms).and(" ").and(&control_loop.last_error),
        ]
    };

    // The first page shows the loops that need attention.
    let mut loops = Vec::from_iter(&status.control_loops);
    loops.sort_by_key(|control_loop| std::cmp::Reverse(control_loop.failing_count));

    Table::new(&context.url, &["Loop", "#Queued", "#Failing", "~Last success", "~Last error"])
        .prefix("loops-")
        .page_rows(ROWS)
        .empty("No control loops", "They run while there is a leader.")
        .rows(loops.into_iter().map(row))
}

fn health(status: &GetStatusResponse, failing_count: u64) -> Option<Badge> {
    match (status.has_quorum, status.degraded) {
        (false, _) => Some(Badge::new(Tone::Bad, "No quorum")),
        (true, true) => Some(Badge::new(Tone::Warning, "Degraded")),
        (true, false) => (failing_count == 0).then(|| Badge::new(Tone::Good, "Healthy")),
    }
}

fn stats(status: &GetStatusResponse) -> Html {
    let link = |segment, label| Html::link(&Url::new([segment]), label);
    let unless_zero = |count: u32, tone, label: &str, otherwise: &str| match count {
        0 => Html::from(otherwise),
        _ => Badge::new(tone, format!("{} {label}", format::count(count))).into(),
    };
    let reachable = status.masters.iter().filter(|master| master.reachable).count();
    let tolerance = match status.failure_tolerance {
        _ if !status.has_quorum => Badge::new(Tone::Bad, "No quorum").into(),
        0 => Badge::new(Tone::Warning, "Tolerates no failure").into(),
        count => Html::from(format!("Tolerates {}", format::plural(count, "failure"))),
    };
    let disconnected = status.instance_count.saturating_sub(status.connected_instance_count);
    let stats = [
        Stat::new("Masters", format!("{reachable} of {}", status.masters.len()), tolerance),
        Stat::new(
            link("instances", "Instances"),
            status.instance_count,
            unless_zero(disconnected, Tone::Bad, "disconnected", "None disconnected"),
        ),
        Stat::new(
            link("services", "Services"),
            status.service_count,
            format!("In {}", format::plural(status.cluster_count, "cluster")),
        ),
        Stat::new(
            link("tasks", "Running tasks"),
            status.running_task_count,
            unless_zero(status.pending_task_count, Tone::Busy, "pending", "None pending"),
        ),
    ];
    Html::element("div", "stats", stats.into_iter().collect::<Html>())
}

/// Returns the role of a master, or that it is unreachable.
pub(crate) fn master_badge(master: &Master) -> Html {
    match master.role.as_str() {
        _ if !master.reachable => Badge::new(Tone::Bad, "Unreachable").into(),
        "LEADER" => Html::element("span", "badge leader", "Leader"),
        "FOLLOWER" => Badge::new(Tone::Good, "Follower").into(),
        role => Badge::status(role).into(),
    }
}

#[derive(Template)]
#[template(path = "masters.html")]
struct Masters<'a> {
    zones: BTreeMap<&'a str, Vec<&'a Master>>,
    answered_by: &'a str,
}

fn masters(context: &Context) -> Card {
    let status = match &context.site.status {
        Ok(status) => status,
        Err(error) => return Card::new("Masters", error.clone()),
    };
    let mut masters = Masters { zones: BTreeMap::new(), answered_by: &status.answered_by };
    for master in &status.masters {
        masters.zones.entry(&master.zone).or_default().push(master);
    }
    let position = format!("Term {} · log index {}", status.term, format::count(status.applied_index));
    Card::new("Masters", Html::render(&masters)).aside(Html::muted(position))
}

/// Returns the table, and the number of services with failed tasks.
async fn deployments(
    context: &Context,
    clusters: &Result<Vec<ClusterView>, ApiError>,
) -> Result<(Html, u64), ApiError> {
    let clusters =
        clusters.as_ref().map_err(Clone::clone)?.iter().filter(|view| view.active_service_count > 0);
    let mut clusters = clusters.filter_map(|view| Some(&view.cluster.as_ref()?.name));
    let mut rows = Vec::new();
    let mut errors = Vec::new();
    for cluster in clusters.by_ref().take(CLUSTERS_MAX) {
        match services(context, cluster).await {
            Ok(services) => {
                let failures = Failures::of_services(context, cluster, &services).await;
                for service in &services {
                    let failures = failures.get(&service.name);
                    rows.extend(
                        deployment_row(cluster, service, failures).map(|row| (failures.is_none(), row)),
                    );
                }
            }
            Err(error) => errors.push(error),
        }
    }

    // The first page shows the services that fail.
    rows.sort_by_key(|(is_sound, _)| *is_sound);
    let failing_count = rows.partition_point(|(is_sound, _)| !is_sound) as u64;

    let table = Table::new(&context.url, &["Service", "Status", "Running", "~Started"])
        .prefix("deployments-")
        .page_rows(ROWS)
        .empty("No deployment is running", "Services that deploy, fail or lack tasks appear here.");
    let table =
        (errors.is_empty() || !rows.is_empty()).then(|| table.rows(rows.into_iter().map(|(_, row)| row)));
    let omitted = format!("Only the first {CLUSTERS_MAX} clusters were searched.");
    let omitted = clusters.next().map(|_| Notice::new(Tone::Neutral, "", omitted));
    Ok((Html::from(table).and(errors.pop()).and(omitted), failing_count))
}

async fn services(context: &Context, cluster: &str) -> Result<Vec<ServiceSummary>, ApiError> {
    let mut services = Vec::new();
    let mut page_token = String::new();
    for _ in 0..SERVICE_PAGES_MAX {
        let request =
            ListServiceSummariesRequest { cluster: cluster.into(), page_token, stale: context.stale };
        let page = context.api.summaries().list_service_summaries(request).await?.into_inner();
        services.extend(page.services);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    Ok(services)
}

/// Returns a row for a service that is deploying, has failed tasks, or lacks tasks.
fn deployment_row(cluster: &str, service: &ServiceSummary, failures: Option<&Failures>) -> Option<[Html; 4]> {
    let primary = service.primary.as_ref().filter(|_| service.status == "ACTIVE")?;
    let badge = match primary.rollout_state.as_str() {
        "FAILED" => Badge::status("FAILED"),
        _ if let Some(failures) = failures => failures.badge(),
        "IN_PROGRESS" => Badge::status("IN_PROGRESS"),
        _ if service.running_count < service.desired_count => Badge::new(Tone::Warning, "Below desired"),
        _ => return None,
    };
    let running = service.primary_running_count;
    let desired = service.desired_count;
    let failures = failures.map(|failures| Html::element("div", "muted small", failures.summary()));
    let definition = Html::element("div", "muted small", format!("{}:{}", primary.family, primary.revision));
    Some([
        Html::link(&Url::new(["services", cluster, &service.name]), &service.name).and(definition),
        Html::from(badge).and(failures),
        Meter::new(running, desired).label(format::running_of(running, desired)).into(),
        Html::time(primary.created_at_ms),
    ])
}

async fn alarms(context: &Context) -> Result<Table, ApiError> {
    let input =
        json!({"StateValue": "ALARM", "AlarmTypes": ["MetricAlarm", "CompositeAlarm"], "MaxRecords": 100});
    let output = context.api.invoke("cloudwatch:DescribeAlarms", input).await?;
    let alarms = ["MetricAlarms", "CompositeAlarms"].into_iter().filter_map(|kind| output[kind].as_array());
    let row = |alarm: &Value| {
        let text = |name: &str| alarm[name].as_str().unwrap_or_default();
        let since_ms = alarm["StateUpdatedTimestamp"].as_f64().unwrap_or_default() * 1000.0;
        let reason = Html::element("div", "muted small clamp", text("StateReason"));
        [
            Html::link(&Url::new(["alarms", text("AlarmName")]), text("AlarmName")).and(reason),
            Badge::status("ALARM").into(),
            Html::time(since_ms as u64),
        ]
    };
    Ok(Table::new(&context.url, &["Alarm", "State", "~Since"])
        .prefix("alarms-")
        .page_rows(ROWS)
        .empty("No alarm is firing", "CloudWatch alarms in the state ALARM appear here.")
        .rows(alarms.flatten().map(row)))
}

fn cluster_table(context: &Context, clusters: &[ClusterView]) -> Table {
    let row = |view: &ClusterView| {
        let name = &view.cluster.as_ref()?.name;
        let link = |segment, label: Html| Html::link(&Url::new([segment]).with("cluster", name), label);
        Some([
            link("topology", name.into()),
            link("instances", view.instance_count.into()),
            link("services", view.active_service_count.into()),
            link("tasks", view.running_task_count.into()),
            Meter::new(view.cpu_reservation_percent, 100_u32).into(),
            Meter::new(view.memory_reservation_percent, 100_u32).into(),
        ])
    };
    Table::new(
        &context.url,
        &["Cluster", "#Instances", "#~Services", "#Tasks", "~CPU reserved", "~Memory reserved"],
    )
    .prefix("clusters-")
    .page_rows(ROWS)
    .empty("No clusters", Html::command("aws ecs create-cluster --cluster-name default"))
    .rows(clusters.iter().filter_map(row))
}
