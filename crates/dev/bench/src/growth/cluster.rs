//! One master and its agents in lockstep, without threads or clocks. The state machine, the planner, the view
//! cache, the codec and the dispatcher's assignment tracking are the real ones.
//!
//! Each round executes the due plans, and then every agent reports what it was assigned. The controller's
//! cooldown, which depends on wall time, is not modeled.

use crate::fleet::Rng;
use anyhow::{bail, ensure};
use barque_codec::{FEATURE_LEVEL, ProposedEntry, encode_entry, encode_snapshot};
use barque_dispatcher::simulation::AssignmentTracker;
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{ClusterName, InstanceId, TaskStatus, Timestamp};
use barque_placement::{Placement, Request};
use barque_reconcile::view::Placer;
use barque_reconcile::{ViewCache, Watchlist, task_counts};
use barque_state::builder::{Builder, task_report};
use barque_state::command::{ReportTasks, ServiceChanges, SetInstancesConnected, UpdateService};
use barque_state::{Command, Event, Output, RequestId, State};
use prost::Message;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// Numbers of operations, by name.
pub(super) type Counts = BTreeMap<String, usize>;

/// Far more rounds than any phase needs.
const ROUNDS_MAX: u32 = 1_000;

/// The cached views, and the events that they have not seen yet.
#[derive(Default)]
struct Views(RefCell<(ViewCache, Vec<Event>)>);

impl Placer for Views {
    fn place(&self, state: &State, cluster: &ClusterName, request: &Request, seed: u64) -> Placement {
        let (cache, events) = &mut *self.0.borrow_mut();
        cache.apply_events(state, &std::mem::take(events));
        cache.place(state, cluster, request, (state.now(), seed))
    }
}

pub(super) struct Cluster {
    builder: Builder,
    rng: Rng,
    instances: Vec<InstanceId>,
    services: Vec<ServiceKey>,
    tasks_per_service: u32,
    views: Views,
    watchlist: Watchlist,
    due: BTreeSet<ServiceKey>,
    sessions: BTreeMap<InstanceId, AssignmentTracker>,
    woken: BTreeSet<InstanceId>,
    counts: BTreeMap<&'static str, usize>,
    /// The views' total at the end of the previous phase.
    ranked_before: usize,
}

impl Cluster {
    pub(super) fn new(instances: u32, services: u32, tasks_per_service: u32) -> anyhow::Result<Self> {
        let mut builder = Builder::new("default");
        builder.accept(Command::RaiseFeatureLevel(*FEATURE_LEVEL.end()));
        let mut cluster = Self {
            services: (0..services).map(|number| builder.key(&format!("service-{number}"))).collect(),
            builder,
            rng: Rng::new(1),
            instances: Vec::new(),
            tasks_per_service,
            views: Views::default(),
            watchlist: Watchlist::default(),
            due: BTreeSet::new(),
            sessions: BTreeMap::new(),
            woken: BTreeSet::new(),
            counts: BTreeMap::new(),
            ranked_before: 0,
        };
        (0..instances).try_for_each(|_| cluster.register())?;
        cluster.counts.clear();
        Ok(cluster)
    }

    pub(super) fn start_services(&mut self) -> anyhow::Result<()> {
        let definition = self.builder.definition("load", 16, 32, &[]);
        for key in self.services.clone() {
            let mut new = self.builder.new_service(key.name.as_str(), &definition, self.tasks_per_service);
            // This is the default for new services.
            new.settings.availability_zone_rebalancing = true;
            self.commit(Command::CreateService(new))?;
        }
        self.converge()
    }

    /// Replaces all tasks. The percentages determine how many are replaced at a time.
    pub(super) fn update_services(
        &mut self,
        minimum_healthy_percent: u32,
        maximum_percent: u32,
    ) -> anyhow::Result<()> {
        for key in self.services.clone() {
            let mut changes = ServiceChanges { force_new_deployment: true, ..ServiceChanges::default() };
            changes.deployment_configuration.minimum_healthy_percent = Some(minimum_healthy_percent);
            changes.deployment_configuration.maximum_percent = Some(maximum_percent);
            let deployment = DeploymentId::from_entropy(self.rng.next());
            self.commit(Command::UpdateService(UpdateService { key, changes, deployment }))?;
        }
        self.converge()
    }

    /// Registers instances one by one, so that the controller sees each registration by itself.
    pub(super) fn add_instances(&mut self) -> anyhow::Result<()> {
        (0..self.instances.len() / 2).try_for_each(|_| self.register())
    }

    /// Disconnects the first instances, which have tasks. Up to a third is not a mass loss.
    pub(super) fn lose_a_third(&mut self) -> anyhow::Result<()> {
        let changes = self.instances.iter().take(self.instances.len() / 3).map(|id| (*id, false)).collect();
        self.commit(Command::SetInstancesConnected(SetInstancesConnected { changes }))?;
        self.converge()
    }

