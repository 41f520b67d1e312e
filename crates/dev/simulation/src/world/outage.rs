//! Injects and repairs faults of machines and links.

use std::time::Duration;

use super::{Event, Flapping, World};
use crate::damage::{self, Damage};
use crate::network::name;
use crate::{snapshots, system};

/// Duration of each partition while flapping.
const FLAP_MS: u64 = 400;

impl World {
    /// Fails a machine's power. A master loses it in the middle of its disk writes.
    pub(crate) fn fail_power(&mut self, id: u64, outage_ms: u64) {
        let operations = self.random.below(40);
        match self.masters.get(&id) {
            Some(master) => master.disk.fail_after(operations),
            None => self.lose_power(id, outage_ms),
        }
    }

    /// Cuts a machine's power, losing unsynced data. Its connections are dropped silently.
    pub(crate) fn lose_power(&mut self, id: u64, outage_ms: u64) {
        if !self.running.remove(&id) {
            return;
        }
        if let Some(master) = self.masters.get(&id) {
            let lost = master.disk.switch_off(&mut self.random);
            let lost = lost.and_then(|bytes| {
                snapshots::lose_power(&master.dir, &mut self.random)?;
                Ok(bytes)
            });
            match lost {
                Ok(bytes) => self.trace(format_args!("master {id} lost power, {bytes} bytes lost")),
                Err(error) => self.oracle.violate("the simulator itself does not fail", error.to_string()),
            }
        }
        if let Some(instance) = self.instances.get(&id) {
            self.trace(format_args!("instance {id} lost power"));
            instance.lose_power();
        }
        let others = self.machines().into_iter().filter(|other| *other != id).map(|other| (id, other));
        let silenced = self.begin_cut(others.collect());
        self.sim.crash(name(id));
        self.repair_links(&silenced);
        self.schedule_restart(id, outage_ms);
    }

    /// Kills a master or an agent. Its machine keeps running and closes its connections.
    pub(crate) fn kill(&mut self, id: u64, outage_ms: u64) {
        if self.running.remove(&id) {
            self.trace(format_args!("the process on machine {id} is killed"));
            if let Some(master) = self.masters.get(&id) {
                master.disk.close_files();
            }
            self.sim.crash(name(id));
            self.schedule_restart(id, outage_ms);
        }
    }

    fn schedule_restart(&mut self, id: u64, outage_ms: u64) {
        self.oracle.record_exit(id);
        self.schedule(outage_ms, Event::SwitchOn(id));
    }

    pub(super) fn switch_on(&mut self, id: u64) {
        if self.machines().contains(&id) && self.running.insert(id) {
            self.trace(format_args!("machine {id} starts"));
            if let Some(master) = self.masters.get(&id) {
                master.disk.switch_on();
                self.oracle.record_start(system::skew_of(id));
            }
            system::set_time(self.sim.elapsed());
            self.sim.bounce(name(id));
        }
    }

    /// Drops all messages on `links` for `outage_ms`.
    pub(crate) fn cut(&mut self, links: Vec<(u64, u64)>, outage_ms: u64) {
        let links = self.begin_cut(links);
        self.trace(format_args!("cut for {outage_ms} ms: {links:?}"));
        self.schedule(outage_ms, Event::RepairLinks(links));
    }

    /// Cuts the links and returns those that were cut. Stalled links are skipped.
    fn begin_cut(&mut self, mut links: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
        links.retain(|(from, to)| !self.stalled.contains(&(*from.min(to), *from.max(to))));
        for (from, to) in &links {
            let cuts = self.cuts.entry((*from, *to)).or_default();
            *cuts += 1;
            if *cuts == 1 {
                self.sim.partition_oneway(name(*from), name(*to));
            }
        }
        links
    }

    pub(super) fn repair_links(&mut self, links: &[(u64, u64)]) {
        for (from, to) in links {
            let cuts = self.cuts.entry((*from, *to)).or_default();
            *cuts -= 1;
            if *cuts == 0 {
                self.sim.repair_oneway(name(*from), name(*to));
            }
        }
    }

    /// Holds back all messages between two machines for `outage_ms`.
    pub(crate) fn stall(&mut self, first: u64, second: u64, outage_ms: u64) {
        let link = (first.min(second), first.max(second));
        let is_cut = |link: &(u64, u64)| self.cuts.get(link).is_some_and(|cuts| *cuts > 0);
        if is_cut(&link) || is_cut(&(link.1, link.0)) || !self.stalled.insert(link) {
            return;
        }
        self.trace(format_args!("the link between {} and {} stalls for {outage_ms} ms", link.0, link.1));
        self.sim.hold(name(link.0), name(link.1));
        self.schedule(outage_ms, Event::Release(link.0, link.1));
    }

