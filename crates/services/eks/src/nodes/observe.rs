//! The Node objects, PersistentVolumes, tasks and disks of a cluster's nodes.

use super::identity::node_of;
use super::launch;
use super::plan::Host;
use crate::driver::{ClusterContext, DriverError};
use crate::kubernetes::{self, Client, elements, text};
use barque_context::{Consistency, OperationError};
use barque_model::{ClusterName, InstanceId, InstanceStatus, Task, Timestamp};
use barque_state::State;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The label by which a PersistentVolume selects its node.
pub(super) const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// What ECS has of a node.
#[derive(Default)]
pub(super) struct Machine {
    /// The task that is meant to run.
    pub(super) task: Option<Arc<Task>>,
    /// The earlier tasks, which may still be stopping.
    pub(super) predecessors: Vec<Arc<Task>>,
    /// Whether one of them has yet to release the disk and the capacity, on an instance that is connected.
    pub(super) is_stopping: bool,
    /// Whether the disk's home is disconnected, even if the disk may not exist there.
    pub(super) is_out_of_reach: bool,
    /// The minor version of Kubernetes that `task` runs.
    pub(super) version: String,
    pub(super) host: Host,
    /// The zone of the host; empty if there is none.
    pub(super) zone: String,
}

pub(super) struct Observation {
    /// The Node objects by name.
    pub(super) objects: Result<BTreeMap<String, Value>, kubernetes::Error>,
    /// The PersistentVolumes. The list is complete only if `objects` is no error.
    pub(super) volumes: Vec<Value>,
    /// The nodes that have a task, a task definition or a disk, by name.
    pub(super) machines: BTreeMap<String, Machine>,
    pub(super) now: Timestamp,
}

impl Observation {
    /// Reads the tasks after the objects, so that an object without a task is not that of a new node.
    pub(super) async fn take(context: &ClusterContext, client: &Client) -> Result<Self, DriverError> {
        let mut volumes = Vec::new();
        let objects = async {
            volumes = client.list("/api/v1/persistentvolumes").await?;
            let nodes: Vec<Value> = client.list("/api/v1/nodes").await?;
            Ok(nodes.into_iter().map(|node| (text(&node["metadata"]["name"]).to_owned(), node)).collect())
        };
        let objects = objects.await;

        let master = &context.master;
        master.ready(Consistency::Linearizable).await.map_err(OperationError::from)?;
        let cluster =
            master.scope().parse_cluster(Some(context.ecs_cluster())).map_err(OperationError::from)?;

        let machines = master.replica().with_state(|state| machines(context, state, &cluster));
        Ok(Self { objects, volumes, machines, now: master.replica().now() })
    }

    /// Returns the addresses of the nodes that are meant to run, by name.
    pub(super) fn addresses(&self) -> BTreeMap<String, Ipv4Addr> {
        let address = |machine: &Machine| machine.task.as_ref()?.held_address();
        self.machines.iter().filter_map(|(name, machine)| Some((name.clone(), address(machine)?))).collect()
    }

    pub(super) fn object(&self, name: &str) -> Option<&Value> {
        self.objects.as_ref().ok()?.get(name)
    }

    pub(super) fn task(&self, name: &str) -> Option<&Arc<Task>> {
        self.machines.get(name)?.task.as_ref()
    }

    /// Returns whether the node's current task is ready. The object keeps the status of the previous one for a while.
    pub(super) fn is_ready(&self, name: &str) -> bool {
        self.object(name).zip(self.task(name)).is_some_and(|(object, task)| {
            is_ready(object) && object["status"]["nodeInfo"]["machineID"] == task.id.to_string()
        })
    }

    /// Returns the PersistentVolumes that are bound to this node.
    pub(super) fn volumes_on<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Value> {
        self.volumes.iter().filter(move |volume| nodes_of_volume(volume).any(|node| node == name))
    }

    pub(super) fn has_volumes(&self, name: &str) -> bool {
        self.volumes_on(name).next().is_some()
    }

    /// Returns whether any node of the cluster could receive an evicted pod.
    pub(super) fn has_schedulable_node(&self) -> bool {
        let mut objects = self.objects.iter().flat_map(BTreeMap::values);
        objects.any(|object| is_ready(object) && object["spec"]["unschedulable"] != true)
    }
}

impl Machine {
    fn locate(&mut self, state: &State, home: InstanceId) {
        let instance = state.instance(home);

        self.zone = instance.map(|instance| instance.zone().to_owned()).unwrap_or_default();
        self.host = match instance {
            None => Host::Deregistered,
            Some(instance) if !instance.connected => Host::Disconnected(instance.connectivity_changed_at),
            Some(instance) if instance.status != InstanceStatus::Active => Host::Draining,
            Some(_) => Host::Active,
        };
    }
}

fn machines(context: &ClusterContext, state: &State, cluster: &ClusterName) -> BTreeMap<String, Machine> {
    let mut machines = BTreeMap::<String, Machine>::new();
    let row = &context.control_plane;
    let is_connected = |id| state.instance(id).is_some_and(|instance| instance.connected);

    for task in state.tasks_of(cluster) {
        let Some(name) = node_of(row, task.definition.family.as_str()) else { continue };
        let machine = machines.entry(name.to_owned()).or_default();
        if task.is_terminating() {
            machine.is_stopping |= !task.is_stopped() && task.instance.is_none_or(is_connected);
            machine.predecessors.push(Arc::clone(task));
            continue;
        }

        let version = state.task_definition(&task.definition).and_then(|it| launch::version_of(it));
        version.unwrap_or_default().clone_into(&mut machine.version);
        machine.task = Some(Arc::clone(task));
    }

    for disk in state.volumes_of(cluster) {
        let Some(name) = node_of(row, disk.key.name()) else { continue };
        let machine = machines.entry(name.to_owned()).or_default();
        machine.is_out_of_reach = state.instance(disk.home).is_some() && !is_connected(disk.home);

        // A disk that no task has created does not bind its node to an instance.
        if disk.is_provisioned || machine.task.is_some() {
            machine.locate(state, disk.home);
        }
    }

    let families = state.task_definitions(None).map(|definition| definition.id.family.as_str());
    for name in families.filter_map(|family| node_of(row, family)) {
        machines.entry(name.to_owned()).or_default();
    }
    machines
}

/// Returns the nodes that the affinity of a PersistentVolume names.
pub(super) fn nodes_of_volume(volume: &Value) -> impl Iterator<Item = &str> {
    let terms = elements(&volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"]);
    let selectors =
        terms.flat_map(|term| elements(&term["matchExpressions"]).chain(elements(&term["matchFields"])));
    let names_nodes =
        |it: &&Value| it["operator"] == "In" && (it["key"] == HOSTNAME_LABEL || it["key"] == "metadata.name");

    selectors.filter(names_nodes).flat_map(|it| elements(&it["values"])).map(text)
}

pub(super) fn is_ready(object: &Value) -> bool {
    elements(&object["status"]["conditions"]).any(|it| it["type"] == "Ready" && it["status"] == "True")
}
