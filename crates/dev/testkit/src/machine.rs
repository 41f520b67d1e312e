//! A machine and its containers: the truth that the masters only hear of.

use crate::agent::{Agent, Disk};
use crate::world::{Event, World};
use barque_model::{Attribute, ClusterName, InstanceId, Port, Resources, TaskId, Timestamp, attribute};
use barque_rng::Random;
use barque_state::command::RegisterInstance;
use barque_task_engine::action::SIGKILL;
use barque_task_engine::{Action, Fact, Failure, FailureKind, Observed, ObservedState, Started};
use std::collections::BTreeMap;

const ZONES: [&str; 3] = ["a", "b", "c"];
/// How long a machine with a disk that is not its own may take to follow the masters again.
const EXCUSED_MS: u64 = 15_000;
/// Containers of this image end as soon as they run.
pub(crate) const BROKEN_IMAGE: &str = "broken:latest";

/// This image cannot be pulled.
pub(crate) const MISSING_IMAGE: &str = "missing:latest";

pub(crate) struct Machine {
    pub(crate) id: InstanceId,
    zone: &'static str,
    pub(crate) resources: Resources,
    /// Everything that its runtime has, ended or not, by task and name.
    pub(crate) containers: BTreeMap<(TaskId, String), Container>,
    /// What the agent has on the disk, and what it would have there after a sync.
    pub(crate) synced: Disk,
    pub(crate) disk: Disk,
    /// An earlier copy of the disk, which somebody may bring back.
    copy: Disk,
    /// Until then it may do what it did before: its disk is not the one that it had.
    pub(crate) excused_until: u64,
    pub(crate) agent: Option<Agent>,
    /// No master is reached from here.
    pub(crate) is_cut: bool,
    /// No image can be pulled here.
    pub(crate) is_broken: bool,
    /// Counts the starts of the agent, and of the machine.
    pub(crate) life: u64,
    pub(crate) boot: u64,
}

/// A container as it is.
#[derive(Debug, Clone)]
pub(crate) struct Container {
    pub(crate) state: ObservedState,
    /// Log index of the assignment it was made for.
    pub(crate) generation: u64,
    image: String,
    /// It does not listen to SIGTERM.
    is_deaf: bool,
    /// What its task reserves.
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
            excused_until: 0,
            agent: None,
            is_cut: false,
            is_broken: false,
            life: 0,
            boot: 0,
        }
    }

    /// What its agent says of it.
    pub(crate) fn description(&self) -> RegisterInstance {
        let zone =
            Attribute { name: attribute::AVAILABILITY_ZONE.to_owned(), value: Some(self.zone.to_owned()) };
        RegisterInstance {
            id: self.id,
            cluster: ClusterName::new("default").expect("a good name"),
            name: format!("i-{}", self.id.0),
            registered: self.resources,
            reserved_ports: Vec::new(),
            attributes: vec![zone],
            devices: Vec::new(),
            agent_version: "1.0.0".to_owned(),
            runtime_version: "world".to_owned(),
        }
    }

    /// The containers of a task, as the runtime lists them.
    pub(crate) fn observed(&self, task: TaskId) -> Vec<Observed> {
        let of_task = self.containers.iter().filter(|((of, _), _)| *of == task);
        let one = |((_, name), container): (&(TaskId, String), &Container)| Observed {
            container: name.clone(),
            runtime_id: format!("{name}-{task}"),
            image_digest: String::new(),
            bindings: Vec::new(),
            state: container.state,
        };
        of_task.map(one).collect()
    }
}

impl World {
    /// The runtime carries an action out, also if its agent has died meanwhile, but not behind the back of the next one. It can fail
    /// before or after that; after a failure nobody knows which it was.
    pub(crate) fn effect(&mut self, at: usize, boot: u64, life: u64, task: TaskId, action: Action) {
        let machine = &self.machines[at];
        // A life ends with one count, and the next begins with another.
        let is_late = if machine.agent.is_some() { machine.life != life } else { machine.life > life + 1 };
        if machine.boot != boot || is_late {
            return;
        }
        let fails = self.random.chance(self.faults.runtime_failures);
        let is_done = !fails || self.random.chance(500);
        let done = is_done.then(|| self.carry_out(at, task, &action));
        // The agent has no more patience with some.
        let is_last = matches!(action, Action::Start { .. }) && task.0 % 2 == 1;
        let kind = if is_last { FailureKind::TimedOut } else { FailureKind::Transient };
        let failure = Failure { kind, reason: "DockerTimeoutError: no answer".to_owned() };
        let fact = match done {
            Some(fact) if !fails => fact,
            _ => Fact::Failed { action, failure },
        };
        let delay = self.random.within(1..20);
        self.after(delay, Event::Learn { machine: at, life, task, fact });
    }

