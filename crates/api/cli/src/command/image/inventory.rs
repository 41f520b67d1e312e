//! `barque image ls`, `barque image show` and `barque image rm`, and the lookup of short image names.

use super::push::destination;
use crate::command::definition;
use crate::command::lb::items;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text};
use crate::output::{Output, print, short, table};
use crate::selection;
use barque_client::Channel;
use barque_client::image::builtin_name;
use barque_image::reference::normalize;
use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use barque_proto::control::v1::run_command_response::Message;
use barque_proto::control::v1::{
    InstanceView, ListClustersRequest, ListServicesRequest, ListTasksRequest, RunCommandRequest,
};
use clap::Args;
use futures::{StreamExt, stream};
use indicatif::HumanBytes;
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Number of instances whose images are listed concurrently.
const PARALLEL_LISTINGS: usize = 32;
/// Number of instances that a row of the table names.
const NAMED_INSTANCES_MAX: usize = 3;

/// Options of `barque image ls`.
#[derive(Debug, Args)]
pub struct List {
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

/// Options of `barque image rm`.
#[derive(Debug, Args)]
pub struct Remove {
    /// Image names, such as web:1.0
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
    /// Delete an image even if a task or a service uses it
    #[arg(long, short = 'f')]
    force: bool,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// The places that have an image.
#[derive(Debug, Default, Serialize)]
struct Copies {
    size_bytes: u64,
    in_registry: bool,
    instances: Vec<String>,
    #[serde(skip)]
    instance_ids: Vec<String>,
    /// The digest of the image in the registry.
    digest: Option<String>,
}

/// Images by their full reference.
type Inventory = BTreeMap<String, Copies>;

impl List {
    /// Prints all images, or those that `name` refers to.
    pub(super) async fn run(self, name: Option<&String>) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut images = inventory(&channel, &self.cluster).await?;
        if let Some(name) = name {
            images = select(&channel, images, std::slice::from_ref(name)).await?;
        }

        print_document(self.output, &json!({"images": images}), |_| {
            let rows = images.iter().map(|(reference, copies)| {
                vec![
                    familiar(reference).to_owned(),
                    HumanBytes(copies.size_bytes).to_string(),
                    copies.places(),
                ]
            });
            table(&["image", "size", "location"], rows)
        })
    }
}

impl Copies {
    fn places(&self) -> String {
        let mut places = Vec::from_iter(self.in_registry.then(|| "registry".to_owned()));
        match self.instances.len() {
            ..=NAMED_INSTANCES_MAX => places.extend(self.instances.iter().cloned()),
            count => places.push(format!("{count} instances")),
        }
        places.join(", ")
    }
}

impl Remove {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let images = inventory(&channel, &self.cluster).await?;

        // Nothing is deleted until every name has been checked.
        let selected = select(&channel, images, &self.images).await?;
        if !self.force {
            self.check_unused(&channel, &selected).await?;
        }

        for (reference, copies) in &selected {
            for instance in &copies.instance_ids {
                run_action(&channel, (&self.cluster, instance), Action::RemoveImage, reference).await?;
            }
            if copies.in_registry {
                delete_tag(&Invoker::new(channel.clone()), reference).await?;
            }
            print(&format!("deleted {} from {}", familiar(reference), copies.places()))?;
        }
        Ok(())
    }

    async fn check_unused(&self, channel: &Channel, images: &Inventory) -> Result<(), Error> {
        // All clusters share the registry.
        let mut clusters = BTreeSet::from([self.cluster.clone()]);
        if images.values().any(|copies| copies.in_registry) {
            let views = channel.list(ListClustersRequest::default()).await?.clusters;
            clusters.extend(views.into_iter().filter_map(|view| Some(view.cluster?.name)));
        }

        let is_selected = |name: &str| {
            let digest = name.split_once('@').map(|(_, digest)| digest);
            let has_digest = |copies: &Copies| digest.is_some() && copies.digest.as_deref() == digest;
            images.contains_key(&full_name(name)) || images.values().any(has_digest)
        };

        for cluster in clusters {
            if let Some((image, user)) =
                used_images(channel, &cluster).await?.into_iter().find(|(image, _)| is_selected(image))
            {
                return Err(Error::Input(format!(
                    "{user} in the cluster {cluster} uses {image} and could not be replaced without it; delete it first, or pass --force"
                )));
            }
        }
        Ok(())
    }
}

/// Returns the images that `names` refer to, and fails if a name refers to none.
async fn select(channel: &Channel, mut images: Inventory, names: &[String]) -> Result<Inventory, Error> {
    let mut selected = Inventory::new();
    for name in names {
        let references = [
            full_name(name),
            full_name(&builtin_name(&Invoker::new(channel.clone()), name).await?.unwrap_or_default()),
        ];
        selected.extend(references.iter().filter_map(|reference| images.remove_entry(reference)));
        if !references.iter().any(|reference| selected.contains_key(reference)) {
            return Err(Error::Input(format!(
                "the image {name} was not found; `barque image ls` lists the images"
            )));
        }
    }

    // The tasks of a service pull by digest, so their instances keep the image under that name too.
    let tagged = BTreeSet::from_iter(images.iter().filter_map(pinned_name));
    let pinned =
        Vec::from_iter(selected.iter().filter_map(pinned_name).filter(|name| !tagged.contains(name)));
    selected.extend(pinned.iter().filter_map(|name| images.remove_entry(name)));
    Ok(selected)
}

/// Returns `REPOSITORY@DIGEST` for a tag in the registry.
fn pinned_name((reference, copies): (&String, &Copies)) -> Option<String> {
    let (repository, _) = reference.rsplit_once(':')?;
    Some(format!("{repository}@{}", copies.digest.as_ref()?))
}

