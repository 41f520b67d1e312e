//! What happens to machines and links, and how it ends.

use std::time::Duration;

use super::{Event, Flapping, World};
use crate::damage::{self, Damage};
use crate::network::name;
use crate::{snapshots, system};

/// How long somebody is gone who is gone each second.
const FLAP_MS: u64 = 400;

impl World {
    /// The power of a machine fails, of a master in the middle of a write.
    pub(crate) fn fail_power(&mut self, id: u64, outage_ms: u64) {
        let operations = self.random.below(40);
        match self.masters.get(&id) {
            Some(master) => master.disk.fail_after(operations),
            None => self.lose_power(id, outage_ms),
        }
    }

    /// A machine loses its power, with all that was not synced. Nobody hears from it.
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
                Ok(bytes) => self.tell(format_args!("master {id} has no power, {bytes} bytes lost")),
                Err(error) => self.oracle.violate("the simulation works", error.to_string()),
            }
        }
        if let Some(instance) = self.instances.get(&id) {
            self.tell(format_args!("instance {id} has no power"));
            instance.lose_power();
        }
        let others = self.machines().into_iter().filter(|other| *other != id).map(|other| (id, other));
        let silenced = self.begin_cut(others.collect());
        self.sim.crash(name(id));
        self.mend(&silenced);
        self.ended(id, outage_ms);
    }

    /// A master or an agent is killed. Its machine runs on, and closes its connections.
    pub(crate) fn kill(&mut self, id: u64, outage_ms: u64) {
        if self.running.remove(&id) {
            self.tell(format_args!("the process on machine {id} is killed"));
            if let Some(master) = self.masters.get(&id) {
                master.disk.close_files();
            }
            self.sim.crash(name(id));
            self.ended(id, outage_ms);
        }
    }

    fn ended(&mut self, id: u64, outage_ms: u64) {
        self.oracle.ended(id);
        self.after(outage_ms, Event::SwitchOn(id));
    }

    pub(super) fn switch_on(&mut self, id: u64) {
        if self.machines().contains(&id) && self.running.insert(id) {
            self.tell(format_args!("machine {id} starts"));
            if let Some(master) = self.masters.get(&id) {
                master.disk.switch_on();
                self.oracle.begins(system::skew_of(id));
            }
            system::set_time(self.sim.elapsed());
            self.sim.bounce(name(id));
        }
    }

    /// Loses all messages on these links for a while.
    pub(crate) fn cut(&mut self, links: Vec<(u64, u64)>, outage_ms: u64) {
        let links = self.begin_cut(links);
        self.tell(format_args!("cut for {outage_ms} ms: {links:?}"));
        self.after(outage_ms, Event::Mend(links));
    }

    /// Answers with what it has cut: a link that stalls cannot be.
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

    pub(super) fn mend(&mut self, links: &[(u64, u64)]) {
        for (from, to) in links {
            let cuts = self.cuts.entry((*from, *to)).or_default();
            *cuts -= 1;
            if *cuts == 0 {
                self.sim.repair_oneway(name(*from), name(*to));
            }
        }
    }

    /// Keeps all messages between two machines back for a while.
    pub(crate) fn stall(&mut self, one: u64, other: u64, outage_ms: u64) {
        let link = (one.min(other), one.max(other));
        let is_cut = |link: &(u64, u64)| self.cuts.get(link).is_some_and(|cuts| *cuts > 0);
        if is_cut(&link) || is_cut(&(link.1, link.0)) || !self.stalled.insert(link) {
            return;
        }
        self.tell(format_args!("the link between {} and {} stalls for {outage_ms} ms", link.0, link.1));
        self.sim.hold(name(link.0), name(link.1));
        self.after(outage_ms, Event::Release(link.0, link.1));
    }

    /// Lets messages between two machines take up to so long for a while.
    pub(crate) fn slow_down(&mut self, one: u64, other: u64, outage_ms: u64) {
        let latency = Duration::from_millis(10 << self.random.below(6));
        self.tell(format_args!("the link between {one} and {other} takes {latency:?} for {outage_ms} ms"));
        self.set_jitter(one, other, latency);
        self.after(outage_ms, Event::SpeedUp(one, other));
    }

    /// The present leader, or a machine, is cut off for a moment, and again in a second.
    pub(super) fn flap(&mut self, who: Flapping, times: u64) {
        let id = match who {
            Flapping::Leader => self.oracle.leader(),
            Flapping::Machine(id) => id,
        };
        if self.machines().contains(&id) {
            self.cut_off(id, FLAP_MS);
        }
        if times > 1 {
            self.after(1000, Event::Flap(who, times - 1));
        }
    }

    /// Cuts a machine off from all others.
    pub(crate) fn cut_off(&mut self, id: u64, outage_ms: u64) {
        let others = self.machines().into_iter().filter(|other| *other != id);
        self.cut(others.flat_map(|other| [(id, other), (other, id)]).collect(), outage_ms);
    }

    /// Nobody can write on the disk of a master for a while.
    pub(crate) fn fill_disk(&mut self, id: u64, outage_ms: u64) {
        if let Some(master) = self.masters.get(&id) {
            self.tell(format_args!("the disk of master {id} is full for {outage_ms} ms"));
            master.disk.set_full(true);
            snapshots::set_full(id, true);
            self.after(outage_ms, Event::MendDisk(id));
        }
    }

    /// Each sync of a master takes up to so long for a while.
    pub(crate) fn slow_disk(&mut self, id: u64, outage_ms: u64) {
        let latency_ms_max = 10 << self.random.below(8);
        if let Some(master) = self.masters.get(&id) {
            self.tell(format_args!("the disk of master {id} takes {latency_ms_max} ms for {outage_ms} ms"));
            master.disk.set_latency(latency_ms_max);
            self.after(outage_ms, Event::MendDisk(id));
        }
    }

    pub(super) fn mend_disk(&self, id: u64) {
        if let Some(master) = self.masters.get(&id) {
            master.disk.mend();
        }
        snapshots::set_full(id, false);
    }

    /// A master is killed, and something on its disk damaged. One at a time: what most of them have lost is lost.
    pub(crate) fn damage(&mut self, id: u64, outage_ms: u64) {
        let other = self.masters.values().find(|other| other.id != id).map(|other| other.dir.clone());
        let (Some(master), Some(other)) = (self.masters.get(&id), other) else { return };
        if !self.running.contains(&id) || !self.oracle.sees(id) || !self.can_change_masters() {
            return;
        }
        let dir = master.dir.clone();
        self.kill(id, outage_ms);
        match damage::damage(&dir, &other, &mut self.random) {
            Ok(Some(Damage { what, is_fatal })) => {
                self.tell(format_args!("on the disk of master {id} {what}"));
                self.damaged.insert(id, is_fatal);
            }
            Ok(None) => {}
            Err(error) => self.oracle.violate("the simulation works", error.to_string()),
        }
    }

    pub(crate) fn can_change_masters(&self) -> bool {
        self.operator.is_idle() && self.damaged.is_empty() && self.disks.are_intact()
    }

    /// Ends everything that is wrong, at once.
    pub(super) fn mend_all(&mut self) {
        self.tell(format_args!("everything is mended"));
        for (_, event) in std::mem::take(&mut self.events) {
            if !matches!(event, Event::Incident(..) | Event::Flap(..) | Event::LoseDisk(..)) {
                self.happen(event);
            }
        }
        self.disks.cancel_planned_loss();
        for id in self.machines() {
            self.mend_disk(id);
            system::set_skew(id, 0);
        }
        system::rare().end();
        self.oracle.mended();
    }
}
