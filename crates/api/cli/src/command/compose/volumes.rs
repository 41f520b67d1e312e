//! Binds named volumes to instances.
//!
//! A parameter records the host name of a volume's instance, and becomes a placement constraint of every service that
//! uses the volume. It is written once, after the volume has been created, and outlasts `down` and deregistration.

use super::session::{Pass, Session, error_at, tag};
use crate::error::Error;
use crate::selection;
use barque_compose::{PROJECT_TAG, Project, Reference, Resolved, Service, Storage};
use barque_proto::control::v1::machines_client::MachinesClient;
use barque_proto::control::v1::placements_client::PlacementsClient;
use barque_proto::control::v1::{
    CreateVolumeRequest, DeleteVolumeRequest, ListVolumesRequest, PlanTasksRequest,
};
use barque_proto::types::v1::{ContainerInstance, PlacementConstraint, PlacementStrategy};
use futures::{StreamExt, stream};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The parameter's value for a volume that any instance can have.
const ANY_INSTANCE: &str = "*";
/// Number of instances whose volumes are listed concurrently.
const PARALLEL_LISTINGS: usize = 32;

/// Returns the host name of each bound volume of the cluster.
pub(super) async fn bound(session: &Session) -> Result<BTreeMap<String, String>, Error> {
    let mut recorded = session.parameters(&session.names.volumes_path()).await?;
    recorded.retain(|_, host| host != ANY_INSTANCE);
    Ok(recorded)
}

/// The volumes of a project during one pass.
pub(super) struct Bindings<'a> {
    session: &'a Session,
    project: &'a Project,
    instances: &'a [ContainerInstance],
    /// The values of the parameters.
    recorded: BTreeMap<String, String>,
    /// The volumes that instances had before this pass, if a volume had no parameter.
    found: BTreeMap<String, Vec<String>>,
    /// Each set of volumes that must be together, and the host on which one of them is already.
    groups: Vec<(BTreeSet<String>, Option<String>)>,
}

impl<'a> Bindings<'a> {
    /// Finds the existing volumes, and fails if they cannot be used together.
    pub(super) async fn read(
        session: &'a Session,
        project: &'a Project,
        instances: &'a [ContainerInstance],
    ) -> Result<Self, Error> {
        let recorded = session.parameters(&session.names.volumes_path()).await?;
        let host = |name: &String| recorded.get(name).filter(|host| *host != ANY_INSTANCE);
        let needs_search = project.volume_groups().iter().flatten().any(|name| host(name).is_none());
        let found = if needs_search { search(session, instances).await? } else { BTreeMap::new() };
        let mut groups = Vec::new();
        for group in project.volume_groups() {
            let mut places = BTreeMap::new();
            for (name, volume) in project.volumes.iter().filter(|(name, _)| group.contains(*name)) {
                let hosts = host(name).map(|host| vec![host.clone()]).or_else(|| found.get(name).cloned());
                if hosts.is_none() && volume.is_external {
                    let message = format!(
                        "no connected instance has the external volume {name}; create it with `barque volume create`"
                    );
                    return Err(error_at(&volume.location, message));
                }
                places.extend(
                    hosts.into_iter().flatten().map(|host| (host.clone(), format!("{name} is on {host}"))),
                );
                if places.len() > 1 {
                    let places = places.into_values().collect::<Vec<_>>().join(" and ");
                    let path = session.names.volumes_path();
                    let message = format!(
                        "one instance must hold the data, but {places}; name it in the parameter {path}/{name}"
                    );
                    return Err(error_at(&volume.location, message));
                }
            }
            groups.push((group, places.into_keys().next()));
        }
        Ok(Self { session, project, instances, recorded, found, groups })
    }

