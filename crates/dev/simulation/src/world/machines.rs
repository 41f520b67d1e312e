//! Adds, removes and supervises machines.

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_agent::MemoryCheckpoint;
use barque_runtime_sim::SimWorld;
use parking_lot::Mutex;

use super::{Event, World};
use crate::disk::Disk;
use crate::instance::{self, Instance};
use crate::master::{self, Exit, Master};
use crate::network::name;
use crate::operator::Change;
use crate::system;
use barque_rng::mix;

/// Delay before an exited process is restarted.
const RESTART_MS: u64 = 1000;

impl World {
    pub(crate) fn machines(&self) -> Vec<u64> {
        self.masters.keys().chain(self.instances.keys()).copied().collect()
    }

    fn new_machine(&mut self) -> u64 {
        self.machines_created += 1;
        self.running.insert(self.machines_created);
        system::set_time(self.sim.elapsed());
        self.machines_created
    }

    /// Starts a master that is not a member yet.
    pub(crate) fn add_master(&mut self) -> u64 {
        let id = self.new_machine();
        let dir = self.dir.join(name(id));
        let workers = self.workers(id);
        let write_pause_ms_max = self.faults.write_pause_ms_max;
        let master = Master {
            id,
            dir,
            disk: Disk::default(),
            workers,
            timing: self.timing,
            write_pause_ms_max,
            read_pause_ms_max: self.faults.read_pause_ms_max,
            read_mode: self.reads.mode(self.seed, id),
            transfer: Arc::default(),
            low_space: Arc::default(),
            exit: Arc::default(),
        };
        master.disk.switch_on();
        self.masters.insert(id, master.clone());
        self.operator.set_masters(self.masters.keys().copied().collect());
        let operator = self.operator.clone();
        let oracle = self.oracle.clone();
        let scenario = self.scenario.clone();
        self.sim.host(name(id), move || {
            master::run(master.clone(), operator.clone(), oracle.clone(), scenario.clone())
        });
        id
    }

    /// Starts a container instance, either new or cloned from `original`.
    pub(crate) fn add_instance(&mut self, original: Option<&Instance>) -> u64 {
        let id = self.new_machine();
        let checkpoint = original.map(|original| original.checkpoint.lock().copy());
        let instance = Instance {
            id,
            original: original.map_or(id, |original| original.original),
            seed: mix(self.seed ^ id),
            checkpoint: Arc::new(Mutex::new(checkpoint.unwrap_or_default())),
            containers: SimWorld::new(),
            exit: Arc::default(),
        };
        self.instances.insert(id, instance.clone());
        let operator = self.operator.clone();
        let oracle = self.oracle.clone();

        // The masters cannot distinguish a clone's additional components from those of its original.
        let scenario = self.scenario.clone().filter(|_| original.is_none());
        self.sim.host(name(id), move || {
            instance::run(instance.clone(), operator.masters(), oracle.clone(), scenario.clone())
        });
        id
    }

    /// Removes a machine permanently.
    pub(super) fn remove_machine(&mut self, id: u64) {
        self.trace(format_args!("machine {id} is removed"));
        if self.running.remove(&id) {
            if let Some(master) = self.masters.get(&id) {
                master.disk.close_files();
            }
            self.sim.crash(name(id));
        }
        self.oracle.record_exit(id);
        self.damaged.remove(&id);
        self.masters.remove(&id);
        if let Some(instance) = self.instances.remove(&id) {
            instance.lose_power();
        }
        self.operator.set_masters(self.masters.keys().copied().collect());
    }

    /// Returns the running tasks, and checks that none runs on two machines. Clones are exempt.
    pub(super) fn running_tasks(&self) -> BTreeSet<String> {
        let mut running = BTreeSet::new();
        for instance in self.instances.values() {
            for task in instance.running() {
                if running.contains(&task) && !self.exempt.contains(&instance.original) {
                    let found = format!("{task} on machine {} and on another", instance.id);
                    self.oracle.violate("a task runs on at most one machine", found);
                }
                running.insert(task);
            }
        }
        running
    }

