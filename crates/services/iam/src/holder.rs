//! The inline policies, attached policies and permissions boundaries of roles, users and groups.

pub(crate) mod attached;
pub(crate) mod boundary;
mod inline;

use std::collections::{BTreeMap, BTreeSet};

use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Error, IndexEntry, Reference, Resource, Service, Transaction, View};

use crate::entity::{self, Entity};
use crate::shapes::{PolicyUsageType, op};
use crate::stored::{Policies, Policy};

/// The policies of a holder that has none.
pub(crate) static NO_POLICIES: Policies =
    Policies { inline: BTreeMap::new(), attached: Vec::new(), boundary: String::new() };

/// A role, user or group. Its [`Resource::indexes`] and [`Resource::references`] must include those of its
/// [`Policies`].
pub(crate) trait Holder: Entity {
    /// The maximum total size of the inline policies, in characters other than white space.
    const INLINE_SIZE_MAX: usize;

    fn unique_id(&self) -> &str;

    fn policies(&self) -> &Policies;

    /// Returns the policies for a change. Fails if they cannot be changed.
    fn policies_mut(&mut self) -> Result<&mut Policies, Error>;
}

impl Policies {
    pub(crate) fn boundary_arn(&self) -> Option<&str> {
        (!self.boundary.is_empty()).then_some(&self.boundary)
    }

    /// Returns the entries under which a holder is found by the ARNs of its policies. Each index is named after
    /// a [`PolicyUsageType`].
    pub(crate) fn indexes(&self) -> Vec<IndexEntry> {
        let entry = |usage: PolicyUsageType, arn: &str| IndexEntry::new(usage.as_str(), arn);
        let attached = self.attached.iter().map(|arn| entry(PolicyUsageType::PermissionsPolicy, arn));
        attached
            .chain(self.boundary_arn().map(|arn| entry(PolicyUsageType::PermissionsBoundary, arn)))
            .collect()
    }

    /// Returns the references that prevent the deletion of the customer managed policies in use.
    pub(crate) fn references(&self) -> Vec<Reference> {
        let arns = self.attached.iter().map(String::as_str).chain(self.boundary_arn());
        let ids: BTreeSet<String> = arns.filter_map(Policy::stored_id).collect();
        ids.iter().map(|id| Reference::restrict(Policy::key(id))).collect()
    }

    /// Fails with `DeleteConflict` if inline or attached policies remain.
    pub(crate) fn check_deletable(&self) -> Result<(), Error> {
        if !self.attached.is_empty() {
            return Err(entity::delete_conflict("detach all policies"));
        }
        if !self.inline.is_empty() {
            return Err(entity::delete_conflict("delete policies"));
        }
        Ok(())
    }

    /// Returns the inline documents and the default versions of the attached policies.
    pub(crate) fn documents(&self, view: &View<'_>) -> Result<Vec<String>, Error> {
        let inline = self.inline.values().map(|policy| Ok(policy.document.clone()));
        inline.chain(self.attached.iter().map(|arn| Policy::default_document(view, arn))).collect()
    }

    /// Returns the default version of the permissions boundary.
    pub(crate) fn boundary_document(&self, view: &View<'_>) -> Result<Option<String>, Error> {
        self.boundary_arn().map(|arn| Policy::default_document(view, arn)).transpose()
    }
}

/// Applies `change` to the policies of the holder with this name.
fn update<H: Holder>(
    tx: &mut Transaction<'_>,
    name: &str,
    change: impl FnOnce(&View<'_>, &mut Policies) -> Result<(), Error>,
) -> Result<Empty, Error> {
    let mut holder = entity::find::<H>(tx, name)?.value;
    change(tx, holder.policies_mut()?)?;
    tx.put(&holder)?;
    Ok(Empty {})
}

pub(crate) fn register(service: Service) -> Service {
    service
        .mutation::<op::PutRolePolicy>()
        .mutation::<op::DeleteRolePolicy>()
        .query::<op::GetRolePolicy>()
        .query::<op::ListRolePolicies>()
        .mutation::<op::PutUserPolicy>()
        .mutation::<op::DeleteUserPolicy>()
        .query::<op::GetUserPolicy>()
        .query::<op::ListUserPolicies>()
        .mutation::<op::PutGroupPolicy>()
        .mutation::<op::DeleteGroupPolicy>()
        .query::<op::GetGroupPolicy>()
        .query::<op::ListGroupPolicies>()
        .mutation::<op::AttachRolePolicy>()
        .mutation::<op::DetachRolePolicy>()
        .query::<op::ListAttachedRolePolicies>()
        .mutation::<op::AttachUserPolicy>()
        .mutation::<op::DetachUserPolicy>()
        .query::<op::ListAttachedUserPolicies>()
        .mutation::<op::AttachGroupPolicy>()
        .mutation::<op::DetachGroupPolicy>()
        .query::<op::ListAttachedGroupPolicies>()
        .mutation::<op::PutRolePermissionsBoundary>()
        .mutation::<op::DeleteRolePermissionsBoundary>()
        .mutation::<op::PutUserPermissionsBoundary>()
        .mutation::<op::DeleteUserPermissionsBoundary>()
}
