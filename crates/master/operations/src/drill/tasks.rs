//! The tasks that a drill affects.

use super::{Drill, DrillKind, DrillPlan};
use crate::Operations;
use crate::error::OperationError;
use barque_context::access::{Permission, ResourceType};
use barque_context::{managed, resolve};
use barque_model::id::ServiceKey;
use barque_model::{DesiredStatus, SchedulingStrategy, Task, TaskStatus};
use barque_proto::types::v1::task_fault::Kind;
use barque_state::State;
use rand::seq::SliceRandom;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of tasks that a drill selects, as in FIS.
const TASKS_MAX: usize = 500;

fn is_running(task: &&Arc<Task>) -> bool {
    task.desired_status == DesiredStatus::Running && task.last_status == TaskStatus::Running
}

impl Operations {
    /// Returns the running tasks among which a drill selects.
    fn candidates(&self, state: &State, drill: &Drill) -> Vec<Arc<Task>> {
        let target = drill.target.as_deref().unwrap_or_default();
        let Ok(cluster) = self.scope().parse_cluster(drill.cluster.as_deref()) else { return Vec::new() };

        let name = self.scope().parse_service(&cluster, target).ok();
        let service = name.map(|name| ServiceKey { cluster: cluster.clone(), name });

        // A service's name may also be the prefix of a task's ID.
        let is_service = service.as_ref().is_some_and(|key| state.service(key).is_some());
        let task = resolve::task(state, self.scope(), &cluster, target).ok().filter(|_| !is_service);

        let of_service = service.iter().flat_map(|key| state.live_tasks_of_service(key));
        let found = of_service.chain(task).filter(is_running);
        let chosen = BTreeSet::from_iter(&drill.tasks);
        found.filter(|task| chosen.is_empty() || chosen.contains(&task.id.to_string())).cloned().collect()
    }

    /// Returns the permission that a drill on tasks needs on them, so that a policy can keep it from some.
    pub(super) fn task_permission(&self, state: &State, drill: &Drill) -> Option<Permission> {
        let action = match (drill.kind, drill.task_fault.as_ref().and_then(|fault| fault.kind.as_ref())) {
            (DrillKind::StopTasks, _) | (DrillKind::TaskFault, Some(Kind::KillProcess(_))) => "ecs:StopTask",
            (DrillKind::TaskFault, _) => "ecs:DescribeTasks",
            (
                DrillKind::LeaderLoss | DrillKind::ZoneLoss | DrillKind::AgentLoss | DrillKind::Partition,
                _,
            ) => return None,
        };

        let ids: Vec<String> = self.candidates(state, drill).iter().map(|task| task.id.to_string()).collect();
        Some(Permission::new(action).in_cluster(drill.cluster.as_deref()).on(ResourceType::Task, &ids))
    }

    /// Selects running tasks of the service or task that a drill targets.
    pub(super) fn select_tasks(&self, drill: &Drill) -> Result<DrillPlan, OperationError> {
        let missing = || OperationError::invalid("The drill needs a service or a task as its target.");
        let target = drill.target.as_deref().ok_or_else(missing)?;
        let cluster = self.scope().parse_cluster(drill.cluster.as_deref())?;

        let mut tasks = self.replica().with_state(|state| self.candidates(state, drill));
        if drill.tasks.is_empty() && drill.task_count > 0 {
            tasks.shuffle(&mut rand::rng());
            tasks.truncate(drill.task_count);
        }

        if tasks.is_empty() {
            let message =
                format!("Cluster '{cluster}' has no service or task '{target:.255}' that is running.");
            return Err(OperationError::client(message));
        }
        if tasks.len() > TASKS_MAX {
            return Err(OperationError::invalid(format!("A drill can affect at most {TASKS_MAX} tasks.")));
        }

        self.replica().with_state(|state| {
            tasks.iter().try_for_each(|task| match &drill.task_fault {
                Some(fault) => self.check_task_fault(state, task, fault).map(drop),
                None => managed::check_task(state, task),
            })
        })?;
        Ok(DrillPlan { target: target.to_owned(), tasks, ..DrillPlan::default() })
    }
}

/// Describes the services that would lose all their tasks, and the tasks and volumes that nothing replaces.
pub(super) fn without_redundancy(state: &State, plan: &DrillPlan) -> Vec<String> {
    let instances = || plan.instances.iter().map(|view| &view.instance);
    let tasks = instances().flat_map(|instance| state.tasks_on(instance.id)).chain(&plan.tasks);

    let mut affected_counts = BTreeMap::new();
    let mut standalone = Vec::new();
    for task in tasks.filter(is_running) {
        if let Some((name, _)) = &task.service {
            let key = ServiceKey { cluster: task.cluster.clone(), name: name.clone() };
            *affected_counts.entry(key).or_insert(0) += 1;
        } else {
            standalone
                .push(format!("Task {} of {} has no service that replaces it.", task.id, task.definition));
        }
    }

    let services = affected_counts.into_iter().filter_map(|(key, affected_count)| {
        let is_replica = state.service(&key)?.scheduling_strategy == SchedulingStrategy::Replica;
        let has_others = state.live_tasks_of_service(&key).filter(is_running).count() > affected_count;

        let name = format!("{}/{}", key.cluster, key.name);
        (is_replica && !has_others)
            .then(|| format!("Service {name} has no task that the drill does not affect."))
    });

    let volumes = instances().flat_map(|instance| {
        let used = state.volumes_on(instance.id).filter(|volume| state.active_user(volume).is_some());
        used.map(|volume| {
            format!(
                "Volume {} exists only on {}, so its tasks cannot run elsewhere.",
                volume.key, instance.name
            )
        })
    });
    services.chain(volumes).chain(standalone).collect()
}
