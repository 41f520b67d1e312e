//! Machines come and go, and somebody looks after those that are there.

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_agent::MemoryCheckpoint;
use barque_runtime_sim::SimWorld;
use parking_lot::Mutex;

use super::{Event, World};
use crate::disk::Disk;
use crate::instance::{self, Instance};
use crate::master::{self, Ending, Master};
use crate::network::name;
use crate::operator::Change;
use crate::system;
use barque_rng::mix;

/// Who supervises a process starts it again after this time.
const RESTART_MS: u64 = 1000;

impl World {
    pub(crate) fn machines(&self) -> Vec<u64> {
        self.masters.keys().chain(self.instances.keys()).copied().collect()
    }

    fn new_machine(&mut self) -> u64 {
        self.machines_made += 1;
        self.running.insert(self.machines_made);
        system::set_time(self.sim.elapsed());
        self.machines_made
    }

    /// Starts a master that nobody knows yet.
    pub(crate) fn add_master(&mut self) -> u64 {
        let id = self.new_machine();
        let (dir, workers) = (self.dir.join(name(id)), self.workers());
        let write_pause_ms_max = self.faults.write_pause_ms_max;
        let master = Master {
            id,
            dir,
            disk: Disk::default(),
            workers,
            timing: self.timing,
            write_pause_ms_max,
            ending: Arc::default(),
        };
        master.disk.switch_on();
        self.masters.insert(id, master.clone());
        self.operator.set_masters(self.masters.keys().copied().collect());
        let (operator, oracle) = (self.operator.clone(), self.oracle.clone());
        self.sim.host(name(id), move || master::run(master.clone(), operator.clone(), oracle.clone()));
        id
    }

    /// Starts a machine that runs containers: a new one, or one with a copy of another's disk.
    pub(crate) fn add_instance(&mut self, original: Option<&Instance>) -> u64 {
        let id = self.new_machine();
        let checkpoint = original.map(|original| original.checkpoint.lock().copy());
        let instance = Instance {
            id,
            original: original.map_or(id, |original| original.original),
            seed: mix(self.seed ^ id),
            checkpoint: Arc::new(Mutex::new(checkpoint.unwrap_or_default())),
            containers: SimWorld::new(),
            ending: Arc::default(),
        };
        self.instances.insert(id, instance.clone());
        let operator = self.operator.clone();
        self.sim.host(name(id), move || instance::run(instance.clone(), operator.masters()));
        id
    }

    /// A machine is gone for good.
    pub(super) fn take_away(&mut self, id: u64) {
        self.tell(format_args!("machine {id} is taken away"));
        if self.running.remove(&id) {
            if let Some(master) = self.masters.get(&id) {
                master.disk.close_files();
            }
            self.sim.crash(name(id));
        }
        self.oracle.ended(id);
        self.damaged.remove(&id);
        self.masters.remove(&id);
        if let Some(instance) = self.instances.remove(&id) {
            instance.lose_power();
        }
        self.operator.set_masters(self.masters.keys().copied().collect());
    }

    /// The tasks that run. Each does so on one machine at the most, whatever the masters believe; a machine and its clone are one.
    pub(super) fn running_tasks(&self) -> BTreeSet<String> {
        let mut running = BTreeSet::new();
        for instance in self.instances.values() {
            for task in instance.running() {
                if running.contains(&task) && !self.excused.contains(&instance.original) {
                    let found = format!("{task} on machine {} and on another", instance.id);
                    self.oracle.violate("a task runs once", found);
                }
                running.insert(task);
            }
        }
        running
    }

