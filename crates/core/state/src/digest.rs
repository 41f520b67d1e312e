//! A rolling 64-bit digest of applied entries, which masters compare at equal log indexes. A mismatch means
//! that two masters applied the same log with different results (different software, bad memory, a dropped
//! field), and halts the master that diverged.
//!
//! For each entry, the digest covers its index and request ID, the state's clock, the command type, the
//! rejection code if any, every event, and those fields of the affected resources that later decisions depend
//! on: statuses, counts, resources, ports, versions, times and container states. A divergence therefore shows
//! at the entry that caused it or, if only uncovered text such as tags or commands differs, at the first
//! entry whose outcome differs as a result.
//!
//! **Invariant:** the hashed content is part of the log's contract, including stop reasons and service event
//! messages. Nothing here depends on `Hash`, on the layout of a type or on the wording of rejections: codes
//! are explicit and append-only, so masters of different releases agree.
//!
//! The digest is not cryptographic: it detects accidental divergence, not tampering.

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
use barque_store::{Key, OnDelete, VersionedRow};

/// Marks an entry whose request had already been applied.
const REPEATED: u64 = 2;
const REJECTED: u64 = 1;
const ACCEPTED: u64 = 0;

/// Returns the digest after an entry.
pub(crate) fn fold(
    state: &State,
    entry: &Entry,
    outcome: &Result<Output, Rejection>,
    events: &[Event],
) -> u64 {
    let mut fold = begin(state, entry);
    match outcome {
        Err(rejection) => {
            fold.write_u64(REJECTED);
            fold.write_u64(code::of_rejection(rejection));
        }
        Ok(output) => {
            fold.write_u64(ACCEPTED);
            if let Output::Tasks { accepted, rejected } = output {
                fold.write_u64(accepted.len() as u64);
                for (task, rejection) in rejected {
                    fold.write_u128(task.0);
                    fold.write_u64(code::of_rejection(rejection));
                }
            }
        }
    }
    for event in events {
        fold.event(state, event);
    }
    if matches!(entry.command, Command::RecordCalls(_)) || !entry.calls.is_empty() {
        fold.write_u64(state.audit.count);
        for word in state.audit.digest.chunks_exact(8) {
            fold.write_u64(word.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }
    fold.0
}

/// Returns the digest after an entry whose request had already been applied.
pub(crate) fn fold_repeat(state: &State, entry: &Entry) -> u64 {
    let mut fold = begin(state, entry);
    fold.write_u64(REPEATED);
    fold.0
}

/// Returns a nonzero digest of `texts` that every JSON parser represents exactly.
pub(crate) fn of_texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut fold = Fold(1);
    texts.into_iter().for_each(|text| fold.text(text));
    (fold.0 >> 12) + 1
}

fn begin(state: &State, entry: &Entry) -> Fold {
    let mut fold = Fold(state.digest);
    fold.write_u64(entry.index);
    fold.write_u128(entry.request.0);
    fold.write_u64(state.now.0);
    fold.write_u64(code::of_command(&entry.command));
    fold
}

/// A running multiply-and-rotate hash over 64-bit words. Every input bit affects every output bit within two
/// steps, and word order matters.
struct Fold(u64);

impl Fold {
    fn write_u64(&mut self, word: u64) {
        // The two odd constants are the fractional parts of the golden ratio and of the square root of 3.
        let mixed = (self.0.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = (mixed ^ (mixed >> 32)).wrapping_mul(0xbb67_ae85_84ca_a73b);
    }

    fn write_u128(&mut self, word: u128) {
        self.write_u64((word >> 64) as u64);
        self.write_u64(word as u64);
    }

    fn text(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    /// Hashes bytes, length first, so that the boundary between consecutive values is unambiguous.
    fn bytes(&mut self, bytes: &[u8]) {
        self.write_u64(bytes.len() as u64);
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            for (to, from) in word.iter_mut().zip(chunk) {
                *to = *from;
            }
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn event(&mut self, state: &State, event: &Event) {
        self.write_u64(code::of_event(event));
        match event {
            Event::ClusterCreated(name) | Event::ClusterUpdated(name) | Event::ClusterDeleted(name) => {
                self.cluster(state, name);
            }
            Event::CapacityProviderUpdated(name) => self.capacity_provider(state, name),
            Event::TaskDefinitionRegistered(id)
            | Event::TaskDefinitionDeregistered(id)
            | Event::TaskDefinitionDeleted(id) => self.task_definition(state, id),
            Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
                self.write_u128(id.0);
                if let Some(instance) = state.instance(*id) {
                    self.instance(instance);
                }
                for volume in state.volumes_on(*id) {
                    self.text(&volume.copy_name());
                    self.write_u64(volume.hold.map_or(0, |hold| hold.id));
                }
            }
            Event::TaskQueued(task)
            | Event::TaskStarted(task)
            | Event::TaskStopRequested(task)
            | Event::TaskReachedRunning(task)
            | Event::TaskUpdated(task)
            | Event::TaskStopped(task)
            | Event::TaskPurged(task) => self.task_ref(state, task),
            Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
                self.service_key(state, key);
            }
            Event::FeatureLevelRaised(level) => self.write_u64(u64::from(*level)),
            Event::MasterChanged(change) => {
                self.text(&change.master);
                self.text(&change.message);
            }
            Event::ResourceChanged(key) => self.row(state, key),
            Event::NetworkChanged => self.network(state),
            Event::SecurityGroupChanged(id) => self.security_group(state, *id),
            Event::TagsChanged(resource) => {
                self.text(&resource.to_string());
                self.write_u64(state.tags(resource).map_or(0, <[Tag]>::len) as u64);
            }
            Event::AlarmChanged(name) => {
                self.text(name);
                self.text(state.alarm(name).map_or("", |alarm| alarm.state.as_str()));
                self.write_u64(state.alarm(name).map_or(0, |alarm| alarm.changed_at.0));
            }
            Event::AccessChanged(AccessChange::User(name, _) | AccessChange::Policy(name, _)) => {
                self.text(name)
            }
            Event::AccessChanged(AccessChange::Identity(identity)) => {
                self.text(identity);
                self.write_u64(
                    state.revocations().get(identity).map_or(0, |revocation| revocation.revoked_at.0),
                );
            }
            Event::AccountSettingChanged(name) => {
                self.text(name.as_str());
                self.write_u64(state.account_settings.len() as u64);
            }
        }
    }

    fn cluster(&mut self, state: &State, name: &ClusterName) {
        self.text(name.as_str());
        self.write_u64(state.cluster(name).map_or(0, |cluster| cluster.created_at.0));
        let capacity = state.cluster(name).map(|cluster| &cluster.settings.capacity);
        for provider in capacity.into_iter().flat_map(|capacity| &capacity.providers) {
            self.text(provider.as_str());
        }
    }

    /// Hashes the whole row, because the state machine cannot know which parts decisions depend on.
    fn row(&mut self, state: &State, key: &Key) {
        self.text(&key.kind);
        self.text(&key.id);
        let Some(VersionedRow { version, row }) = state.store.get(key) else { return self.write_u64(0) };
        self.write_u64(*version);
        self.bytes(&row.body);
        self.bytes(&row.secret);
        if !row.owner.is_empty() {
            self.bytes(row.owner.as_bytes());
        }
        self.write_u64(row.tags.len() as u64);
        for tag in &row.tags {
            self.text(&tag.key);
            self.text(&tag.value);
        }
        self.write_u64(row.indexes.len() as u64);
        for entry in &row.indexes {
            self.text(&entry.name);
            self.text(&entry.value);
            self.write_u64(u64::from(entry.is_unique));
        }
        self.write_u64(row.references.len() as u64);
        for reference in &row.references {
            self.text(&reference.target.kind);
            self.text(&reference.target.id);
            self.write_u64(u64::from(reference.on_delete == OnDelete::Cascade));
        }
    }

    fn network(&mut self, state: &State) {
        let range = state.network.range();
        self.write_u64(u64::from(range.first().to_bits()) << 8 | u64::from(range.prefix()));
        for subnet in state.network.subnets() {
            self.write_u64(subnet.id.0);
        }
        for vpc in state.network.created_vpcs.values() {
            self.write_u64(vpc.id.0);
            self.write_u64(u64::from(vpc.vni));
        }
        for subnet in state.network.created_subnets.values() {
            self.write_u64(subnet.id.0);
            self.write_u64(u64::from(subnet.range.first().to_bits()) << 8 | u64::from(subnet.range.prefix()));
            self.text(subnet.egress.as_str());
        }
        for interface in state.network.interfaces() {
            self.write_u64(interface.id.0);
            self.write_u64(u64::from(interface.address.to_bits()));
            interface.security_groups.iter().for_each(|group| self.write_u64(group.0));
        }
    }

    fn security_group(&mut self, state: &State, id: SecurityGroupId) {
        self.write_u64(id.0);
        for rule in state.security_group(id).iter().flat_map(|group| &group.rules) {
            self.text(&rule.to_string());
        }
    }

    fn capacity_provider(&mut self, state: &State, name: &CapacityProviderName) {
        self.text(name.as_str());
        if let Some(provider) = state.capacity_provider(name) {
            self.write_u64(provider.version);
            self.write_u64(u64::from(provider.fleet.size));
            self.write_u64(provider.fleet.scaled_at.0);
            self.write_u64(u64::from(provider.settings.scaling.enabled));
            for instance in &provider.fleet.leaving {
                self.write_u128(instance.0);
            }
        }
    }

    fn task_definition(&mut self, state: &State, id: &TaskDefinitionId) {
        self.text(id.family.as_str());
        self.write_u64(u64::from(id.revision));
        if let Some(definition) = state.task_definition(id) {
            self.definition(definition);
        }
    }

    fn task_ref(&mut self, state: &State, reference: &TaskRef) {
        self.write_u128(reference.task.0);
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
