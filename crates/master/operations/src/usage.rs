//! What tasks reserve and what they use: the figures that ECS gives to CloudWatch in the namespace `AWS/ECS`, as they are now.

use crate::error::OperationError;
use crate::task::TaskView;
use crate::{Consistency, Operations, resolve};
use barque_model::{Resources, ServiceName, TaskId};
use barque_proto::agent::v1::TaskUsage as Told;
use barque_reconcile::{Reservation, reservation};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Units of one processor.
const UNITS_PER_CPU: u64 = 1024;
/// Bytes in a MiB.
const MIB: u64 = 1 << 20;

/// What the tasks of a cluster reserve and use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterUsage {
    /// `CPUReservation` and `MemoryReservation`.
    pub reservation: Reservation,
    /// By service.
    pub services: BTreeMap<String, ServiceUsage>,
    /// Tasks of which something is known.
    pub tasks: Vec<TaskUsage>,
}

/// What the tasks of a service use of what they reserve, in thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServiceUsage {
    /// How many tasks of which something is known.
    pub tasks: u32,
    /// `CPUUtilization`.
    pub cpu_used: u32,
    /// `MemoryUtilization`.
    pub memory_used: u32,
}

/// What a task uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskUsage {
    /// The task.
    pub task: TaskView,
    /// What its containers use together.
    pub used: Used,
}

/// Amounts that are used; what flows, in bytes a second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Used {
    /// CPU units: 1024 are one processor.
    pub cpu_units: u64,
    /// Memory.
    pub memory_bytes: u64,
    /// Received.
    pub received_bytes: u64,
    /// Sent.
    pub sent_bytes: u64,
    /// Read from disks.
    pub read_bytes: u64,
    /// Written to disks.
    pub written_bytes: u64,
}

impl Used {
    fn of(told: &Told) -> Self {
        let mut used = Self::default();
        for container in &told.containers {
            used.cpu_units += u64::from(container.cpu_thousandths) * UNITS_PER_CPU / 1000;
            used.memory_bytes += container.memory_bytes;
            used.received_bytes += container.received_bytes;
            used.sent_bytes += container.sent_bytes;
            used.read_bytes += container.read_bytes;
            used.written_bytes += container.written_bytes;
        }
        used
    }

    /// The part of the CPU units and of the memory that is reserved, in thousandths.
    #[must_use]
    pub fn of_reserved(&self, reserved: Resources) -> (u32, u32) {
        let memory_bytes = u64::from(reserved.memory_mib) * MIB;
        (part(self.cpu_units, reserved.cpu_units.into()), part(self.memory_bytes, memory_bytes))
    }
}

impl Operations {
    /// What the tasks of a cluster, or of one service, reserve and use. Agents tell it every few seconds; tasks that none has told
    /// of lately are left out.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ServiceNotFoundException`.
    pub async fn usage(
        &self,
        cluster: Option<&str>,
        service: Option<&str>,
    ) -> Result<ClusterUsage, OperationError> {
        let told = self.streams().usage().await;
        self.read(Consistency::Stale, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service =
                service.map(|text| resolve::service(state, self.scope(), cluster, text)).transpose()?;
            let service = service.map(|service| service.key.name.clone());
            let mut tasks = Vec::new();
            for one in &told {
                let id = one.task[..].try_into().map(|bytes| TaskId(u128::from_be_bytes(bytes)));
                let task = id.ok().and_then(|id| state.task(id)).filter(|task| task.cluster == *cluster);
                let is_wanted = |name: &ServiceName| service.as_ref().is_none_or(|wanted| wanted == name);
                let task = task.filter(|task| match &task.service {
                    Some((name, _)) => is_wanted(name),
                    None => service.is_none(),
                });
                tasks.extend(
                    task.map(|task| TaskUsage { task: self.task_view(state, task), used: Used::of(one) }),
                );
            }
            tasks.sort_by_key(|usage| (Reverse(usage.used.cpu_units), usage.task.task.id));
            Ok(ClusterUsage { reservation: reservation(state, cluster), services: by_service(&tasks), tasks })
        })
        .await
    }
}

/// Resources of many.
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
    let mut sums: BTreeMap<String, (u32, Sum, Used)> = BTreeMap::new();
    for usage in tasks {
        let Some((name, _)) = &usage.task.task.service else { continue };
        let (count, reserved, used) = sums.entry(name.to_string()).or_default();
        *count += 1;
        reserved.add(usage.task.task.reserved);
        used.cpu_units += usage.used.cpu_units;
        used.memory_bytes += usage.used.memory_bytes;
    }
    let service = |(tasks, reserved, used): (u32, Sum, Used)| ServiceUsage {
        tasks,
        cpu_used: part(used.cpu_units, reserved.cpu_units),
        memory_used: part(used.memory_bytes, reserved.memory_mib * MIB),
    };
    sums.into_iter().map(|(name, sum)| (name, service(sum))).collect()
}

/// How much of the whole, in thousandths; nothing of nothing.
fn part(of: u64, whole: u64) -> u32 {
    u32::try_from(of.saturating_mul(1000).checked_div(whole).unwrap_or_default()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// AWS's documentation of the metrics gives these figures.
    #[test]
    fn the_examples_of_the_documentation_come_out() {
        let wanted = Resources { cpu_units: 512, memory_mib: 1024 };
        let uses = |cpu_units, mib| Used { cpu_units, memory_bytes: mib * MIB, ..Used::default() };
        assert_eq!(uses(2048, 512).of_reserved(wanted), (4000, 500), "400 % and 50 %");
        assert_eq!(uses(128, 128).of_reserved(wanted), (250, 125), "25 % and 12.5 %");
    }
}
