//! Decides which assignment sets the agent applies. This module is pure.

use crate::checkpoint::record_assigned;
use barque_buggify::buggify;
use barque_model::{Task, TaskDefinition, TaskId};
use barque_proto::agent::v1::{Assignment, AssignmentSet, assignment_set::Kind};
use barque_telemetry::RequestId;
use std::collections::{BTreeMap, BTreeSet};

/// The decision about an assignment set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Apply the set.
    Apply(AssignmentUpdate),
    /// The set is stale or does not continue the previous one; request a COMPLETE set.
    Resync(&'static str),
}

/// The contents of an assignment set, without stale assignments.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct AssignmentUpdate {
    /// The assigned tasks with their desired state.
    pub(crate) assigned: Vec<AssignedTask>,
    /// Tasks that are no longer assigned to this agent.
    pub(crate) removed: BTreeSet<TaskId>,
    /// All of the agent's tasks, if the set was COMPLETE. Any other task is an orphan.
    pub(crate) complete_set: Option<BTreeSet<TaskId>>,
    /// The Raft log index that the agent has caught up to.
    pub(crate) generation: u64,
}

/// A task assigned to this agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AssignedTask {
    pub(crate) generation: u64,
    pub(crate) task: Task,
    pub(crate) definition: TaskDefinition,
    /// See [`crate::checkpoint::TaskState`].
    pub(crate) image_digests: BTreeMap<String, String>,
    /// See [`crate::checkpoint::TaskState`].
    pub(crate) excluded_host_ports: Vec<u32>,
    /// Whether the assignment predates a recovery of the masters from an earlier state. If the agent no
    /// longer knows such a task, it has already stopped.
    pub(crate) predates_recovery: bool,
    /// The API request that caused the desired status, if the master knows it.
    pub(crate) request: Option<RequestId>,
}

/// Tracks the applied generations in order to reject stale assignments.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fence {
    /// The highest `results_in` applied.
    seen: u64,
    /// `results_in` of the last set in this session, or `None` until a COMPLETE set arrives.
    chain: Option<u64>,
    /// The highest generation per task.
    tasks: BTreeMap<TaskId, u64>,
    /// The value of `seen` when the masters were recovered from an earlier state.
    recovered_at: u64,
}

impl Fence {
    /// Restores the state from before the agent started.
    pub(crate) fn new(seen: u64, recovered_at: u64, mut tasks: BTreeMap<TaskId, u64>) -> Self {
        tasks.retain(|_, generation| *generation > recovered_at);
        Self { seen, chain: None, tasks, recovered_at }
    }

    /// Records that the masters were recovered from an earlier state, and returns the highest index seen
    /// before. Their new indexes continue above all earlier ones.
    ///
    /// The masters may have lost a request to stop a task, so per-task generations are cleared and their
    /// assignments apply again.
    pub(crate) fn record_recovery(&mut self) -> u64 {
        self.tasks.clear();
        self.recovered_at = self.seen;
        self.seen
    }

    /// Advances the fence to the newest generation among this host's containers, which may be ahead of the
    /// checkpoint after a power loss. This is skipped for an agent without any state, whose containers may
    /// come from other masters.
    pub(crate) fn observe_container_generation(&mut self, generation: u64) {
        if self.seen > 0 {
            self.seen = self.seen.max(generation);
        }
    }

    /// Starts a new session, whose first set must be COMPLETE.
    pub(crate) fn start_session(&mut self) {
        self.chain = None;
    }

    /// Returns the highest `results_in` applied.
    pub(crate) const fn seen(&self) -> u64 {
        self.seen
    }

    /// Removes an evicted task. Its generation remains covered by `seen`.
    pub(crate) fn remove_task(&mut self, task: TaskId) {
        self.tasks.remove(&task);
    }

