//! How tests of this crate print what happened.

#![allow(dead_code, unreachable_pub, reason = "each test program uses a part of this")]

pub mod arbitrary;

use barque_state::builder::Builder;
use barque_state::{Applied, Command, Event, Output, State};
use std::fmt::Write;

/// Applies a command and prints its outcome and events, one a line.
pub fn tell(world: &mut Builder, command: Command) -> String {
    show(&world.apply(command))
}

/// The outcome and the events of an entry.
pub fn show(applied: &Applied) -> String {
    let mut text = match &applied.outcome {
        Ok(Output::Done) => "done\n".to_string(),
        Ok(Output::Cluster(it)) => {
            format!("cluster {} {}\n", it.name, if it.active { "ACTIVE" } else { "INACTIVE" })
        }
        Ok(Output::TaskDefinition(it)) => format!("definition {} {}\n", it.id, it.status),
        Ok(Output::Instance(it)) => format!("instance {} {} v{}\n", it.id.0, it.status, it.version),
        Ok(Output::Service(it)) => {
            format!("service {} {} desired={} v{}\n", it.key, it.status, it.desired_count, it.version)
        }
        Ok(Output::Tasks { accepted, refused }) => {
            let mut text = String::new();
            for task in accepted {
                let (last, desired) = (task.last_status, task.desired_status);
                writeln!(text, "task {} {last}->{desired} v{}", task.id.0, task.version).unwrap();
            }
            for (id, rejection) in refused {
                writeln!(text, "refused {}: {rejection}", id.0).unwrap();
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
    let task = |name: &str, it: &barque_state::event::TaskRef| format!("{name} {}", it.task.0);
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
        Event::TaskQueued(it) => task("TaskQueued", it),
        Event::TaskStarted(it) => task("TaskStarted", it),
        Event::TaskStopRequested(it) => task("TaskStopRequested", it),
        Event::TaskCameToRun(it) => task("TaskCameToRun", it),
        Event::TaskUpdated(it) => task("TaskUpdated", it),
        Event::TaskStopped(it) => task("TaskStopped", it),
        Event::TaskForgotten(it) => task("TaskForgotten", it),
        Event::ServiceCreated(key) => format!("ServiceCreated {key}"),
        Event::ServiceUpdated(key) => format!("ServiceUpdated {key}"),
        Event::ServiceDeleted(key) => format!("ServiceDeleted {key}"),
        Event::NetworkChanged => "NetworkChanged".into(),
        Event::SecurityGroupChanged(id) => format!("SecurityGroupChanged {id}"),
        Event::MasterChanged(change) => format!("MasterChanged {}: {}", change.master, change.message),
        Event::FeatureLevelRaised(level) => format!("FeatureLevelRaised {level}"),
        Event::TagsChanged(resource) => format!("TagsChanged {resource}"),
        Event::AlarmChanged(name) => format!("AlarmChanged {name}"),
        Event::AccessChanged(_) => format!("{} {}", event.kind(), event.id()),
        Event::AccountSettingChanged(name) => format!("AccountSettingChanged {name}"),
    }
}

/// Instances, tasks and services, one a line, with what tests look at.
pub fn render(state: &State) -> String {
    let mut text = String::new();
    for it in state.instances() {
        let usage = state.usage(it.id).cloned().unwrap_or_default();
        let ports: Vec<String> = usage.ports.iter().map(ToString::to_string).collect();
        writeln!(
            text,
            "instance {} {} {} cpu={}/{} mem={}/{} ports=[{}] running={} pending={}",
            it.id.0,
            it.status,
            if it.connected { "connected" } else { "away" },
            usage.reserved.cpu_units,
            it.registered.cpu_units,
            usage.reserved.memory_mib,
            it.registered.memory_mib,
            ports.join(" "),
            usage.running_tasks,
            usage.pending_tasks,
        )
        .unwrap();
    }
    for it in state.tasks() {
        let place = it.instance.map_or("no instance".into(), |instance| instance.0.to_string());
        write!(text, "task {} on {place} {}->{}", it.id.0, it.last_status, it.desired_status).unwrap();
        if let Some(code) = it.stop_code {
            write!(text, " {code} \"{}\"", it.stopped_reason).unwrap();
        }
        writeln!(text, " v{} g{}", it.version, it.generation).unwrap();
    }
    for it in state.services() {
        writeln!(text, "service {} {} desired={} v{}", it.key, it.status, it.desired_count, it.version)
            .unwrap();
        for deployment in &it.deployments {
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
        for event in &it.events {
            writeln!(text, "  event {}: {}", event.id, event.message).unwrap();
        }
    }
    text
}
