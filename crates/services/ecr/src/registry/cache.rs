//! The pull-through cache. A pull of a manifest imports that manifest, and its children and blobs follow when they
//! are pulled.

use axum::http::StatusCode;
use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::{Services, View, read, transact};
use futures::FutureExt;

use super::call::Call;
use super::failure::Failure;
use super::imports::Imports;
use super::manifests::tag_of;
use super::route::Route;
use super::upstream::Upstream;
use crate::error::EcrError;
use crate::image::{self, Origin};
use crate::name::Digest;
use crate::pull_through::rule_for;
use crate::stored::{Blob, Image, ImageTag, Link, PullThroughRule, Repository};
use crate::{HOUR_MS, blob, repository};

/// Interval at which a tag is compared with the upstream registry.
const RECHECK_MS: u64 = 24 * HOUR_MS;
/// Delay before a failed comparison is repeated. Pulls in between do not wait for the upstream registry.
const RETRY_MS: u64 = HOUR_MS / 6;
/// Maximum concurrent imports of manifests, and of blobs. Each holds up to 10 MiB.
const IMPORTS_MAX: usize = 8;
/// The principal in the log for imports, which several callers share.
const PRINCIPAL: &str = "pullthroughcache.ecr.amazonaws.com";

/// A rule, and the upstream name of a repository.
type Source = (PullThroughRule, String);

/// Why a manifest has to be imported.
#[derive(Debug, Clone, PartialEq)]
enum Miss {
    Repository,
    Image,
    /// An index that is already imported lists the image.
    Child,
    /// The cached tag is due for a comparison.
    Stale(ImageTag),
}

pub(super) struct Cache {
    importer: Importer,
    manifests: Imports,
    blobs: Imports,
}

#[derive(Clone)]
struct Importer {
    master: MasterContext,
    services: Services,
    caller: Caller,
}

impl Cache {
    pub(super) fn new(master: MasterContext, services: Services) -> Self {
        let importer = Importer { master, services, caller: Caller { principal: PRINCIPAL.to_owned() } };
        Self { importer, manifests: Imports::new(IMPORTS_MAX), blobs: Imports::new(IMPORTS_MAX) }
    }

    /// Imports the manifest that `call` names, if a rule covers it and it is missing or stale.
    pub(super) async fn import_manifest(&self, call: &Call<'_>) -> Result<(), Failure> {
        let Call { master, route, .. } = call;
        let found = read(master, Consistency::Linearizable, |view| find_miss(view, route)).await?;
        let Some((_, miss)) = found else { return Ok(()) };
        let may_create = miss == Miss::Repository;
        let key = format!("{}:{} {may_create}", route.name, route.reference);
        let import =
            self.manifests.join(key, self.importer.clone().manifest(route.clone(), may_create).boxed());
        let actions = ["ecr:BatchImportUpstreamImage"];
        let imported = match miss {
            Miss::Child => import.await,
            Miss::Repository => {
                let import = call.authorize(&["ecr:CreateRepository"], &route.name, import).boxed();
                call.authorize(&actions, &route.name, import).await
            }
            Miss::Image | Miss::Stale(_) => call.authorize(&actions, &route.name, import).await,
        };
        match imported {
            Err(_) if matches!(miss, Miss::Stale(_)) => Ok(()),
            // Clients that push ask whether a manifest exists, and would give up after a denial.
            Err(failure) if failure.is_denied() => {
                let message = format!("The image is not in the pull-through cache. {}", failure.0.message);
                Err(Failure::new(StatusCode::NOT_FOUND, "MANIFEST_UNKNOWN", message))
            }
            imported => imported,
        }
    }

