//! The JSON form of an order, which webhooks receive as the request body and commands on standard input.

use barque_aws_protocol::shape::Blob;
use barque_controller::{FleetOrder, Launch};
use barque_model::fargate::Machine;
use serde::Serialize;
use serde_json::{Value, json};

/// An order.
#[derive(Serialize)]
pub(super) struct Payload<'a> {
    /// Name of the instance group.
    group: &'a str,
    /// Cluster that the group's machines join.
    cluster: &'a str,
    /// Desired number of machines, excluding those in `leaving`.
    size: u32,
    /// Names of drained, idle machines to terminate.
    leaving: &'a [String],
    /// Requirements for each machine. Set only for `FARGATE` tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    machine: Option<MachineSpec<'a>>,
    /// The machines to launch. Set only for Auto Scaling groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    launching: Option<Vec<Value>>,
}

/// Requirements for a machine that runs a single task.
#[derive(Serialize)]
struct MachineSpec<'a> {
    /// Required CPU units, 1024 per core.
    cpu_units: u32,
    /// Required memory.
    memory_mib: u32,
    /// Acceptable availability zones. Omitted if any zone is acceptable.
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    zones: &'a [String],
}

impl<'a> Payload<'a> {
    pub(super) fn new(
        FleetOrder { group, cluster, size, leaving, machine, launching }: &'a FleetOrder,
    ) -> Self {
        let machine_spec = |machine: &'a Machine| MachineSpec {
            cpu_units: machine.size.cpu_units,
            memory_mib: machine.size.memory_mib,
            zones: &machine.zones,
        };
        let launching = launching.as_ref().map(|launches| launches.iter().map(launch).collect());
        Self { group, cluster, size: *size, leaving, machine: machine.as_ref().map(machine_spec), launching }
    }
}

fn launch(launch: &Launch) -> Value {
    let credentials = launch.credentials.as_ref().map(|credentials| {
        json!({
            "access_key_id": credentials.access_key_id,
            "secret_access_key": credentials.secret_access_key,
            "session_token": credentials.session_token,
            "expires_at_ms": credentials.expires_at.0,
        })
    });
    json!({
        "name": launch.name,
        "zone": launch.zone,
        "subnet": launch.subnet,
        "template": launch.template,
        "template_version": launch.template_version,
        "image_id": launch.image_id,
        "instance_type": launch.instance_type,
        "cpu_units": launch.size.map(|size| size.cpu_units),
        "memory_mib": launch.size.map(|size| size.memory_mib),
        "settings": serde_json::from_str::<Value>(&launch.settings).unwrap_or_default(),
        "mixed_instances_policy": launch.mixed_instances.as_deref().and_then(|json| json.parse::<Value>().ok()),
        "user_data": Blob(launch.user_data.clone()).to_base64(),
        "instance_profile": launch.instance_profile,
        "credentials": credentials,
        "tags": Value::from_iter(launch.tags.iter().map(|tag| (tag.key.as_str(), tag.value.as_str()))),
    })
}