    /// Evaluates an assignment set and advances the fence if the set is applied.
    pub(crate) fn evaluate(&mut self, set: AssignmentSet) -> Decision {
        let is_complete = set.kind == i32::from(Kind::Complete);
        if !is_complete && (self.chain != Some(set.applies_to) || buggify!(RequestsFullSync)) {
            return Decision::Resync("the assignment set does not continue the previous one");
        }
        // A lagging master would resurrect stopped tasks.
        if set.results_in < self.seen {
            return Decision::Resync("the master is behind what this agent has already seen");
        }
        let mut update = AssignmentUpdate { generation: set.results_in, ..AssignmentUpdate::default() };
        let mut listed = BTreeSet::new();
        for assignment in &set.assignments {
            let assigned = match decode_assignment(assignment, self.recovered_at) {
                Ok(assigned) => assigned,
                Err(error) => {
                    // An assignment without a definition is a placeholder; the full one follows in a later
                    // set.
                    if assignment.definition.is_some() {
                        tracing::error!(%error, "failed to decode an assignment; the master may be running a later release");
                    }
                    // The task is still assigned, so its containers must not be treated as orphans.
                    listed.extend(assignment.task.as_ref().and_then(|task| task.id.parse::<TaskId>().ok()));
                    continue;
                }
            };
            let id = assigned.task.id;
            listed.insert(id);
            let known = self.tasks.entry(id).or_default();
            if assigned.generation < *known {
                tracing::warn!(task = %id, generation = assigned.generation, known = *known, "rejected a stale assignment");
                continue;
            }
            *known = assigned.generation;
            update.assigned.push(assigned);
        }
        update.removed = set.removed.iter().filter_map(|id| id.parse().ok()).collect();
        update.complete_set = is_complete.then_some(listed);
        self.seen = set.results_in;
        self.chain = Some(set.results_in);
        Decision::Apply(update)
    }
}

fn decode_assignment(
    assignment: &Assignment,
    recovered_at: u64,
) -> Result<AssignedTask, barque_model_codec::DecodeError> {
    let (task, definition) = record_assigned(assignment)?;
    let generation = assignment.generation;
    let image_digests = assignment.image_digests.clone();
    Ok(AssignedTask {
        generation,
        task,
        definition,
        image_digests,
        excluded_host_ports: assignment.excluded_host_ports.clone(),
        predates_recovery: generation <= recovered_at,
        request: RequestId::from_bytes(&assignment.request_id),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn set(kind: Kind, applies_to: u64, results_in: u64) -> AssignmentSet {
        AssignmentSet { kind: kind.into(), applies_to, results_in, ..AssignmentSet::default() }
    }

    /// Evaluates sets given as `C5` (COMPLETE up to 5) or `3-7` (INCREMENTAL from 3 to 7). `|` starts a new
    /// session.
    fn check(seen: u64, sets: &str, expected: Expect) {
        let mut fence = Fence::new(seen, 0, BTreeMap::new());
        let mut decisions = Vec::new();
        for word in sets.split_whitespace() {
            let set = if word == "|" {
                fence.start_session();
                continue;
            } else if let Some(index) = word.strip_prefix('C') {
                set(Kind::Complete, 0, index.parse().expect("the index is a number"))
            } else {
                let (from, to) = word.split_once('-').expect("FROM-TO");
                set(
                    Kind::Incremental,
                    from.parse().expect("the index is a number"),
                    to.parse().expect("the index is a number"),
                )
            };
            decisions.push(match fence.evaluate(set) {
                Decision::Apply(update) => format!("{word} {}", update.generation),
                Decision::Resync(reason) => format!("{word} {reason}"),
            });
        }
        expected.assert_eq(&decisions.join(", "));
    }

    #[test]
    fn incremental_sets_must_chain_from_complete_set() {
        check(0, "C5 5-7 7-9", expect!["C5 5, 5-7 7, 7-9 9"]);
        check(0, "5-7 C9", expect!["5-7 the assignment set does not continue the previous one, C9 9"]);
        check(
            0,
            "C5 6-7 5-8",
            expect!["C5 5, 6-7 the assignment set does not continue the previous one, 5-8 8"],
        );
        check(0, "C5 | 5-6", expect!["C5 5, 5-6 the assignment set does not continue the previous one"]);
    }

    #[test]
    fn rejects_set_from_lagging_master() {
        check(8, "C5 C8", expect!["C5 the master is behind what this agent has already seen, C8 8"]);
        check(
            0,
            "C5 5-9 | C7 C9",
            expect!["C5 5, 5-9 9, C7 the master is behind what this agent has already seen, C9 9"],
        );
    }
}
