//! Scale-in order: chooses which tasks to stop.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::placement::{PlacementStrategy, SpreadField};
use barque_model::{InstanceId, Resources, TaskId};

use crate::candidate::{Candidate, amount};
use crate::ranking::{Entry, Keys, Prefer, Ranking};
use crate::seed::TieBreaker;
use crate::view::View;

/// A task that counts towards `spread`, and may be stopped if it has a rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stoppable {
    /// The task.
    pub task: TaskId,
    /// The task's instance. Tasks on instances outside the view are ignored.
    pub instance: InstanceId,
    /// Resources that stopping the task frees.
    pub reserved: Resources,
    /// Lower ranks are stopped first, regardless of the strategies. A task without a rank is only counted.
    pub rank: Option<u32>,
}

/// Chooses up to `count` tasks to stop, in scale-in order: by rank, then by the strategies in order.
///
/// `spread` prefers the value with the most of the given tasks, `binpack` the instance with the most free
/// resources afterwards, and `random` any instance. On one instance, tasks of equal rank stop in the order of
/// `tasks`.
#[must_use]
pub fn scale_in(
    view: &View,
    tasks: &[Stoppable],
    strategies: &[PlacementStrategy],
    count: u32,
    seed: u64,
) -> Vec<TaskId> {
    let mut ranking = Ranking::new(strategies, Prefer::Most, view.candidates().iter());
    let tie_breaker = TieBreaker::new(view.candidates().len(), seed);
    let mut hosts: BTreeMap<usize, Host> = BTreeMap::new();
    for task in tasks {
        let Some(position) = view.position(task.instance) else { continue };
        let host = hosts.entry(position).or_insert_with(|| Host::new(&view.candidates()[position]));
        host.staying += 1;
        ranking.count(position, 1);
        if let Some(rank) = task.rank {
            host.queue.push((rank, *task));
        }
    }
    for (position, host) in &mut hosts {
        // A stable sort keeps the caller's order within a rank. The queue is reversed so that `pop` yields
        // the next task.
        host.queue.sort_by_key(|(rank, _)| *rank);
        host.queue.reverse();
        if let Some(entry) = host.entry(ranking.strategies(), *position, tie_breaker) {
            ranking.push(entry);
        }
    }
    let mut stopped = Vec::new();
    while stopped.len() < count as usize {
        let Some(best) = ranking.pop() else { break };
        let Some(host) = hosts.get_mut(&best.position) else { break };
        let Some(task) = host.stop_next() else { break };
        stopped.push(task);
        ranking.uncount(best.position);
        if let Some(entry) = host.entry(ranking.strategies(), best.position, tie_breaker) {
            ranking.push(entry);
        }
    }
    stopped
}

/// An instance with tasks.
struct Host {
    free: Resources,
    staying: u32,
    /// Stoppable tasks with their ranks; the next to stop is last.
    queue: Vec<(u32, Stoppable)>,
    stopped: u32,
}

impl Host {
    fn new(candidate: &Candidate) -> Self {
        Self { free: candidate.free, staying: 0, queue: Vec::new(), stopped: 0 }
    }

    fn stop_next(&mut self) -> Option<TaskId> {
        let (_, task) = self.queue.pop()?;
        self.free = self.free.saturating_add(task.reserved);
        self.staying -= 1;
        self.stopped += 1;
        Some(task.task)
    }

    fn entry(
        &self,
        strategies: &[PlacementStrategy],
        position: usize,
        tie_breaker: TieBreaker,
    ) -> Option<Entry> {
        let (rank, next) = self.queue.last()?;
        let mut keys = Keys::default();
        for (level, strategy) in strategies.iter().enumerate() {
            keys[level] = match strategy {
                PlacementStrategy::Binpack(field) => {
                    Prefer::Most.key(u64::from(amount(*field, self.free.saturating_add(next.reserved))))
                }
                PlacementStrategy::Spread(SpreadField::Instance) => Prefer::Most.key(u64::from(self.staying)),
                PlacementStrategy::Spread(SpreadField::Attribute(_)) => 0,
                PlacementStrategy::Random => tie_breaker.random_rank(position, self.stopped),
            };
        }
        Some(Entry { rank: *rank, keys, tie: (self.stopped, tie_breaker.ties.rank(position)), position })
    }
}
