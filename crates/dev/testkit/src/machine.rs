//! A simulated machine and its containers: the ground truth, which the masters know only from reports.

use crate::agent::{Agent, Disk};
use crate::world::{Event, World};
use barque_model::{
    Attribute, ClusterName, InstanceId, Port, Resources, TaskId, Timestamp, Verbatim, attribute,
};
use barque_rng::Random;
use barque_state::command::RegisterInstance;
use barque_task_engine::action::SIGKILL;
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started};
use std::collections::BTreeMap;

const ZONES: [&str; 3] = ["a", "b", "c"];
/// Grace period for a machine with a cloned or rolled-back disk to converge again.
const EXEMPTION_MS: u64 = 15_000;
/// Containers of this image exit as soon as they start.
pub(crate) const BROKEN_IMAGE: &str = "broken:latest";

/// This image cannot be pulled.
pub(crate) const MISSING_IMAGE: &str = "missing:latest";

pub(crate) struct Machine {
    pub(crate) id: InstanceId,
    pub(crate) zone: &'static str,
    pub(crate) resources: Resources,
    /// All containers in the runtime, including exited ones, by task and name.
    pub(crate) containers: BTreeMap<(TaskId, String), Container>,
    /// The agent's synced disk contents, followed by its contents including unsynced writes.
    pub(crate) synced: Disk,
    pub(crate) disk: Disk,
    /// An earlier copy of the disk, for rollbacks.
    copy: Disk,
    /// Time until which the machine may repeat earlier actions, because its disk was cloned or rolled back.
    pub(crate) exempt_until: u64,
    pub(crate) agent: Option<Agent>,
    /// Whether the machine is partitioned from all masters.
    pub(crate) is_cut: bool,
    /// Whether all image pulls fail.
    pub(crate) is_broken: bool,
    /// Counters of agent restarts and of machine boots.
    pub(crate) incarnation: u64,
    pub(crate) boot: u64,
}

/// The actual state of a container.
#[derive(Debug, Clone)]
pub(crate) struct Container {
    pub(crate) state: ObservedState,
    /// Log index of the assignment that it was created for.
    pub(crate) generation: u64,
    image: String,
    /// Whether it ignores `SIGTERM`.
    ignores_sigterm: bool,
    /// Resources reserved by its task.
    pub(crate) reserved: Resources,
    pub(crate) ports: Vec<Port>,
}

impl Container {
    pub(crate) fn is_live(&self) -> bool {
        matches!(self.state, ObservedState::Running { .. })
    }
}

impl Machine {
    pub(crate) fn new(number: u64, random: &mut Random) -> Self {
        Self {
            id: InstanceId(u128::from(number) + 1),
            zone: random.pick(&ZONES).unwrap_or("a"),
            resources: Resources { cpu_units: 4096, memory_mib: 4096 },
            containers: BTreeMap::new(),
            synced: Disk::default(),
            disk: Disk::default(),
            copy: Disk::default(),
            exempt_until: 0,
            agent: None,
            is_cut: false,
            is_broken: false,
            incarnation: 0,
            boot: 0,
        }
    }

    /// Returns the agent's registration request.
    pub(crate) fn description(&self) -> RegisterInstance {
        let zone =
            Attribute { name: attribute::AVAILABILITY_ZONE.to_owned(), value: Some(self.zone.to_owned()) };
        RegisterInstance {
            id: self.id,
            cluster: ClusterName::new("default").expect("the name should be valid"),
            name: format!("i-{}", self.id.0),
            registered: self.resources,
            reserved_ports: Vec::new(),
            attributes: vec![zone],
            devices: Vec::new(),
            agent_version: "1.0.0".to_owned(),
            runtime_version: "world".to_owned(),
            verbatim: Verbatim::default(),
        }
    }

    /// Returns a task's containers as the runtime lists them.
    pub(crate) fn observed(&self, task: TaskId) -> Vec<Observed> {
        let of_task = self.containers.iter().filter(|((owner, _), _)| *owner == task);
        let observe = |((_, name), container): (&(TaskId, String), &Container)| Observed {
            container: name.clone(),
            runtime_id: format!("{name}-{task}"),
            image_digest: String::new(),
            bindings: Vec::new(),
            state: container.state,
        };
        of_task.map(observe).collect()
    }
}