    fn carry_out(&mut self, at: usize, task: TaskId, action: &Action) -> Fact {
        let fail = |kind, reason: &str| Fact::Failed {
            action: action.clone(),
            failure: Failure { kind, reason: reason.to_owned() },
        };
        match action {
            Action::CreateSandbox => Fact::SandboxCreated,
            Action::Pull { image } if image == MISSING_IMAGE || self.machines[at].is_broken => {
                fail(FailureKind::Final, "CannotPullContainerError: the registry does not have the image")
            }
            Action::Pull { image } => Fact::Pulled {
                image: image.clone(),
                image_digest: "sha256:0".to_owned(),
                is_from_registry: true,
            },
            Action::Create { container } => {
                let is_deaf = self.random.chance(100);
                let Some(new) = self.new_container(at, task, container, is_deaf) else {
                    return fail(FailureKind::Final, "CannotCreateContainerError: nobody knows the task");
                };
                self.machines[at].containers.entry((task, container.clone())).or_insert(new);
                Fact::Created { container: container.clone() }
            }
            Action::Start { container } => self.start_container(at, task, container),
            Action::Restart { container } => {
                let known = self.machines[at].containers.get_mut(&(task, container.clone()));
                if let Some(known) = known.filter(|known| matches!(known.state, ObservedState::Exited { .. }))
                {
                    known.state = ObservedState::Created;
                }
                self.start_container(at, task, container)
            }
            Action::Signal { container, signal } => {
                let key = (task, container.clone());
                let Some(known) = self.machines[at].containers.get(&key) else {
                    return fail(FailureKind::Gone, "no such container");
                };
                if known.is_live() && (*signal == SIGKILL || !known.is_deaf) {
                    let wait = self.random.within(1..1500);
                    self.end_after(at, key, 128 + signal, wait);
                }
                Fact::Signalled { container: container.clone(), signal: *signal }
            }
            Action::CheckHealth { container } => {
                Fact::HealthChecked { container: container.clone(), is_healthy: true }
            }
            Action::RemoveSandbox => {
                self.check_removed(at, task);
                self.machines[at].containers.retain(|(of, _), _| *of != task);
                Fact::SandboxRemoved
            }
        }
    }

    fn new_container(&self, at: usize, task: TaskId, name: &str, is_deaf: bool) -> Option<Container> {
        let memory = self.machines[at].disk.tasks.get(&task)?;
        let definition = memory.definition.spec.container(name)?;
        Some(Container {
            state: ObservedState::Created,
            generation: memory.generation,
            image: definition.image.clone(),
            is_deaf,
            reserved: memory.task.reserved,
            ports: memory.task.ports.clone(),
        })
    }

    fn start_container(&mut self, at: usize, task: TaskId, name: &str) -> Fact {
        let key = (task, name.to_owned());
        let started_at = Timestamp(self.now);
        let Some(known) = self.machines[at].containers.get_mut(&key) else {
            let failure = Failure { kind: FailureKind::Final, reason: "no such container".to_owned() };
            return Fact::Failed { action: Action::Start { container: key.1 }, failure };
        };
        let is_broken = known.image == BROKEN_IMAGE;
        if known.state == ObservedState::Created {
            known.state = ObservedState::Running { started_at };
            self.say(|_| format!("machine {at} runs {task}"));
            self.note(task.0 as u64 ^ at as u64);
            self.check_started(at, task, name);
            if is_broken {
                self.end_after(at, key.clone(), 1, 10);
            }
        }
        let started = Started { runtime_id: format!("{name}-{task}"), at: started_at, ..Started::default() };
        Fact::Started { container: key.1, started }
    }

    fn end_after(&mut self, at: usize, (task, container): (TaskId, String), exit_code: i32, wait_ms: u64) {
        let boot = self.machines[at].boot;
        self.after(wait_ms, Event::Exit { machine: at, boot, task, container, exit_code });
    }

