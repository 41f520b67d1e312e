//! Checks the guarantees that service users rely on. After a run has converged, a new probe service goes
//! through one scenario, with a scheduling strategy, bounds and deployment strategy chosen by the seed.
//! `ledger` checks the lower bound after every entry.

use crate::oracle::is_healthy;
use crate::user::CONFIGURATIONS;
use crate::world::World;
use barque_model::{
    CircuitBreaker, DeploymentConfiguration, DeploymentId, DeploymentStrategy, InstanceStatus, RolloutChange,
    RolloutState, SchedulingStrategy, Service, Share, Steps, StopCode, Task, TaskDefinitionId,
};
use barque_state::Command;
use barque_state::command::{CreateService, ServiceChanges, StopTasks};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Timeout of each wait in a scenario.
const TIMEOUT_S: u64 = 120;

/// Time after which a task counts as healthy.
const HEALTHY_AFTER_S: u32 = 3;

impl World {
    pub(crate) fn check_guarantees(&mut self) {
        let scenario = self.random.below(9);
        let is_daemon = scenario < 2 && self.random.chance(500);
        self.create_probe(is_daemon);
        if !self.await_deployment("a new service becomes steady", None) {
            return;
        }
        match scenario {
            0..=2 => self.deploy_bad_revision(),
            3 | 4 => self.deploy_with_broken_machine(),
            5 | 6 => self.deploy_evenly(),
            7 => self.lose_largest_zone(),
            _ => self.scale_out_with_largest_tags(),
        }
    }

    fn create_probe(&mut self, is_daemon: bool) {
        let (min_percent, max_percent) = self.random.pick(&CONFIGURATIONS).unwrap_or((100, 200));
        let mut new = CreateService {
            deployment: DeploymentId::from_entropy(self.random.next_u64()),
            ..self.catalogue.template.clone()
        };
        if is_daemon {
            new.scheduling_strategy = SchedulingStrategy::Daemon;
            new.deployment_configuration = DeploymentConfiguration::between(50, 100);
        } else {
            new.desired_count = u32::try_from(self.random.within(4..8)).unwrap_or(4);
            new.deployment_configuration = DeploymentConfiguration::between(min_percent, max_percent);
            let steps = Some(Steps { share: Share::percent(50), bake_minutes: 0 });
            let strategy = self.random.pick(DeploymentStrategy::ALL).filter(|_| self.random.chance(400));
            let rollout = RolloutChange {
                strategy,
                linear: steps,
                canary: steps,
                bake_minutes: Some(0),
                ..Default::default()
            };
            new.deployment_configuration.rollout = rollout.applied_to(new.deployment_configuration.rollout);
        }
        new.deployment_configuration.healthy_after_s = Some(HEALTHY_AFTER_S);
        self.submit(Command::CreateService(new));
    }

    /// Deploys a broken revision, stops every task of the working one and drains an instance.
    fn deploy_bad_revision(&mut self) {
        const HEALED: &str = "a working revision keeps being repaired and drained until a new one takes over";
        let good = self.catalogue.small.clone();
        let before = self.running_probes();
        let bad =
            self.random.pick(&[0, 1, 2]).and_then(|index: usize| self.catalogue.bad.get(index)).cloned();
        self.update_probe(ServiceChanges { definition: bad, ..ServiceChanges::default() });
        self.await_probe("a service that makes no progress reports why", |_, service| {
            service.events.iter().any(|event| event.message.contains("unable to"))
        });
        for task in before {
            let cluster = task.cluster.clone();
            let reason = "Task stopped by user".to_owned();
            let stop =
                StopTasks { cluster, tasks: vec![task.id], stop_code: StopCode::UserInitiated, reason };
            self.submit(Command::StopTasks(stop));
            self.run_until(self.now + 1000);
        }
        self.set_status(0, InstanceStatus::Draining);
        self.run_until(self.now + 1000);
        self.await_probe(HEALED, |world, service| {
            let floor = service.deployment_configuration.healthy_min(service.desired_count) as usize;
            let is_drained =
                world.running_probes().iter().all(|item| item.instance != Some(world.machines[0].id));
            is_drained && world.count_running(&good) >= floor
        });
    }

