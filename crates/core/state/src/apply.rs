//! Applies log entries, with one file per aggregate. Each handler validates, then mutates, then emits events,
//! so a rejection leaves the state unchanged.

mod account_setting;
mod alarm;
mod attribute;
mod audit;
mod capacity_provider;
mod change;
mod cluster;
mod conditional;
mod instance;
mod network;
mod repeat;
mod revocation;
mod security_group;
mod service;
mod store;
mod tag;
mod task;
mod task_definition;
mod volume;
mod vpc;

pub use service::after_step;
pub use vpc::NetworkTables;

use crate::command::{Command, RecordMasterEvent};
use crate::digest;
use crate::entry::{Applied, Entry, Output};
use crate::event::{Event, MasterChange};
use crate::rejection::Rejection;
use crate::request::RequestRecord;
use crate::state::State;
use alloc::vec::Vec;
use change::{Change, truncate_reason};

impl State {
    /// Applies one committed entry. See the crate's invariants.
    ///
    /// # Panics
    ///
    /// Panics if the entry's index is not above [`State::last_applied`], which means that this master's log
    /// is corrupt.
    pub fn apply(&mut self, entry: &Entry) -> Applied {
        assert!(
            entry.index > self.last_applied,
            "entry {} came after entry {}: the log is applied twice or out of order",
            entry.index,
            self.last_applied
        );
        self.last_applied = entry.index;
        self.now = self.now.max(entry.proposed_at);
        let now = self.now;
        self.tokens.expire(now);
        self.requests.expire(now);
        self.services.expire(now);
        self.instances.expire(now);

        if let Some(record) = self.requests.get(entry.request) {
            let outcome = repeat::replay(self, &record.outcome);
            self.digest = digest::fold_repeat(self, entry);
            return Applied { index: entry.index, outcome, events: Vec::new(), purged: Vec::new() };
        }
        let mut change = Change { state: self, index: entry.index, events: Vec::new(), purged: Vec::new() };
        let outcome = dispatch(&mut change, &entry.command);
        if outcome.is_ok() {
            audit::append(change.state, &entry.calls);
        }
        let Change { events, purged, .. } = change;
        debug_assert!(outcome.is_ok() || events.is_empty(), "a rejected command must not emit events");
        let record = RequestRecord { applied_at: now, index: entry.index, outcome: repeat::record(&outcome) };
        self.requests.insert(entry.request, record);
        self.digest = digest::fold(self, entry, &outcome, &events);
        Applied { index: entry.index, outcome, events, purged }
    }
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
        Command::PurgeTaskDefinitions(command) => Ok(task_definition::purge(change, command)),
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
        Command::PurgeStoppedTasks(command) => Ok(task::purge_stopped(change, command)),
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
        Command::ReleaseDrain(command) => Ok(task::release_drain(change, command)),
        Command::SetTargetHealth(command) => Ok(task::set_target_health(change, command)),
        Command::SetNetworkRange(command) => network::set_range(change, command),
        Command::ChangeNetwork(command) => vpc::change(change, command),
        Command::CreateSecurityGroup(command) => security_group::create(change, command),
        Command::ChangeSecurityGroupRules(command) => security_group::change_rules(change, command),
        Command::DeleteSecurityGroup(command) => security_group::delete(change, command),
        Command::ChangeVolume(command) => volume::change(change, command),
        Command::RevokeIdentity(command) => revocation::revoke(change, command),
        Command::RecordCalls(command) => audit::record(change, command),
        Command::RecordMasterEvent(command) => Ok(record_master_event(change, command)),
        Command::Commit(command) => store::commit(change, command),
        Command::CommitWith(command) => store::commit_with(change, command),
        Command::Conditional(command) => conditional::apply(change, command),
        Command::RaiseFeatureLevel(level) => raise_feature_level(change, *level),
    }
}

fn raise_feature_level(change: &mut Change<'_>, level: u32) -> Result<Output, Rejection> {
    let current = change.state.feature_level;
    if level <= current {
        return Err(Rejection::FeatureLevelTooLow(current));
    }
    change.state.feature_level = level;
    change.emit(Event::FeatureLevelRaised(level));
    Ok(Output::Done)
}

fn record_master_event(change: &mut Change<'_>, command: &RecordMasterEvent) -> Output {
    let master = truncate_reason(&command.master);
    let message = truncate_reason(&command.message);
    change.emit(Event::MasterChanged(MasterChange { master, message }));
    Output::Done
}