    pub(crate) fn exit(&mut self, at: usize, boot: u64, task: TaskId, container: String, exit_code: i32) {
        let machine = &mut self.machines[at];
        let known = machine.containers.get_mut(&(task, container.clone())).filter(|known| known.is_live());
        let Some(known) = known.filter(|_| machine.boot == boot) else { return };
        let ended_at = Timestamp(self.now);
        known.state = ObservedState::Exited { exit_code, oom_killed: false, at: ended_at };
        let life = machine.life;
        if !self.random.chance(self.faults.events_lost) {
            let fact = Fact::Exited { container, exit_code, oom_killed: false, at: ended_at };
            self.after(1, Event::Learn { machine: at, life, task, fact });
        }
    }

    pub(crate) fn end_some_container(&mut self, at: usize) {
        let live = self.machines[at].containers.iter().filter(|(_, container)| container.is_live());
        let live: Vec<(TaskId, String)> = live.map(|(key, _)| key.clone()).collect();
        let chosen = usize::try_from(self.random.below(live.len() as u64)).unwrap_or_default();
        if let Some(key) = live.into_iter().nth(chosen) {
            self.end_after(at, key, 1, 1);
        }
    }

    pub(crate) fn crash_agent(&mut self, at: usize, outage_ms: u64) {
        let loses = self.random.chance(self.faults.records_lost);
        let machine = &mut self.machines[at];
        machine.agent = None;
        machine.life += 1;
        if loses {
            machine.disk = machine.synced.clone();
            self.oracle.agent_forgot(at);
        }
        let life = machine.life;
        self.after(outage_ms, Event::MendAgent { machine: at, life });
    }

    pub(crate) fn cut_agent(&mut self, at: usize, outage_ms: u64) {
        self.machines[at].is_cut = true;
        self.after(outage_ms, Event::MendLink { machine: at });
    }

    /// The agent starts with what was on its disk some time ago; the first time, that is nothing.
    pub(crate) fn bring_back_disk(&mut self, at: usize, outage_ms: u64) {
        self.crash_agent(at, outage_ms);
        let machine = &mut self.machines[at];
        machine.disk = std::mem::replace(&mut machine.copy, machine.synced.clone());
        machine.synced = machine.disk.clone();
        machine.excused_until = u64::MAX;
        self.oracle.disk_is_older(at);
    }

    /// An agent knows again what its masters want, and soon its machine is as it should be: unless it has a twin.
    pub(crate) fn excuse_no_longer(&mut self, at: usize) {
        let (id, soon) = (self.machines[at].id, self.now + EXCUSED_MS);
        if !self.machines.iter().skip(self.fleet).any(|twin| twin.id == id) {
            let machine = &mut self.machines[at];
            machine.excused_until = machine.excused_until.min(soon);
        }
    }

    /// Somebody starts a copy of a machine beside it: two agents say that they are the same. Once is enough for a world.
    pub(crate) fn clone_machine(&mut self, at: usize) {
        if self.machines.len() > self.fleet {
            return;
        }
        let original = &mut self.machines[at];
        original.excused_until = u64::MAX;
        let twin = Machine {
            containers: original.containers.clone(),
            synced: original.synced.clone(),
            disk: original.synced.clone(),
            copy: Disk::default(),
            agent: None,
            ..*original
        };
        self.machines.push(twin);
        self.reboot(self.fleet, 1000);
    }

    /// Copies of machines are found and switched off.
    pub(crate) fn end_clones(&mut self) {
        for machine in self.machines.iter_mut().skip(self.fleet) {
            machine.containers.clear();
            machine.agent = None;
            machine.life += 1;
            machine.boot += 1;
        }
    }

    /// All containers end with the machine; its runtime remembers them.
    pub(crate) fn reboot(&mut self, at: usize, outage_ms: u64) {
        let ended_at = Timestamp(self.now);
        let machine = &mut self.machines[at];
        machine.boot += 1;
        for container in machine.containers.values_mut().filter(|container| container.is_live()) {
            container.state = ObservedState::Exited { exit_code: 137, oom_killed: false, at: ended_at };
        }
        self.crash_agent(at, outage_ms);
    }
}
