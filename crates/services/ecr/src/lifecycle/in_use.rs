//! Finds the images that ECS runs, or may have to run again.

use barque_context::MasterContext;
use barque_model::{Service, ServiceStatus};
use barque_service_kit::View;
use barque_state::State;
use std::collections::{BTreeMap, BTreeSet};

use crate::error::EcrError;
use crate::image;
use crate::stored::Repository;

/// Returns the digests of a repository's images that a live task, a deployment, a task set or a rollback needs.
///
/// The state of ECS is at least as recent as `view`, but a transaction does not conflict with changes to it.
pub(crate) fn images_in_use(
    master: &MasterContext,
    view: &View<'_>,
    repository: &Repository,
) -> Result<BTreeSet<String>, EcrError> {
    let references = master.replica().with_state(|state| references(state, &repository.name));
    let mut digests = BTreeSet::new();
    for reference in references {
        match image::find(view, repository, &reference) {
            Ok(image) => digests.extend([image.digest]),
            Err(EcrError::ImageNotFound(_) | EcrError::InvalidTag | EcrError::InvalidDigest) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(digests)
}

/// Returns the tags and digests by which ECS refers to the repository `name`.
fn references(state: &State, name: &str) -> BTreeSet<String> {
    let mut references = BTreeSet::new();
    let mut add = |image: &str, pinned: Option<&String>| {
        if let Some(reference) = reference_in(image, name) {
            references.extend([reference.to_owned()].into_iter().chain(pinned.cloned()));
        }
    };
    for container in state.tasks().filter(|task| !task.is_stopped()).flat_map(|task| &task.containers) {
        add(&container.image, Some(&container.image_digest));
    }
    let unpinned = BTreeMap::new();
    for service in state.services().filter(|service| service.status != ServiceStatus::Inactive) {
        let deployed = service.deployments.iter().map(|deployment| (&deployment.definition, &unpinned));
        let revisions = revision_ids(service).filter_map(|id| service.revision(id));
        for (definition, digests) in
            deployed.chain(revisions.map(|each| (&each.definition, &each.image_digests)))
        {
            for container in state.task_definition(definition).iter().flat_map(|each| &each.spec.containers) {
                add(&container.image, digests.get(&container.name));
            }
        }
    }
    references
}

/// Returns the revisions of a service's deployments or task sets, and the one that a rollback would restore.
fn revision_ids(service: &Service) -> impl Iterator<Item = barque_model::DeploymentId> {
    let rollback = service.primary().and_then(|primary| service.rollback_target(primary.id));
    service.deployments.iter().map(|deployment| deployment.id).chain(rollback)
}

/// Returns the tag or digest of `image` if it has the form `HOST/name[:TAG][@DIGEST]`.
///
/// Every host matches. The registry has the name of ECR, its configured address, which can change, and those of the
/// masters and their proxies. Keeping another registry's namesake is the harmless error.
fn reference_in<'a>(image: &'a str, name: &str) -> Option<&'a str> {
    let (host, path) = image.split_once('/')?;
    let suffix = path.strip_prefix(name).filter(|_| host.contains(['.', ':']) || host == "localhost")?;
    match suffix.chars().next() {
        None => Some("latest"),
        Some(':' | '@') => suffix[1..].rsplit('@').next(),
        Some(_) => None,
    }
}
