//! Repository policies.

use barque_policy::Document;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{access, registry_id};
use crate::repository;
use crate::shapes::{
    DeleteRepositoryPolicyRequest, DeleteRepositoryPolicyResponse, GetRepositoryPolicyRequest,
    GetRepositoryPolicyResponse, SetRepositoryPolicyRequest, SetRepositoryPolicyResponse, code, op,
};
use crate::stored::Repository;

fn find_with_policy(view: &View<'_>, name: &str) -> Result<Repository, Error> {
    let repository = repository::find(view, name)?;
    if repository.policy.is_empty() {
        let message = format!("The repository with name '{name}' has no repository policy.");
        return Err(Error::new(code::REPOSITORY_POLICY_NOT_FOUND, message));
    }
    Ok(repository)
}

impl Mutation for op::SetRepositoryPolicy {
    // `force` skips ECR's lockout check. There is none here, because the root user can always replace a policy.
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "policyText", "force"];

    fn access(view: &View<'_>, input: &SetRepositoryPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &SetRepositoryPolicyRequest,
    ) -> Result<SetRepositoryPolicyResponse, Error> {
        Document::parse_resource_policy(&input.policy_text)
            .map_err(|malformed| Error::invalid(format!("Invalid policyText: {malformed}")))?;
        let repository =
            Repository { policy: input.policy_text.clone(), ..repository::find(tx, &input.repository_name)? };
        tx.put(&repository)?;
        Ok(SetRepositoryPolicyResponse {
            policy_text: Some(repository.policy),
            registry_id: registry_id(tx),
            repository_name: Some(repository.name),
        })
    }
}

impl Query for op::GetRepositoryPolicy {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &GetRepositoryPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &GetRepositoryPolicyRequest,
    ) -> Result<GetRepositoryPolicyResponse, Error> {
        let Repository { name, policy, .. } = find_with_policy(view, &input.repository_name)?;
        Ok(GetRepositoryPolicyResponse {
            policy_text: Some(policy),
            registry_id: registry_id(view),
            repository_name: Some(name),
        })
    }
}

impl Mutation for op::DeleteRepositoryPolicy {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &DeleteRepositoryPolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteRepositoryPolicyRequest,
    ) -> Result<DeleteRepositoryPolicyResponse, Error> {
        let mut repository = find_with_policy(tx, &input.repository_name)?;
        let policy_text = Some(std::mem::take(&mut repository.policy));
        tx.put(&repository)?;
        Ok(DeleteRepositoryPolicyResponse {
            policy_text,
            registry_id: registry_id(tx),
            repository_name: Some(repository.name),
        })
    }
}
