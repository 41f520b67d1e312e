//! Applying entries: check, change, tell. One file per aggregate; each function checks everything before it changes
//! anything, so that a rejection leaves nothing behind.

mod account_setting;
mod alarm;
mod attribute;
mod audit;
mod capacity_provider;
mod cluster;
mod instance;
mod network;
mod policy;
mod repeat;
mod revocation;
mod security_group;
mod service;
mod tag;
mod task;
mod task_definition;
mod user;

pub(crate) use tag::tags;

pub use service::after_step;

use crate::command::{Command, RecordMasterEvent};
use crate::digest;
use crate::entry::{Applied, Entry, Output};
use crate::event::{Event, MasterChange, TaskRef};
use crate::rejection::Rejection;
use crate::request::RequestUse;
use crate::state::State;
use crate::table::service_key;
use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ClusterName;
use barque_model::{Cluster, Task, Timestamp, limits};

/// Applies one entry.
///
/// # Panics
/// If the entry is not newer than the last one applied: the log was applied twice or out of order. That is corruption
/// of this master, and going on would spread it.
pub(crate) fn apply(state: &mut State, entry: &Entry) -> Applied {
    assert!(
        entry.index > state.last_applied,
        "entry {} came after entry {}: the log is applied twice or out of order",
        entry.index,
        state.last_applied
    );
    state.last_applied = entry.index;
    state.now = state.now.max(entry.proposed_at);
    let now = state.now;
    state.tokens.expire(now);
    state.requests.expire(now);
    state.services.expire(now);
    state.instances.expire(now);

    if let Some(used) = state.requests.get(entry.request) {
        let outcome = repeat::recall(state, &used.outcome);
        state.digest = digest::fold_repeat(state, entry);
        return Applied { index: entry.index, outcome, events: Vec::new(), forgotten: Vec::new() };
    }
    let mut change = Change { state, index: entry.index, events: Vec::new(), forgotten: Vec::new() };
    let outcome = dispatch(&mut change, &entry.command);
    if outcome.is_ok() {
        audit::add(change.state, &entry.calls);
    }
    let Change { events, forgotten, .. } = change;
    debug_assert!(outcome.is_ok() || events.is_empty(), "a rejection has no events");
    let used = RequestUse { applied_at: now, index: entry.index, outcome: repeat::record(&outcome) };
    state.requests.insert(entry.request, used);
    state.digest = digest::fold(state, entry, &outcome, &events);
    Applied { index: entry.index, outcome, events, forgotten }
}

