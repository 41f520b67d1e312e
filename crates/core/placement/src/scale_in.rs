//! Choosing tasks to stop.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::placement::{PlacementStrategy, SpreadField};
use barque_model::{InstanceId, Resources, TaskId};

use crate::candidate::{Candidate, amount};
use crate::ranking::{Entry, Keys, Prefer, Ranking};
use crate::seed::Turns;
use crate::view::View;

/// A task that counts, and may be stopped if it has a rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stoppable {
    /// The task.
    pub task: TaskId,
    /// Where it is. Tasks on instances that are not in the view are passed over.
    pub instance: InstanceId,
    /// What stopping it sets free.
    pub reserved: Resources,
    /// Lower ranks are stopped first, whatever the strategies say; without one it is only counted.
    pub rank: Option<u32>,
}

/// Chooses up to `count` tasks to stop, in the order in which they should go: by rank, then by the strategies in order.
///
/// `spread` stops where the value has the most of the tasks given; `binpack` on the instance that has the most left
/// afterwards; `random` anywhere. On an instance, the first of equal rank in `tasks` goes first.
#[must_use]
pub fn scale_in(
    view: &View,
    tasks: &[Stoppable],
    strategies: &[PlacementStrategy],
    count: u32,
    seed: u64,
) -> Vec<TaskId> {
    let mut ranking = Ranking::new(strategies, Prefer::Most, view.candidates());
    let turns = Turns::new(view.candidates().len(), seed);
    let mut hosts: BTreeMap<usize, Host> = BTreeMap::new();
    for task in tasks {
        let Some(at) = view.position(task.instance) else { continue };
        let host = hosts.entry(at).or_insert_with(|| Host::new(&view.candidates()[at]));
        host.staying += 1;
        ranking.count(at, 1);
        if let Some(rank) = task.rank {
            host.queue.push((rank, *task));
        }
    }
    for (at, host) in &mut hosts {
        // A stable sort keeps the caller's order within a rank. Reversed, so that the next one is the last.
        host.queue.sort_by_key(|(rank, _)| *rank);
        host.queue.reverse();
        if let Some(entry) = host.entry(ranking.strategies(), *at, turns) {
            ranking.push(entry);
        }
    }
    let mut stopped = Vec::new();
    while stopped.len() < count as usize {
        let Some(best) = ranking.pop() else { break };
        let Some(host) = hosts.get_mut(&best.at) else { break };
        let Some(task) = host.stop_next() else { break };
        stopped.push(task);
        ranking.uncount(best.at);
        if let Some(entry) = host.entry(ranking.strategies(), best.at, turns) {
            ranking.push(entry);
        }
    }
    stopped
}

/// An instance with tasks.
struct Host {
    free: Resources,
    staying: u32,
    /// With their ranks, the next one to stop last.
    queue: Vec<(u32, Stoppable)>,
    stopped: u32,
}

impl Host {
    fn new(candidate: &Candidate) -> Self {
        Self { free: candidate.free, staying: 0, queue: Vec::new(), stopped: 0 }
    }

    fn stop_next(&mut self) -> Option<TaskId> {
        let (_, task) = self.queue.pop()?;
        self.free = self.free.plus(task.reserved);
        self.staying -= 1;
        self.stopped += 1;
        Some(task.task)
    }

    fn entry(&self, strategies: &[PlacementStrategy], at: usize, turns: Turns) -> Option<Entry> {
        let (rank, next) = self.queue.last()?;
        let mut keys = Keys::default();
        for (level, strategy) in strategies.iter().enumerate() {
            keys[level] = match strategy {
                PlacementStrategy::Binpack(field) => {
                    Prefer::Most.key(u64::from(amount(*field, self.free.plus(next.reserved))))
                }
                PlacementStrategy::Spread(SpreadField::Instance) => Prefer::Most.key(u64::from(self.staying)),
                PlacementStrategy::Spread(SpreadField::Attribute(_)) => 0,
                PlacementStrategy::Random => turns.drawn(at, self.stopped),
            };
        }
        Some(Entry { rank: *rank, keys, tie: (self.stopped, turns.ties.rank(at)), at })
    }
}
