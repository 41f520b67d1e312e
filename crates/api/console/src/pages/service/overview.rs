//! The first tab of a service.

use barque_proto::control::v1::ListServiceDeploymentsResponse as History;
use barque_proto::types::v1::{Service, TaskDefinitionSpec};

use super::{Failures, Loaded, deployment, events, scaling, traffic};
use crate::context::Context;
use crate::pages::widget::chart::{self, Chart, Series};
use crate::pages::widget::usage::Usage;
use crate::pages::widget::{self, chips, div, humanize, lines};
use crate::pages::{link, task_definition};
use crate::ui::{Card, Facts, Html, Meter, Stat, format};

const RECENT_EVENTS: usize = 6;

pub(super) async fn body(
    context: &Context,
    loaded: &Loaded,
    history: Option<&History>,
    failures: Option<&Failures>,
) -> Html {
    let service = &loaded.service;
    let name = format!("{}:{}", service.family, service.revision);
    let (definition, requests, usage) = tokio::join!(
        task_definition::get(context, &name),
        traffic::request_series(context, service),
        Usage::load(context, &service.cluster, &service.name),
    );
    let spec = definition.ok().and_then(|definition| definition.spec);

    let (traffic, charts, range, activities, placement) = tokio::join!(
        traffic::card(context, loaded, history.map_or(&[][..], |history| &history.revisions)),
        chart::draw(context, charts(service, spec.as_ref(), requests), 0),
        scaling::range(context, loaded),
        scaling::recent(context, loaded),
        async {
            if is_short_of_capacity(loaded) { loaded.placement(context).await } else { Html::default() }
        },
    );
    let all = |tab: &str| Html::link(&loaded.url().with("tab", tab), "Show all");
    let events =
        Card::new("Recent events", events::table(context, service, RECENT_EVENTS)).aside(all("events"));
    let side = [
        Card::new("Scaling activities", activities).aside(all("scaling")),
        Card::new("Configuration", facts(loaded)),
    ];
    let progress = deployment::progress(loaded, history, failures);
    // The slots keep the position of the other blocks while a live update adds or removes these.
    stats(loaded, range, &usage)
        .and(div("slot", [placement]))
        .and(div("slot", [progress]))
        .and(traffic)
        .and(Card::new("Metrics", charts).aside(chart::ranges(context)))
        .and(div("columns", [events.into(), div("stack", side.map(Html::from))]))
}

/// Returns whether the service lacks tasks that it has failed to place. A plan visits every instance, so the page
/// requests one only then.
fn is_short_of_capacity(loaded: &Loaded) -> bool {
    let recent =
        loaded.service.events.iter().take(10).take_while(|event| !event.message.contains("steady state"));
    let mut failures = recent.filter(|event| event.message.contains("unable to place"));
    failures.next().is_some()
        && loaded.primary().is_some_and(|primary| loaded.counts(primary.id).0 < primary.desired_count)
}

fn stats(loaded: &Loaded, range: Html, usage: &Usage) -> Html {
    let Loaded { service, view } = loaded;
    let configuration = service.deployment_configuration.clone().unwrap_or_default();
    let strategy =
        configuration.rollout.and_then(|rollout| rollout.strategy).unwrap_or_else(|| "ROLLING".to_owned());
    let strategy = if service.controller == "EXTERNAL" {
        "External".to_owned()
    } else {
        humanize(&strategy).replace("Blue green", "Blue/green")
    };
    let bounds = configuration.minimum_healthy_percent.zip(configuration.maximum_percent);
    let pending = Meter::new(view.running_count, service.desired_count)
        .label(format!("{} pending", format::count(view.pending_count)));
    let deployed =
        loaded.primary().map(|primary| Html::text("Deployed ").and(Html::time(primary.created_at_ms)));
    let [cpu, memory] = usage.stats(view.running_count, |_| true);
    let stats = [
        Stat::new(
            "Running tasks",
            Html::link(&loaded.url().with("tab", "tasks"), view.running_count),
            pending,
        ),
        Stat::new("Desired tasks", service.desired_count, range),
        cpu,
        memory,
        Stat::new(
            "Task definition",
            Html::element("span", "name", link::definition(&service.family, service.revision)),
            deployed,
        ),
        Stat::new(
            "Strategy",
            Html::element("span", "name", strategy),
            bounds.map(|(minimum, maximum)| format!("{minimum}% to {maximum}% of tasks")),
        ),
    ];
    div("stats", stats.map(Html::from))
}

fn charts(service: &Service, spec: Option<&TaskDefinitionSpec>, requests: Vec<Series>) -> Vec<Chart> {
    let dimensions = [("ClusterName", service.cluster.as_str()), ("ServiceName", service.name.as_str())];
    let series = |label, name, statistic| Series::new(label, ("AWS/ECS", name), &dimensions, statistic);
    let chart = |title, unit, name| {
        Chart::new(title, unit, vec![series("Average", name, "Average"), series("Maximum", name, "Maximum")])
    };

    // Utilization is relative to a reservation, so a service without one has only absolute figures.
    let reserved = spec.map(task_definition::reserved);
    let cpu = match reserved {
        Some((0, _)) => chart("CPU per task", " vCPU", "CpuUtilized").in_vcpus(),
        Some(_) | None => chart("CPU utilization", "%", "CPUUtilization"),
    };
    let memory = match reserved {
        Some((_, 0)) => chart("Memory per task", " MiB", "MemoryUtilized"),
        Some(_) | None => chart("Memory utilization", "%", "MemoryUtilization"),
    };
    let third = match requests.is_empty() {
        true => Chart::new("Tasks", "", vec![series("Live", "LiveTaskCount", "Average")]),
        false => Chart::per_minute("Requests per minute", requests),
    };
    vec![cpu, memory, third]
}

fn facts(loaded: &Loaded) -> Facts {
    let service = &loaded.service;
    let breaker = service
        .deployment_configuration
        .as_ref()
        .and_then(|configuration| configuration.circuit_breaker.as_ref());
    let breaker = match breaker.map(|breaker| (breaker.enable, breaker.rollback)) {
        Some((true, true)) => "On, with rollback",
        Some((true, false)) => "On",
        Some((false, _)) | None => "Off",
    };
    let providers = service
        .capacity_provider_strategy
        .iter()
        .map(|item| format!("{} × {}", item.capacity_provider, item.weight));
    let constraints = service
        .placement_constraints
        .iter()
        .map(|each| Html::code(format!("{} {}", each.r#type, each.expression)));
    let network =
        service.network.iter().flat_map(|network| network.subnets.iter().chain(&network.security_groups));
    Facts::default()
        .fact("Type", humanize(&service.scheduling_strategy))
        .fact("Launch type", &service.launch_type)
        .fact("Capacity providers", chips(providers))
        .fact("Constraints", lines(constraints))
        .fact(
            "Placement strategy",
            chips(service.placement_strategy.iter().map(|each| format!("{} {}", each.r#type, each.field))),
        )
        .fact("Network", chips(network.cloned()))
        .fact("Circuit breaker", breaker)
        .fact("Created", Html::time(service.created_at_ms))
        .fact("Tags", widget::tags(&service.tags))
        .fact("ARN", Html::code(&loaded.view.arn))
}