impl World {
    /// Executes a runtime action, even if its agent has since died, but not after the next agent has started.
    /// A reported failure may come before or after the effect, and the agent cannot distinguish the two.
    pub(crate) fn execute_action(
        &mut self,
        machine_index: usize,
        boot: u64,
        incarnation: u64,
        task: TaskId,
        action: Action,
    ) {
        let machine = &self.machines[machine_index];
        // The counter is incremented once when an agent dies and again when the next one starts.
        let is_late = if machine.agent.is_some() {
            machine.incarnation != incarnation
        } else {
            machine.incarnation > incarnation + 1
        };
        if machine.boot != boot || is_late {
            return;
        }
        let fails = self.random.chance(self.faults.runtime_failures);
        let is_done = !fails || self.random.chance(500);
        let done = is_done.then(|| self.apply_action(machine_index, task, &action));
        // Some failures are timeouts, which the agent does not retry.
        let is_timeout = matches!(action, Action::Start { .. }) && task.0 % 2 == 1;
        let kind = if is_timeout { FailureKind::TimedOut } else { FailureKind::Transient };
        let failure = Failure { kind, reason: "DockerTimeoutError: no response".to_owned() };
        let fact = match done {
            Some(fact) if !fails => fact,
            _ => Fact::Failed { action, failure },
        };
        let delay = self.random.within(1..20);
        self.schedule(delay, Event::Observe { machine: machine_index, incarnation, task, fact });
    }

    fn apply_action(&mut self, machine_index: usize, task: TaskId, action: &Action) -> Fact {
        let fail = |kind, reason: &str| Fact::Failed {
            action: action.clone(),
            failure: Failure { kind, reason: reason.to_owned() },
        };
        match action {
            Action::CreateSandbox => Fact::SandboxCreated,
            Action::Pull { image } if image == MISSING_IMAGE || self.machines[machine_index].is_broken => {
                fail(FailureKind::Permanent, "CannotPullContainerError: the registry does not have the image")
            }
            Action::Pull { image } => Fact::Pulled {
                image: image.clone(),
                image_digest: "sha256:0".to_owned(),
                is_from_registry: true,
            },
            Action::Create { container } => {
                let ignores_sigterm = self.random.chance(100);
                let Some(new) = self.new_container(machine_index, task, container, ignores_sigterm) else {
                    return fail(FailureKind::Permanent, "CannotCreateContainerError: unknown task");
                };
                self.machines[machine_index].containers.entry((task, container.clone())).or_insert(new);
                Fact::Created { container: container.clone() }
            }
            Action::Start { container } => self.start_container(machine_index, task, container),
            Action::Restart { container } => {
                let existing = self.machines[machine_index].containers.get_mut(&(task, container.clone()));
                if let Some(existing) =
                    existing.filter(|existing| matches!(existing.state, ObservedState::Exited { .. }))
                {
                    existing.state = ObservedState::Created;
                }
                self.start_container(machine_index, task, container)
            }
            Action::Signal { container, signal } => {
                let key = (task, container.clone());
                let Some(existing) = self.machines[machine_index].containers.get(&key) else {
                    return fail(FailureKind::NotFound, "no such container");
                };
                if existing.is_live() && (*signal == SIGKILL || !existing.ignores_sigterm) {
                    let wait = self.random.within(1..1500);
                    self.exit_after(machine_index, key, 128 + signal, wait);
                }
                Fact::Signalled { container: container.clone(), signal: *signal }
            }
            Action::CheckHealth { container } => {
                Fact::HealthChecked { container: container.clone(), is_healthy: true }
            }
            Action::RemoveSandbox => {
                self.check_removed(machine_index, task);
                self.machines[machine_index].containers.retain(|(owner, _), _| *owner != task);
                Fact::SandboxRemoved
            }
        }
    }

    fn new_container(
        &self,
        machine_index: usize,
        task: TaskId,
        name: &str,
        ignores_sigterm: bool,
    ) -> Option<Container> {
        let record = self.machines[machine_index].disk.tasks.get(&task)?;
        let definition = record.definition.spec.container(name)?;
        Some(Container {
            state: ObservedState::Created,
            generation: record.generation,
            image: definition.image.clone(),
            ignores_sigterm,
            reserved: record.task.reserved,
            ports: record.task.ports.clone(),
        })
    }

    fn start_container(&mut self, machine_index: usize, task: TaskId, name: &str) -> Fact {
        let key = (task, name.to_owned());
        let started_at = Timestamp(self.now);
        let Some(existing) = self.machines[machine_index].containers.get_mut(&key) else {
            let failure = Failure { kind: FailureKind::Permanent, reason: "no such container".to_owned() };
            return Fact::Failed { action: Action::Start { container: key.1 }, failure };
        };
        let is_broken = existing.image == BROKEN_IMAGE;
        if existing.state == ObservedState::Created {
            existing.state = ObservedState::Running { started_at };
            self.log_trace(|_| format!("machine {machine_index} runs {task}"));
            self.record_in_digest(task.0 as u64 ^ machine_index as u64);
            self.check_started(machine_index, task, name);
            if is_broken {
                self.exit_after(machine_index, key.clone(), 1, 10);
            }
        }
        let started = Started { runtime_id: format!("{name}-{task}"), at: started_at, ..Started::default() };
        Fact::Started { container: key.1, started }
    }