    fn deploy_with_broken_machine(&mut self) {
        self.machines[0].is_broken = true;
        let breaker = CircuitBreaker { enable: true, ..CircuitBreaker::default() };
        let mut changes = ServiceChanges { force_new_deployment: true, ..ServiceChanges::default() };
        changes.deployment_configuration.circuit_breaker = Some(breaker);
        let former = self.update_probe(changes);
        self.await_deployment(
            "one broken instance never leaves a service short or fails a good deployment",
            former,
        );
    }

    fn deploy_evenly(&mut self) {
        const EVEN: &str = "a service that was spread evenly is spread evenly after a deployment";
        let before = self.probes_per_zone();
        let former = self.update_probe(ServiceChanges { force_new_deployment: true, ..Default::default() });
        if self.await_deployment(EVEN, former) && self.probes_per_zone() != before {
            self.violate(EVEN, format!("{before:?} tasks per zone, then {:?}", self.probes_per_zone()));
        }
    }

    /// Machines choose their zones at random, so the zones are usually unequal.
    fn lose_largest_zone(&mut self) {
        let mut zones: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, machine) in self.machines.iter().enumerate() {
            zones.entry(machine.zone).or_default().push(index);
        }

        let lost = zones.into_values().max_by_key(Vec::len).unwrap_or_default();
        if lost.len() == self.machines.len() {
            return;
        }

        self.count("largest zone lost");
        for machine in lost {
            self.reboot(machine, 2 * TIMEOUT_S * 1000);
        }
        self.run_until(self.now + 30_000);

        self.await_probe(
            "the tasks of a lost zone are replaced as far as the others have room",
            |world, service| {
                world.running_probes().len() >= service.desired_count as usize
                    || service.events.iter().any(|event| event.message.contains("unable to place"))
            },
        );
    }

    fn scale_out_with_largest_tags(&mut self) {
        const COUNT: u32 = 24;
        self.propagate_largest_tags(self.catalogue.template.key.clone());
        self.run_until(self.now + 1000);
        self.update_probe(ServiceChanges { desired_count: Some(COUNT), ..ServiceChanges::default() });
        self.await_probe("no valid input wedges a service", |world, _| {
            world.running_probes().len() == COUNT as usize
        });
    }

    /// Returns the deployment that was primary before the update.
    fn update_probe(&mut self, changes: ServiceChanges) -> Option<DeploymentId> {
        let former = self.probe().and_then(|service| Some(service.primary()?.id));
        self.update(self.catalogue.template.key.clone(), changes);
        former
    }

    /// Waits until a deployment other than `former` has completed.
    fn await_deployment(&mut self, invariant: &'static str, former: Option<DeploymentId>) -> bool {
        self.await_probe(invariant, |_, service| {
            service
                .primary()
                .is_some_and(|item| Some(item.id) != former && item.rollout_state == RolloutState::Completed)
        })
    }

    /// Waits for a condition and reports a violation of `invariant` on timeout.
    fn await_probe(&mut self, invariant: &'static str, condition: impl Fn(&Self, &Service) -> bool) -> bool {
        for _ in 0..TIMEOUT_S {
            if self.probe().is_some_and(|service| condition(self, service)) {
                return true;
            }
            self.run_until(self.now + 1000);
        }
        let event =
            self.probe().and_then(|service| service.events.first()).map(|event| event.message.clone());
        self.violate(
            invariant,
            format!("{} tasks are running; {}", self.running_probes().len(), event.unwrap_or_default()),
        );
        false
    }

    fn probe(&self) -> Option<&Arc<Service>> {
        self.state().service(&self.catalogue.template.key)
    }

    fn running_probes(&self) -> Vec<Arc<Task>> {
        let tasks = self.state().live_tasks_of_service(&self.catalogue.template.key);
        tasks.filter(|task| is_healthy(self.state(), task)).cloned().collect()
    }

    fn count_running(&self, definition: &TaskDefinitionId) -> usize {
        self.running_probes().iter().filter(|task| task.definition == *definition).count()
    }

    /// Returns the probe's task counts per zone, in ascending order.
    fn probes_per_zone(&self) -> Vec<usize> {
        let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
        for instance in self.running_probes().iter().filter_map(|task| self.state().instance_of(task)) {
            *zones.entry(instance.zone()).or_default() += 1;
        }
        let mut counts: Vec<usize> = zones.into_values().collect();
        counts.sort_unstable();
        counts
    }
}
