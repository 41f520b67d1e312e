//! Attachments of managed policies.

use std::collections::BTreeMap;

use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{Holder, update};
use crate::entity::{self, Entity};
use crate::shapes::{AttachedPolicy, code, op};
use crate::stored::{Group, Policy, Role, User};

/// The highest quota that AWS grants on request.
const ATTACHED_MAX: usize = 20;

/// Attaches the policy with this ARN to the holder with this name, unless it is attached.
pub(crate) fn attach<H: Holder>(tx: &mut Transaction<'_>, holder: &str, arn: &str) -> Result<Empty, Error> {
    update::<H>(tx, holder, |view, policies| {
        let arn = Policy::attachable_arn(view, arn)?;
        if !policies.attached.contains(&arn) {
            policies.attached.push(arn);
        }
        if policies.attached.len() > ATTACHED_MAX {
            return Err(entity::limit_exceeded(&format!("policies per {}", H::TYPE), ATTACHED_MAX));
        }
        Ok(())
    })
}

/// Detaches the policy with this ARN. Fails with `NoSuchEntity` if it is not attached.
pub(crate) fn detach<H: Holder>(tx: &mut Transaction<'_>, holder: &str, arn: &str) -> Result<Empty, Error> {
    update::<H>(tx, holder, |view, policies| {
        let arn = Policy::canonical_arn(view, arn)?;
        let index = policies.attached.iter().position(|attached| *attached == arn);
        let index =
            index.ok_or_else(|| Error::new(code::NO_SUCH_ENTITY, format!("Policy {arn} was not found.")))?;
        policies.attached.remove(index);
        Ok(())
    })
}

fn access<H: Holder>(view: &View<'_>, holder: &str, arn: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<H>(view, holder)?.key("iam:PolicyARN", Policy::canonical_arn(view, arn)?)])
}

fn list<H: Holder>(
    view: &View<'_>,
    holder: &str,
    (path_prefix, marker, max_items): (Option<&str>, Option<&str>, Option<i32>),
) -> Result<(Vec<AttachedPolicy>, Option<String>), Error> {
    let mut entries = BTreeMap::new();
    for arn in &entity::find::<H>(view, holder)?.policies().attached {
        let policy = Policy::in_use(view, arn)?;
        if policy.path().starts_with(path_prefix.unwrap_or("/")) {
            let shape =
                AttachedPolicy { policy_name: Some(policy.name.clone()), policy_arn: Some(arn.clone()) };
            entries.insert(policy.sort_key(), shape);
        }
    }
    entity::page("attached", marker, max_items)?.fill(entries.into_iter().map(Ok))
}

macro_rules! master {
    ($kind:ty, $field:ident = $member:literal, $attach:ident, $detach:ident, $list:ident) => {
        impl Mutation for op::$attach {
            const FIELDS: &'static [&'static str] = &[$member, "PolicyArn"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                access::<$kind>(view, &input.$field, &input.policy_arn)
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                attach::<$kind>(tx, &input.$field, &input.policy_arn)
            }
        }

        impl Mutation for op::$detach {
            const FIELDS: &'static [&'static str] = &[$member, "PolicyArn"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                access::<$kind>(view, &input.$field, &input.policy_arn)
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                detach::<$kind>(tx, &input.$field, &input.policy_arn)
            }
        }

        impl Query for op::$list {
            const FIELDS: &'static [&'static str] = &[$member, "PathPrefix", "Marker", "MaxItems"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let paging = (input.path_prefix.as_deref(), input.marker.as_deref(), input.max_items);
                let (policies, marker) = list::<$kind>(view, &input.$field, paging)?;
                Ok(Self::Output {
                    attached_policies: Some(policies),
                    is_truncated: Some(marker.is_some()),
                    marker,
                })
            }
        }
    };
}

master!(Role, role_name = "RoleName", AttachRolePolicy, DetachRolePolicy, ListAttachedRolePolicies);
master!(User, user_name = "UserName", AttachUserPolicy, DetachUserPolicy, ListAttachedUserPolicies);
master!(Group, group_name = "GroupName", AttachGroupPolicy, DetachGroupPolicy, ListAttachedGroupPolicies);