fn dispatch(change: &mut Change<'_>, command: &Command) -> Result<Output, Rejection> {
    match command {
        Command::CreateCluster(command) => cluster::create(change, command),
        Command::UpdateCluster(command) => cluster::update(change, command),
        Command::DeleteCluster(command) => cluster::delete(change, command),
        Command::CreateCapacityProvider(command) => capacity_provider::create(change, command),
        Command::UpdateCapacityProvider(command) => capacity_provider::update(change, command),
        Command::DeleteCapacityProvider(command) => capacity_provider::delete(change, command),
        Command::ScaleFleet(command) => capacity_provider::scale(change, command),
        Command::RegisterTaskDefinition(command) => task_definition::register(change, command),
        Command::DeregisterTaskDefinition(command) => task_definition::deregister(change, command),
        Command::DeleteTaskDefinition(command) => task_definition::delete(change, command),
        Command::ForgetTaskDefinitions(command) => Ok(task_definition::forget(change, command)),
        Command::RegisterInstance(command) => instance::register(change, command),
        Command::SetInstanceStatus(command) => instance::set_status(change, command),
        Command::SetInstancesConnected(command) => Ok(instance::set_connected(change, command)),
        Command::DeregisterInstance(command) => instance::deregister(change, command),
        Command::PutAttributes(command) => attribute::put(change, command),
        Command::DeleteAttributes(command) => attribute::delete(change, command),
        Command::StartTasks(command) => task::start(change, command),
        Command::CompleteCall(command) => Ok(task::complete_call(change, command)),
        Command::PlaceTasks(command) => Ok(task::place(change, command)),
        Command::StopTasks(command) => task::stop(change, command),
        Command::ReportTasks(command) => Ok(task::report(change, command)),
        Command::ForgetStoppedTasks(command) => Ok(task::forget_stopped(change, command)),
        Command::CreateService(command) => service::create(change, command),
        Command::UpdateService(command) => service::update(change, command),
        Command::DeleteService(command) => service::delete(change, command),
        Command::AdvanceDeployment(command) => service::advance_deployment(change, command),
        Command::CloseService(command) => service::close(change, command),
        Command::RecordServiceEvents(command) => service::record_events(change, command),
        Command::CreateTaskSet(command) => service::create_task_set(change, command),
        Command::ScaleTaskSet(command) => service::scale_task_set(change, command),
        Command::PromoteTaskSet(command) => service::promote_task_set(change, command),
        Command::DeleteTaskSet(command) => service::delete_task_set(change, command),
        Command::SetAlarmState(command) => alarm::set(change, command),
        Command::ChangeTags(command) => tag::change(change, command),
        Command::SetAccountSetting(command) => account_setting::set(change, command),
        Command::ProtectTasks(command) => Ok(task::protect(change, command)),
        Command::SetNetworkRange(command) => network::set_range(change, command),
        Command::CreateSecurityGroup(command) => security_group::create(change, command),
        Command::ChangeSecurityGroupRules(command) => security_group::change_rules(change, command),
        Command::DeleteSecurityGroup(command) => security_group::delete(change, command),
        Command::CreateUser(command) => user::create(change, command),
        Command::DeleteUser(command) => user::delete(change, command),
        Command::ChangeUserPolicies(command) => user::change_policies(change, command),
        Command::CreateAccessKey(command) => user::create_access_key(change, command),
        Command::SetAccessKeyStatus(command) => user::set_access_key_status(change, command),
        Command::DeleteAccessKey(command) => user::delete_access_key(change, command),
        Command::PutPolicy(command) => policy::put(change, command),
        Command::DeletePolicy(command) => policy::delete(change, command),
        Command::RevokeIdentity(command) => revocation::revoke(change, command),
        Command::RecordCalls(command) => audit::record(change, command),
        Command::RecordMasterEvent(command) => Ok(record_master_event(change, command)),
        Command::RaiseFeatureLevel(level) => raise_feature_level(change, *level),
    }
}

/// One entry being applied.
struct Change<'a> {
    state: &'a mut State,
    /// Index of the entry.
    index: u64,
    events: Vec<Event>,
    /// Tasks that left the state.
    forgotten: Vec<Arc<Task>>,
}

impl Change<'_> {
    fn now(&self) -> Timestamp {
        self.state.now
    }

    fn tell(&mut self, event: Event) {
        self.events.push(event);
    }
}

fn raise_feature_level(change: &mut Change<'_>, level: u32) -> Result<Output, Rejection> {
    let current = change.state.feature_level;
    if level <= current {
        return Err(Rejection::FeatureLevelTooLow(current));
    }
    change.state.feature_level = level;
    change.tell(Event::FeatureLevelRaised(level));
    Ok(Output::Done)
}

fn record_master_event(change: &mut Change<'_>, command: &RecordMasterEvent) -> Output {
    let (master, message) = (clipped(&command.master), clipped(&command.message));
    change.tell(Event::MasterChanged(MasterChange { master, message }));
    Output::Done
}

/// The cluster, if it is active.
fn active_cluster<'a>(state: &'a State, name: &ClusterName) -> Result<&'a Arc<Cluster>, Rejection> {
    let cluster = state.clusters.get(name).ok_or_else(|| Rejection::ClusterNotFound(name.clone()))?;
    if cluster.active { Ok(cluster) } else { Err(Rejection::ClusterInactive(name.clone())) }
}

fn task_ref(task: &Task) -> TaskRef {
    TaskRef {
        task: task.id,
        cluster: task.cluster.clone(),
        instance: task.instance,
        service: service_key(task),
    }
}

/// Free text at most [`limits::REASON_LENGTH_MAX`] bytes long, cut between characters.
fn clipped(text: &str) -> String {
    let end = text.floor_char_boundary(limits::REASON_LENGTH_MAX);
    text.get(..end).unwrap_or_default().to_owned()
}