    /// Imports a blob if a rule covers the repository and one of its images uses the blob.
    pub(super) async fn import_blob(
        &self,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<Option<Blob>, Failure> {
        let master = &self.importer.master;
        let link =
            Link { repository_uid: repository.uid.clone(), digest: digest.to_string(), ..Link::default() };
        let source = read(master, Consistency::Stale, |view| {
            if image::uses(view, &link) { rule_for(view, &repository.name) } else { Ok(None) }
        });
        let Some(source) = source.await? else { return Ok(None) };
        let import = self.importer.clone().blob(source, repository.clone(), digest.clone()).boxed();
        self.blobs.join(repository.content_id(digest.as_str()), import).await?;
        Ok(read(master, Consistency::Stale, |view| blob::get(view, repository, digest)).await?)
    }
}

fn find_miss(
    view: &View<'_>,
    Route { name, reference, .. }: &Route,
) -> Result<Option<(Source, Miss)>, EcrError> {
    let tag = tag_of(reference)?;
    let source = rule_for(view, name)?;
    let Some(source) = source else { return Ok(None) };
    let Some(repository) = view.get::<Repository>(name)? else { return Ok(Some((source, Miss::Repository))) };
    let id = repository.content_id(reference);
    let miss = match tag {
        Some(tag) => image::get_tag(view, &repository, tag)?.map_or(Some(Miss::Image), |tag| {
            // A tag that a client pushed has no time of comparison, and is never replaced.
            let is_stale = tag.checked_at_ms != 0 && tag.checked_at_ms + RECHECK_MS <= view.now().0;
            is_stale.then_some(Miss::Stale(tag))
        }),
        None if view.get::<Image>(&id)?.is_some() => None,
        None => Some(if image::is_listed(view, &id) { Miss::Child } else { Miss::Image }),
    };
    Ok(miss.map(|miss| (source, miss)))
}

impl Importer {
    async fn manifest(self, route: Route, may_create: bool) -> Result<(), Failure> {
        let Self { master, caller, .. } = &self;
        let found = read(master, Consistency::Linearizable, |view| find_miss(view, &route)).await?;
        let Some((source, miss)) = found else { return Ok(()) };
        let imported = self.fetch_manifest(source, &route, may_create).boxed().await;
        if let (Err(failure), Miss::Stale(tag)) = (&imported, miss) {
            let repository = &route.name;
            let cause = &failure.0.message;
            tracing::warn!(
                repository,
                tag = tag.name,
                cause,
                "failed to refresh a tag; serving the cached image"
            );
            transact(master, caller, |tx| {
                if find_miss(tx, &route)?.is_some_and(|(_, miss)| miss == Miss::Stale(tag.clone())) {
                    tx.put(&ImageTag { checked_at_ms: tx.now().0 + RETRY_MS - RECHECK_MS, ..tag.clone() })?;
                }
                Ok::<_, EcrError>(())
            })
            .await?;
        }
        imported
    }

    async fn fetch_manifest(&self, source: Source, route: &Route, may_create: bool) -> Result<(), Failure> {
        let Self { master, services, caller } = self;
        let manifest = Upstream::new(master, services, source).await?.manifest(&route.reference).await?;
        let repository = transact(master, caller, |tx| {
            if may_create && tx.get::<Repository>(&route.name)?.is_none() {
                let repository = Repository::new(tx, &route.name)?;
                tx.put(&repository)?;
            }
            repository::find(tx, &route.name)
        })
        .await?;
        image::put(master, caller, &repository, &manifest, tag_of(&route.reference)?, Origin::Upstream)
            .await?;
        Ok(())
    }

    async fn blob(self, source: Source, repository: Repository, digest: Digest) -> Result<(), Failure> {
        let Self { master, services, caller } = &self;
        if read(master, Consistency::Linearizable, |view| blob::get(view, &repository, &digest))
            .await?
            .is_some()
        {
            return Ok(());
        }
        // A blob that another repository has is fetched too: a manifest does not prove access to its blobs.
        let upstream = Upstream::new(master, services, source).await?;
        match blob::put(master, caller, &repository, &digest, upstream.blob(&digest).await?).await {
            Err(error @ (EcrError::DigestMismatch { .. } | EcrError::Interrupted(_))) => {
                Err(upstream.failed(&error))
            }
            stored => Ok(stored.map(drop)?),
        }
    }
}
