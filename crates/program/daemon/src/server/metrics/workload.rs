//! Counts of instances, tasks and services in the replicated state.
//!
//! The counts come from the totals that the state keeps for each instance. A scrape never visits a task, so its
//! cost depends only on the number of instances and services.

use barque_model::{ClusterName, InstanceStatus, Resources, RolloutState, ServiceStatus};
use barque_state::State;
use barque_telemetry::metrics::Catalog;
use std::collections::BTreeMap;

const BYTES_PER_MIB: f64 = 1024.0 * 1024.0;

/// The counts of all clusters.
#[derive(Debug, Default)]
pub(super) struct Workload {
    clusters: BTreeMap<ClusterName, Counts>,
    waiting_tasks: usize,
    stopped_tasks: usize,
    feature_level: u32,
}

/// The counts of one cluster.
#[derive(Debug, Default)]
struct Counts {
    /// By status and by whether the agent is connected.
    instances: BTreeMap<(&'static str, bool), f64>,
    pending_tasks: f64,
    running_tasks: f64,
    stopping_tasks: f64,
    registered: Capacity,
    reserved: Capacity,
    /// By the rollout state of the primary deployment.
    services: BTreeMap<&'static str, f64>,
    desired_tasks: f64,
}

#[derive(Debug, Default)]
struct Capacity {
    cpu_units: f64,
    memory_bytes: f64,
}

impl Capacity {
    fn add(&mut self, resources: Resources) {
        self.cpu_units += f64::from(resources.cpu_units);
        self.memory_bytes += f64::from(resources.memory_mib) * BYTES_PER_MIB;
    }
}

impl Counts {
    /// Returns counts in which the usual series exist, so that queries return 0 instead of nothing.
    fn zero() -> Self {
        let active = InstanceStatus::Active.as_str();
        let states = [RolloutState::InProgress, RolloutState::Completed, RolloutState::Failed];
        Self {
            instances: [((active, true), 0.0), ((active, false), 0.0)].into(),
            services: states.map(|state| (state.as_str(), 0.0)).into(),
            ..Self::default()
        }
    }
}

impl Workload {
    pub(super) fn of(state: &State) -> Self {
        let active = state.clusters().filter(|cluster| cluster.active);
        let mut clusters: BTreeMap<_, _> =
            active.map(|cluster| (cluster.name.clone(), Counts::zero())).collect();
        let mut placed_tasks = 0;
        for instance in state.instances() {
            let Some(counts) = clusters.get_mut(&instance.cluster) else { continue };
            *counts.instances.entry((instance.status.as_str(), instance.connected)).or_default() += 1.0;
            counts.registered.add(instance.registered);
            let Some(usage) = state.usage(instance.id) else { continue };
            counts.reserved.add(usage.reserved);
            counts.pending_tasks += f64::from(usage.pending_tasks);
            counts.running_tasks += f64::from(usage.running_tasks);
            counts.stopping_tasks +=
                f64::from(usage.tasks.saturating_sub(usage.pending_tasks + usage.running_tasks));
            placed_tasks += usage.tasks as usize;
        }
        for service in state.services().filter(|service| service.status == ServiceStatus::Active) {
            let Some(counts) = clusters.get_mut(&service.key.cluster) else { continue };
            let rollout = service.primary().map_or(RolloutState::Completed, |primary| primary.rollout_state);
            *counts.services.entry(rollout.as_str()).or_default() += 1.0;
            counts.desired_tasks += f64::from(service.desired_count);
        }
        let (tasks, stopped_tasks) = state.task_counts();
        let waiting_tasks = tasks.saturating_sub(stopped_tasks + placed_tasks);
        Self { clusters, waiting_tasks, stopped_tasks, feature_level: state.feature_level() }
    }

