//! Puts, gets and deletes lifecycle policies.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{access, registry_id};
use crate::lifecycle::LifecycleRules;
use crate::repository;
use crate::shapes::{
    DeleteLifecyclePolicyRequest, DeleteLifecyclePolicyResponse, GetLifecyclePolicyRequest,
    GetLifecyclePolicyResponse, PutLifecyclePolicyRequest, PutLifecyclePolicyResponse, code, op,
};
use crate::stored::LifecyclePolicy;

pub(super) fn find(view: &View<'_>, name: &str) -> Result<LifecyclePolicy, Error> {
    repository::find(view, name)?;
    view.get::<LifecyclePolicy>(name)?.map(|policy| policy.value).ok_or_else(|| {
        let message = format!("The repository with name '{name}' has no lifecycle policy.");
        Error::new(code::LIFECYCLE_POLICY_NOT_FOUND, message)
    })
}

impl Mutation for op::PutLifecyclePolicy {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName", "lifecyclePolicyText"];

    fn access(view: &View<'_>, input: &PutLifecyclePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutLifecyclePolicyRequest,
    ) -> Result<PutLifecyclePolicyResponse, Error> {
        LifecycleRules::parse(&input.lifecycle_policy_text)?;
        let repository = repository::find(tx, &input.repository_name)?.name;
        let policy =
            LifecyclePolicy { repository, text: input.lifecycle_policy_text.clone(), evaluated_at_ms: 0 };
        tx.put(&policy)?;
        Ok(PutLifecyclePolicyResponse {
            lifecycle_policy_text: Some(policy.text),
            registry_id: registry_id(tx),
            repository_name: Some(policy.repository),
        })
    }
}

impl Query for op::GetLifecyclePolicy {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &GetLifecyclePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(view: &View<'_>, input: &GetLifecyclePolicyRequest) -> Result<GetLifecyclePolicyResponse, Error> {
        let policy = find(view, &input.repository_name)?;
        Ok(GetLifecyclePolicyResponse {
            last_evaluated_at: Some(Timestamp::from_ms(policy.evaluated_at_ms)),
            lifecycle_policy_text: Some(policy.text),
            registry_id: registry_id(view),
            repository_name: Some(policy.repository),
        })
    }
}

impl Mutation for op::DeleteLifecyclePolicy {
    const FIELDS: &'static [&'static str] = &["registryId", "repositoryName"];

    fn access(view: &View<'_>, input: &DeleteLifecyclePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.repository_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteLifecyclePolicyRequest,
    ) -> Result<DeleteLifecyclePolicyResponse, Error> {
        let policy = find(tx, &input.repository_name)?;
        tx.delete::<LifecyclePolicy>(&policy.repository)?;
        Ok(DeleteLifecyclePolicyResponse {
            last_evaluated_at: Some(Timestamp::from_ms(policy.evaluated_at_ms)),
            lifecycle_policy_text: Some(policy.text),
            registry_id: registry_id(tx),
            repository_name: Some(policy.repository),
        })
    }
}