    /// Gives up the volumes that have become `external`, and warns about those that another project created.
    pub(super) async fn check_owners(&self) -> Result<(), Error> {
        let session = self.session;
        for (name, volume) in
            self.project.volumes.iter().filter(|(name, _)| self.recorded.contains_key(*name))
        {
            let mut input = tagged_parameter(session, name);
            let tags =
                session.invoker.call("ssm:ListTagsForResource", input.clone()).await?["TagList"].take();
            let Some(owner) = tag(&tags, PROJECT_TAG) else { continue };
            if volume.is_external && session.owns(&tags) {
                input["TagKeys"] = json!([PROJECT_TAG]);
                session
                    .change(format!("~ volume {name}: external"), "ssm:RemoveTagsFromResource", input)
                    .await?;
            } else if !volume.is_external && !session.owns(&tags) && session.pass != Pass::Apply {
                eprintln!(
                    "barque: the volume {name} is shared with the project {owner}; declare it `external` to confirm"
                );
            }
        }
        Ok(())
    }

    /// Creates and records the volumes of a service that has the task definition `definition`, unless they exist.
    pub(super) async fn bind(
        &mut self,
        service: &Service,
        definition: &str,
        resolved: &mut Resolved,
    ) -> Result<(), Error> {
        let mut host = ANY_INSTANCE.to_owned();
        if let Some(index) = self.groups.iter().position(|(group, _)| !group.is_disjoint(&service.volumes)) {
            host = match &self.groups[index] {
                (_, Some(host)) => host.clone(),
                (group, None) if self.session.pass == Pass::Apply => self.choose(group, definition).await?,
                (_, None) => "an instance with room".to_owned(),
            };
            self.groups[index].1 = Some(host.clone());
        }
        for (name, volume) in self.project.volumes.iter().filter(|(name, _)| service.volumes.contains(*name))
        {
            let value = if volume.storage == Storage::Unbound { ANY_INSTANCE } else { &host };
            resolved.values.insert(Reference::Instance(name.clone()), value.to_owned());
            let previous = self.recorded.get(name);
            if previous.is_some_and(|previous| previous == value || previous != ANY_INSTANCE) {
                continue;
            }
            let place = if value == ANY_INSTANCE { "each instance that needs it" } else { value };
            // Only a volume that the project creates is its own to delete.
            let is_own = previous.is_none() && !volume.is_external && !self.found.contains_key(name);
            let note =
                if previous.is_none() && !is_own { " (exists; `down --volumes` keeps it)" } else { "" };
            if self.session.announce(format!("+ volume {name} on {place}{note}"))?
                && volume.storage == Storage::Local
            {
                let cluster = self.session.names.cluster.clone();
                let instance = self.instance_id(value);
                let request = CreateVolumeRequest { cluster, instance, name: name.clone() };
                MachinesClient::new(self.session.channel.clone()).create_volume(request).await?;
            }
            // Without `Overwrite`, only one of two concurrent commands succeeds.
            let mut input = json!({"Name": format!("{}/{name}", self.session.names.volumes_path()), "Type": "String",
                "Value": value, "Overwrite": previous.is_some()});
            if is_own {
                input["Tags"] = self.session.tags();
            }
            self.session.write("ssm:PutParameter", input).await?;
            self.recorded.insert(name.clone(), value.to_owned());
        }
        Ok(())
    }

    fn instance_id(&self, host: &str) -> String {
        let found = self.instances.iter().find(|instance| instance.name == host && instance.connected);
        found.map_or(host, |instance| &instance.id).to_owned()
    }