    fn exit_after(
        &mut self,
        machine_index: usize,
        (task, container): (TaskId, String),
        exit_code: i32,
        wait_ms: u64,
    ) {
        let boot = self.machines[machine_index].boot;
        self.schedule(wait_ms, Event::Exit { machine: machine_index, boot, task, container, exit_code });
    }

    pub(crate) fn exit(
        &mut self,
        machine_index: usize,
        boot: u64,
        task: TaskId,
        container: String,
        exit_code: i32,
    ) {
        let machine = &mut self.machines[machine_index];
        let existing =
            machine.containers.get_mut(&(task, container.clone())).filter(|existing| existing.is_live());
        let Some(existing) = existing.filter(|_| machine.boot == boot) else { return };
        let ended_at = Timestamp(self.now);
        existing.state = ObservedState::Exited { exit_code, oom_killed: false, at: ended_at };
        let incarnation = machine.incarnation;
        if !self.random.chance(self.faults.events_lost) {
            let fact = Fact::Exited { container, exit_code, oom_killed: false, at: ended_at };
            self.schedule(1, Event::Observe { machine: machine_index, incarnation, task, fact });
        }
    }

    pub(crate) fn kill_random_container(&mut self, machine_index: usize) {
        let live =
            self.machines[machine_index].containers.iter().filter(|(_, container)| container.is_live());
        let live: Vec<(TaskId, String)> = live.map(|(key, _)| key.clone()).collect();
        let chosen = usize::try_from(self.random.below(live.len() as u64)).unwrap_or_default();
        if let Some(key) = live.into_iter().nth(chosen) {
            self.exit_after(machine_index, key, 1, 1);
        }
    }

    pub(crate) fn crash_agent(&mut self, machine_index: usize, outage_ms: u64) {
        let loses_unsynced = self.random.chance(self.faults.records_lost);
        let machine = &mut self.machines[machine_index];
        machine.agent = None;
        machine.incarnation += 1;
        if loses_unsynced {
            machine.disk = machine.synced.clone();
            self.oracle.record_lost_state(machine_index);
        }
        let incarnation = machine.incarnation;
        self.schedule(outage_ms, Event::RestartAgent { machine: machine_index, incarnation });
    }

    pub(crate) fn cut_agent(&mut self, machine_index: usize, outage_ms: u64) {
        self.machines[machine_index].is_cut = true;
        self.schedule(outage_ms, Event::RepairLink { machine: machine_index });
    }

    /// Restarts the agent from an earlier copy of its disk. The first copy is empty.
    pub(crate) fn roll_back_disk(&mut self, machine_index: usize, outage_ms: u64) {
        self.crash_agent(machine_index, outage_ms);
        let machine = &mut self.machines[machine_index];
        machine.disk = std::mem::replace(&mut machine.copy, machine.synced.clone());
        machine.synced = machine.disk.clone();
        machine.exempt_until = u64::MAX;
        self.oracle.record_disk_rollback(machine_index);
    }

    /// Starts the grace period once the agent has a complete assignment set, unless the machine has a clone.
    pub(crate) fn start_exemption_countdown(&mut self, machine_index: usize) {
        let id = self.machines[machine_index].id;
        let deadline = self.now + EXEMPTION_MS;
        if !self.machines.iter().skip(self.fleet).any(|clone| clone.id == id) {
            let machine = &mut self.machines[machine_index];
            machine.exempt_until = machine.exempt_until.min(deadline);
        }
    }

    /// Starts a clone of a machine, so that two agents claim the same instance. At most once per run.
    pub(crate) fn clone_machine(&mut self, machine_index: usize) {
        if self.machines.len() > self.fleet {
            return;
        }
        let original = &mut self.machines[machine_index];
        original.exempt_until = u64::MAX;
        let clone = Machine {
            containers: original.containers.clone(),
            synced: original.synced.clone(),
            disk: original.synced.clone(),
            copy: Disk::default(),
            agent: None,
            ..*original
        };
        self.machines.push(clone);
        self.reboot(self.fleet, 1000);
    }

    /// Shuts down all clones.
    pub(crate) fn stop_clones(&mut self) {
        for machine in self.machines.iter_mut().skip(self.fleet) {
            machine.containers.clear();
            machine.agent = None;
            machine.incarnation += 1;
            machine.boot += 1;
        }
    }

    /// Reboots a machine. Its containers exit but remain in the runtime.
    pub(crate) fn reboot(&mut self, machine_index: usize, outage_ms: u64) {
        let ended_at = Timestamp(self.now);
        let machine = &mut self.machines[machine_index];
        machine.boot += 1;
        for container in machine.containers.values_mut().filter(|container| container.is_live()) {
            container.state = ObservedState::Exited { exit_code: 137, oom_killed: false, at: ended_at };
        }
        self.crash_agent(machine_index, outage_ms);
    }
}
