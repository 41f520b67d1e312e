//! Puts what happened into words.

use super::seen::{Seen, SeenEntry};
use barque_model::id::ServiceKey;
use barque_model::{ClusterName, ContainerInstance, HealthStatus, PastEvent, Service, Task, Timestamp};
use barque_state::event::AccessChange;
use barque_state::{Event, Subject};
use std::collections::BTreeMap;

/// How many characters of an id people need.
const SHORT: usize = 8;

/// Tells what entries did, one after the other.
#[derive(Debug, Default)]
pub(super) struct Narrator {
    /// When the last entry was applied.
    now: Timestamp,
    /// Newest event of each service that was told of in that very millisecond: a service keeps its events, and those of
    /// two entries may have one time.
    told: BTreeMap<ServiceKey, u64>,
}

impl Narrator {
    /// What a person would want to know of the entry, in order. Often nothing.
    pub(super) fn tell(&mut self, entry: &SeenEntry) -> Vec<PastEvent> {
        if entry.at != self.now {
            self.now = entry.at;
            self.told.clear();
        }
        let mut told = Vec::new();
        for (event, seen) in entry.events.iter().zip(&entry.subjects) {
            for message in self.messages(event, seen, &entry.principal) {
                told.push(PastEvent {
                    index: entry.index,
                    ordinal: u32::try_from(told.len()).unwrap_or(u32::MAX),
                    at: entry.at,
                    principal: entry.principal.clone(),
                    cluster: cluster(event, &seen.subject).cloned(),
                    kind: event.kind().to_owned(),
                    concerns: concerns(event, seen),
                    message,
                });
            }
        }
        told
    }

    fn messages(&mut self, event: &Event, seen: &Seen, principal: &str) -> Vec<String> {
        let id = event.id();
        let message = match (event, &seen.subject) {
            (Event::ServiceUpdated(_), Subject::Service(service)) => {
                return self.of_service(service, principal);
            }
            (Event::ServiceCreated(_), Subject::Service(service)) => {
                self.told.insert(service.key.clone(), service.events.first().map_or(0, |event| event.id));
                format!("service {id} was created: {}", wish(service))
            }
            (Event::ServiceDeleted(_), _) => format!("service {id} was deleted"),
            (_, Subject::Task(task)) => {
                return self.of_task(event, task, seen.instance.as_deref()).into_iter().collect();
            }
            (_, Subject::Instance(instance)) => {
                return self.of_instance(event, instance).into_iter().collect();
            }
            (Event::InstanceDeregistered(_), _) => format!("instance {} has left", short(&id)),
            (Event::ClusterCreated(_), _) => format!("cluster {id} was created"),
            (Event::ClusterUpdated(_), _) => format!("cluster {id} was changed"),
            (Event::ClusterDeleted(_), _) => format!("cluster {id} was deleted"),
            (Event::TaskDefinitionRegistered(_), _) => format!("task definition {id} was registered"),
            (Event::TaskDefinitionDeregistered(_), _) => format!("task definition {id} was deregistered"),
            (Event::CapacityProviderUpdated(_), Subject::Gone) => {
                format!("capacity provider {id} was deleted")
            }
            (Event::MasterChanged(change), _) => change.message.clone(),
            (Event::FeatureLevelRaised(_), _) => format!("feature level {id} is in force"),
            (Event::AccessChanged(AccessChange::User(_)), subject) => {
                let created_at = if let Subject::User(user) = subject { Some(user.created_at) } else { None };
                format!("user {id} was {}", self.done(created_at))
            }
            (Event::AccessChanged(AccessChange::Policy(_)), subject) => {
                let created_at =
                    if let Subject::Policy(policy) = subject { Some(policy.created_at) } else { None };
                format!("policy {id} was {}", self.done(created_at))
            }
            (Event::AccessChanged(AccessChange::Identity(_)), _) => {
                format!("the certificates of {id} were revoked")
            }
            _ => return Vec::new(),
        };
        vec![message]
    }