    /// Adds random latency between two machines for `outage_ms`.
    pub(crate) fn slow_down(&mut self, first: u64, second: u64, outage_ms: u64) {
        let latency = Duration::from_millis(10 << self.random.below(6));
        self.trace(format_args!(
            "the link between {first} and {second} has up to {latency:?} latency for {outage_ms} ms"
        ));
        self.set_jitter(first, second, latency);
        self.schedule(outage_ms, Event::SpeedUp(first, second));
    }

    /// Briefly partitions the current leader or a machine, and repeats every second.
    pub(super) fn flap(&mut self, target: Flapping, times: u64) {
        let id = match target {
            Flapping::Leader => self.oracle.leader(),
            Flapping::Machine(id) => id,
        };
        if self.machines().contains(&id) {
            self.isolate(id, FLAP_MS);
        }
        if times > 1 {
            self.schedule(1000, Event::Flap(target, times - 1));
        }
    }

    /// Partitions a machine from all others.
    pub(crate) fn isolate(&mut self, id: u64, outage_ms: u64) {
        let others = self.machines().into_iter().filter(|other| *other != id);
        self.cut(others.flat_map(|other| [(id, other), (other, id)]).collect(), outage_ms);
    }

    /// Makes a master's disk full for `outage_ms`.
    pub(crate) fn fill_disk(&mut self, id: u64, outage_ms: u64) {
        if let Some(master) = self.masters.get(&id) {
            self.trace(format_args!("the disk of master {id} is full for {outage_ms} ms"));
            master.disk.set_full(true);
            snapshots::set_full(id, true);
            self.schedule(outage_ms, Event::RepairDisk(id));
        }
    }

    /// Adds random latency to a master's syncs for `outage_ms`.
    pub(crate) fn slow_disk(&mut self, id: u64, outage_ms: u64) {
        let latency_ms_max = 10 << self.random.below(8);
        if let Some(master) = self.masters.get(&id) {
            self.trace(format_args!(
                "the disk of master {id} has up to {latency_ms_max} ms latency for {outage_ms} ms"
            ));
            master.disk.set_latency(latency_ms_max);
            self.schedule(outage_ms, Event::RepairDisk(id));
        }
    }

    pub(super) fn repair_disk(&self, id: u64) {
        if let Some(master) = self.masters.get(&id) {
            master.disk.repair();
        }
        snapshots::set_full(id, false);
    }

    /// Kills a master and corrupts its disk. Only one master at a time, because losing data on a majority is
    /// unrecoverable.
    pub(crate) fn damage(&mut self, id: u64, outage_ms: u64) {
        let other = self.masters.values().find(|other| other.id != id).map(|other| other.dir.clone());
        let (Some(master), Some(other)) = (self.masters.get(&id), other) else { return };
        if !self.running.contains(&id) || !self.oracle.is_observed(id) || !self.can_change_masters() {
            return;
        }
        let dir = master.dir.clone();
        self.kill(id, outage_ms);
        match damage::damage(&dir, &other, &mut self.random) {
            Ok(Some(Damage { description: what, is_fatal })) => {
                self.trace(format_args!("on the disk of master {id}, {what}"));
                self.damaged.insert(id, is_fatal);
            }
            Ok(None) => {}
            Err(error) => self.oracle.violate("the simulator itself does not fail", error.to_string()),
        }
    }

    pub(crate) fn can_change_masters(&self) -> bool {
        self.operator.is_idle() && self.damaged.is_empty() && self.disks.are_intact()
    }

    /// Repairs all faults at once.
    pub(super) fn repair_all(&mut self) {
        self.trace(format_args!("all faults are repaired"));
        for (_, event) in std::mem::take(&mut self.events) {
            if !matches!(event, Event::Incident(..) | Event::Flap(..) | Event::LoseDisk(..)) {
                self.handle(event);
            }
        }
        self.disks.cancel_planned_loss();
        for id in self.machines() {
            self.repair_disk(id);
            system::set_skew(id, 0);
        }
        system::buggify().end();
        self.oracle.record_repair();
    }
}
