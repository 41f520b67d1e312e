//! File system policies.

use crate::file_system::{access, find, find_available};
use crate::shapes::{code, op};
use crate::stored::FileSystem;
use barque_aws_protocol::shape::Empty;
use barque_policy::Document;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

impl Mutation for op::PutFileSystemPolicy {
    // No policy can lock out the root user, so there is no safety check to bypass.
    const FIELDS: &'static [&'static str] = &["FileSystemId", "Policy", "BypassPolicyLockoutSafetyCheck"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let file_system = find_available(tx, &input.file_system_id)?.value;
        Document::parse_resource_policy(&input.policy)
            .map_err(|malformed| Error::new(code::INVALID_POLICY, malformed.to_string()))?;

        let file_system = FileSystem { policy: input.policy.clone(), ..file_system };
        tx.put(&file_system)?;
        Ok(Self::Output { file_system_id: Some(file_system.id), policy: Some(file_system.policy) })
    }
}

impl Mutation for op::DeleteFileSystemPolicy {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let file_system = find_available(tx, &input.file_system_id)?.value;

        tx.put(&FileSystem { policy: String::new(), ..file_system })?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeFileSystemPolicy {
    const FIELDS: &'static [&'static str] = &["FileSystemId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.file_system_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let FileSystem { id, policy, .. } = find(view, &input.file_system_id)?.value;
        if policy.is_empty() {
            return Err(Error::new(
                code::POLICY_NOT_FOUND,
                format!("File system '{id}' has the default policy."),
            ));
        }

        Ok(Self::Output { file_system_id: Some(id), policy: Some(policy) })
    }
}
