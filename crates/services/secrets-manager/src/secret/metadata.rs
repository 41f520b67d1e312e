//! Resource policies and tags.

use barque_aws_protocol::shape::Empty;
use barque_policy::Document;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View, tags};

use super::{access, find_active, non_empty, parse_tags};
use crate::shapes::{
    DeleteResourcePolicyRequest, DeleteResourcePolicyResponse, GetResourcePolicyRequest,
    GetResourcePolicyResponse, PutResourcePolicyRequest, PutResourcePolicyResponse, TagResourceRequest,
    UntagResourceRequest, code, op,
};
use crate::stored::Secret;

fn set_policy(tx: &mut Transaction<'_>, secret_id: &str, policy: String) -> Result<Secret, Error> {
    let secret = Secret { policy, changed_at_ms: tx.now().0, ..find_active(tx, secret_id)?.value };
    tx.put(&secret)?;
    Ok(secret)
}

impl Mutation for op::PutResourcePolicy {
    const FIELDS: &'static [&'static str] = &["SecretId", "ResourcePolicy", "BlockPublicPolicy"];

    fn access(view: &View<'_>, input: &PutResourcePolicyRequest) -> Result<Vec<Access>, Error> {
        let blocks_public = input.block_public_policy.unwrap_or_default();
        Ok(vec![access(view, &input.secret_id)?.key("secretsmanager:BlockPublicPolicy", blocks_public)])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutResourcePolicyRequest,
    ) -> Result<PutResourcePolicyResponse, Error> {
        let document = Document::parse_resource_policy(&input.resource_policy)
            .map_err(|malformed| Error::new(code::MALFORMED_POLICY_DOCUMENT, malformed.to_string()))?;
        if input.block_public_policy == Some(true) && document.is_public() {
            let message = "The policy grants access to any principal, and BlockPublicPolicy is true.";
            return Err(Error::new(code::PUBLIC_POLICY, message));
        }
        let secret = set_policy(tx, &input.secret_id, input.resource_policy.clone())?;
        Ok(PutResourcePolicyResponse {
            arn: Some(secret.arn(tx)),
            name: Some(secret.name),
            policy_name: None,
        })
    }
}

impl Mutation for op::DeleteResourcePolicy {
    const FIELDS: &'static [&'static str] = &["SecretId"];

    fn access(view: &View<'_>, input: &DeleteResourcePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteResourcePolicyRequest,
    ) -> Result<DeleteResourcePolicyResponse, Error> {
        let secret = set_policy(tx, &input.secret_id, String::new())?;
        Ok(DeleteResourcePolicyResponse {
            arn: Some(secret.arn(tx)),
            name: Some(secret.name),
            policy_name: None,
        })
    }
}

impl Query for op::GetResourcePolicy {
    const FIELDS: &'static [&'static str] = &["SecretId"];

    fn access(view: &View<'_>, input: &GetResourcePolicyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(view: &View<'_>, input: &GetResourcePolicyRequest) -> Result<GetResourcePolicyResponse, Error> {
        let secret = find_active(view, &input.secret_id)?;
        let arn = Some(secret.arn(view));
        let name = Some(secret.name.clone());
        Ok(GetResourcePolicyResponse {
            arn,
            name,
            resource_policy: non_empty(&secret.policy),
            policy_name: None,
        })
    }
}

impl Mutation for op::TagResource {
    const FIELDS: &'static [&'static str] = &["SecretId", "Tags"];

    fn access(view: &View<'_>, input: &TagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?.request_tags(&parse_tags(&input.tags)?)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &TagResourceRequest) -> Result<Empty, Error> {
        let secret = find_active(tx, &input.secret_id)?;
        tags::add::<Secret>(tx, &secret.name, parse_tags(&input.tags)?)?;
        Ok(Empty {})
    }
}

impl Mutation for op::UntagResource {
    const FIELDS: &'static [&'static str] = &["SecretId", "TagKeys"];

    fn access(view: &View<'_>, input: &UntagResourceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?.tag_keys(input.tag_keys.clone())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &UntagResourceRequest) -> Result<Empty, Error> {
        let secret = find_active(tx, &input.secret_id)?;
        tags::remove::<Secret>(tx, &secret.name, &input.tag_keys)?;
        Ok(Empty {})
    }
}
