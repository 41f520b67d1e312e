//! Adopts the data that instances already have, and deletes a project's volumes.
//!
//! The masters record a persistent volume's home when they place its first task, and they would choose any instance.
//! Existing data must therefore get its record first.

use super::services::{self, Definition, Deployed};
use super::session::{Pass, Session, error_at};
use crate::command::lb::items;
use crate::error::Error;
use crate::invoke::text;
use crate::selection;
use barque_compose::{DIRECTORY_LABEL, PROJECT_LABEL, Project, SERVICE_LABEL, Storage};
use barque_model::container_labels::RESTART_LABEL;
use barque_model::persistent_volume::{self, HOST_PATH_LABEL};
use barque_proto::agent::v1::SharedVolume;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::volume_service_client::VolumeServiceClient;
use barque_proto::control::v1::{
    CreatePersistentVolumeRequest, DeletePersistentVolumeRequest, DeleteVolumeRequest,
    ListPersistentVolumesRequest, ListVolumesRequest, PersistentVolumeView,
};
use barque_proto::types::v1::ContainerInstance;
use futures::{StreamExt, stream};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Number of instances whose volumes are listed concurrently.
const PARALLEL_LISTINGS: usize = 32;

/// The host names of the instances that have each volume.
type Hosts = BTreeMap<String, BTreeSet<String>>;

/// Returns the cluster's persistent volumes by name.
pub(super) async fn recorded(session: &Session) -> Result<BTreeMap<String, PersistentVolumeView>, Error> {
    let request = ListPersistentVolumesRequest { cluster: session.names.cluster.clone() };
    let listed = VolumeServiceClient::new(session.channel.clone()).list_persistent_volumes(request).await?;
    let views = listed.into_inner().volumes.into_iter();
    Ok(views.filter_map(|view| Some((view.volume.as_ref()?.key.as_ref()?.name.clone(), view))).collect())
}

/// Records the home of each volume whose data, or whose group's data, is on an instance already. Fails before it
/// records anything if a service could start without its data.
pub(super) async fn adopt(
    session: &Session,
    project: &Project,
    deployed: &BTreeMap<String, Deployed>,
    instances: &[ContainerInstance],
) -> Result<(), Error> {
    let groups = project.volume_groups();
    if groups.is_empty() {
        return Ok(());
    }
    check_task_volumes(project, deployed)?;

    let recorded = recorded(session).await?;
    let mut hosts = Hosts::new();
    let mut earlier = BTreeMap::new();
    if groups.iter().flatten().any(|name| !recorded.contains_key(name)) {
        earlier = session.parameters(&parameters_path(session)).await?;
        hosts = locate(session, instances).await?;
        hosts.extend(locate_host_paths(session, project, deployed, &recorded).await?);
        // An earlier version wrote `*` for a volume that was not bound.
        hosts.extend(
            earlier
                .iter()
                .filter(|(_, host)| *host != "*")
                .map(|(name, host)| (name.clone(), [host.clone()].into())),
        );
    }
    for (name, volume) in recorded.iter().filter_map(|(name, view)| Some((name, view.volume.as_ref()?))) {
        hosts.insert(name.clone(), [volume.home_name.clone()].into());

        let owner = volume.labels.get(PROJECT_LABEL).filter(|owner| **owner != session.names.owner());
        let is_claimed =
            project.volumes.get(name).is_some_and(|it| !it.is_external && it.host_path.is_none());
        if let Some(owner) = owner.filter(|_| is_claimed && session.pass != Pass::Apply) {
            eprintln!(
                "barque: the volume {name} is shared with the project {owner}; declare it `external` to confirm"
            );
        }
    }

    let homes: Vec<_> = groups.iter().map(|group| home(project, group, &hosts)).collect::<Result<_, _>>()?;
    for (group, home) in groups.iter().zip(homes) {
        for name in group.iter().filter(|name| !recorded.contains_key(*name)) {
            let exists = hosts.contains_key(name);
            // Only a task creates a volume with a driver's options.
            match home.filter(|_| exists || project.volumes[name].storage == Storage::Local) {
                Some(host) => {
                    create(session, project, (name, host), (exists, earlier.contains_key(name)), instances)
                        .await?
                }
                None => drop(session.announce(format!("+ volume {name}"))?),
            }
        }
    }
    Ok(())
}

/// Fails if a task that an earlier version deployed has data in a volume that is deleted with the task.
fn check_task_volumes(project: &Project, deployed: &BTreeMap<String, Deployed>) -> Result<(), Error> {
    for service in project
        .services
        .iter()
        .filter(|it| it.volumes.iter().any(|name| project.volumes[name].is_anonymous()))
    {
        let Some(current) = deployed.get(&service.name).filter(|it| it.service["runningCount"] != 0) else {
            continue;
        };

        if is_from_earlier_version(current) {
            let message = format!(
                "the anonymous volumes of {0} belong to its running task, and the new ones would be empty; save the \
                 data with `barque cp`, then run `barque compose stop {0}` and repeat this command",
                service.name
            );
            return Err(error_at(&service.location, message));
        }
    }
    Ok(())
}

