//! Current resource reservation and utilization: the metrics that ECS publishes to CloudWatch in the
//! `AWS/ECS` namespace.

use crate::error::OperationError;
use crate::resource_usage::{MIB, ResourceUsage, per_mille};
use crate::task::TaskView;
use crate::{Consistency, Operations, resolve};
use barque_context::access::Permission;
use barque_model::{Resources, ServiceName, TaskId};
use barque_reconcile::{Reservation, reservation};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The resource reservation and usage of a cluster's tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterUsage {
    /// `CPUReservation` and `MemoryReservation`.
    pub reservation: Reservation,
    /// Utilization by service name.
    pub services: BTreeMap<String, ServiceUsage>,
    /// The tasks that have a recent usage report.
    pub tasks: Vec<TaskUsage>,
}

/// A service's usage relative to its reservation, in thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServiceUsage {
    /// Number of tasks that have a recent usage report.
    pub tasks: u32,
    /// `CPUUtilization`.
    pub cpu_used: u32,
    /// `MemoryUtilization`.
    pub memory_used: u32,
}

/// The resource usage of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskUsage {
    /// The task.
    pub task: TaskView,
    /// The total usage of its containers.
    pub used: ResourceUsage,
}

impl Operations {
    /// Returns the reservation and usage of a cluster's tasks, or of one service's. Agents report usage every
    /// few seconds; tasks without a recent report are omitted.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException` or `ServiceNotFoundException`.
    pub async fn usage(
        &self,
        cluster: Option<&str>,
        service: Option<&str>,
    ) -> Result<ClusterUsage, OperationError> {
        self.authorize(Permission::new("barque:GetUsage").on_cluster(cluster)).await?;

        let reports = self.streams().usage().await.tasks;
        self.read(Consistency::Stale, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service =
                service.map(|text| resolve::service(state, self.scope(), cluster, text)).transpose()?;
            let service = service.map(|service| service.key.name.clone());
            let mut tasks = Vec::new();
            for report in &reports {
                let id = report.task[..].try_into().map(|bytes| TaskId(u128::from_be_bytes(bytes)));
                let task = id.ok().and_then(|id| state.task(id)).filter(|task| task.cluster == *cluster);
                let matches_service =
                    |name: &ServiceName| service.as_ref().is_none_or(|selected| selected == name);
                let task = task.filter(|task| match &task.service {
                    Some((name, _)) => matches_service(name),
                    None => service.is_none(),
                });
                tasks.extend(task.map(|task| TaskUsage {
                    task: self.task_view(state, task),
                    used: ResourceUsage::from_report(report),
                }));
            }
            tasks.sort_by_key(|usage| (Reverse(usage.used.cpu_units), usage.task.task.id));
            Ok(ClusterUsage { reservation: reservation(state, cluster), services: by_service(&tasks), tasks })
        })
        .await
    }
}

/// A sum of resources.
#[derive(Debug, Clone, Copy, Default)]
struct Sum {
    cpu_units: u64,
    memory_mib: u64,
}

impl Sum {
    fn add(&mut self, resources: Resources) {
        self.cpu_units += u64::from(resources.cpu_units);
        self.memory_mib += u64::from(resources.memory_mib);
    }
}

fn by_service(tasks: &[TaskUsage]) -> BTreeMap<String, ServiceUsage> {
    let mut sums: BTreeMap<String, (u32, Sum, ResourceUsage)> = BTreeMap::new();
    for usage in tasks {
        let Some((name, _)) = &usage.task.task.service else { continue };
        let (count, reserved, used) = sums.entry(name.to_string()).or_default();
        *count += 1;
        reserved.add(usage.task.task.reserved);
        used.cpu_units += usage.used.cpu_units;
        used.memory_bytes += usage.used.memory_bytes;
    }
    let service = |(tasks, reserved, used): (u32, Sum, ResourceUsage)| ServiceUsage {
        tasks,
        cpu_used: per_mille(used.cpu_units, reserved.cpu_units),
        memory_used: per_mille(used.memory_bytes, reserved.memory_mib * MIB),
    };
    sums.into_iter().map(|(name, sum)| (name, service(sum))).collect()
}
