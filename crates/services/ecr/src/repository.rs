//! Repositories.

use barque_model::Scope;
use barque_service_kit::{Access, IndexEntry, Resource, StoreError, Stored, Transaction, View};

use crate::error::EcrError;
use crate::name;
use crate::stored::Repository;

const BY_UID: &str = "uid";

impl Resource for Repository {
    const KIND: &'static str = "ecr:repository";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(BY_UID, &self.uid)]
    }
}

impl Repository {
    /// Returns a repository with default settings, which the caller puts after checking that the name is free.
    pub(crate) fn new(tx: &mut Transaction<'_>, name: &str) -> Result<Self, EcrError> {
        name::check_repository(name)?;
        let uid = tx.random_string(b"0123456789abcdefghijklmnopqrstuvwxyz", 20);
        Ok(Self { name: name.to_owned(), uid, created_at_ms: tx.now().0, ..Self::default() })
    }

    /// Returns the ID of the link, image or tag `name` in this repository. For an empty name, that is the prefix of
    /// all of them.
    pub(crate) fn content_id(&self, name: &str) -> String {
        content_id(&self.uid, name)
    }

    pub(crate) fn is_tag_immutable(&self, tag: &str) -> bool {
        self.is_immutable != self.mutability_exclusions.iter().any(|each| name::matches_wildcard(each, tag))
    }
}

pub(crate) fn content_id(repository_uid: &str, name: &str) -> String {
    format!("{repository_uid}/{name}")
}

pub(crate) fn arn(scope: &Scope, name: &str) -> String {
    scope.arn("ecr", format_args!("repository/{name}"))
}

/// Returns the permission on a repository, which need not exist, with its policy and tags.
pub(crate) fn access(view: &View<'_>, name: &str) -> Result<Access, StoreError> {
    let access = Access::on(arn(view.scope(), name));
    let Some(Stored { value, tags, .. }) = view.get::<Repository>(name)? else { return Ok(access) };
    Ok(access.resource_tags(tags).resource_policy(Some(value.policy).filter(|policy| !policy.is_empty())))
}

pub(crate) fn find(view: &View<'_>, name: &str) -> Result<Repository, EcrError> {
    name::check_repository(name)?;
    let repository = view.get::<Repository>(name)?;
    Ok(repository.ok_or_else(|| EcrError::RepositoryNotFound(name.to_owned()))?.value)
}

/// Returns whether the repository with this `uid` still exists.
pub(crate) fn exists(view: &View<'_>, uid: &str) -> bool {
    view.find::<Repository>(BY_UID, uid, None).next().is_some()
}

/// Checks that a repository which was read earlier has not been deleted, and returns its current settings. Writes
/// use it so that they never reach a namesake that they were not authorized for.
pub(crate) fn refresh(view: &View<'_>, repository: &Repository) -> Result<Repository, EcrError> {
    let current = Some(find(view, &repository.name)?).filter(|current| current.uid == repository.uid);
    current.ok_or_else(|| EcrError::RepositoryNotFound(repository.name.clone()))
}
