//! Which sets of assignments the agent follows. Pure.

use crate::checkpoint::record_assigned;
use barque_buggify::buggify;
use barque_model::{Task, TaskDefinition, TaskId};
use barque_proto::agent::v1::{Assignment, AssignmentSet, assignment_set::Kind};
use std::collections::{BTreeMap, BTreeSet};

/// What to do with a set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Follow it.
    Follow(Orders),
    /// It does not continue what the agent has, or is older than it: ask for a COMPLETE one.
    Resync(&'static str),
}

/// What a set says, after stale assignments were left out.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Orders {
    /// Tasks to have, with what is wanted of them.
    pub(crate) assigned: Vec<Assigned>,
    /// Tasks that are none of the agent's business any more.
    pub(crate) removed: BTreeSet<TaskId>,
    /// Every task of the agent, if the set was COMPLETE: all others are nobody's.
    pub(crate) only: Option<BTreeSet<TaskId>>,
    /// Log index that the agent has caught up with.
    pub(crate) generation: u64,
}

/// One task for this agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Assigned {
    pub(crate) generation: u64,
    pub(crate) task: Task,
    pub(crate) definition: TaskDefinition,
    /// See [`crate::checkpoint::TaskMemory`].
    pub(crate) image_digests: BTreeMap<String, String>,
    /// The masters have forgotten what came after this: if the agent does not know the task any more, it is over.
    pub(crate) is_of_before: bool,
}

/// Remembers what the agent has followed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fence {
    /// Highest `results_in` that was followed.
    seen: u64,
    /// `results_in` of the last set of this session; `None` until a COMPLETE one came.
    chain: Option<u64>,
    /// Highest generation per task.
    tasks: BTreeMap<TaskId, u64>,
    /// What `seen` was when the masters were brought back from an earlier state.
    recovered_at: u64,
}

impl Fence {
    /// What was followed before the agent started.
    pub(crate) fn new(seen: u64, recovered_at: u64, mut tasks: BTreeMap<TaskId, u64>) -> Self {
        tasks.retain(|_, generation| *generation > recovered_at);
        Self { seen, chain: None, tasks, recovered_at }
    }

    /// The masters were brought back from an earlier state, whose indexes go on above all that were seen. Answers with the highest
    /// of before.
    ///
    /// What they have forgotten may be that a task was to stop: what they say of it counts again.
    pub(crate) fn recovered(&mut self) -> u64 {
        self.tasks.clear();
        self.recovered_at = self.seen;
        self.seen
    }

    /// The containers of this machine were made for assignments up to `generation`: what the agent had not written down when the power
    /// failed, they still know. An agent that remembers nothing at all may have them from other masters.
    pub(crate) fn containers_tell(&mut self, generation: u64) {
        if self.seen > 0 {
            self.seen = self.seen.max(generation);
        }
    }

    /// A session begins: its first set must be COMPLETE.
    pub(crate) fn session_began(&mut self) {
        self.chain = None;
    }

    /// Highest `results_in` that was followed.
    pub(crate) const fn seen(&self) -> u64 {
        self.seen
    }

    /// The agent has forgotten a task. Its generation stays covered by `seen`.
    pub(crate) fn forget(&mut self, task: TaskId) {
        self.tasks.remove(&task);
    }

    /// Judges a set.
    pub(crate) fn judge(&mut self, set: AssignmentSet) -> Verdict {
        let is_complete = set.kind == i32::from(Kind::Complete);
        if !is_complete && (self.chain != Some(set.applies_to) || buggify!(AsksForAll)) {
            return Verdict::Resync("a set does not continue the one before it");
        }
        // A master that lags behind would bring back tasks that are over.
        if set.results_in < self.seen {
            return Verdict::Resync("the master is behind what this agent has already seen");
        }
        let mut orders = Orders { generation: set.results_in, ..Orders::default() };
        let mut named = BTreeSet::new();
        for assignment in &set.assignments {
            let assigned = match read(assignment, self.recovered_at) {
                Ok(assigned) => assigned,
                Err(error) => {
                    // Without a definition it is a placeholder, and the assignment follows in a later set.
                    if assignment.definition.is_some() {
                        tracing::error!(%error, "an assignment cannot be read: is the master of a later release?");
                    }
                    // It is ours even so: what runs must not be taken for an orphan.
                    named.extend(assignment.task.as_ref().and_then(|task| task.id.parse::<TaskId>().ok()));
                    continue;
                }
            };
            let id = assigned.task.id;
            named.insert(id);
            let known = self.tasks.entry(id).or_default();
            if assigned.generation < *known {
                tracing::warn!(task = %id, generation = assigned.generation, known = *known, "a stale assignment is refused");
                continue;
            }
            *known = assigned.generation;
            orders.assigned.push(assigned);
        }
        orders.removed = set.removed.iter().filter_map(|id| id.parse().ok()).collect();
        orders.only = is_complete.then_some(named);
        self.seen = set.results_in;
        self.chain = Some(set.results_in);
        Verdict::Follow(orders)
    }
}

fn read(assignment: &Assignment, recovered_at: u64) -> Result<Assigned, barque_model_codec::DecodeError> {
    let (task, definition) = record_assigned(assignment)?;
    let (generation, image_digests) = (assignment.generation, assignment.image_digests.clone());
    Ok(Assigned { generation, task, definition, image_digests, is_of_before: generation <= recovered_at })
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn set(kind: Kind, applies_to: u64, results_in: u64) -> AssignmentSet {
        AssignmentSet { kind: kind.into(), applies_to, results_in, ..AssignmentSet::default() }
    }

    /// Judges sets given as `C5` (COMPLETE up to 5) and `3-7` (INCREMENTAL from 3 to 7); `|` begins a session.
    fn check(seen: u64, sets: &str, expected: Expect) {
        let mut fence = Fence::new(seen, 0, BTreeMap::new());
        let mut verdicts = Vec::new();
        for word in sets.split_whitespace() {
            let set = if word == "|" {
                fence.session_began();
                continue;
            } else if let Some(index) = word.strip_prefix('C') {
                set(Kind::Complete, 0, index.parse().expect("an index"))
            } else {
                let (from, to) = word.split_once('-').expect("FROM-TO");
                set(Kind::Incremental, from.parse().expect("an index"), to.parse().expect("an index"))
            };
            verdicts.push(match fence.judge(set) {
                Verdict::Follow(orders) => format!("{word} {}", orders.generation),
                Verdict::Resync(why) => format!("{word} {why}"),
            });
        }
        expected.assert_eq(&verdicts.join(", "));
    }

    #[test]
    fn sets_chain_from_a_complete_one() {
        check(0, "C5 5-7 7-9", expect!["C5 5, 5-7 7, 7-9 9"]);
        check(0, "5-7 C9", expect!["5-7 a set does not continue the one before it, C9 9"]);
        check(0, "C5 6-7 5-8", expect!["C5 5, 6-7 a set does not continue the one before it, 5-8 8"]);
        check(0, "C5 | 5-6", expect!["C5 5, 5-6 a set does not continue the one before it"]);
    }

    #[test]
    fn a_master_that_is_behind_is_not_followed() {
        check(8, "C5 C8", expect!["C5 the master is behind what this agent has already seen, C8 8"]);
        check(
            0,
            "C5 5-9 | C7 C9",
            expect!["C5 5, 5-9 9, C7 the master is behind what this agent has already seen, C9 9"],
        );
    }
}
