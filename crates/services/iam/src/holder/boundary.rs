//! Permissions boundaries of roles and users.

use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use super::update;
use crate::entity;
use crate::shapes::{AttachedPermissionsBoundary, PermissionsBoundaryAttachmentType, code, op};
use crate::stored::{Policies, Policy, Role, User};

/// Sets `iam:PermissionsBoundary` to the boundary that a call requests, if any.
pub(crate) fn with_requested(view: &View<'_>, access: Access, arn: Option<&str>) -> Result<Access, Error> {
    Ok(match arn {
        Some(arn) => access.key("iam:PermissionsBoundary", Policy::canonical_arn(view, arn)?),
        None => access,
    })
}

/// Returns the policies of a new role or user with the requested boundary.
pub(crate) fn initial_policies(view: &View<'_>, arn: Option<&str>) -> Result<Policies, Error> {
    let boundary = arn.map(|arn| Policy::attachable_arn(view, arn)).transpose()?.unwrap_or_default();
    Ok(Policies { boundary, ..Policies::default() })
}

pub(crate) fn to_shape(policies: &Policies) -> Option<AttachedPermissionsBoundary> {
    policies.boundary_arn().map(|arn| AttachedPermissionsBoundary {
        permissions_boundary_type: Some(PermissionsBoundaryAttachmentType::PermissionsBoundaryPolicy),
        permissions_boundary_arn: Some(arn.to_owned()),
    })
}

macro_rules! master {
    ($kind:ty, $field:ident = $member:literal, $put:ident, $delete:ident) => {
        impl Mutation for op::$put {
            const FIELDS: &'static [&'static str] = &[$member, "PermissionsBoundary"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                let access = entity::access::<$kind>(view, &input.$field)?;
                Ok(vec![with_requested(view, access, Some(&input.permissions_boundary))?])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                update::<$kind>(tx, &input.$field, |view, policies| {
                    policies.boundary = Policy::attachable_arn(view, &input.permissions_boundary)?;
                    Ok(())
                })
            }
        }

        impl Mutation for op::$delete {
            const FIELDS: &'static [&'static str] = &[$member];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![entity::access::<$kind>(view, &input.$field)?])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
                update::<$kind>(tx, &input.$field, |_, policies| {
                    if std::mem::take(&mut policies.boundary).is_empty() {
                        let message = format!("{} has no permissions boundary.", input.$field);
                        return Err(Error::new(code::NO_SUCH_ENTITY, message));
                    }
                    Ok(())
                })
            }
        }
    };
}

master!(Role, role_name = "RoleName", PutRolePermissionsBoundary, DeleteRolePermissionsBoundary);
master!(User, user_name = "UserName", PutUserPermissionsBoundary, DeleteUserPermissionsBoundary);