    pub(super) fn add_to(&self, catalog: &mut Catalog) {
        let clusters = || self.clusters.iter().map(|(name, counts)| (name.as_str(), counts));
        catalog.gauges(
            "barque_instances",
            "Container instances by status and by whether the agent is connected",
            ["ecs_cluster", "status", "connected"],
            clusters().flat_map(|(name, counts)| {
                counts.instances.iter().map(move |((status, connected), count)| {
                    ([name, *status, if *connected { "true" } else { "false" }], *count)
                })
            }),
        );
        catalog.gauges(
            "barque_tasks",
            "Tasks on container instances. `phase` is `pending` (before RUNNING), `running` or `stopping` (after it)",
            ["ecs_cluster", "phase"],
            clusters().flat_map(|(name, counts)| {
                let Counts { pending_tasks, running_tasks, stopping_tasks, .. } = *counts;
                [([name, "pending"], pending_tasks), ([name, "running"], running_tasks), ([name, "stopping"], stopping_tasks)]
            }),
        );
        let mut add_capacity = |name, help, read: fn(&Capacity) -> f64| {
            let series = clusters().flat_map(|(name, counts)| {
                [
                    ([name, "registered"], read(&counts.registered)),
                    ([name, "reserved"], read(&counts.reserved)),
                ]
            });
            catalog.gauges(name, help, ["ecs_cluster", "state"], series);
        };
        let help = "CPU units that instances have `registered` and that tasks have `reserved`";
        add_capacity("barque_cpu_units", help, |capacity| capacity.cpu_units);
        let help = "Memory that instances have `registered` and that tasks have `reserved`";
        add_capacity("barque_memory_bytes", help, |capacity| capacity.memory_bytes);
        catalog.gauges(
            "barque_services",
            "ACTIVE services by the rollout state of their primary deployment",
            ["ecs_cluster", "rollout_state"],
            clusters().flat_map(|(name, counts)| {
                counts.services.iter().map(move |(state, count)| ([name, *state], *count))
            }),
        );
        let desired = clusters().map(|(name, counts)| ([name], counts.desired_tasks));
        catalog.gauges(
            "barque_service_desired_tasks",
            "Sum of the services' desired counts",
            ["ecs_cluster"],
            desired,
        );
        catalog.gauge(
            "barque_waiting_tasks",
            "Tasks that wait for a capacity provider",
            self.waiting_tasks as f64,
        );
        catalog.gauge(
            "barque_stopped_tasks",
            "STOPPED tasks that the state still holds",
            self.stopped_tasks as f64,
        );
        catalog.gauge(
            "barque_feature_level",
            "Feature level of the installation",
            f64::from(self.feature_level),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::TaskStatus;
    use barque_state::builder::Builder;

    #[test]
    fn counts_instances_tasks_and_services() {
        let mut builder = Builder::new("default");
        let first = builder.instance(1, "a", 2048, 4096);
        let second = builder.instance(2, "b", 1024, 1024);
        let web = builder.definition("web", 128, 64, &[]);
        builder.service("web", &web, 7);
        let statuses = [TaskStatus::Running, TaskStatus::Running, TaskStatus::Stopping, TaskStatus::Stopped];
        for (number, status) in (10..).zip(statuses) {
            let task = builder.task(number, &web, first);
            builder.report(task, status);
        }
        builder.task(20, &web, second);
        builder.set_connected(second, false);
        let mut catalog = Catalog::default();
        Workload::of(builder.state()).add_to(&mut catalog);
        let text = Catalog::encode(&[&catalog]).unwrap();
        let mut lines: Vec<&str> =
            text.lines().filter(|line| !line.starts_with('#') && !line.contains("level")).collect();
        lines.sort_unstable();
        expect_test::expect![[r#"
            barque_cpu_units{ecs_cluster="default",state="registered"} 3072.0
            barque_cpu_units{ecs_cluster="default",state="reserved"} 512.0
            barque_instances{ecs_cluster="default",status="ACTIVE",connected="false"} 1.0
            barque_instances{ecs_cluster="default",status="ACTIVE",connected="true"} 1.0
            barque_memory_bytes{ecs_cluster="default",state="registered"} 5368709120.0
            barque_memory_bytes{ecs_cluster="default",state="reserved"} 268435456.0
            barque_service_desired_tasks{ecs_cluster="default"} 7.0
            barque_services{ecs_cluster="default",rollout_state="COMPLETED"} 0.0
            barque_services{ecs_cluster="default",rollout_state="FAILED"} 0.0
            barque_services{ecs_cluster="default",rollout_state="IN_PROGRESS"} 1.0
            barque_stopped_tasks 1.0
            barque_tasks{ecs_cluster="default",phase="pending"} 1.0
            barque_tasks{ecs_cluster="default",phase="running"} 2.0
            barque_tasks{ecs_cluster="default",phase="stopping"} 1.0
            barque_waiting_tasks 0.0"#]]
        .assert_eq(&lines.join("\n"));
    }
}