    /// Returns a host that has room for a task of `definition`, and satisfies the constraints of all users of `group`.
    async fn choose(&self, group: &BTreeSet<String>, definition: &str) -> Result<String, Error> {
        let users = self.project.services.iter().filter(|service| !service.volumes.is_disjoint(group));
        let expressions: BTreeSet<_> = users.flat_map(Service::constraints).collect();
        let constraint = |expression: &str| PlacementConstraint {
            r#type: "memberOf".into(),
            expression: expression.into(),
        };
        let request = PlanTasksRequest {
            cluster: self.session.names.cluster.clone(),
            task_definition: definition.to_owned(),
            placement_constraints: expressions.into_iter().map(constraint).collect(),
            placement_strategy: vec![PlacementStrategy { r#type: "random".into(), field: String::new() }],
            ..PlanTasksRequest::default()
        };
        let mut responses =
            PlacementsClient::new(self.session.channel.clone()).plan_tasks(request).await?.into_inner();
        let plan = responses.message().await?.unwrap_or_default();
        let chosen = self.instances.iter().find(|instance| plan.instances.contains(&instance.id));
        let names = group.iter().cloned().collect::<Vec<_>>().join(", ");
        let failure =
            || Error::NotReached(format!("found no instance for the volume {names}: {}", plan.summary));
        chosen.map(|instance| instance.name.clone()).ok_or_else(failure)
    }
}

/// Returns the host names of the connected instances that have each volume.
async fn search(
    session: &Session,
    instances: &[ContainerInstance],
) -> Result<BTreeMap<String, Vec<String>>, Error> {
    let listings = instances.iter().filter(|instance| instance.connected).map(async |instance| {
        let request = ListVolumesRequest { cluster: instance.cluster.clone(), instance: instance.id.clone() };
        (instance, MachinesClient::new(session.channel.clone()).list_volumes(request).await)
    });
    let mut found = BTreeMap::<String, Vec<String>>::new();
    for (instance, listed) in stream::iter(listings).buffered(PARALLEL_LISTINGS).collect::<Vec<_>>().await {
        let failure = |status: tonic::Status| {
            Error::CheckFailed(format!(
                "failed to list the volumes of {}: {}",
                instance.name,
                status.message()
            ))
        };
        for volume in listed.map_err(failure)?.into_inner().volumes {
            found.entry(volume.name).or_default().push(instance.name.clone());
        }
    }
    Ok(found)
}

/// Returns the members that identify a volume's parameter in the operations on tags.
fn tagged_parameter(session: &Session, volume: &str) -> Value {
    json!({"ResourceType": "Parameter", "ResourceId": format!("{}/{volume}", session.names.volumes_path())})
}

/// Deletes the project's volumes and their parameters if `is_requested`, and otherwise says where they are. The
/// `external` ones are skipped.
pub(super) async fn release(session: &Session, is_requested: bool, external: &[String]) -> Result<(), Error> {
    let path = session.names.volumes_path();
    let cluster = &session.names.cluster;
    for (name, host) in session.parameters(&path).await? {
        let parameter = format!("{path}/{name}");
        let input = tagged_parameter(session, &name);
        if external.contains(&name)
            || !session.owns(&session.invoker.call("ssm:ListTagsForResource", input).await?["TagList"])
        {
            continue;
        }
        let (place, filter) = match host.as_str() {
            ANY_INSTANCE => ("the instances", "agentConnected == true".to_owned()),
            host => (host, format!("ec2InstanceId == '{host}'")),
        };
        if !is_requested {
            eprintln!("Kept the volume {name} on {place}; --volumes deletes it.");
            continue;
        }
        let instances = selection::all(session.channel.clone(), cluster, &filter).await?;
        if instances.is_empty() {
            eprintln!("barque: {place} is not registered, so its copy of {name} is forgotten but not erased");
        }
        for view in instances {
            let request = DeleteVolumeRequest {
                cluster: cluster.clone(),
                instance: selection::id(&view),
                name: name.clone(),
            };
            let deleted = MachinesClient::new(session.channel.clone()).delete_volume(request).await;
            deleted.map_err(|it| {
                Error::NotReached(format!("failed to delete the volume {name} on {place}: {}", it.message()))
            })?;
        }
        session
            .change(format!("- volume {name} on {place}"), "ssm:DeleteParameter", json!({"Name": parameter}))
            .await?;
    }
    Ok(())
}
