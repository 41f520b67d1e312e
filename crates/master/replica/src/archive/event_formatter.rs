//! Formats state events as human-readable messages.

use super::observed::{ObservedEntry, ObservedSubject};
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, ContainerInstance, HealthStatus, PastEvent, Service, Task, Timestamp};
use barque_state::event::{AccessChange, RowChange};
use barque_state::{Event, Subject};
use std::collections::BTreeMap;

/// Number of ID characters shown in messages.
const SHORT_ID_LENGTH: usize = 8;

/// Converts applied entries, in order, to past events.
#[derive(Debug, Default)]
pub(super) struct EventFormatter {
    /// Time of the last entry.
    now: Timestamp,
    /// The newest event ID already emitted for each service in the current millisecond. A service retains its
    /// events, and two entries can have the same time.
    last_event_ids: BTreeMap<ServiceKey, u64>,
}

impl EventFormatter {
    /// Returns the entry's events that are of interest to an operator, in order. Often there are none.
    pub(super) fn format_entry(&mut self, entry: &ObservedEntry) -> Vec<PastEvent> {
        if entry.at != self.now {
            self.now = entry.at;
            self.last_event_ids.clear();
        }
        let mut events = Vec::new();
        for (event, seen) in entry.events.iter().zip(&entry.subjects) {
            for message in self.messages(event, seen, &entry.principal) {
                events.push(PastEvent {
                    index: entry.index,
                    ordinal: u32::try_from(events.len()).unwrap_or(u32::MAX),
                    at: entry.at,
                    principal: entry.principal.clone(),
                    cluster: cluster(event, &seen.subject).cloned(),
                    kind: event.kind().to_owned(),
                    concerns: related_resources(event, seen),
                    message,
                });
            }
        }
        events
    }

    fn messages(&mut self, event: &Event, seen: &ObservedSubject, principal: &str) -> Vec<String> {
        let id = event.id();
        let message = match (event, &seen.subject) {
            (Event::ServiceUpdated(_), Subject::Service(service)) => {
                return self.service_messages(service, principal);
            }
            (Event::ServiceCreated(_), Subject::Service(service)) => {
                self.last_event_ids
                    .insert(service.key.clone(), service.events.first().map_or(0, |event| event.id));
                format!("service {id} was created: {}", desired_state(service))
            }
            (Event::ServiceDeleted(_), _) => format!("service {id} was deleted"),
            (_, Subject::Task(task)) => {
                return self.task_message(event, task, seen.instance.as_deref()).into_iter().collect();
            }
            (_, Subject::Instance(instance)) => {
                return self.instance_message(event, instance).into_iter().collect();
            }
            (Event::InstanceDeregistered(_), _) => format!("instance {} has left", short(&id)),
            (Event::ClusterCreated(_), _) => format!("cluster {id} was created"),
            (Event::ClusterUpdated(_), _) => format!("cluster {id} was changed"),
            (Event::ClusterDeleted(_), _) => format!("cluster {id} was deleted"),
            (Event::TaskDefinitionRegistered(_), _) => format!("task definition {id} was registered"),
            (Event::TaskDefinitionDeregistered(_), _) => format!("task definition {id} was deregistered"),
            (Event::CapacityProviderUpdated(_), Subject::Absent) => {
                format!("capacity provider {id} was deleted")
            }
            (Event::MasterChanged(change), _) => change.message.clone(),
            (Event::FeatureLevelRaised(_), _) => format!("the feature level was raised to {id}"),
            (Event::AccessChanged(AccessChange::User(_, change)), _) => {
                format!("user {id} was {}", verb(*change))
            }
            (Event::AccessChanged(AccessChange::Policy(_, change)), _) => {
                format!("policy {id} was {}", verb(*change))
            }
            (Event::AccessChanged(AccessChange::Identity(_)), _) => {
                format!("the certificates of {id} were revoked")
            }
            _ => return Vec::new(),
        };
        vec![message]
    }

