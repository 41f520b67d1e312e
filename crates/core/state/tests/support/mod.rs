//! Formatting of outcomes and states for this crate's tests.

#![allow(dead_code, unreachable_pub, reason = "each test binary uses only part of this module")]

pub mod arbitrary;

use barque_state::builder::Builder;
use barque_state::{Applied, Command, Event, Output, State};
use std::fmt::Write;

/// Applies a command and formats its outcome and events, one per line.
pub fn apply_and_show(world: &mut Builder, command: Command) -> String {
    show(&world.apply(command))
}

/// Formats the outcome and events of an entry.
pub fn show(applied: &Applied) -> String {
    let mut text = match &applied.outcome {
        Ok(Output::Done) => "done\n".to_string(),
        Ok(Output::Cluster(value)) => {
            format!("cluster {} {}\n", value.name, if value.active { "ACTIVE" } else { "INACTIVE" })
        }
        Ok(Output::TaskDefinition(value)) => format!("definition {} {}\n", value.id, value.status),
        Ok(Output::Instance(value)) => {
            format!("instance {} {} v{}\n", value.id.0, value.status, value.version)
        }
        Ok(Output::Service(value)) => {
            format!(
                "service {} {} desired={} v{}\n",
                value.key, value.status, value.desired_count, value.version
            )
        }
        Ok(Output::Tasks { accepted, rejected }) => {
            let mut text = String::new();
            for task in accepted {
                let last = task.last_status;
                let desired = task.desired_status;
                writeln!(text, "task {} {last}->{desired} v{}", task.id.0, task.version).unwrap();
            }
            for (id, rejection) in rejected {
                writeln!(text, "rejected {}: {rejection}", id.0).unwrap();
            }
            text
        }
        Err(rejection) => format!("rejected: {rejection}\n"),
    };
    for event in &applied.events {
        writeln!(text, "  {}", show_event(event)).unwrap();
    }
    text
}

fn show_event(event: &Event) -> String {
    let task = |name: &str, value: &barque_state::event::TaskRef| format!("{name} {}", value.task.0);
    match event {
        Event::ClusterCreated(name) => format!("ClusterCreated {name}"),
        Event::ClusterUpdated(name) => format!("ClusterUpdated {name}"),
        Event::CapacityProviderUpdated(name) => format!("CapacityProviderUpdated {name}"),
        Event::ClusterDeleted(name) => format!("ClusterDeleted {name}"),
        Event::TaskDefinitionRegistered(id) => format!("TaskDefinitionRegistered {id}"),
        Event::TaskDefinitionDeregistered(id) => format!("TaskDefinitionDeregistered {id}"),
        Event::TaskDefinitionDeleted(id) => format!("TaskDefinitionDeleted {id}"),
        Event::InstanceRegistered(id) => format!("InstanceRegistered {}", id.0),
        Event::InstanceUpdated(id) => format!("InstanceUpdated {}", id.0),
        Event::InstanceDeregistered(id) => format!("InstanceDeregistered {}", id.0),
        Event::TaskQueued(value) => task("TaskQueued", value),
        Event::TaskStarted(value) => task("TaskStarted", value),
        Event::TaskStopRequested(value) => task("TaskStopRequested", value),
        Event::TaskReachedRunning(value) => task("TaskReachedRunning", value),
        Event::TaskUpdated(value) => task("TaskUpdated", value),
        Event::TaskStopped(value) => task("TaskStopped", value),
        Event::TaskPurged(value) => task("TaskPurged", value),
        Event::ServiceCreated(key) => format!("ServiceCreated {key}"),
        Event::ServiceUpdated(key) => format!("ServiceUpdated {key}"),
        Event::ServiceDeleted(key) => format!("ServiceDeleted {key}"),
        Event::NetworkChanged => "NetworkChanged".into(),
        Event::SecurityGroupChanged(id) => format!("SecurityGroupChanged {id}"),
        Event::MasterChanged(change) => format!("MasterChanged {}: {}", change.master, change.message),
        Event::FeatureLevelRaised(level) => format!("FeatureLevelRaised {level}"),
        Event::TagsChanged(resource) => format!("TagsChanged {resource}"),
        Event::AlarmChanged(name) => format!("AlarmChanged {name}"),
        Event::AccessChanged(_) | Event::ResourceChanged(_) => format!("{} {}", event.kind(), event.id()),
        Event::AccountSettingChanged(name) => format!("AccountSettingChanged {name}"),
    }
}

/// Formats the instances, tasks and services, one per line.
pub fn render(state: &State) -> String {
    let mut text = String::new();
    for value in state.instances() {
        let usage = state.usage(value.id).cloned().unwrap_or_default();
        let ports: Vec<String> = usage.ports.keys().map(ToString::to_string).collect();
        writeln!(
            text,
            "instance {} {} {} cpu={}/{} mem={}/{} ports=[{}] running={} pending={}",
            value.id.0,
            value.status,
            if value.connected { "connected" } else { "disconnected" },
            usage.reserved.cpu_units,
            value.registered.cpu_units,
            usage.reserved.memory_mib,
            value.registered.memory_mib,
            ports.join(" "),
            usage.running_tasks,
            usage.pending_tasks,
        )
        .unwrap();
    }
    for value in state.tasks() {
        let location = value.instance.map_or("no instance".into(), |instance| instance.0.to_string());
        write!(text, "task {} on {location} {}->{}", value.id.0, value.last_status, value.desired_status)
            .unwrap();
        if let Some(code) = value.stop_code {
            write!(text, " {code} \"{}\"", value.stopped_reason).unwrap();
        }
        writeln!(text, " v{} g{}", value.version, value.generation).unwrap();
    }
    for value in state.services() {
        writeln!(
            text,
            "service {} {} desired={} v{}",
            value.key, value.status, value.desired_count, value.version
        )
        .unwrap();
        for deployment in &value.deployments {
            writeln!(
                text,
                "  {} {} desired={} failed={} {} {}",
                deployment.status,
                deployment.definition,
                deployment.desired_count,
                deployment.failed_tasks,
                deployment.rollout_state,
                deployment.rollout_state_reason,
            )
            .unwrap();
        }
        for event in &value.events {
            writeln!(text, "  event {}: {}", event.id, event.message).unwrap();
        }
    }
    text
}
