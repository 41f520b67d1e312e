//! One round for one group: continues its drains, carries out the plan, and records the progress in its row.

use super::drain::{self, Remainder};
use super::observe::{NodeTask, Observation, is_ready};
use super::plan::{Drain, Goal, Host, Node, Operation, Outcome, Plan, UPDATE_TIMEOUT_MS, plan};
use super::{health, launch, metadata};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::rows::update_id;
use crate::stored::{Issue, Nodegroup, Status, Update};
use barque_context::Consistency;
use barque_model::{TaskId, Timestamp};
use barque_service_kit::{Resource, StoreError, Transaction, read, transact};
use std::collections::BTreeMap;

pub(super) struct Round<'a> {
    pub(super) context: &'a ClusterContext,
    pub(super) client: &'a Client,
    pub(super) observation: &'a Observation,
    pub(super) row: &'a Nodegroup,
}

/// What a round has found and done.
struct Report {
    plan: Plan,
    issues: Vec<Issue>,
    /// The errors with which the operation ends, if it does.
    end: Option<Vec<Issue>>,
    /// Whether every node has registered and has the group's labels and taints.
    is_labeled: bool,
}

impl Round<'_> {
    pub(super) async fn run(&self) -> Result<Progress, DriverError> {
        let goal = self.goal().await?;
        let now = self.observation.now;
        if let (Err(error), false) = (&self.observation.objects, goal.operation == Operation::Delete) {
            let issue =
                Issue::new("ClusterUnreachable", format!("Failed to list the cluster's nodes: {error}"));
            let report = |_: &mut Transaction<'_>, row: &mut Nodegroup| {
                row.issues = vec![issue.clone()];
                Ok(())
            };
            self.commit(report).await?;
            return Ok(Progress::Idle);
        }
        let family = launch::family(self.context, self.row);
        let all = self.observation.tasks.iter().filter(|node| node.task.definition.family.as_str() == family);
        let (stopping, live): (Vec<_>, Vec<_>) = all.partition(|node| node.task.is_terminating());
        if goal.operation == Operation::Delete && live.is_empty() {
            return self.delete(&family, &stopping).await;
        }
        let is_upgrade = matches!(goal.operation, Operation::Upgrade { .. });
        let version = if is_upgrade { &self.row.target_version } else { &self.row.version };
        let remainders = self.continue_drains(&goal, &live).await;
        let nodes = Vec::from_iter(live.iter().map(|node| self.describe(node, version, &remainders)));
        let plan = plan(&goal, &nodes, now);

        self.end_drains(&plan, &live).await?;
        let failures = health::Failures::of(&stopping, now);
        let mut issues = Vec::new();
        if plan.launch > 0 && !failures.delays_launch(now) {
            issues.extend(launch::launch(self.context, self.row, version, plan.launch).await?);
        }
        if plan.launch > 0 || nodes.iter().any(|node| !node.is_ready) {
            issues.extend(failures.issue());
        }
        issues.extend(health::node_issues(&nodes, &remainders, now));
        let is_labeled = self.label(&live, goal.operation == Operation::Configure).await;
        let end = self.end(&goal, &plan, is_labeled, &issues, &remainders);
        if goal.operation == Operation::Create && end.is_none() && issues.is_empty() {
            issues.push(health::waiting(&nodes, goal.desired));
        }
        let is_settled = plan.outcome == Outcome::Converged && plan.drain.is_empty();
        let progress = if is_settled || !issues.is_empty() { Progress::Idle } else { Progress::Busy };
        let report = Report { plan, issues, end, is_labeled };
        self.commit(|tx, row| self.record(tx, row, &report)).await?;
        Ok(progress)
    }

    async fn goal(&self) -> Result<Goal, DriverError> {
        let row = self.row;
        let id = update_id(&row.cluster, &row.name, &row.update_id);
        let update = read(&self.context.master, Consistency::Stale, |view| view.get::<Update>(&id)).await?;
        let update = update.map(|update| update.value).unwrap_or_default();
        let operation = match row.status() {
            Status::Creating => Operation::Create,
            Status::Updating if update.update_type == "VersionUpdate" => {
                Operation::Upgrade { force: update.force }
            }
            Status::Updating => Operation::Configure,
            Status::Deleting => Operation::Delete,
            Status::Active | Status::Failed | Status::Unspecified => Operation::None,
        };
        let share = row.desired_size.saturating_mul(row.max_unavailable_percentage).div_ceil(100);
        Ok(Goal {
            operation,
            desired: if operation == Operation::Delete { 0 } else { row.desired_size as usize },
            max_unavailable: row.max_unavailable.max(share).max(1) as usize,
            surges: row.update_strategy != "MINIMAL",
            progressed_at: Timestamp(update.created_at_ms.max(row.drained_at_ms)),
        })
    }

    fn drain_started_at(&self, node: &NodeTask) -> Option<Timestamp> {
        self.row.drains_started_at_ms.get(&node.task.id.to_string()).copied().map(Timestamp)
    }

    /// Evicts pods from the nodes that are being drained. A node has no entry in the result if that failed.
    async fn continue_drains(&self, goal: &Goal, live: &[&NodeTask]) -> BTreeMap<TaskId, Remainder> {
        // When the cluster's last nodes are removed, no budget can be met by waiting.
        let force = goal.operation == (Operation::Upgrade { force: true })
            || goal.desired == 0
                && goal.operation != Operation::None
                && !self.observation.has_schedulable_node();
        let mut remainders = BTreeMap::new();
        for node in live
            .iter()
            .filter(|node| self.observation.objects.is_ok() && self.drain_started_at(node).is_some())
        {
            let remainder = match self.observation.object(&node.name) {
                Some(object) => drain::drain(self.client, &node.name, object, force).await,
                None => Ok(Remainder::default()),
            };
            match remainder {
                Ok(remainder) => drop(remainders.insert(node.task.id, remainder)),
                Err(error) => {
                    tracing::warn!(node = node.name, %error, "failed to drain a Kubernetes node; retrying")
                }
            }
        }
        remainders
    }

    fn describe(&self, node: &NodeTask, version: &str, remainders: &BTreeMap<TaskId, Remainder>) -> Node {
        let is_complete = remainders.get(&node.task.id).is_some_and(|remainder| remainder.pods.is_empty());
        Node {
            id: node.task.id,
            zone: node.zone.clone(),
            host: node.host,
            created_at: node.task.times.created_at,
            is_ready: self.observation.object(&node.name).is_some_and(is_ready),
            unregistered_since: node
                .task
                .times
                .started_at
                .filter(|_| self.observation.objects.as_ref().is_ok_and(|it| !it.contains_key(&node.name))),
            is_outdated: node.version != version,
            drain: self.drain_started_at(node).map(|started_at| Drain { started_at, is_complete }),
        }
    }

    /// Stops the nodes that the plan removes, and returns to service those whose drain it cancels.
    async fn end_drains(&self, plan: &Plan, live: &[&NodeTask]) -> Result<(), DriverError> {
        let Self { context, row, .. } = self;
        for node in live {
            let is_cancelled = self.drain_started_at(node).is_some() && !plan.drain.contains(&node.task.id);
            if plan.stop.contains(&node.task.id) {
                let reason = format!("The node was removed from the node group {}/{}", row.cluster, row.name);
                let cluster = Some(context.ecs_cluster());
                let id = node.task.id.to_string();
                context.master.ecs().stop_task(&context.caller(), cluster, &id, Some(&reason)).await?;
            } else if is_cancelled && self.observation.object(&node.name).is_some() {
                drain::cordon(self.client, &node.name, false).await?;
            }
        }
        Ok(())
    }

    /// Patches the labels and taints of the nodes. Returns whether all of them were up to date.
    async fn label(&self, live: &[&NodeTask], with_taints: bool) -> bool {
        let mut is_labeled = true;
        for node in live {
            let object = self.observation.object(&node.name);
            let patch = object.and_then(|object| metadata::patch(self.row, object, with_taints));
            is_labeled &= object.is_some() && patch.is_none();
            let Some(patch) = patch else { continue };
            if let Err(error) = self.client.patch(&format!("/api/v1/nodes/{}", node.name), &patch).await {
                tracing::warn!(node = node.name, %error, "failed to label a Kubernetes node; retrying");
            }
        }
        is_labeled
    }

    /// Returns the errors of the operation if it ends in this round.
    fn end(
        &self,
        goal: &Goal,
        plan: &Plan,
        is_labeled: bool,
        issues: &[Issue],
        remainders: &BTreeMap<TaskId, Remainder>,
    ) -> Option<Vec<Issue>> {
        let is_overdue = self.observation.now.since_ms(goal.progressed_at) >= UPDATE_TIMEOUT_MS;
        // Nodes that cannot start are a matter of the group's health, and must not block the next update.
        let gives_up =
            goal.operation == Operation::Configure && (is_overdue || is_labeled && !issues.is_empty());
        match plan.outcome {
            Outcome::Converged if is_labeled || gives_up => Some(Vec::new()),
            Outcome::Starting if gives_up => Some(Vec::new()),
            Outcome::EvictionTimeout(task) => {
                Some(vec![health::eviction_timeout(task, remainders.get(&task))])
            }
            Outcome::LaunchTimeout => Some(vec![health::launch_timeout(&self.row.issues)]),
            Outcome::Converged | Outcome::Starting | Outcome::Replacing => None,
        }
    }

    fn record(
        &self,
        tx: &mut Transaction<'_>,
        row: &mut Nodegroup,
        report: &Report,
    ) -> Result<(), StoreError> {
        let now_ms = self.observation.now.0;
        let drains = report.plan.drain.iter().map(ToString::to_string).map(|task| {
            let started_at_ms = row.drains_started_at_ms.get(&task).copied().unwrap_or(now_ms);
            (task, started_at_ms)
        });
        row.drains_started_at_ms = drains.collect();
        if !report.plan.stop.is_empty() {
            row.drained_at_ms = now_ms;
        }
        row.issues.clone_from(&report.issues);
        let taints = Vec::from_iter(metadata::taints(row).iter().map(metadata::taint_id));
        let labels = Vec::from_iter(row.labels.keys().cloned());
        let forgets_taints = report.is_labeled && row.status() == Status::Updating;
        for (applied, current, forgets) in [
            (&mut row.applied_labels, labels, report.is_labeled),
            (&mut row.applied_taints, taints, forgets_taints),
        ] {
            applied.retain(|_| !forgets);
            applied.extend(current);
            applied.sort_unstable();
            applied.dedup();
        }
        match &report.end {
            Some(_) if row.status() == Status::Creating => row.set_status(Status::Active),
            Some(errors) => row.finish_update(tx, errors.clone())?,
            None => {}
        }
        Ok(())
    }

    /// Changes the row, unless a request has changed it during the round. The next round then starts from that.
    async fn commit(
        &self,
        change: impl Fn(&mut Transaction<'_>, &mut Nodegroup) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        transact(&self.context.master, &self.context.caller(), |tx| {
            let current = tx.get::<Nodegroup>(&self.row.id())?.map(|stored| stored.value);
            let Some(mut row) = current.filter(|row| row == self.row) else { return Ok(()) };
            change(tx, &mut row)?;
            if row == *self.row { Ok(()) } else { tx.put(&row) }
        })
        .await
    }

    /// Deletes the row once the group's tasks have stopped, and their Node objects and definitions are gone.
    async fn delete(&self, family: &str, stopping: &[&NodeTask]) -> Result<Progress, DriverError> {
        let remains = |node: &&NodeTask| {
            self.observation.object(&node.name).is_some()
                || !node.task.is_stopped() && !matches!(node.host, Host::Disconnected(_))
        };
        if stopping.iter().any(remains) || self.context.remove_service(family).await? == Progress::Busy {
            return Ok(Progress::Busy);
        }
        let master = &self.context.master;
        let caller = self.context.caller();
        transact(master, &caller, |tx| tx.delete::<Nodegroup>(&self.row.id())).await?;
        Ok(Progress::Idle)
    }
}