/// Returns the images of a cluster's running tasks and active deployments, each with one of its users.
async fn used_images(channel: &Channel, cluster: &str) -> Result<BTreeMap<String, String>, Error> {
    let mut used = BTreeMap::new();

    let request = ListTasksRequest { cluster: cluster.to_owned(), ..ListTasksRequest::default() };
    for task in channel.list(request).await?.tasks.into_iter().filter_map(|view| view.task) {
        let user = format!("the task {} of {}", short(&task.id), task.group);
        used.extend(task.containers.into_iter().map(|container| (container.image, user.clone())));
    }

    // A service has no task while it waits to replace one that has crashed.
    let request = ListServicesRequest { cluster: cluster.to_owned(), ..ListServicesRequest::default() };
    let services = channel.list(request).await?.services.into_iter().filter_map(|view| view.service);
    for service in services.filter(|service| service.status == "ACTIVE") {
        for deployment in &service.deployments {
            let spec =
                definition::fetch(channel, format!("{}:{}", deployment.family, deployment.revision)).await?;
            for container in spec.containers {
                used.entry(container.image).or_insert_with(|| format!("the service {}", service.name));
            }
        }
    }
    Ok(used)
}

async fn delete_tag(invoker: &Invoker, reference: &str) -> Result<(), Error> {
    let (repository, tag) = destination(reference)?;
    let input = json!({"repositoryName": repository, "imageIds": [{"imageTag": tag}]});

    let deleted = invoker.call("ecr:BatchDeleteImage", input).await?;
    let reason = deleted["failures"][0]["failureReason"].as_str();
    reason.map_or(Ok(()), |reason| Err(Error::CheckFailed(format!("failed to delete {reference}: {reason}"))))
}

/// Lists the tagged images of the registry, and the images of the connected instances.
async fn inventory(channel: &Channel, cluster: &str) -> Result<Inventory, Error> {
    let invoker = Invoker::new(channel.clone());
    let mut images = Inventory::new();

    for repository in
        invoker.list("ecr:DescribeRepositories", json!({}), ("repositories", "nextToken")).await?
    {
        let input = json!({"repositoryName": repository["repositoryName"]});
        for image in invoker.list("ecr:DescribeImages", input, ("imageDetails", "nextToken")).await? {
            let size_bytes = image["imageSizeInBytes"].as_u64().unwrap_or_default();
            for tag in items(&image["imageTags"]) {
                let reference = full_name(&format!("{}:{}", text(&repository["repositoryUri"]), text(tag)));
                let digest = image["imageDigest"].as_str().map(str::to_owned);
                images
                    .insert(reference, Copies { size_bytes, in_registry: true, digest, ..Copies::default() });
            }
        }
    }

    let mut instances = selection::all(channel.clone(), cluster, "").await?;
    instances.sort_by_cached_key(selection::name);
    let listings = instances.iter().map(async |view| (view, list_instance(channel, cluster, view).await));
    for (view, listing) in stream::iter(listings).buffered(PARALLEL_LISTINGS).collect::<Vec<_>>().await {
        for (reference, size) in listing.lines().filter_map(|line| line.split_once(' ')) {
            let new = || Copies { size_bytes: size.parse().unwrap_or_default(), ..Copies::default() };
            let copies = images.entry(reference.to_owned()).or_insert_with(new);
            copies.instances.push(selection::name(view));
            copies.instance_ids.push(selection::id(view));
        }
    }
    Ok(images)
}

/// Returns an agent's list of images. One instance that fails must not hide the images of the others.
async fn list_instance(channel: &Channel, cluster: &str, view: &InstanceView) -> String {
    let listed = run_action(channel, (cluster, &selection::id(view)), Action::ListImages, "").await;

    listed.unwrap_or_else(|error| {
        eprintln!("barque: warning: failed to list the images of {}: {error}", selection::name(view));
        String::new()
    })
}

/// Has an agent run a built-in action, and returns its output.
async fn run_action(
    channel: &Channel,
    (cluster, instance): (&str, &str),
    action: Action,
    image: &str,
) -> Result<String, Error> {
    let command = MachineCommand { action: action.into(), image: image.into(), ..MachineCommand::default() };
    let request =
        RunCommandRequest { cluster: cluster.into(), instance: instance.into(), command: Some(command) };
    let mut responses = MachineServiceClient::new(channel.clone()).run_command(request).await?.into_inner();

    let mut output = String::new();
    loop {
        match responses.message().await?.and_then(|response| response.message) {
            Some(Message::Output(chunk)) => output += &String::from_utf8_lossy(&chunk.data),
            Some(Message::End(end)) if end.error.is_empty() => return Ok(output),
            Some(Message::End(end)) => return Err(Error::NotReached(end.error)),
            None => {
                return Err(Error::NotReached("the connection was closed before the agent responded".into()));
            }
        }
    }
}

/// Returns the name of an image for a task definition, and whether the image is in the installation's registry.
pub(crate) async fn resolve(channel: &Channel, name: &str) -> Result<(String, bool), Error> {
    let Some(builtin) = builtin_name(&Invoker::new(channel.clone()), name).await? else {
        return Ok((name.to_owned(), false));
    };

    if builtin != name {
        eprintln!("Using {builtin}.");
    }
    Ok((builtin, true))
}

fn full_name(name: &str) -> String {
    normalize(name).unwrap_or_else(|_| name.to_owned())
}

/// Shortens a reference as Docker does.
fn familiar(reference: &str) -> &str {
    let short = ["docker.io/library/", "docker.io/"].iter().find_map(|prefix| reference.strip_prefix(prefix));
    short.unwrap_or(reference)
}