    /// Handles power failures, exited processes and completed membership changes.
    pub(super) fn supervise_machines(&mut self) {
        let running = |id: &u64| self.running.contains(id);
        let dead = |master: &&Master| running(&master.id) && !master.disk.has_power();
        let dead: Vec<u64> = self.masters.values().filter(dead).map(|master| master.id).collect();
        for id in dead {
            let outage_ms = 50 << self.random.below(9);
            self.lose_power(id, outage_ms);
        }
        let exited = |master: &Master| Some((master.id, master.exit.lock().take()?));
        let exited: Vec<(u64, Exit)> = self.masters.values().filter_map(exited).collect();
        for (id, exit) in exited {
            self.handle_master_exit(id, exit);
        }
        let exited =
            |instance: &Instance| Some((instance.id, instance.original, instance.exit.lock().take()?));
        let exited: Vec<(u64, u64, String)> = self.instances.values().filter_map(exited).collect();
        for (id, original, reason) in exited {
            if !self.exempt.contains(&original) {
                self.oracle.violate("an agent never exits on its own", format!("machine {id}: {reason}"));
            }
            self.trace(format_args!("the agent on machine {id} exited: {reason}"));
            self.kill(id, RESTART_MS);
        }
        // A master that has started detected no damage in the files that it needs.
        for (id, is_fatal) in self.damaged.extract_if(.., |id, _| self.oracle.is_observed(*id)) {
            if is_fatal {
                self.oracle.violate("corruption is always detected", format!("master {id} has started"));
            }
        }
        match self.operator.take_done() {
            Some(Change::Remove(old) | Change::Replace { old, .. }) => self.remove_machine(old),
            Some(Change::Add(_)) | None => {}
        }
    }

    fn handle_master_exit(&mut self, id: u64, Exit { is_startup_failure: is_refusal, reason }: Exit) {
        self.trace(format_args!("master {id} exited: {reason}"));
        let failures = self.masters.get(&id).map(|master| master.disk.failures()).unwrap_or_default();
        if !failures.is_empty() {
            if !failures.iter().any(|failure| reason.contains(failure)) {
                self.oracle.violate(
                    "a master reports the disk failure that halted it",
                    format!("master {id}: {reason}"),
                );
            }
            self.kill(id, RESTART_MS);
        } else if is_refusal && self.damaged.contains_key(&id) {
            self.count("damaged master refused to start");
            self.running.remove(&id);
            self.sim.crash(name(id));
            self.oracle.record_exit(id);
            let new = self.add_master();
            self.operator.request(Change::Replace { old: id, new });
        } else {
            self.oracle.violate("a master never exits without a fault", format!("master {id}: {reason}"));
        }
    }

    /// Restarts an instance with an empty disk and no containers.
    pub(crate) fn reset_instance(&mut self, id: u64, outage_ms: u64) {
        self.restart_with_checkpoint(id, MemoryCheckpoint::default(), outage_ms);
        // A clone uses the name of its original.
        let original = self.instances.get(&id).map_or(id, |instance| instance.original);
        self.operator.record_reset(name(original));
    }

    /// Restarts disconnected agents, which gives them the current list of masters.
    pub(super) fn reseed_agents(&mut self) {
        let is_disconnected = |id: &u64| self.operator.is_disconnected(&name(*id));
        let disconnected: Vec<u64> = self.instances.keys().copied().filter(is_disconnected).collect();
        for id in disconnected {
            self.count("agent restarted with new masters");
            self.kill(id, RESTART_MS);
        }
    }

    /// Returns whether a copy of the instance's disk exists. If not, makes one.
    pub(crate) fn has_backup(&mut self, id: u64) -> bool {
        let copy = self.instances.get(&id).map(|instance| instance.checkpoint.lock().copy());
        let exists = self.backups.contains_key(&id);
        if let Some(copy) = copy.filter(|_| !exists) {
            self.backups.insert(id, copy);
        }
        exists
    }

    /// Restarts an instance from the copy of its disk.
    pub(crate) fn restore(&mut self, id: u64, outage_ms: u64) {
        if let Some(backup) = self.backups.remove(&id) {
            self.exempt.insert(id);
            self.restart_with_checkpoint(id, backup, outage_ms);
        }
    }

    fn restart_with_checkpoint(&mut self, id: u64, checkpoint: MemoryCheckpoint, outage_ms: u64) {
        self.lose_power(id, outage_ms);
        if let Some(instance) = self.instances.get(&id) {
            *instance.checkpoint.lock() = checkpoint;
        }
    }

    /// Runs a clone of an instance for `outage_ms`.
    pub(crate) fn clone_machine(&mut self, id: u64, outage_ms: u64) {
        let Some(original) = self.instances.get(&id).cloned() else { return };
        self.exempt.insert(original.original);
        let clone = self.add_instance(Some(&original));
        self.trace(format_args!("machine {clone} is a clone of {id}"));
        self.schedule(outage_ms, Event::RemoveMachine(clone));
    }
}
