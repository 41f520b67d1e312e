//! `AssumeRole`, and the steps that it shares with `AssumeRoleWithWebIdentity`.

use barque_aws_protocol::shape::Timestamp;
use barque_context::role_session::SessionRequest;
use barque_context::{ErrorKind, OperationError};
use barque_model::Tag;
use barque_policy::{Document, PolicyKind};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Access, Action, Context, Error, View};
use std::collections::BTreeSet;

use crate::shapes::{
    AssumeRoleRequest, AssumeRoleResponse, AssumedRoleUser, Credentials, PolicyDescriptorType, code, op,
};

const POLICY_ARNS_MAX: usize = 10;

pub(crate) struct AssumeRole;

impl Action<op::AssumeRole> for AssumeRole {
    const FIELDS: &'static [&'static str] = &[
        "DurationSeconds",
        "ExternalId",
        "Policy",
        "PolicyArns",
        "RoleArn",
        "RoleSessionName",
        "SourceIdentity",
        "Tags",
        "TransitiveTagKeys",
    ];
    // `MasterContext::assume_role` evaluates the caller's policies together with the trust policy.
    const REQUIRES_PERMISSION: bool = false;

    fn access(view: &View<'_>, input: &AssumeRoleRequest) -> Result<Vec<Access>, Error> {
        audited_resources(view, &input.role_arn, &input.role_session_name)
    }

    async fn run(&self, context: &Context, input: &AssumeRoleRequest) -> Result<AssumeRoleResponse, Error> {
        let tags =
            input.tags.iter().flatten().map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone() });
        let request = SessionRequest {
            role_arn: input.role_arn.clone(),
            name: input.role_session_name.clone(),
            duration_s: input.duration_seconds.map(i32::unsigned_abs),
            policy: input.policy.clone(),
            policy_arns: policy_arns(input.policy_arns.as_deref())?,
            tags: tags.collect(),
            transitive_tag_keys: input.transitive_tag_keys.clone().unwrap_or_default(),
            external_id: input.external_id.clone(),
            source_identity: input.source_identity.clone(),
            web_identity: None,
        };
        assume(context, request).await
    }
}

/// Returns the role and the session, so that the audit trail links the session's later calls to this one.
pub(crate) fn audited_resources(
    view: &View<'_>,
    role_arn: &str,
    session: &str,
) -> Result<Vec<Access>, Error> {
    let session =
        view.scope().global_arn("sts", format_args!("assumed-role/{}/{session}", role_name(role_arn)?));
    Ok(vec![Access::on(role_arn.to_owned()), Access::on(session)])
}

pub(crate) fn policy_arns(policies: Option<&[PolicyDescriptorType]>) -> Result<Vec<String>, Error> {
    let arns: Option<Vec<String>> = policies.into_iter().flatten().map(|policy| policy.arn.clone()).collect();
    arns.filter(|arns| arns.len() <= POLICY_ARNS_MAX).ok_or_else(|| {
        Error::invalid(format!("PolicyArns must have at most {POLICY_ARNS_MAX} members, each with an arn."))
    })
}

/// Creates a session and its credentials.
pub(crate) async fn assume(context: &Context, request: SessionRequest) -> Result<AssumeRoleResponse, Error> {
    let master = &context.master;
    validate(&request)?;
    let session = master.assume_role(&context.requester, request).await.map_err(from_operation)?;
    let credentials = master.session_credentials(&session).map_err(credentials_error)?;
    Ok(AssumeRoleResponse {
        assumed_role_user: Some(AssumedRoleUser {
            arn: session.arn(master.scope()),
            assumed_role_id: session.user_id(),
        }),
        credentials: Some(Credentials {
            access_key_id: credentials.access_key_id,
            secret_access_key: credentials.secret_access_key,
            session_token: credentials.session_token,
            expiration: Timestamp::from_ms(credentials.expires_at.0 / 1000 * 1000),
        }),
        source_identity: session.source_identity().map(String::from),
        ..AssumeRoleResponse::default()
    })
}

fn credentials_error(error: OperationError) -> Error {
    if error.kind == ErrorKind::LimitExceeded {
        return Error::new(code::PACKED_POLICY_TOO_LARGE, error.message);
    }
    from_operation(error)
}

fn role_name(arn: &str) -> Result<&str, Error> {
    let is_valid = arn.starts_with("arn:") && arn.bytes().all(|byte| byte.is_ascii_graphic());
    let name = arn.split_once(":role/").and_then(|(_, path)| path.rsplit('/').next()).filter(|_| is_valid);
    name.ok_or_else(|| {
        Error::invalid("RoleArn is invalid. It must have the form arn:aws:iam::ACCOUNT:role/NAME.")
    })
}

fn validate(request: &SessionRequest) -> Result<(), Error> {
    role_name(&request.role_arn)?;
    if let Some(policy) = &request.policy {
        Document::parse_as(PolicyKind::Session, policy).map_err(|error| {
            let code = if error.is_too_large() {
                code::PACKED_POLICY_TOO_LARGE
            } else {
                code::MALFORMED_POLICY_DOCUMENT
            };
            Error::new(code, error.to_string())
        })?;
    }
    let keys: BTreeSet<String> = request.tags.iter().map(|tag| tag.key.to_ascii_lowercase()).collect();
    if keys.len() < request.tags.len() {
        return Err(Error::invalid("Duplicate tag keys found. Tag keys are case-insensitive."));
    }
    if keys.iter().any(|key| key.starts_with("aws:")) {
        return Err(Error::invalid("Tag keys that begin with 'aws:' are reserved."));
    }
    if !request.transitive_tag_keys.iter().all(|key| keys.contains(&key.to_ascii_lowercase())) {
        return Err(Error::invalid(
            "Each transitive tag key must be the key of a session tag in the request.",
        ));
    }
    Ok(())
}
