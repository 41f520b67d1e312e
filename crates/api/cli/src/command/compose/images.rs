//! Builds images with Docker and pushes them to the built-in registry.

use super::services;
use super::session::{Session, error_at};
use crate::command::image::push;
use crate::command::lb::unpublish::optional;
use crate::error::Error;
use crate::invoke::text;
use barque_compose::{Build, Project, Reference, Service};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Stdio;
use tokio::process::Command;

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
