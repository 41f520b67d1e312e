//! The Node objects and the tasks of a cluster's nodes.

use super::identity::node_name;
use super::launch;
use super::plan::Host;
use crate::driver::{ClusterContext, DriverError};
use crate::kubernetes::{self, Client};
use barque_context::{Consistency, OperationError};
use barque_model::{InstanceStatus, Task, Timestamp};
use barque_state::State;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// A task of a node group, which may have stopped.
pub(super) struct NodeTask {
    pub(super) task: Arc<Task>,
    pub(super) name: String,
    /// The minor version of Kubernetes in its definition.
    pub(super) version: String,
    pub(super) zone: String,
    pub(super) host: Host,
}

pub(super) struct Observation {
    /// The Node objects by name.
    pub(super) objects: Result<BTreeMap<String, Value>, kubernetes::Error>,
    pub(super) tasks: Vec<NodeTask>,
    pub(super) now: Timestamp,
}

impl Observation {
    /// Reads the tasks after the objects, so that an object without a task is not that of a new node.
    pub(super) async fn take(context: &ClusterContext, client: &Client) -> Result<Self, DriverError> {
        let objects = client.get("/api/v1/nodes").await.and_then(|mut list| {
            // Nodes without an object are stopped without a drain, so a malformed list must not count as empty.
            let items = list.get_mut("items").and_then(Value::as_array_mut).map(std::mem::take);
            let items = items.ok_or_else(|| kubernetes::Error::transport("the list is malformed"))?;
            let named = |object: Value| Some((object["metadata"]["name"].as_str()?.to_owned(), object));
            Ok(items.into_iter().filter_map(named).collect())
        });
        let master = &context.master;
        master.ready(Consistency::Linearizable).await.map_err(OperationError::from)?;
        let cluster =
            master.scope().parse_cluster(Some(context.ecs_cluster())).map_err(OperationError::from)?;
        let prefix = launch::family_prefix(context);
        let tasks = master.replica().with_state(|state| {
            let own =
                state.tasks_of(&cluster).filter(|task| task.definition.family.as_str().starts_with(&prefix));
            own.map(|task| NodeTask::new(state, task)).collect()
        });
        Ok(Self { objects, tasks, now: master.replica().now() })
    }

    /// Returns the addresses of the nodes that are meant to run, by name.
    pub(super) fn addresses(&self) -> BTreeMap<String, Ipv4Addr> {
        let live = self.tasks.iter().filter(|node| !node.task.is_terminating());
        live.filter_map(|node| Some((node.name.clone(), node.task.held_address()?))).collect()
    }

    pub(super) fn object(&self, name: &str) -> Option<&Value> {
        self.objects.as_ref().ok()?.get(name)
    }

    /// Returns whether any node of the cluster could receive an evicted pod.
    pub(super) fn has_schedulable_node(&self) -> bool {
        let mut objects = self.objects.iter().flat_map(BTreeMap::values);
        objects.any(|object| is_ready(object) && object["spec"]["unschedulable"] != true)
    }
}

impl NodeTask {
    fn new(state: &State, task: &Arc<Task>) -> Self {
        let instance = state.instance_of(task);
        let host = match instance {
            Some(instance) if !instance.connected => Host::Disconnected(instance.connectivity_changed_at),
            Some(instance) if instance.status != InstanceStatus::Active => Host::Draining,
            Some(_) | None => Host::Active,
        };
        let version =
            state.task_definition(&task.definition).and_then(|definition| launch::version_of(definition));
        Self {
            task: Arc::clone(task),
            name: node_name(task.id),
            version: version.unwrap_or_default().to_owned(),
            zone: instance.map(|instance| instance.zone().to_owned()).unwrap_or_default(),
            host,
        }
    }
}

pub(super) fn is_ready(object: &Value) -> bool {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}