    /// Returns the counts since the previous call, and the size of a snapshot.
    pub(super) fn take_counts(&mut self) -> anyhow::Result<Counts> {
        let mut snapshot = Vec::new();
        encode_snapshot(&self.builder.state().to_parts(), &mut snapshot)?;
        self.count("snapshot bytes", snapshot.len());
        let ranked = self.views.0.borrow().0.ranked_count();
        let ranked_before = std::mem::replace(&mut self.ranked_before, ranked);
        self.count("instances ranked", ranked.saturating_sub(ranked_before));
        Ok(std::mem::take(&mut self.counts)
            .into_iter()
            .map(|(name, count)| (name.to_owned(), count))
            .collect())
    }

    fn count(&mut self, name: &'static str, count: usize) {
        *self.counts.entry(name).or_default() += count;
    }

    fn register(&mut self) -> anyhow::Result<()> {
        let zone = ["us-east-1a", "us-east-1b", "us-east-1c"][self.instances.len() % 3];
        let id = self.builder.instance(self.rng.next_u128(), zone, 16_384, 65_536);
        self.instances.push(id);
        self.woken.insert(id);
        self.observe(vec![Event::InstanceRegistered(id)]);
        self.settle()
    }

    fn commit(&mut self, command: Command) -> anyhow::Result<()> {
        let request = RequestId(self.rng.next_u128());
        let principal = "barque:controller".to_owned();
        let entry =
            ProposedEntry { proposed_at: self.builder.now(), request, principal, calls: Vec::new(), command };
        self.count("log entries", 1);
        self.count("log bytes", encode_entry(&entry).len());
        let applied = self.builder.apply_as(request, entry.command);
        if let Output::Tasks { rejected, .. } = applied.outcome? {
            ensure!(rejected.is_empty(), "planned tasks were rejected: {rejected:?}");
        }
        self.observe(applied.events);
        Ok(())
    }

    /// Wakes the services and sessions that the events of one entry affect.
    fn observe(&mut self, events: Vec<Event>) {
        self.due.extend(self.watchlist.affected(&events, self.builder.state()));
        for event in &events {
            if let Event::TaskStarted(task) | Event::TaskStopRequested(task) | Event::TaskStopped(task) =
                event
            {
                self.woken.extend(task.instance);
            }
        }
        self.views.0.get_mut().1.extend(events);
    }

    /// Settles, and checks that every service has one deployment with all of its tasks.
    fn converge(&mut self) -> anyhow::Result<()> {
        self.settle()?;
        let state = self.builder.state();
        for key in &self.services {
            let is_deployed = state.service(key).is_some_and(|service| service.deployments.len() == 1);
            let running = task_counts(state, key, None).running;
            ensure!(is_deployed && running == self.tasks_per_service, "{key} has not converged");
        }
        Ok(())
    }

    /// Runs rounds until only timers are left.
    fn settle(&mut self) -> anyhow::Result<()> {
        for _ in 0..ROUNDS_MAX {
            if self.due.is_empty() && self.woken.is_empty() {
                return Ok(());
            }
            let now = self.builder.wait_ms(1).now();
            std::mem::take(&mut self.due).iter().try_for_each(|key| self.execute_plan(key, now))?;
            std::mem::take(&mut self.woken)
                .into_iter()
                .try_for_each(|instance| self.serve_agent(instance))?;
        }
        bail!("the cluster did not settle in {ROUNDS_MAX} rounds")
    }

    fn execute_plan(&mut self, key: &ServiceKey, now: Timestamp) -> anyhow::Result<()> {
        self.count("plans", 1);
        let plan = self.watchlist.plan(&self.views, self.builder.state(), key, now, self.rng.next());
        plan.commands.into_iter().try_for_each(|command| self.commit(command))
    }

    /// Sends an agent its changed assignments, and commits its report that they have taken effect.
    fn serve_agent(&mut self, instance: InstanceId) -> anyhow::Result<()> {
        let state = self.builder.state();
        if state.instance(instance).is_none_or(|instance| !instance.connected) {
            return Ok(());
        }
        let Some(set) = self.sessions.entry(instance).or_default().incremental(state, instance) else {
            return Ok(());
        };
        let tasks = set.assignments.iter().filter_map(|it| state.task(it.task.as_ref()?.id.parse().ok()?));
        let status = |is_stopping| if is_stopping { TaskStatus::Stopped } else { TaskStatus::Running };
        let reports: Vec<_> = tasks.map(|task| task_report(task.id, status(task.is_terminating()))).collect();
        self.count("assignment sets", 1);
        self.count("assignment bytes", set.encoded_len());
        if reports.is_empty() {
            return Ok(());
        }
        self.commit(Command::ReportTasks(ReportTasks { instance, reports }))
    }
}
