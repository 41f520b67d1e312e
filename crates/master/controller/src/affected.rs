//! Maps a batch of changes to the services that it affects.

use barque_model::id::{ClusterName, InstanceId, ServiceKey};
use barque_reconcile::affected;
use barque_state::{Event, State};
use std::collections::BTreeSet;

/// Returns the services to plan after `events`. An instance that accepts tasks affects every service in its
/// cluster, so only one such instance per cluster is examined. Otherwise, a fleet that reconnects at once
/// would hold the state lock for seconds.
pub(crate) fn affected_services<'e>(
    events: impl Iterator<Item = &'e Event>,
    state: &State,
) -> BTreeSet<ServiceKey> {
    let mut services = BTreeSet::new();
    let mut instances: BTreeSet<InstanceId> = BTreeSet::new();
    let mut clusters: BTreeSet<&ClusterName> = BTreeSet::new();
    for event in events {
        if let Some(id) = instance_of(event) {
            if !instances.insert(id) {
                continue;
            }
            let accepting = state.instance(id).filter(|instance| instance.accepts_tasks());
            if accepting.is_some_and(|instance| !clusters.insert(&instance.cluster)) {
                continue;
            }
        }
        services.extend(affected(event, state));
    }
    services
}

fn instance_of(event: &Event) -> Option<InstanceId> {
    match event {
        Event::InstanceRegistered(id) | Event::InstanceUpdated(id) | Event::InstanceDeregistered(id) => {
            Some(*id)
        }
        Event::ClusterCreated(_)
        | Event::ClusterUpdated(_)
        | Event::CapacityProviderUpdated(_)
        | Event::ClusterDeleted(_)
        | Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_)
        | Event::TaskQueued(_)
        | Event::TaskStarted(_)
        | Event::TaskStopRequested(_)
        | Event::TaskReachedRunning(_)
        | Event::TaskUpdated(_)
        | Event::TaskStopped(_)
        | Event::TaskPurged(_)
        | Event::ServiceCreated(_)
        | Event::ServiceUpdated(_)
        | Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::AlarmChanged(_)
        | Event::AccountSettingChanged(_)
        | Event::NetworkChanged
        | Event::SecurityGroupChanged(_)
        | Event::AccessChanged(_)
        | Event::ResourceChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_state::builder::Builder;

    #[test]
    fn equals_union_of_services_affected_by_each_event() {
        let mut world = Builder::new("default");
        let accepting = [world.instance(1, "a", 2048, 2048), world.instance(2, "a", 2048, 2048)];
        let silent = world.instance(3, "a", 2048, 2048);
        let web = world.definition("web", 10, 10, &[]);
        for service in ["one", "two", "three"] {
            world.service(service, &web, 1);
        }
        world.service_task(7, "two", silent);
        world.set_connected(silent, false);
        let state = world.state();
        let check = |events: &[Event]| {
            let expected: BTreeSet<ServiceKey> =
                events.iter().flat_map(|event| affected(event, state)).collect();
            assert_eq!(affected_services(events.iter(), state), expected, "{events:?}");
            expected.len()
        };
        assert_eq!(check(&[]), 0);
        assert_eq!(check(&[Event::InstanceUpdated(silent)]), 1);
        assert_eq!(check(&[Event::InstanceUpdated(silent), Event::ServiceUpdated(world.key("one"))]), 2);
        let all = accepting.into_iter().chain([silent]).map(Event::InstanceUpdated);
        assert_eq!(check(&all.collect::<Vec<_>>()), 3);
        assert_eq!(
            check(&[Event::InstanceRegistered(accepting[0]), Event::InstanceUpdated(accepting[0])]),
            3
        );
    }
}
