//! Builds images with Docker, pushes them to the built-in registry, and finds the volumes that images declare.

use super::services;
use super::session::{Session, error_at};
use crate::command::image::registry::Registry;
use crate::command::image::{self, push};
use crate::error::Error;
use crate::invoke::{optional, text};
use barque_compose::{Build, Project, Reference, Service};
use barque_proto::control::v1::InstanceView;
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Stdio;
use tokio::process::Command;

/// The number of instances that are asked for an image. One may have an image that no registry has.
const PULL_ATTEMPTS_MAX: usize = 8;

type Images = BTreeMap<Reference, String>;

/// Returns the images that the services with a `build` key were last deployed with.
pub(super) async fn deployed(session: &Session, project: &Project) -> Result<Images, Error> {
    let services = services::list(session).await?;
    let mut images = Images::new();
    for (service, builder) in project.services.iter().filter_map(|it| Some((it, it.built_by.clone()?))) {
        let definition = match services.get(&service.name) {
            Some(deployed) => Some(deployed.definition.clone()),
            None => services::definition(session, &session.names.service(&service.name)).await?,
        };
        if let Some(definition) = definition {
            let image = text(&definition.document["containerDefinitions"][0]["image"]);
            images.entry(Reference::Image(builder)).or_insert(image);
        }
    }
    Ok(images)
}

/// Returns an image for each service that is built. All builds succeed before the first image is pushed.
pub(super) async fn provide(
    session: &Session,
    project: &Project,
    registry: &str,
    may_build: bool,
) -> Result<Images, Error> {
    let has_builds = project.services.iter().any(|service| service.build.is_some());
    let can_build = may_build && has_builds && has_docker().await;
    // A deployed image stays unless this command may rebuild it.
    let mut images = deployed(session, project).await?;
    for service in project.services.iter().filter(|_| may_build) {
        images.remove(&Reference::Image(service.name.clone()));
    }
    let mut built = Vec::new();
    for service in &project.services {
        let Some(reference) = service.built_by.clone().map(Reference::Image) else { continue };
        match &service.build {
            Some(build) if can_build => built.push((service, run_build(session, service, build).await?)),
            Some(build) if service.image.is_empty() && !images.contains_key(&reference) => {
                let cause = if may_build { "Docker is not available" } else { "--no-build is set" };
                let repository = session.names.repository(&service.name);
                let message = format!(
                    "failed to build {}: {cause}. Build the image with any tool, push it with `barque image push \
                     {repository} --archive FILE`, and set `image` to the name that the command prints",
                    service.name
                );
                return Err(error_at(&build.location, message));
            }
            _ => {
                if service.build.is_some() && may_build {
                    eprintln!(
                        "barque: Docker is not available, so {} uses {} without building it",
                        service.name, service.image
                    );
                }
                images.entry(reference).or_insert_with(|| service.image.clone());
            }
        }
    }
    for (service, tag) in built {
        let repository = session.names.repository(&service.name);
        let input = json!({"repositoryName": repository, "imageIds": [{"imageTag": tag}]});
        let described =
            optional(session.invoker.call("ecr:DescribeImages", input).await, "RepositoryNotFound");
        if optional(described.map(Option::unwrap_or_default), "ImageNotFound")?.is_none_or(|it| it.is_null())
        {
            session.announce(format!("+ image {repository}:{tag}"))?;
            push::upload(session.channel.clone(), (repository.clone(), None), (&repository, &tag)).await?;
        }
        images.insert(Reference::Image(service.name.clone()), format!("{registry}/{repository}:{tag}"));
    }
    Ok(images)
}

/// Returns the container paths that each service's image declares as volumes. It skips a service whose image has not
/// been built.
pub(super) async fn declared_volumes(
    session: &Session,
    project: &Project,
    built: &Images,
    (registry_host, instances): (&str, &[InstanceView]),
) -> Result<BTreeMap<String, Vec<String>>, Error> {
    // A project whose images are elsewhere needs no access to the built-in registry.
    let registry = Registry::log_in(session.channel.clone()).await;
    let is_builtin =
        |host: &str| host == registry_host || registry.as_ref().is_ok_and(|it| it.address == host);
    let mut by_image = BTreeMap::<&String, Vec<String>>::new();
    let mut by_service = BTreeMap::new();

    for service in &project.services {
        let builder = service.built_by.clone().map(Reference::Image);
        let Some(image) = builder.map_or(Some(&service.image), |builder| built.get(&builder)) else {
            continue;
        };

        if !by_image.contains_key(image) {
            let found = match (image.split_once('/'), &registry) {
                (Some((host, path)), Ok(registry)) if is_builtin(host) => registry.image_volumes(path).await,
                (Some((host, _)), Err(error)) if is_builtin(host) => {
                    Err(Error::CheckFailed(error.to_string()))
                }
                _ => pull(session, image, instances).await,
            };
            let failure = |error| {
                error_at(&service.location, format!("failed to find the volumes of {image}: {error}"))
            };
            by_image.insert(image, found.map_err(failure)?);
        }
        by_service.insert(service.name.clone(), by_image[image].clone());
    }
    Ok(by_service)
}

/// Has an agent pull an image, because only agents have the credentials. Returns the image's volumes.
async fn pull(session: &Session, image: &str, instances: &[InstanceView]) -> Result<Vec<String>, Error> {
    let connected = instances.iter().filter(|view| view.instance.as_ref().is_some_and(|it| it.connected));
    let mut failure = Error::NotReached("no instance is connected".into());

    for view in connected.take(PULL_ATTEMPTS_MAX) {
        match image::pull(session.channel.clone(), &session.names.cluster, view, image).await {
            Ok(pulled) => return Ok(pulled.volumes),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

async fn has_docker() -> bool {
    let status =
        Command::new("docker").arg("version").stdout(Stdio::null()).stderr(Stdio::null()).status().await;
    status.is_ok_and(|status| status.success())
}

/// Builds an image under the name of its repository. Returns a tag that changes only if the image does.
async fn run_build(session: &Session, service: &Service, build: &Build) -> Result<String, Error> {
    eprintln!("Building {}", service.name);
    let directory = tempfile::tempdir()?;
    let id_file = directory.path().join("id");
    let dockerfile = directory.path().join("Dockerfile");
    let mut command = Command::new("docker");
    command.args(["build", "--tag", &session.names.repository(&service.name), "--iidfile"]).arg(&id_file);
    if let Some(inline) = &build.dockerfile {
        std::fs::write(&dockerfile, inline)?;
        command.arg("--file").arg(&dockerfile);
    }
    // Attestations contain the time, and would give every build another ID.
    command.args(&build.options).args(["--", &build.context]).env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
    if !command.stdin(Stdio::null()).stdout(std::io::stderr()).status().await?.success() {
        return Err(error_at(
            &build.location,
            format!("`docker build` failed for {}; nothing was changed", service.name),
        ));
    }
    Ok(format!("{:.16}", std::fs::read_to_string(id_file)?.trim().trim_start_matches("sha256:")))
}
