//! Failover drills: resolves what a drill affects, and starts it.

mod tasks;

use crate::authorization::Authorized;
use crate::error::{ErrorKind, OperationError};
use crate::instance::InstanceView;
use crate::{Caller, Consistency, Operations};
use barque_consensus::Status;
use barque_context::access::{Permission, ResourceType};
use barque_context::task_fault::expand_zones;
use barque_identity::FAULT_DURATION_MAX;
use barque_model::attribute::AVAILABILITY_ZONE;
use barque_model::{ContainerInstance, InstanceStatus, Task};
use barque_proto::types::v1::TaskFault;
use barque_state::State;
use barque_streams::{DrillFault, RunningDrill};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The fault of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrillKind {
    /// The leader becomes unreachable.
    LeaderLoss,
    /// All masters and instances of a zone become unreachable.
    ZoneLoss,
    /// An agent becomes unreachable, with its tasks and load balancer nodes.
    AgentLoss,
    /// A master is cut off from the other masters only.
    Partition,
    /// Tasks are stopped.
    StopTasks,
    /// Tasks suffer [`Drill::task_fault`].
    TaskFault,
}

/// The description of a drill.
#[derive(Debug, Clone, PartialEq)]
pub struct Drill {
    /// The fault.
    pub kind: DrillKind,
    /// A master, a zone, an instance, a service or a task. `None` selects the leader, its zone, or the busiest
    /// instance.
    pub target: Option<String>,
    /// The cluster of the instance, the service or the task.
    pub cluster: Option<String>,
    /// Duration of the fault.
    pub duration: Duration,
    /// The fault of [`DrillKind::TaskFault`].
    pub task_fault: Option<TaskFault>,
    /// How many tasks of a service are chosen at random; 0 for all.
    pub task_count: usize,
    /// The IDs of the tasks that an earlier plan has chosen.
    pub tasks: Vec<String>,
}

/// What a drill affects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DrillPlan {
    /// The resolved target.
    pub target: String,
    /// Names of the affected masters, by node ID.
    pub masters: BTreeMap<u64, String>,
    /// The instances that are cut off.
    pub instances: Vec<InstanceView>,
    /// The tasks that are stopped or suffer the task fault.
    pub tasks: Vec<Arc<Task>>,
    /// What the drill affects that has no redundancy, one sentence each.
    pub without_redundancy: Vec<String>,
    /// Number of voters.
    pub voters: usize,
    /// Number of healthy voters that the drill does not affect.
    pub remaining_voters: usize,
}

impl Operations {
    /// Resolves a drill's target and checks that the masters would keep a quorum.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid duration or target, and `ClientException` if the
    /// drill would break quorum or another drill is in progress.
    pub async fn plan_drill(&self, drill: &Drill) -> Result<DrillPlan, OperationError> {
        let authorized = self.authorize_drill(Permission::new("barque:RunDrill"), drill).await?;

        if drill.duration.is_zero() || drill.duration > FAULT_DURATION_MAX {
            let max = FAULT_DURATION_MAX.as_secs();
            return Err(OperationError::invalid(format!("A drill must last 1 to {max} seconds.")));
        }
        self.ready(Consistency::Linearizable).await?;
        let status = self.replica().consensus().status();
        if drill.task_fault.is_some() != (drill.kind == DrillKind::TaskFault) {
            return Err(OperationError::invalid(
                "A drill has a task fault only if its kind is KIND_TASK_FAULT.",
            ));
        }

        let plan = match drill.kind {
            DrillKind::LeaderLoss | DrillKind::Partition => {
                let (id, name) = select_master(&status, drill)?;
                DrillPlan {
                    target: name.clone(),
                    masters: BTreeMap::from([(id, name)]),
                    ..DrillPlan::default()
                }
            }
            DrillKind::ZoneLoss => self.select_zone(&status, drill.target.as_deref())?,
            DrillKind::AgentLoss => {
                let view = authorized.select_instance(drill).await?;
                DrillPlan {
                    target: view.instance.id.to_string(),
                    instances: vec![view],
                    ..DrillPlan::default()
                }
            }
            DrillKind::StopTasks | DrillKind::TaskFault => self.select_tasks(drill)?,
        };

        let remaining_voters = self.streams().check_drill(&self.drill_fault(drill, &plan)?).await?;
        let without_redundancy = self.replica().with_state(|state| tasks::without_redundancy(state, &plan));
        Ok(DrillPlan { voters: status.voters.len(), remaining_voters, without_redundancy, ..plan })
    }