/// Returns whether a service was deployed by a version that recorded no homes.
fn is_from_earlier_version(service: &Deployed) -> bool {
    service.definition.document["containerDefinitions"][0]["dockerLabels"][RESTART_LABEL].is_null()
}

/// Finds the shared volumes of the connected instances.
async fn locate(session: &Session, instances: &[ContainerInstance]) -> Result<Hosts, Error> {
    let mut hosts = Hosts::new();
    for (instance, volume) in search(session, instances).await? {
        hosts.entry(volume.name).or_default().insert(instance.name.clone());
    }
    Ok(hosts)
}

/// Finds where the host paths have been used that have neither a record nor a constraint.
async fn locate_host_paths(
    session: &Session,
    project: &Project,
    deployed: &BTreeMap<String, Deployed>,
    recorded: &BTreeMap<String, PersistentVolumeView>,
) -> Result<Hosts, Error> {
    let mut found = Hosts::new();

    for (name, volume) in
        project.volumes.iter().filter(|(name, it)| !it.has_named_host && !recorded.contains_key(*name))
    {
        let Some(path) = &volume.host_path else { continue };

        // A service that named the host has left a record under another name.
        let records = recorded.values().flat_map(|view| &view.volume);
        let records = records.filter(|record| record.labels.get(HOST_PATH_LABEL) == Some(path));
        let mut hosts: BTreeSet<_> = records.map(|record| record.home_name.clone()).collect();

        let has_path = |it: &&Deployed| {
            items(&it.definition.document["volumes"]).any(|it| it["host"]["sourcePath"] == *path)
        };
        let users: Vec<_> =
            deployed.values().filter(|it| is_from_earlier_version(it)).filter(has_path).collect();
        for user in &users {
            hosts.extend(services::latest_hosts(session, &user.name).await?);
        }

        if hosts.len() > 1 || hosts.is_empty() && !users.is_empty() {
            let message = format!(
                "failed to determine which instance has the data in {path}; name it with `node.hostname == NAME`"
            );
            return Err(error_at(&volume.location, message));
        }
        found.extend((!hosts.is_empty()).then(|| (name.clone(), hosts)));
    }
    Ok(found)
}

/// Returns the host that has data of a group, if any does.
fn home<'a>(
    project: &Project,
    group: &BTreeSet<String>,
    hosts: &'a Hosts,
) -> Result<Option<&'a String>, Error> {
    let mut places = BTreeMap::new();
    for (name, volume) in project.volumes.iter().filter(|(name, _)| group.contains(*name)) {
        if volume.is_external && !hosts.contains_key(name) {
            let message = format!(
                "no connected instance has the external volume {name}; create it with `barque volume create`"
            );
            return Err(error_at(&volume.location, message));
        }

        places
            .extend(hosts.get(name).into_iter().flatten().map(|host| (host, format!("{name} is on {host}"))));
        if places.len() > 1 {
            let places = places.into_values().collect::<Vec<_>>().join(" and ");
            let message = format!(
                "one instance must hold the data, but {places}; move a volume with `barque volume move`, or delete a copy"
            );
            return Err(error_at(&volume.location, message));
        }
    }
    Ok(places.into_keys().next())
}

/// Makes `host` the home of a volume, and deletes the parameter in which an earlier version recorded that.
async fn create(
    session: &Session,
    project: &Project,
    (name, host): (&str, &str),
    (exists, has_parameter): (bool, bool),
    instances: &[ContainerInstance],
) -> Result<(), Error> {
    let volume = &project.volumes[name];
    let Some(instance) = instances.iter().find(|instance| instance.name == host && instance.connected) else {
        let message = format!("the volume {name} belongs on {host}, which is not connected; start its agent");
        return Err(error_at(&volume.location, message));
    };

    // Only a volume that the project has created is its own to delete.
    let parameter = format!("{}/{name}", parameters_path(session));
    let mut is_own = !exists || volume.host_path.is_some();
    if has_parameter {
        let input = json!({"ResourceType": "Parameter", "ResourceId": parameter});
        is_own = session.owns(&session.invoker.call("ssm:ListTagsForResource", input).await?["TagList"]);
    }
    let mut labels = project.volume_labels(volume);
    labels.retain(|label, _| is_own || label != PROJECT_LABEL);

    let note = if is_own { "" } else { " (exists; `down --volumes` keeps it)" };
    if session.announce(format!("+ volume {name} on {host}{note}"))? {
        let request = CreatePersistentVolumeRequest {
            cluster: session.names.cluster.clone(),
            name: name.to_owned(),
            instance: instance.id.clone(),
            labels: labels.into_iter().collect(),
            ..Default::default()
        };
        VolumeServiceClient::new(session.channel.clone()).create_persistent_volume(request).await?;
    }
    if has_parameter {
        session.write("ssm:DeleteParameter", json!({"Name": parameter})).await?;
    }
    Ok(())
}

