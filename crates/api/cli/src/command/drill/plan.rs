//! Requests and describes what a drill would affect.

use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::drill::Kind;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::{Drill, DrillPlan, ListResourcesRequest, PlanDrillRequest};
use barque_proto::types::v1::task_fault::Kind as FaultKind;
use serde_json::Value;
use std::collections::BTreeMap;
use tonic::Code;

pub(super) async fn request(channel: &Channel, drill: Drill) -> Result<DrillPlan, Error> {
    let request = PlanDrillRequest { drill: Some(drill) };
    let response = DrillServiceClient::new(channel.clone()).plan_drill(request).await?;

    let mut plan = response.into_inner().plan.unwrap_or_default();
    if !plan.instances.is_empty() {
        let lost = lost_load_balancers(channel, &plan).await?;
        plan.without_redundancy.extend(lost);
    }
    Ok(plan)
}

/// Describes the load balancers whose nodes are all on affected instances.
async fn lost_load_balancers(channel: &Channel, plan: &DrillPlan) -> Result<Vec<String>, Error> {
    let request = ListResourcesRequest { kind: "elb:node".into(), ..Default::default() };
    let nodes = match channel.list_with_metadata(request).await {
        Err(status) if status.code() == Code::PermissionDenied => {
            return Ok(vec![
                "Load balancers were not checked, which needs barque:InspectResources.".to_owned(),
            ]);
        }
        listed => listed?.into_inner().resources,
    };

    let mut has_other_node = BTreeMap::new();
    for node in &nodes {
        let fields: Value = serde_json::from_str(&node.json).unwrap_or_default();
        let is_affected = plan.instances.iter().any(|instance| fields["instance"] == instance.id);

        let balancer = node.id.split(':').next().unwrap_or_default();
        *has_other_node.entry(balancer).or_insert(false) |= !is_affected;
    }

    let lost = has_other_node.into_iter().filter(|(_, has_other)| !has_other);
    Ok(lost
        .map(|(id, _)| format!("Load balancer {id} has no node that the drill does not affect."))
        .collect())
}

/// Returns the subcommand that runs a drill.
pub(super) fn name(drill: &Drill) -> &'static str {
    match (drill.kind(), drill.task_fault.as_ref().and_then(|fault| fault.kind.as_ref())) {
        (Kind::LeaderLoss, _) => "leader-loss",
        (Kind::ZoneLoss, _) => "zone-loss",
        (Kind::AgentLoss, _) => "agent-loss",
        (Kind::Partition, _) => "partition",
        (Kind::StopTasks, _) => "stop-task",
        (_, Some(FaultKind::KillProcess(_))) => "kill-process",
        (_, Some(FaultKind::CpuStress(_))) => "cpu-stress",
        (_, Some(FaultKind::BlackholePort(_))) => "blackhole-port",
        (_, Some(FaultKind::PacketLoss(_))) => "packet-loss",
        (_, Some(FaultKind::Latency(_))) => "latency",
        (Kind::Unspecified | Kind::TaskFault, None) => "unknown",
    }
}

pub(super) fn describe(plan: &DrillPlan) -> String {
    let drill = plan.drill.clone().unwrap_or_default();
    let verb = if drill.tasks.is_empty() { "cuts off" } else { "affects" };
    let mut lines = vec![format!("The {} drill lasts {} s and {verb}:", name(&drill), drill.duration_s)];

    lines.extend(plan.masters.iter().map(|name| format!("  master {name}")));
    lines.extend(drill.tasks.iter().map(|id| format!("  task {id} of {}", drill.target)));
    lines.extend(plan.instances.iter().map(|instance| {
        let name = &instance.name;
        let count = instance.running_tasks;
        if instance.reaches_tasks {
            format!("  agent {name} with its load balancer nodes and {count} running tasks")
        } else {
            format!("  agent {name}, but not its {count} running tasks, which needs real containers and root")
        }
    }));

    if drill.tasks.is_empty() {
        lines.push(format!("{} of {} voters remain.", plan.remaining_voters, plan.voters));
    }
    if !plan.without_redundancy.is_empty() {
        lines.push("Without redundancy:".to_owned());
        lines.extend(plan.without_redundancy.iter().map(|sentence| format!("  {sentence}")));
    }
    lines.join("\n")
}