    /// Injects the fault of a drill and records an event.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::plan_drill`]. Also fails if the drill affects this master.
    pub async fn run_drill(
        &self,
        caller: &Caller,
        drill: &Drill,
    ) -> Result<(DrillPlan, RunningDrill), OperationError> {
        let permission = Permission::new("barque:RunDrill")
            .affects(ResourceType::Named, [format!("{:?}", drill.kind)].iter().chain(&drill.target));
        let authorized = self.authorize_drill(permission, drill).await?;

        let plan = authorized.plan_drill(drill).await?;
        let target = &plan.target;
        let seconds = drill.duration.as_secs();
        let effect = match drill.kind {
            DrillKind::LeaderLoss => format!("loss of the leader, master {target}"),
            DrillKind::ZoneLoss => format!("loss of zone {target}"),
            DrillKind::AgentLoss => format!("loss of the agent of instance {target}"),
            DrillKind::Partition => format!("partition of master {target}"),
            DrillKind::StopTasks => format!("stop of {} tasks of {target}", plan.tasks.len()),
            DrillKind::TaskFault => format!("fault in {} tasks of {target}", plan.tasks.len()),
        };
        // The event is recorded first, because the fault may stop writes until an election has completed.
        let name = self.replica().consensus().name().unwrap_or_default();
        let message = format!("master {name} is starting a drill of {seconds} s: {effect}");
        self.replica().record_master_event(&caller.principal, &name, &message).await;
        let running = self.streams().start_drill(&caller.principal, self.drill_fault(drill, &plan)?).await?;

        for task in plan.tasks.iter().filter(|_| drill.kind == DrillKind::StopTasks) {
            let cluster = Some(task.cluster.as_str());
            authorized.stop_task(caller, cluster, &task.id.to_string(), Some("Stopped by a drill")).await?;
        }

        tracing::warn!(caller = caller.principal, seconds, effect, "started a drill");
        Ok((plan, running))
    }

    async fn authorize_drill(
        &self,
        permission: Permission,
        drill: &Drill,
    ) -> Result<Authorized, OperationError> {
        let required =
            |state: &State| [permission].into_iter().chain(self.task_permission(state, drill)).collect();
        self.authorize_all(Consistency::Linearizable, required).await
    }

    fn drill_fault(&self, drill: &Drill, plan: &DrillPlan) -> Result<DrillFault, OperationError> {
        let mut instances: BTreeMap<_, _> =
            plan.instances.iter().map(|view| (view.instance.id, Vec::new())).collect();
        for task in plan.tasks.iter().filter(|_| drill.kind == DrillKind::TaskFault) {
            if let Some(instance) = task.instance {
                instances.entry(instance).or_default().push(task.id);
            }
        }

        let expand = |fault| self.replica().with_state(|state| expand_zones(state, fault));
        Ok(DrillFault {
            masters: plan.masters.keys().copied().collect(),
            is_partition: drill.kind == DrillKind::Partition,
            instances,
            task_fault: drill.task_fault.clone().map(expand).transpose()?,
            duration: drill.duration,
        })
    }

    fn select_zone(&self, status: &Status, zone: Option<&str>) -> Result<DrillPlan, OperationError> {
        let leader = status.leader.and_then(|id| status.members.get(&id));
        let zone = zone.or(leader.map(|node| node.zone.as_str())).ok_or_else(no_leader)?;
        let members = status.members.iter().filter(|(_, node)| node.zone == zone);
        let masters: BTreeMap<u64, String> = members.map(|(id, node)| (*id, node.name.clone())).collect();
        let instances =
            self.connected_instances(|instance| instance.attribute(AVAILABILITY_ZONE) == Some(zone));
        if masters.is_empty() && instances.is_empty() {
            let zones: BTreeSet<&str> = status.members.values().map(|node| node.zone.as_str()).collect();
            return Err(OperationError::invalid(format!(
                "Zone '{zone}' has no master and no connected instance. The masters are in: {}.",
                Vec::from_iter(zones).join(", ")
            )));
        }
        Ok(DrillPlan { target: zone.to_owned(), masters, instances, ..DrillPlan::default() })
    }

    async fn select_instance(&self, drill: &Drill) -> Result<InstanceView, OperationError> {
        let cluster = drill.cluster.as_deref();
        if let Some(target) = &drill.target {
            let view = self.get_instance(cluster, target, Consistency::Stale).await?;
            let error =
                || OperationError::client(format!("The agent of '{target}' is already disconnected."));
            return view.instance.connected.then_some(view).ok_or_else(error);
        }
        let cluster = cluster.unwrap_or("default");
        let candidates = self.connected_instances(|instance| instance.cluster.as_str() == cluster);
        let busiest = candidates.into_iter().max_by_key(|view| view.running_task_count);
        busiest
            .ok_or_else(|| OperationError::client(format!("Cluster '{cluster}' has no connected instance.")))
    }

    fn connected_instances(&self, matches: impl Fn(&ContainerInstance) -> bool) -> Vec<InstanceView> {
        self.replica().with_state(|state| {
            let connected = state
                .instances()
                .filter(|instance| instance.connected && instance.status != InstanceStatus::Inactive);
            let selected = connected.filter(|instance| matches(instance));
            selected.map(|instance| self.instance_view(state, instance)).collect()
        })
    }
}

fn select_master(status: &Status, drill: &Drill) -> Result<(u64, String), OperationError> {
    let id = match &drill.target {
        None => status.leader.ok_or_else(no_leader)?,
        Some(name) => {
            let found = status.members.iter().find(|(_, node)| node.name == *name);
            *found.ok_or_else(|| OperationError::invalid(format!("There is no master '{name}'.")))?.0
        }
    };
    let name = status.members.get(&id).ok_or_else(no_leader)?.name.clone();
    if drill.kind == DrillKind::LeaderLoss && status.leader != Some(id) {
        return Err(OperationError::client(format!("Master {name} is not the leader. Try again.")));
    }
    Ok((id, name))
}

fn no_leader() -> OperationError {
    OperationError::new(ErrorKind::Unavailable, "The masters have no leader.")
}
