//! One round for one group: continues its drains, carries out the plan, and records the progress in its row.

use super::drain::{self, Remainder};
use super::observe::Observation;
use super::plan::{Drain, Goal, Host, Node, Operation, Outcome, Plan, UPDATE_TIMEOUT_MS, plan};
use super::{health, identity, launch, metadata, sweep};
use crate::driver::{ClusterContext, DriverError, Progress, image_issue};
use crate::kubernetes::Client;
use crate::rows::{children, update_id};
use crate::stored::{Issue, Nodegroup, Status, Update};
use barque_context::Consistency;
use barque_model::Timestamp;
use barque_service_kit::{Resource, StoreError, Transaction, View, read, transact};
use std::collections::BTreeMap;

pub(super) struct Round<'a> {
    pub(super) context: &'a ClusterContext,
    pub(super) client: &'a Client,
    pub(super) observation: &'a Observation,
    pub(super) row: &'a Nodegroup,
    /// Whether the nodes that have left their groups are gone.
    pub(super) is_swept: bool,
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
        let mut goal = self.goal().await?;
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
        if goal.operation == Operation::Delete && self.row.nodes.is_empty() {
            return self.delete().await;
        }

        let is_upgrade = matches!(goal.operation, Operation::Upgrade { .. });
        let version = if is_upgrade { &self.row.target_version } else { &self.row.version };
        let starts_tasks =
            is_upgrade || self.row.nodes.iter().any(|name| self.observation.task(name).is_none());
        let images = starts_tasks.then(|| self.context.node_image(version)).into_iter().collect();
        let image_issue = image_issue("AmiIdNotFound", &self.context.missing_images(images).await);
        if image_issue.is_some() {
            // A node that is drained could not start again.
            goal.max_unavailable = 0;
        }

        let remainders = self.continue_drains(&goal).await;
        let nodes =
            Vec::from_iter((0..self.row.nodes.len()).map(|index| self.describe(index, version, &remainders)));
        let plan = plan(&goal, &nodes, now);

        self.end_drains(&plan).await?;
        let mut issues = match image_issue {
            Some(issue) => Vec::from_iter((goal.desired > 0).then_some(issue)),
            None => self.start(&plan, version).await?,
        };
        issues.extend(health::node_issues(self.context, self.observation, &nodes, &remainders));
        issues.extend(health::retained(&plan, &nodes));
        issues.dedup();

        let is_labeled = self.label(&nodes, goal.operation == Operation::Configure).await;
        let end = self.end(&goal, &plan, is_labeled, &issues, &remainders);
        if goal.operation == Operation::Create && end.is_none() && issues.is_empty() {
            issues.push(health::waiting(&nodes, goal.desired));
        }

        let is_settled = plan.outcome == Outcome::Converged && plan.drain.is_empty();
        let is_waiting = plan.add == 0 && !issues.is_empty();
        let progress = if is_settled || is_waiting { Progress::Idle } else { Progress::Busy };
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

    fn drain_started_at(&self, name: &str) -> Option<Timestamp> {
        self.row.drains_started_at_ms.get(name).copied().map(Timestamp)
    }

    /// Evicts pods from the nodes that are being drained. A node has no entry in the result if that failed.
    async fn continue_drains(&self, goal: &Goal) -> BTreeMap<String, Remainder> {
        // When the cluster's last nodes are removed, no budget can be met by waiting.
        let force = goal.operation == (Operation::Upgrade { force: true })
            || goal.desired == 0
                && goal.operation != Operation::None
                && !self.observation.has_schedulable_node();

        let mut remainders = BTreeMap::new();
        for name in self.row.drains_started_at_ms.keys().filter(|_| self.observation.objects.is_ok()) {
            let remainder =
                match self.observation.object(name).filter(|_| self.observation.task(name).is_some()) {
                    Some(object) => drain::drain(self.client, name, object, force).await,
                    None => Ok(Remainder::default()),
                };
            match remainder {
                Ok(remainder) => drop(remainders.insert(name.clone(), remainder)),
                Err(error) => {
                    tracing::warn!(node = name, %error, "failed to drain a Kubernetes node; retrying")
                }
            }
        }
        remainders
    }

    fn describe(&self, position: usize, version: &str, remainders: &BTreeMap<String, Remainder>) -> Node {
        let observation = self.observation;
        let name = &self.row.nodes[position];
        let machine = observation.machines.get(name);
        let task = observation.task(name);
        let disk = self.context.resource_name(name);

        let is_unregistered = observation.objects.is_ok() && observation.object(name).is_none();
        let is_complete = remainders.get(name).is_some_and(|remainder| remainder.pods.is_empty());
        Node {
            name: name.clone(),
            position,
            zone: machine.map(|machine| machine.zone.clone()).unwrap_or_default(),
            host: machine.map(|machine| machine.host).unwrap_or_default(),
            has_task: task.is_some(),
            is_stranded: task.is_none() && self.row.issues.contains(&health::stranded(name, &disk)),
            has_volumes: observation.has_volumes(name),
            is_ready: observation.is_ready(name),
            unregistered_since: task.and_then(|task| task.times.started_at).filter(|_| is_unregistered),
            is_outdated: task.is_some() && machine.is_some_and(|machine| machine.version != version),
            drain: self.drain_started_at(name).map(|started_at| Drain { started_at, is_complete }),
        }
    }

    /// Stops the tasks that the plan restarts, and returns to service the nodes whose drain it cancels.
    async fn end_drains(&self, plan: &Plan) -> Result<(), DriverError> {
        for machine in plan.restart.iter().filter_map(|name| self.observation.machines.get(name)) {
            sweep::stop(self.context, machine, "The node restarts with its disk").await?;
        }

        let is_cancelled = |name: &&String| !plan.drain.contains(*name) && !plan.remove.contains(*name);
        for name in self.row.drains_started_at_ms.keys().filter(is_cancelled) {
            if self.observation.object(name).is_some() {
                drain::cordon(self.client, name, false).await?;
            }
        }
        Ok(())
    }

    /// Starts the tasks of the plan, and returns what keeps them from starting.
    async fn start(&self, plan: &Plan, version: &str) -> Result<Vec<Issue>, DriverError> {
        let mut issues = Vec::new();
        for name in &plan.start {
            let machine = self.observation.machines.get(name);
            if !machine.is_some_and(|it| it.is_stopping || health::delays_start(it, self.observation.now)) {
                let issue = launch::launch(self.context, self.row, name, version).await?;
                let has_disk = machine.is_some_and(|it| !it.zone.is_empty());

                let stranded = || health::stranded(name, &self.context.resource_name(name));
                issues.extend(issue.map(|issue| if has_disk { stranded() } else { issue }));
            }
        }
        Ok(issues)
    }

    /// Patches the labels and taints of the nodes. Returns whether all of them were up to date.
    async fn label(&self, nodes: &[Node], with_taints: bool) -> bool {
        let mut is_labeled = true;
        for Node { name, has_task, .. } in nodes {
            let object = self.observation.object(name);
            let patch = object.and_then(|object| metadata::patch(self.row, object, with_taints));
            is_labeled &= (object.is_some() || !has_task) && patch.is_none();

            let Some(patch) = patch else { continue };
            if let Err(error) = self.client.patch(&format!("/api/v1/nodes/{name}"), &patch).await {
                tracing::warn!(node = name, %error, "failed to label a Kubernetes node; retrying");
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
        remainders: &BTreeMap<String, Remainder>,
    ) -> Option<Vec<Issue>> {
        let is_overdue = self.observation.now.since_ms(goal.progressed_at) >= UPDATE_TIMEOUT_MS;
        // Nodes that cannot start are a matter of the group's health, and must not block the next update.
        let gives_up =
            goal.operation == Operation::Configure && (is_overdue || is_labeled && !issues.is_empty());
        match &plan.outcome {
            Outcome::Converged if is_labeled && self.is_swept || gives_up => Some(Vec::new()),
            Outcome::Starting if gives_up => Some(Vec::new()),
            Outcome::EvictionTimeout(name) => {
                Some(vec![health::eviction_timeout(name, remainders.get(name))])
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
        let plan = &report.plan;
        let started_at_ms = |name: &str| self.drain_started_at(name).map_or(now_ms, |at| at.0);
        row.drains_started_at_ms =
            plan.drain.iter().map(|name| (name.clone(), started_at_ms(name))).collect();
        if !plan.remove.is_empty() || !plan.restart.is_empty() {
            row.drained_at_ms = now_ms;
        }

        row.nodes.retain(|name| !plan.remove.contains(name));
        let names = self
            .adoptable(tx)?
            .into_iter()
            .chain(std::iter::repeat_with(|| identity::new_name(self.observation.now)));
        row.nodes.extend(names.take(plan.add));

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

    /// Returns the nodes without a group that have PersistentVolumes, and that this group can run.
    fn adoptable(&self, view: &View<'_>) -> Result<Vec<String>, StoreError> {
        let groups = children::<Nodegroup>(view, &self.row.cluster)?;
        let subnets = Vec::from_iter(
            self.row.subnet_ids.iter().filter_map(|id| view.network().subnet(id.parse().ok()?)),
        );

        let machines = self.observation.machines.iter().filter(|(name, machine)| {
            self.observation.has_volumes(name)
                && machine.host == Host::Active
                && subnets.iter().any(|subnet| subnet.zone == machine.zone)
                && !groups.iter().any(|group| group.nodes.contains(name))
        });
        Ok(machines.map(|(name, _)| name.clone()).collect())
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

    /// Deletes the row of an empty group once its nodes are gone.
    async fn delete(&self) -> Result<Progress, DriverError> {
        if !self.is_swept {
            return Ok(Progress::Busy);
        }

        let master = &self.context.master;
        let caller = self.context.caller();
        transact(master, &caller, |tx| tx.delete::<Nodegroup>(&self.row.id())).await?;
        Ok(Progress::Idle)
    }
}
