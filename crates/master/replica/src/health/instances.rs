//! The alarms about container instances, which follow from the replicated state.

use crate::alarms::{AlarmKind, HealthAlarm, NAMES_MAX};
use barque_model::attribute::LOW_RESOURCES;
use barque_model::id::ServiceKey;
use barque_model::{
    ClusterName, ContainerInstance, DesiredStatus, InstanceStatus, Service, Task, Timestamp, fargate,
};
use barque_reconcile::{mass_loss, misfit};
use barque_state::State;
use std::sync::Arc;

/// Returns the active alarms.
pub(super) fn alarms(state: &State, now: Timestamp) -> Vec<HealthAlarm> {
    let disconnected = describe(state, AlarmKind::AgentsDisconnected, "agent", "disconnected", |instance| {
        !instance.connected
    });
    let is_full = |instance: &ContainerInstance| instance.connected && instance.has_full_disk();
    let full = describe(state, AlarmKind::InstanceDiskFull, "disk", "nearly full", is_full);
    let pool = fargate::pool();
    let hosts = state.clusters().map(|cluster| &cluster.name).chain([&pool]);
    let held = hosts.filter_map(|name| held_replacements(state, name, now));

    let mut alarms: Vec<_> =
        held.map(|message| HealthAlarm::new(AlarmKind::ReplacementsHeld, "", message)).collect();
    alarms.extend(disconnected);
    alarms.extend(full);
    alarms.extend(shorten(state.instances().filter_map(low_resources)));
    if state.is_network_encrypted() {
        alarms.extend(shorten(state.instances_without_wireguard().map(lacks_wireguard)));
    }
    alarms.extend(shorten(state.services().filter_map(|service| unplaceable(state, service))));
    alarms
}

/// Keeps the first alarms of one kind, and replaces the others with one that only lists their objects.
fn shorten(mut alarms: impl Iterator<Item = HealthAlarm>) -> Vec<HealthAlarm> {
    let mut kept: Vec<_> = alarms.by_ref().take(NAMES_MAX).collect();
    let Some(next) = alarms.next() else { return kept };

    let objects = next.objects.into_iter().chain(alarms.flat_map(|alarm| alarm.objects));
    let mut rest = HealthAlarm::new(next.kind, "", String::new()).with_objects(objects);
    rest.message = format!("the alarm {} also affects {}", rest.kind.as_str(), rest.objects.join(", "));

    kept.push(rest);
    kept
}

fn unplaceable(state: &State, service: &Service) -> Option<HealthAlarm> {
    let failure = misfit(state, service)?;
    let ServiceKey { cluster, name } = &service.key;

    let has_no_instances = failure.reasons.is_empty() && failure.new_machine.is_none() && !failure.is_on_pool;
    let cause = if has_no_instances {
        format!("there are none; join a host with a token of `barque join-token --cluster {cluster}`")
    } else {
        failure.explain()
    };
    let message = format!("no instance can run service {name} of cluster {cluster}: {cause}");
    Some(
        HealthAlarm::new(AlarmKind::ServiceLacksTasks, "", message)
            .with_objects([format!("{cluster}/{name}")]),
    )
}

fn lacks_wireguard(instance: &Arc<ContainerInstance>) -> HealthAlarm {
    let name = &instance.name;
    let message = format!(
        "instance {name} lacks WireGuard or cannot set up its tunnel, so it is cut off from the awsvpc tasks of other \
         hosts; its agent's log has the cause"
    );
    HealthAlarm::new(AlarmKind::WireGuardMissing, "", message).with_objects([name])
}

fn low_resources(instance: &Arc<ContainerInstance>) -> Option<HealthAlarm> {
    let names = instance.attribute(LOW_RESOURCES).filter(|_| instance.connected)?;
    let message = format!("instance {} is running out of: {names}", instance.name);
    let objects = names.split(' ').map(|resource| format!("{}/{resource}", instance.name));
    Some(HealthAlarm::new(AlarmKind::InstanceResourcesLow, "", message).with_objects(objects))
}

/// Describes the ACTIVE instances whose `part` has a `fault`. An operator drains an instance before maintenance,
/// so a DRAINING one raises no alarm.
fn describe(
    state: &State,
    kind: AlarmKind,
    part: &str,
    fault: &str,
    is_affected: fn(&ContainerInstance) -> bool,
) -> Option<HealthAlarm> {
    let affected = state
        .instances()
        .filter(|instance| instance.status == InstanceStatus::Active && is_affected(instance));
    let mut names: Vec<&str> = affected.map(|instance| instance.name.as_str()).collect();
    names.sort_unstable();

    let listed = names.iter().take(NAMES_MAX).copied().collect::<Vec<_>>().join(", ");
    let message = match names.len() {
        0 => return None,
        1 => format!("the {part} of instance {listed} is {fault}"),
        count if count <= NAMES_MAX => format!("the {part}s of instances {listed} are {fault}"),
        count => format!("the {part}s of {count} instances are {fault}, including {listed}"),
    };
    Some(HealthAlarm::new(kind, "", message).with_objects(names))
}

fn held_replacements(state: &State, cluster: &ClusterName, now: Timestamp) -> Option<String> {
    let loss = mass_loss(state, cluster)?;

    let is_held = |task: &Task| {
        task.service.is_some()
            && task.desired_status == DesiredStatus::Running
            && *state.hosts_for(&task.cluster, task.launch_type) == *cluster
            && loss.holds(state, task, now)
    };
    let mut lost = state.instances_of(cluster).filter(|instance| loss.holds_tasks_of(instance, now));
    let holder = lost.find(|instance| state.tasks_on(instance.id).any(|task| is_held(task)))?;

    let owner =
        if *cluster == holder.cluster { format!("cluster {cluster}") } else { "the Fargate pool".to_owned() };
    Some(format!(
        "lost tasks of {owner} are not replaced yet, because many instances went silent at once; if their hosts are \
         gone, run `barque instance prune --force --cluster {}`",
        holder.cluster
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::Attribute;
    use barque_model::attribute::FULL_DISK;
    use barque_state::Command;
    use barque_state::builder::Builder;
    use barque_test_support::master::register_instance;

    #[test]
    fn full_disk_of_an_instance_is_an_alarm() {
        let mut cluster = Builder::new("default");
        let Command::RegisterInstance(mut registration) = register_instance(1, 1024, 1024) else {
            unreachable!()
        };
        registration.name = "agent-1".to_owned();
        registration.attributes.push(Attribute { name: FULL_DISK.to_owned(), value: None });
        cluster.accept(Command::RegisterInstance(registration));

        let message = "the disk of instance agent-1 is nearly full".to_owned();
        let expected = HealthAlarm::new(AlarmKind::InstanceDiskFull, "", message).with_objects(["agent-1"]);
        assert_eq!(alarms(cluster.state(), cluster.now()), [expected]);
    }

    #[test]
    fn alarms_list_every_low_resource_of_many_instances() {
        let mut cluster = Builder::new("default");
        for number in 1..=7 {
            let Command::RegisterInstance(mut registration) = register_instance(number, 1024, 1024) else {
                unreachable!()
            };
            registration
                .attributes
                .push(Attribute { name: LOW_RESOURCES.to_owned(), value: Some("inodes pids".into()) });
            cluster.accept(Command::RegisterInstance(registration));
        }

        let alarms = alarms(cluster.state(), cluster.now());
        assert_eq!(alarms.len(), NAMES_MAX + 1);
        assert_eq!(alarms[NAMES_MAX].objects, ["i-6/inodes", "i-6/pids", "i-7/inodes", "i-7/pids"]);
    }
}
