//! The rolling digest of applied entries: 64 bits that masters compare at equal indexes. A difference means that two
//! masters applied the same log to different effect (other software, bad memory, a lost field), and stops the odd one.
//!
//! Folded in, for each entry: its index and request, the state's clock, which command it was, whether and why it was
//! refused, every event, and of the values that events name all that other decisions depend on: statuses, counts,
//! room, ports, versions, times, container states. So a divergence shows at the entry that caused it, or, where only a
//! text differs that is not folded (tags, images, commands), at the first entry that is judged differently for it.
//!
//! **Invariant:** what is folded is part of the log's contract. Nothing here depends on `Hash`, on the layout of a type
//! or on wording: codes are written out, and are only ever added, so that masters of two releases agree.
//!
//! Not a signature: it finds accidents, not forgers.

mod code;
mod value;

use crate::command::Command;
use crate::entry::{Entry, Output};
use crate::event::{AccessChange, Event, TaskRef};
use crate::rejection::Rejection;
use crate::state::State;
use alloc::string::ToString;
use barque_model::id::{CapacityProviderName, ClusterName, ServiceKey, TaskDefinitionId};
use barque_model::{SecurityGroupId, Tag};

/// Marks an entry whose request was applied before.
const REPEATED: u64 = 2;
const REJECTED: u64 = 1;
const ACCEPTED: u64 = 0;

