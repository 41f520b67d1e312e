//! Why each instance can or cannot accept a task.

use std::collections::BTreeMap;

use barque_proto::control::v1::{PlacementFinding, PlanTasksRequest, PlanTasksResponse};

use super::{Search, page_of};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::ui::{Badge, Card, Html, Meter, Notice, Table, Tone, format};

const PAGE_ROWS: usize = 10;

/// Simulates the placement of one task, and shows the result for each instance.
pub(crate) async fn explain(context: &Context, request: PlanTasksRequest) -> Html {
    let cluster = request.cluster.clone();
    let plan = match plan(context, PlanTasksRequest { stale: context.stale, ..request }).await {
        Ok(plan) => plan,
        Err(error) => return Card::new("Placement", error).into(),
    };
    let notice = (plan.unplaced > 0)
        .then(|| Notice::new(Tone::Bad, "No instance can accept the task.", format!("({})", plan.summary)));
    Html::from(notice).and(Card::new("Placement by instance", table(context, &cluster, plan.findings)))
}

async fn plan(context: &Context, request: PlanTasksRequest) -> Result<PlanTasksResponse, ApiError> {
    let mut responses = context.api.placements().plan_tasks(request).await?.into_inner();
    let mut plan = responses.message().await?.unwrap_or_default();
    while let Some(response) = responses.message().await? {
        plan.findings.extend(response.findings);
    }
    Ok(plan)
}

fn reason(finding: &PlacementFinding) -> &str {
    match finding.reason.as_str() {
        "" => "Eligible",
        "AGENT" => "Agent disconnected",
        "ATTRIBUTE" => "Missing attribute",
        "LOCATION" => "Outside the subnets",
        "RESOURCE:CPU" => "Not enough CPU",
        "RESOURCE:DISK" => "Disk full",
        "RESOURCE:ENI" => "No network interface",
        "RESOURCE:GPU" => "Not enough GPUs",
        "RESOURCE:MEMORY" => "Not enough memory",
        "RESOURCE:PORTS" => "Port in use",
        other if other.contains("placement constraint") => "Constraint not met",
        other => other,
    }
}

fn detail(finding: &PlacementFinding) -> String {
    let amount: fn(u32) -> String = match finding.reason.as_str() {
        "RESOURCE:CPU" => format::cpu,
        "RESOURCE:MEMORY" => format::memory,
        _ => return finding.detail.clone(),
    };
    format!("{} free, {} required", amount(finding.free), amount(finding.required))
}

fn table(context: &Context, cluster: &str, mut findings: Vec<PlacementFinding>) -> Html {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for finding in &findings {
        *counts.entry(reason(finding)).or_default() += 1;
    }
    let label = |name: &str, count: u32| format!("{name} ({})", format::count(count));
    let mut reasons = vec![(String::new(), label("All", counts.values().sum()))];
    reasons.extend(counts.iter().map(|(reason, count)| ((*reason).to_owned(), label(reason, *count))));
    let search = Search::new(context.query("placement-q"));
    let selected = context.query("reason");
    findings.retain(|finding| {
        (selected.is_empty() || reason(finding) == selected)
            && search.matches(&[
                &finding.name,
                &finding.zone,
                &finding.instance,
                reason(finding),
                &finding.detail,
            ])
    });
    // The instances that come closest to accepting the task are listed first.
    let rank = |finding: &PlacementFinding| {
        (!finding.reason.is_empty(), finding.required == 0, finding.required.saturating_sub(finding.free))
    };
    findings.sort_by(|left, right| rank(left).cmp(&rank(right)).then_with(|| left.name.cmp(&right.name)));
    let (shown, pager) = page_of(context, "placement-page", &findings, PAGE_ROWS);
    let row = |finding: &PlacementFinding| {
        let badge =
            Badge::new(if finding.reason.is_empty() { Tone::Good } else { Tone::Bad }, reason(finding));
        [
            link::instance(cluster, &finding.instance, &finding.name),
            Html::from(&finding.zone),
            badge.into(),
            Html::element("span", "wrap", detail(finding)),
            (finding.required > 0).then(|| Meter::new(finding.free, finding.required)).into(),
        ]
    };
    let table = Table::new(&context.url, &["Instance", "~Zone", "Result", "Reason", "~Free of required"])
        .prefix("placement-")
        .filter(|filter| {
            filter.search("placement-q", "Filter instances").choice("reason", "Result", selected, reasons)
        })
        .empty("No instances", "No instance of the cluster matches.")
        .rows(shown.iter().map(row));
    Html::from(table).and(pager)
}