    /// Returns the service's new events. If a user changed the service without adding one, describes its
    /// desired state.
    fn service_messages(&mut self, service: &Service, principal: &str) -> Vec<String> {
        let last = self.last_event_ids.get(&service.key).copied().unwrap_or_default();
        let added = service.events.iter().take_while(|event| event.at == self.now && event.id > last);
        let mut messages: Vec<String> = added.map(|event| event.message.clone()).collect();
        messages.reverse();
        if let Some(newest) = service.events.first() {
            self.last_event_ids.insert(service.key.clone(), newest.id);
        }
        if messages.is_empty() && !principal.starts_with("barque:") {
            messages.push(format!("service {} was changed: {}", service.key, desired_state(service)));
        }
        messages
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events are not reported")]
    fn task_message(
        &self,
        event: &Event,
        task: &Task,
        instance: Option<&ContainerInstance>,
    ) -> Option<String> {
        let name = format!("task {} ({})", short(&task.id.to_string()), task.definition);
        let location = instance.map(|instance| format!(" on {}", instance.name)).unwrap_or_default();
        Some(match event {
            Event::TaskQueued(_) => format!("{name} is waiting for capacity"),
            Event::TaskStarted(_) => format!("{name} was placed{location}"),
            Event::TaskStopRequested(_) => format!("{name}{location} is stopping: {}", task.stopped_reason),
            Event::TaskReachedRunning(_) => format!("{name} is RUNNING{location}"),
            Event::TaskUpdated(_)
                if task.health_changed_at == self.now && task.health != HealthStatus::Unknown =>
            {
                format!("{name}{location} is {}", task.health)
            }
            Event::TaskStopped(_) => {
                format!("{name}{location} has stopped: {}{}", task.stopped_reason, exit_codes(task))
            }
            _ => return None,
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events are not reported")]
    fn instance_message(&self, event: &Event, instance: &ContainerInstance) -> Option<String> {
        let name = &instance.name;
        Some(match event {
            Event::InstanceRegistered(_) if instance.registered_at == self.now => {
                let size = instance.registered;
                let cpu_units = size.cpu_units;
                let memory_mib = size.memory_mib;
                format!(
                    "instance {name} joined: {cpu_units} CPU units, {memory_mib} MiB, {}",
                    instance.zone()
                )
            }
            Event::InstanceRegistered(_) => format!("instance {name} registered again"),
            Event::InstanceUpdated(_) if instance.connectivity_changed_at != self.now => {
                format!("instance {name} was changed: {}", instance.status)
            }
            Event::InstanceUpdated(_) if instance.connected => format!("instance {name} is connected again"),
            Event::InstanceUpdated(_) => {
                format!("instance {name} is lost: its agent stopped sending heartbeats")
            }
            _ => return None,
        })
    }
}

/// Formats the names and exit codes of the task's exited containers.
fn exit_codes(task: &Task) -> String {
    let codes = task
        .containers
        .iter()
        .filter_map(|container| Some(format!("{} {}", container.name, container.exit_code?)));
    let codes: Vec<String> = codes.collect();
    if codes.is_empty() { String::new() } else { format!(" (exit codes: {})", codes.join(", ")) }
}

fn desired_state(service: &Service) -> String {
    match &service.definition {
        Some(definition) => format!("{} x {definition}", service.desired_count),
        // A service with an external deployment controller has no task definition.
        None => format!("{} tasks", service.desired_count),
    }
}

fn short(id: &str) -> &str {
    id.get(..SHORT_ID_LENGTH).unwrap_or(id)
}

fn cluster<'a>(event: &'a Event, subject: &'a Subject) -> Option<&'a ClusterName> {
    event.cluster().or(subject.cluster())
}

/// Returns the IDs and names of all resources related to an event, starting with its subject.
fn related_resources(event: &Event, seen: &ObservedSubject) -> Vec<String> {
    let mut names = vec![event.id()];
    match &seen.subject {
        Subject::Task(task) => {
            names.extend(task.service.iter().map(|(name, _)| name.to_string()));
            names.extend([task.definition.to_string(), task.definition.family.to_string()]);
            names.extend(task.instance.map(|instance| instance.to_string()));
            names.extend(seen.instance.iter().map(|instance| instance.name.clone()));
        }
        Subject::Instance(instance) => names.push(instance.name.clone()),
        Subject::Service(service) => {
            names.push(service.key.name.to_string());
            names.extend(service.definition.iter().map(|definition| definition.family.to_string()));
        }
        Subject::TaskDefinition(definition) => names.push(definition.id.family.to_string()),
        Subject::Absent | Subject::Cluster(_) | Subject::CapacityProvider(_) => {}
    }
    names.dedup();
    names
}

const fn verb(change: RowChange) -> &'static str {
    match change {
        RowChange::Created => "created",
        RowChange::Updated => "changed",
        RowChange::Deleted => "deleted",
    }
}

#[cfg(test)]
mod tests;