/// The digest after an entry.
pub(crate) fn fold(
    state: &State,
    entry: &Entry,
    outcome: &Result<Output, Rejection>,
    events: &[Event],
) -> u64 {
    let mut fold = begin(state, entry);
    match outcome {
        Err(rejection) => {
            fold.number(REJECTED);
            fold.number(code::of_rejection(rejection));
        }
        Ok(output) => {
            fold.number(ACCEPTED);
            if let Output::Tasks { accepted, refused } = output {
                fold.number(accepted.len() as u64);
                for (task, rejection) in refused {
                    fold.wide(task.0);
                    fold.number(code::of_rejection(rejection));
                }
            }
        }
    }
    for event in events {
        fold.event(state, event);
    }
    if matches!(entry.command, Command::RecordCalls(_)) || !entry.calls.is_empty() {
        fold.number(state.audit.count);
        for word in state.audit.digest.chunks_exact(8) {
            fold.number(word.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }
    fold.0
}

/// The digest after an entry whose request was applied before.
pub(crate) fn fold_repeat(state: &State, entry: &Entry) -> u64 {
    let mut fold = begin(state, entry);
    fold.number(REPEATED);
    fold.0
}

fn begin(state: &State, entry: &Entry) -> Fold {
    let mut fold = Fold(state.digest);
    fold.number(entry.index);
    fold.wide(entry.request.0);
    fold.number(state.now.0);
    fold.number(code::of_command(&entry.command));
    fold
}

/// A running hash: multiply and rotate, a word at a time. Every bit of a word reaches every bit of the result within
/// two steps, and the order of words matters.
struct Fold(u64);

impl Fold {
    fn number(&mut self, word: u64) {
        // The two odd constants are the fractional parts of the golden ratio and of the square root of 3.
        let mixed = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = (mixed ^ (mixed >> 32)).wrapping_mul(0xbb67_ae85_84ca_a73b);
    }

    fn wide(&mut self, word: u128) {
        self.number((word >> 64) as u64);
        self.number(word as u64);
    }

    /// Length first, so that two texts in a row cannot be taken for two others.
    fn text(&mut self, text: &str) {
        self.number(text.len() as u64);
        for chunk in text.as_bytes().chunks(8) {
            let mut word = [0; 8];
            for (to, from) in word.iter_mut().zip(chunk) {
                *to = *from;
            }
            self.number(u64::from_le_bytes(word));
        }
    }

    fn event(&mut self, state: &State, event: &Event) {
        self.number(code::of_event(event));
        match event {
            Event::ClusterCreated(name) | Event::ClusterUpdated(name) | Event::ClusterDeleted(name) => {
                self.cluster(state, name);
            }
            Event::CapacityProviderUpdated(name) => self.capacity_provider(state, name),
            Event::TaskDefinitionRegistered(id)
            | Event::TaskDefinitionDeregistered(id)
            | Event::TaskDefinitionDeleted(id) => self.task_definition(state, id),
            Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
                self.wide(id.0);
                if let Some(instance) = state.instance(*id) {
                    self.instance(instance);
                }
            }
            Event::TaskQueued(task)
            | Event::TaskStarted(task)
            | Event::TaskStopRequested(task)
            | Event::TaskCameToRun(task)
            | Event::TaskUpdated(task)
            | Event::TaskStopped(task)
            | Event::TaskForgotten(task) => self.task_ref(state, task),
            Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                self.service_key(state, key);
            }
            Event::FeatureLevelRaised(level) => self.number(u64::from(*level)),
            Event::MasterChanged(change) => {
                self.text(&change.master);
                self.text(&change.message);
            }
            Event::NetworkChanged => self.network(state),
            Event::SecurityGroupChanged(id) => self.security_group(state, *id),
            Event::TagsChanged(resource) => {
                self.text(&resource.to_string());
                self.number(state.tags(resource).map_or(0, <[Tag]>::len) as u64);
            }
            Event::AlarmChanged(name) => {
                self.text(name);
                self.text(state.alarm(name).map_or("", |alarm| alarm.state.as_str()));
                self.number(state.alarm(name).map_or(0, |alarm| alarm.changed_at.0));
            }
            Event::AccessChanged(AccessChange::User(name)) => {
                self.text(name.as_str());
                if let Some(user) = state.user(name) {
                    self.user(user);
                }
            }
            Event::AccessChanged(AccessChange::Policy(name)) => {
                self.text(name.as_str());
                self.text(state.policy(name).map_or("", |policy| &policy.document));
            }
            Event::AccessChanged(AccessChange::Identity(identity)) => {
                self.text(identity);
                self.number(state.revocations().get(identity).map_or(0, |known| known.revoked_at.0));
            }
            Event::AccountSettingChanged(name) => {
                self.text(name.as_str());
                self.number(state.account_settings.len() as u64);
            }
        }
    }

    fn cluster(&mut self, state: &State, name: &ClusterName) {
        self.text(name.as_str());
        self.number(state.cluster(name).map_or(0, |cluster| cluster.created_at.0));
        let capacity = state.cluster(name).map(|cluster| &cluster.settings.capacity);
        for provider in capacity.into_iter().flat_map(|capacity| &capacity.providers) {
            self.text(provider.as_str());
        }
    }

    fn network(&mut self, state: &State) {
        let range = state.network.range();
        self.number(u64::from(range.first().to_bits()) << 8 | u64::from(range.prefix()));
        for subnet in state.network.subnets() {
            self.number(subnet.id.0);
        }
    }

    fn security_group(&mut self, state: &State, id: SecurityGroupId) {
        self.number(id.0);
        for rule in state.security_group(id).iter().flat_map(|group| &group.rules) {
            self.text(&rule.to_string());
        }
    }

    fn capacity_provider(&mut self, state: &State, name: &CapacityProviderName) {
        self.text(name.as_str());
        if let Some(provider) = state.capacity_provider(name) {
            self.number(provider.version);
            self.number(u64::from(provider.fleet.size));
            self.number(provider.fleet.scaled_at.0);
            self.number(u64::from(provider.settings.scaling.enabled));
            for instance in &provider.fleet.leaving {
                self.wide(instance.0);
            }
        }
    }

    fn task_definition(&mut self, state: &State, id: &TaskDefinitionId) {
        self.text(id.family.as_str());
        self.number(u64::from(id.revision));
        if let Some(definition) = state.task_definition(id) {
            self.definition(definition);
        }
    }

    fn task_ref(&mut self, state: &State, reference: &TaskRef) {
        self.wide(reference.task.0);
        if let Some(task) = state.task(reference.task) {
            self.task(task);
        }
    }

    fn service_key(&mut self, state: &State, key: &ServiceKey) {
        self.text(key.cluster.as_str());
        self.text(key.name.as_str());
        if let Some(service) = state.service(key) {
            self.service(service);
        }
    }
}