    /// What was done to something that came to be then, or is gone.
    fn done(&self, created_at: Option<Timestamp>) -> &'static str {
        match created_at {
            None => "deleted",
            Some(at) if at == self.now => "created",
            Some(_) => "changed",
        }
    }

    /// What was added to the events of a service. Where somebody changed it and that added none, what it wants now.
    fn of_service(&mut self, service: &Service, principal: &str) -> Vec<String> {
        let last = self.told.get(&service.key).copied().unwrap_or_default();
        let added = service.events.iter().take_while(|event| event.at == self.now && event.id > last);
        let mut messages: Vec<String> = added.map(|event| event.message.clone()).collect();
        messages.reverse();
        if let Some(newest) = service.events.first() {
            self.told.insert(service.key.clone(), newest.id);
        }
        if messages.is_empty() && !principal.starts_with("barque:") {
            messages.push(format!("service {} was changed: {}", service.key, wish(service)));
        }
        messages
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "what is not named here is no news")]
    fn of_task(&self, event: &Event, task: &Task, instance: Option<&ContainerInstance>) -> Option<String> {
        let name = format!("task {} ({})", short(&task.id.to_string()), task.definition);
        let place = instance.map(|instance| format!(" on {}", instance.name)).unwrap_or_default();
        Some(match event {
            Event::TaskQueued(_) => format!("{name} waits for capacity"),
            Event::TaskStarted(_) => format!("{name} was placed{place}"),
            Event::TaskStopRequested(_) => format!("{name}{place} is to stop: {}", task.stopped_reason),
            Event::TaskCameToRun(_) => format!("{name} is RUNNING{place}"),
            Event::TaskUpdated(_)
                if task.health_changed_at == self.now && task.health != HealthStatus::Unknown =>
            {
                format!("{name}{place} is {}", task.health)
            }
            Event::TaskStopped(_) => {
                format!("{name}{place} has stopped: {}{}", task.stopped_reason, exits(task))
            }
            _ => return None,
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "what is not named here is no news")]
    fn of_instance(&self, event: &Event, instance: &ContainerInstance) -> Option<String> {
        let name = &instance.name;
        Some(match event {
            Event::InstanceRegistered(_) if instance.registered_at == self.now => {
                let size = instance.registered;
                let (cpu_units, memory_mib) = (size.cpu_units, size.memory_mib);
                format!(
                    "instance {name} joined: {cpu_units} CPU units, {memory_mib} MiB, {}",
                    instance.zone()
                )
            }
            Event::InstanceRegistered(_) => format!("instance {name} came back or described itself anew"),
            Event::InstanceUpdated(_) if instance.connectivity_changed_at != self.now => {
                format!("instance {name} was changed: {}", instance.status)
            }
            Event::InstanceUpdated(_) if instance.connected => format!("instance {name} is connected again"),
            Event::InstanceUpdated(_) => format!("instance {name} is lost: its agent has fallen silent"),
            _ => return None,
        })
    }
}

/// Names of containers that ended, with their exit codes.
fn exits(task: &Task) -> String {
    let codes = task.containers.iter().filter_map(|of| Some(format!("{} {}", of.name, of.exit_code?)));
    let codes: Vec<String> = codes.collect();
    if codes.is_empty() { String::new() } else { format!(" (exit codes: {})", codes.join(", ")) }
}

fn wish(service: &Service) -> String {
    match &service.definition {
        Some(definition) => format!("{} x {definition}", service.desired_count),
        // Somebody else deploys it, and has not said what.
        None => format!("{} tasks", service.desired_count),
    }
}

fn short(id: &str) -> &str {
    id.get(..SHORT).unwrap_or(id)
}

fn cluster<'a>(event: &'a Event, subject: &'a Subject) -> Option<&'a ClusterName> {
    event.cluster().or(subject.cluster())
}

/// Ids and names of all that an event concerns, what it is about first.
fn concerns(event: &Event, seen: &Seen) -> Vec<String> {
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
        Subject::Gone
        | Subject::Cluster(_)
        | Subject::CapacityProvider(_)
        | Subject::User(_)
        | Subject::Policy(_) => {}
    }
    names.dedup();
    names
}

#[cfg(test)]
mod tests;