    /// Sees which machines have died, which processes have ended, and what the operator has done.
    pub(super) fn look_after_machines(&mut self) {
        let running = |id: &u64| self.running.contains(id);
        let dead = |master: &&Master| running(&master.id) && !master.disk.has_power();
        let dead: Vec<u64> = self.masters.values().filter(dead).map(|master| master.id).collect();
        for id in dead {
            let outage_ms = 50 << self.random.below(9);
            self.lose_power(id, outage_ms);
        }
        let ended = |master: &Master| Some((master.id, master.ending.lock().take()?));
        let ended: Vec<(u64, Ending)> = self.masters.values().filter_map(ended).collect();
        for (id, ending) in ended {
            self.master_ended(id, ending);
        }
        let ended =
            |instance: &Instance| Some((instance.id, instance.original, instance.ending.lock().take()?));
        let ended: Vec<(u64, u64, String)> = self.instances.values().filter_map(ended).collect();
        for (id, original, reason) in ended {
            if !self.excused.contains(&original) {
                self.oracle.violate("an agent ends only with its machine", format!("machine {id}: {reason}"));
            }
            self.tell(format_args!("the agent on machine {id} has ended: {reason}"));
            self.kill(id, RESTART_MS);
        }
        // One that has started has found nothing that it needs damaged.
        for (id, is_fatal) in self.damaged.extract_if(.., |id, _| self.oracle.sees(*id)) {
            if is_fatal {
                self.oracle.violate("damage is never read over", format!("master {id} has started"));
            }
        }
        match self.operator.take_done() {
            Some(Change::Remove(old) | Change::Replace { old, .. }) => self.take_away(old),
            Some(Change::Add(_)) | None => {}
        }
    }

    fn master_ended(&mut self, id: u64, Ending { is_refusal, reason }: Ending) {
        self.tell(format_args!("master {id} has ended: {reason}"));
        let failure = self.masters.get(&id).and_then(|master| master.disk.failure());
        if let Some(failure) = failure {
            if !reason.contains(failure) {
                self.oracle.violate("a master whose disk fails says so", format!("master {id}: {reason}"));
            }
            self.kill(id, RESTART_MS);
        } else if is_refusal && self.damaged.contains_key(&id) {
            self.count("damaged master refused to start");
            self.running.remove(&id);
            self.sim.crash(name(id));
            self.oracle.ended(id);
            let new = self.add_master();
            self.operator.want(Change::Replace { old: id, new });
        } else {
            self.oracle.violate("a master ends only with its machine", format!("master {id}: {reason}"));
        }
    }

    /// Lets a machine begin with an empty disk. Its containers are gone too.
    pub(crate) fn begin_anew(&mut self, id: u64, outage_ms: u64) {
        self.bring_back(id, MemoryCheckpoint::default(), outage_ms);
        // A clone goes by the name of its original.
        let original = self.instances.get(&id).map_or(id, |instance| instance.original);
        self.operator.begins_anew(name(original));
    }

    /// Starts agents again that are missed: that tells them who the masters are.
    pub(super) fn remind(&mut self) {
        let is_missed = |id: &u64| self.operator.misses(&name(*id));
        let missed: Vec<u64> = self.instances.keys().copied().filter(is_missed).collect();
        for id in missed {
            self.count("agent told of new masters");
            self.kill(id, RESTART_MS);
        }
    }

    /// Whether there is a copy of a machine's disk. If not, one is made now.
    pub(crate) fn has_backup(&mut self, id: u64) -> bool {
        let copy = self.instances.get(&id).map(|instance| instance.checkpoint.lock().copy());
        let has_one = self.backups.contains_key(&id);
        if let Some(copy) = copy.filter(|_| !has_one) {
            self.backups.insert(id, copy);
        }
        has_one
    }

    /// Lets a machine begin with what was on its disk when it was copied.
    pub(crate) fn restore(&mut self, id: u64, outage_ms: u64) {
        if let Some(backup) = self.backups.remove(&id) {
            self.excused.insert(id);
            self.bring_back(id, backup, outage_ms);
        }
    }

    fn bring_back(&mut self, id: u64, checkpoint: MemoryCheckpoint, outage_ms: u64) {
        self.lose_power(id, outage_ms);
        if let Some(instance) = self.instances.get(&id) {
            *instance.checkpoint.lock() = checkpoint;
        }
    }

    /// For a while there are two of a machine.
    pub(crate) fn clone_machine(&mut self, id: u64, outage_ms: u64) {
        let Some(original) = self.instances.get(&id).cloned() else { return };
        self.excused.insert(original.original);
        let clone = self.add_instance(Some(&original));
        self.tell(format_args!("machine {clone} is a clone of {id}"));
        self.after(outage_ms, Event::TakeAway(clone));
    }
}
