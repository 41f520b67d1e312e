//! The task definition of a node, and the start of its task.

use super::{identity, metadata};
use crate::addons;
use crate::driver::{ClusterContext, DriverError, Failure, explain};
use crate::instance_type;
use crate::stored::{Issue, Nodegroup};
use barque_model::managed::{NODE_CAPABILITY, NODE_LABEL};
use barque_model::{Task, TaskDefinition, persistent_volume, prefix};
use serde_json::{Value, json};

const CONTAINER: &str = "node";
const VERSION_LABEL: &str = "barque.kubernetes.version";
pub(super) const LAUNCH_FAILURE: &str = "AsgInstanceLaunchFailures";
const CPU_UNITS_PER_VCPU: u32 = 1024;
/// What a burstable type reserves of each vCPU. It may use all idle CPUs of its instance.
const BURSTABLE_CPU_UNITS_PER_VCPU: u32 = 128;

/// Returns the minor version of Kubernetes that a node's definition runs.
pub(super) fn version_of(definition: &TaskDefinition) -> Option<&str> {
    definition.spec.container(CONTAINER)?.docker_labels.get(VERSION_LABEL).map(String::as_str)
}

/// Starts a task for the node `name`. Returns the reason if ECS cannot start it.
pub(super) async fn launch(
    context: &ClusterContext,
    group: &Nodegroup,
    name: &str,
    version: &str,
) -> Result<Option<Issue>, DriverError> {
    let started = async {
        let definition = context.ensure_task_definition(definition(context, group, name, version)?).await?;
        let network = json!({"subnets": group.subnet_ids, "securityGroups": [context.security_group()]});
        let spread = |field: &str| json!({"type": "spread", "field": field});
        let request = json!({
            "cluster": context.ecs_cluster(),
            "taskDefinition": definition,
            "launchType": "EC2",
            // Each node has its own family, so the strategy would otherwise spread nothing.
            "group": context.resource_name(&format!("nodes-{:.8}", group.uid)),
            "networkConfiguration": {"awsvpcConfiguration": network},
            "placementStrategy": [spread("attribute:ecs.availability-zone"), spread("instanceId")],
        });
        context.invoke("ecs:RunTask", request).await
    };
    match started.await {
        Ok(output) => {
            Ok(output["failures"].as_array().and_then(|failures| unplaced(context, group, failures)))
        }
        // For example, a subnet has been deleted.
        Err(error @ DriverError::Service(_)) => {
            Ok(Some(Issue::new(LAUNCH_FAILURE, format!("Failed to start a node: {error}"))))
        }
        Err(error) => Err(error),
    }
}

fn unplaced(context: &ClusterContext, group: &Nodegroup, failures: &[Value]) -> Option<Issue> {
    let mut reasons = Vec::from_iter(failures.iter().filter_map(|failure| failure["reason"].as_str()));
    reasons.sort_unstable();
    reasons.dedup();
    reasons.first()?;
    let cluster = context.ecs_cluster();
    let allows_nodes = context.master.replica().with_state(|state| {
        let mut instances = state.instances().filter(|instance| instance.cluster.as_str() == cluster);
        instances.any(|instance| instance.attribute(NODE_CAPABILITY).is_some())
    });
    let message = if allows_nodes {
        format!(
            "No instance that allows Kubernetes nodes can run another {} in the group's subnets ({}). Add such an \
             instance to the ECS cluster '{cluster}', or free some capacity. An update needs no spare capacity with \
             the update strategy MINIMAL.",
            group.instance_type,
            reasons.join(", "),
        )
    } else {
        format!(
            "No instance of the ECS cluster '{cluster}' allows Kubernetes nodes. Start an agent, or `barque dev`, as \
             root with --kubernetes-nodes."
        )
    };
    Some(Issue::new(LAUNCH_FAILURE, message))
}

/// Explains why a node's task stopped.
pub(super) fn failure(task: &Task) -> Issue {
    let failure = explain(task);
    let code = if matches!(failure, Failure::Image { .. }) { "AmiIdNotFound" } else { "NodeCreationFailure" };
    Issue::new(code, failure.to_string())
}

fn definition(
    context: &ClusterContext,
    group: &Nodegroup,
    name: &str,
    version: &str,
) -> Result<Value, DriverError> {
    let size = instance_type::size(&group.instance_type)
        .ok_or_else(|| DriverError::Unexpected(format!("unknown instance type '{}'", group.instance_type)))?;
    let scope = context.master.scope();
    let aws_registry = format!("{}.dkr.ecr.{}.amazonaws.com", scope.account, scope.region);
    let environment = [
        ("CLUSTER_DNS", addons::dns_address(&context.cluster)?.to_string()),
        ("NODE_LABELS", metadata::initial_labels(group, &scope.region)),
        ("NODE_MEMORY_MIB", size.memory_mib.to_string()),
        ("NODE_TAINTS", Value::from(metadata::taints(group)).to_string()),
        ("NODE_VCPUS", size.vcpus.to_string()),
        ("REGISTRY_HOSTS", format!("{} {aws_registry}", context.master.registry_address()).trim().to_owned()),
    ];
    let environment = environment.map(|(name, value)| json!({"name": name, "value": value}));
    let files =
        identity::FILES.map(|name| context.file(&format!("/etc/barque/{name}"), &format!("node/{name}")));

    // The disk omits the images, which would make each backup large and slow.
    let disk = context.resource_name(name);
    let labels = json!({persistent_volume::LABEL: persistent_volume::EXCLUSIVE});
    let volumes = json!([
        {"name": disk, "dockerVolumeConfiguration": {"scope": "shared", "autoprovision": true, "labels": labels}},
        {"name": "containerd"},
    ]);
    let mounts = json!([
        {"sourceVolume": disk, "containerPath": "/var/lib/barque"},
        {"sourceVolume": "containerd", "containerPath": "/var/lib/containerd"},
    ]);

    let mut definition = json!({
        "family": disk,
        "networkMode": "awsvpc",
        "memory": size.memory_mib.to_string(),
        "volumes": volumes,
        "containerDefinitions": [{
            "name": CONTAINER,
            "image": context.node_image(version),
            "entryPoint": ["/bin/bash", "/etc/barque/node.sh"],
            "environment": environment,
            "secrets": files,
            "mountPoints": mounts,
            // The masters let the node's pods pull with the role that the first label names.
            "dockerLabels": {NODE_LABEL: group.node_role_arn, VERSION_LABEL: version, prefix::LABEL: "true"},
            "linuxParameters": {"tmpfs": [{"containerPath": "/run", "size": 512, "mountOptions": ["exec"]}]},
        }],
    });
    if size.is_burstable {
        definition["containerDefinitions"][0]["cpu"] = json!(size.vcpus * BURSTABLE_CPU_UNITS_PER_VCPU);
    } else {
        definition["cpu"] = json!((size.vcpus * CPU_UNITS_PER_VCPU).to_string());
    }
    let mut constraints = vec!["attribute:barque.capability.vpcs exists".to_owned()];
    if !group.ami_type.is_empty() {
        let architecture = if group.ami_type.contains("ARM_64") { "arm64" } else { "x86_64" };
        constraints.push(format!("attribute:ecs.cpu-architecture == {architecture}"));
    }
    definition["placementConstraints"] =
        json!([{"type": "memberOf", "expression": constraints.join(" and ")}]);
    Ok(definition)
}