/// Returns the path of the parameters in which an earlier version recorded the host of each volume.
fn parameters_path(session: &Session) -> String {
    format!("/compose/{}/volumes", session.names.cluster)
}

/// Returns the shared volumes of the connected instances.
async fn search<'a>(
    session: &Session,
    instances: &'a [ContainerInstance],
) -> Result<Vec<(&'a ContainerInstance, SharedVolume)>, Error> {
    let listings = instances.iter().filter(|instance| instance.connected).map(async |instance| {
        let request = ListVolumesRequest { cluster: instance.cluster.clone(), instance: instance.id.clone() };
        (instance, MachineServiceClient::new(session.channel.clone()).list_volumes(request).await)
    });

    let mut found = Vec::new();
    for (instance, listed) in stream::iter(listings).buffered(PARALLEL_LISTINGS).collect::<Vec<_>>().await {
        let failure = |status: tonic::Status| {
            Error::CheckFailed(format!(
                "failed to list the volumes of {}: {}",
                instance.name,
                status.message()
            ))
        };
        found.extend(
            listed.map_err(failure)?.into_inner().volumes.into_iter().map(|volume| (instance, volume)),
        );
    }
    Ok(found)
}

/// Returns the names of the volumes that were `external` when a definition was registered.
pub(super) fn external(definition: &Definition) -> impl Iterator<Item = String> {
    let volumes = items(&definition.document["volumes"]);
    volumes
        .filter(|it| it["dockerVolumeConfiguration"]["labels"][PROJECT_LABEL].is_null())
        .map(|it| text(&it["name"]))
}

/// Returns whether Docker Compose would delete a volume of the project: without files any, and otherwise those that the
/// selected services use.
fn is_selected(project: Option<&Project>, name: &str, service: Option<&String>) -> bool {
    let is_used = |project: &Project| {
        let is_deletable = project.volumes.get(name).is_none_or(|volume| !volume.is_external);
        is_deletable
            && project.services.iter().any(|it| it.volumes.contains(name) || Some(&it.name) == service)
    };
    project.is_none_or(is_used)
}

/// Deletes the project's volumes if `is_requested`, and otherwise says where they are. It skips the `external` ones,
/// and keeps those that stand for directories or that no selected service of `project` uses.
pub(super) async fn release(
    session: &Session,
    is_requested: bool,
    project: Option<&Project>,
    external: &[String],
) -> Result<(), Error> {
    let cluster = &session.names.cluster;
    let owner = session.names.owner();
    let failure = |name: &str, host: &str, status: tonic::Status| {
        Error::NotReached(format!("failed to delete the volume {name} on {host}: {}", status.message()))
    };

    let recorded = recorded(session).await?;
    for (name, volume) in recorded.iter().filter_map(|(name, view)| Some((name, view.volume.as_ref()?))) {
        let host = &volume.home_name;
        if volume.labels.get(PROJECT_LABEL) != Some(&owner) || external.contains(name) {
            continue;
        }

        if volume.labels.contains_key(DIRECTORY_LABEL) {
            eprintln!("Kept the volume {name} on {host}, because it stands for a directory.");
        } else if !is_selected(project, name, volume.labels.get(SERVICE_LABEL)) {
            eprintln!(
                "Kept the volume {name} on {host}, because it is external or no selected service uses it."
            );
        } else if !is_requested {
            eprintln!("Kept the volume {name} on {host}; --volumes deletes it.");
        } else if session.announce(format!("- volume {name} on {host}"))? {
            let request = DeletePersistentVolumeRequest { cluster: cluster.clone(), name: name.clone() };
            let deleted =
                VolumeServiceClient::new(session.channel.clone()).delete_persistent_volume(request).await;
            deleted.map_err(|status| failure(name, host, status))?;
        }
    }
    if !is_requested {
        return Ok(());
    }

    // The volumes of global services and of file servers have no record.
    let views = selection::all(session.channel.clone(), cluster, "").await?;
    let instances: Vec<_> = views.into_iter().filter_map(|view| view.instance).collect();
    for (instance, SharedVolume { name, labels, .. }) in search(session, &instances).await? {
        let is_kept =
            [persistent_volume::LABEL, DIRECTORY_LABEL].iter().any(|label| labels.contains_key(*label));
        let is_kept =
            is_kept || external.contains(&name) || !is_selected(project, &name, labels.get(SERVICE_LABEL));
        if labels.get(PROJECT_LABEL) == Some(&owner) && !is_kept {
            session.announce(format!("- volume {name} on {}", instance.name))?;
            let request = DeleteVolumeRequest {
                cluster: cluster.clone(),
                instance: instance.id.clone(),
                name: name.clone(),
            };
            let deleted = MachineServiceClient::new(session.channel.clone()).delete_volume(request).await;
            deleted.map_err(|status| failure(&name, &instance.name, status))?;
        }
    }
    Ok(())
}
