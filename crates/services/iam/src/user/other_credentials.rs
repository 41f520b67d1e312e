//! Passwords, MFA devices, SSH keys, signing certificates and service-specific credentials. None can be created,
//! but Terraform lists and deletes them before it destroys a user with `force_destroy`.

use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Service, Transaction, View};

use super::{access, user_name};
use crate::entity;
use crate::shapes::{code, op};
use crate::stored::User;

/// The operations whose `UserName` defaults to the caller.
pub(super) const WITH_OPTIONAL_USER: &[&str] = &[
    "ListMFADevices",
    "ListSSHPublicKeys",
    "ListSigningCertificates",
    "ListServiceSpecificCredentials",
    "DeleteLoginProfile",
];

pub(super) fn register(service: Service) -> Service {
    service
        .query::<op::ListMFADevices>()
        .query::<op::ListSSHPublicKeys>()
        .query::<op::ListSigningCertificates>()
        .query::<op::ListServiceSpecificCredentials>()
        .query::<op::ListVirtualMFADevices>()
        .mutation::<op::DeleteLoginProfile>()
}

macro_rules! empty_list {
    ($operation:ident, $field:ident: $empty:expr) => {
        impl Query for op::$operation {
            const FIELDS: &'static [&'static str] = &["UserName", "Marker", "MaxItems"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                access(view, input.user_name.as_deref())
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                entity::find::<User>(view, user_name(input.user_name.as_deref())?)?;
                Ok(Self::Output { $field: $empty, is_truncated: Some(false), marker: None })
            }
        }
    };
}

empty_list!(ListMFADevices, mfa_devices: Vec::new());
empty_list!(ListSSHPublicKeys, ssh_public_keys: Some(Vec::new()));
empty_list!(ListSigningCertificates, certificates: Vec::new());
empty_list!(ListServiceSpecificCredentials, service_specific_credentials: Some(Vec::new()));

impl Query for op::ListVirtualMFADevices {
    const FIELDS: &'static [&'static str] = &["AssignmentStatus", "Marker", "MaxItems"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, _: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { virtual_mfa_devices: Vec::new(), is_truncated: Some(false), marker: None })
    }
}

impl Mutation for op::DeleteLoginProfile {
    const FIELDS: &'static [&'static str] = &["UserName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, input.user_name.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let user = entity::find::<User>(tx, user_name(input.user_name.as_deref())?)?;
        Err(Error::new(
            code::NO_SUCH_ENTITY,
            format!("Login Profile for User {} cannot be found.", user.name),
        ))
    }
}
