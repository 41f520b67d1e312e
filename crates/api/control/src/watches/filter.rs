//! Selects the changes that a watch asks for.

use barque_model::TaggedResource;
use barque_model::id::ClusterName;
use barque_proto::control::v1::WatchRequest;
use barque_state::event::AccessChange;
use barque_state::{Event, State, Subject};
use tonic::Status;

use crate::call::Api;
use crate::input::{invalid, non_empty};

/// The kinds that [`resource`] returns, other than those of the resource store.
const KINDS: [&str; 15] = [
    "account-setting",
    "alarm",
    "capacity-provider",
    "cluster",
    "container-instance",
    "feature-level",
    "identity",
    "master",
    "network",
    "policy",
    "security-group",
    "service",
    "task",
    "task-definition",
    "user",
];
/// Maximum number of kinds, and of names, because each is compared with every change.
const VALUES_MAX: usize = 100;

/// The filters of a watch. An empty one passes every change.
pub(super) struct Filter {
    pub(super) cluster: Option<ClusterName>,
    kinds: Vec<String>,
    names: Vec<String>,
}

impl Filter {
    pub(super) fn parse(api: &Api, request: WatchRequest) -> Result<Self, Status> {
        let WatchRequest { cluster, resource_kinds: kinds, names, .. } = request;
        if kinds.len().max(names.len()) > VALUES_MAX {
            return Err(invalid(format!(
                "resource_kinds and names can each have at most {VALUES_MAX} values"
            )));
        }

        let is_known = |kind: &str| KINDS.contains(&kind) || api.catalog.kinds().any(|known| known == kind);
        if let Some(kind) = kinds.iter().find(|kind| !is_known(kind)) {
            return Err(invalid(format!(
                "resource_kinds: '{kind}' is neither one of {} nor a kind of ListResourceKinds",
                KINDS.join(", ")
            )));
        }

        let cluster = non_empty(&cluster).map(|text| api.operations.scope().parse_cluster(Some(text)));
        let cluster = cluster.transpose().map_err(|error| invalid(error.message()))?;
        Ok(Self { cluster, kinds, names })
    }

    /// Returns whether an event's resource has one of the kinds and one of the names.
    pub(super) fn selects(&self, event: &Event) -> bool {
        if self.kinds.is_empty() && self.names.is_empty() {
            return true;
        }

        let (kind, id) = resource(event);
        let short_name = match kind {
            "task-definition" => id.split_once(':').map(|(family, _)| family),
            _ if kind == "service" || kind.contains(':') => id.split_once('/').map(|(_, name)| name),
            _ => None,
        };

        let has_kind = self.kinds.is_empty() || self.kinds.iter().any(|wanted| wanted == kind);
        let is_named = |wanted: &String| *wanted == id || Some(wanted.as_str()) == short_name;
        has_kind && (self.names.is_empty() || self.names.iter().any(is_named))
    }

    /// Returns the object of an event if it passes the cluster filter. Events without a cluster do not pass it.
    pub(super) fn subject(&self, state: &State, event: &Event) -> Option<Subject> {
        // The instance's cluster is no longer known, and it may have been registered in another one since.
        if matches!(event, Event::InstanceDeregistered(_)) {
            return Some(Subject::Absent);
        }

        let value = Subject::of(event, state);
        let cluster = event.cluster().or(value.cluster());
        (self.cluster.is_none() || cluster == self.cluster.as_ref()).then_some(value)
    }
}

/// Returns the kind and the ID of the resource that an event has changed.
pub(super) fn resource(event: &Event) -> (&str, String) {
    let kind = match event {
        Event::TagsChanged(resource) => return tagged(resource),
        Event::ResourceChanged(key) => key.kind.as_str(),
        Event::AccessChanged(AccessChange::Identity(_)) => "identity",
        Event::AccessChanged(AccessChange::Policy(..)) => "policy",
        Event::AccessChanged(AccessChange::User(..)) => "user",
        Event::AccountSettingChanged(_) => "account-setting",
        Event::AlarmChanged(_) => "alarm",
        Event::CapacityProviderUpdated(_) => "capacity-provider",
        Event::ClusterCreated(_) | Event::ClusterUpdated(_) | Event::ClusterDeleted(_) => "cluster",
        Event::FeatureLevelRaised(_) => "feature-level",
        Event::InstanceRegistered(_) | Event::InstanceUpdated(_) | Event::InstanceDeregistered(_) => {
            "container-instance"
        }
        Event::MasterChanged(_) => "master",
        Event::NetworkChanged => "network",
        Event::SecurityGroupChanged(_) => "security-group",
        Event::ServiceCreated(_) | Event::ServiceUpdated(_) | Event::ServiceDeleted(_) => "service",
        Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_) => "task-definition",
        Event::TaskQueued(_)
        | Event::TaskStarted(_)
        | Event::TaskStopRequested(_)
        | Event::TaskReachedRunning(_)
        | Event::TaskUpdated(_)
        | Event::TaskStopped(_)
        | Event::TaskPurged(_) => "task",
    };
    (kind, event.id())
}

fn tagged(resource: &TaggedResource) -> (&'static str, String) {
    match resource {
        TaggedResource::CapacityProvider(name) => ("capacity-provider", name.to_string()),
        TaggedResource::Cluster(name) => ("cluster", name.to_string()),
        TaggedResource::Instance(_, id) => ("container-instance", id.to_string()),
        TaggedResource::Service(key) | TaggedResource::TaskSet(key, _) => ("service", key.to_string()),
        TaggedResource::Task(_, id) => ("task", id.to_string()),
        TaggedResource::TaskDefinition(id) => ("task-definition", id.to_string()),
    }
}
