//! `AssumeRoleWithWebIdentity`, which exchanges the token of an OpenID Connect provider for a role session.

mod claims;
mod provider;
mod tls;

use barque_context::Consistency;
use barque_context::access::directory::OidcProvider;
use barque_context::role_session::{SessionRequest, WebIdentity};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Access, Action, Context, Error, View};
use std::sync::Arc;

use crate::assume_role::{assume, audited_resources, policy_arns};
use crate::jwt::{KeySet, Token, TokenError};
use crate::shapes::{
    AssumeRoleWithWebIdentityRequest as Input, AssumeRoleWithWebIdentityResponse as Output, code, op,
};
pub use claims::Claims;
use provider::KeyCache;

#[derive(Default)]
pub(crate) struct AssumeRoleWithWebIdentity {
    keys: KeyCache,
}

impl Action<op::AssumeRoleWithWebIdentity> for AssumeRoleWithWebIdentity {
    const FIELDS: &'static [&'static str] =
        &["DurationSeconds", "Policy", "PolicyArns", "RoleArn", "RoleSessionName", "WebIdentityToken"];
    const REQUIRES_PERMISSION: bool = false;
    const REQUIRES_SIGNATURE: bool = false;

    fn access(view: &View<'_>, input: &Input) -> Result<Vec<Access>, Error> {
        audited_resources(view, &input.role_arn, session_name(input)?)
    }

    async fn run(&self, context: &Context, input: &Input) -> Result<Output, Error> {
        let name = session_name(input)?.to_owned();
        let policy_arns = policy_arns(input.policy_arns.as_deref())?;
        let token = Token::parse(&input.web_identity_token)?;
        let claims = Claims::parse(token.payload())?;
        let (issuer, provider) = find_provider(context, claims.issuer()).await?;
        let keys = match cluster_keys(context, issuer).await? {
            Some(keys) => Arc::new(keys),
            None => self.keys.get(issuer, &provider.thumbprints, &token, &context.master.local()).await?,
        };
        token.verify(&keys)?;
        claims.check_time(context.master.replica().now().0)?;
        let audience = claims.audience(&provider.client_ids)?;
        let (tags, transitive_tag_keys) = claims.session_tags()?;
        let request = SessionRequest {
            role_arn: input.role_arn.clone(),
            name,
            duration_s: input.duration_seconds.map(i32::unsigned_abs),
            policy: input.policy.clone(),
            policy_arns,
            tags,
            transitive_tag_keys,
            external_id: None,
            source_identity: claims.source_identity()?,
            web_identity: Some(WebIdentity {
                issuer: issuer.to_owned(),
                claims: claims.condition_values(&audience),
            }),
        };
        let assumed = assume(context, request).await?;
        let session = assumed.assumed_role_user.as_ref().map(|user| &user.arn);
        tracing::info!(issuer, subject = claims.subject(), session, "a web identity assumed a role");
        Ok(Output {
            assumed_role_user: assumed.assumed_role_user,
            credentials: assumed.credentials,
            source_identity: assumed.source_identity,
            audience: Some(audience),
            provider: Some(context.master.scope().global_arn("iam", format_args!("oidc-provider/{issuer}"))),
            subject_from_web_identity_token: Some(claims.subject().to_owned()),
            ..Output::default()
        })
    }
}

impl From<TokenError> for Error {
    fn from(error: TokenError) -> Self {
        let code =
            if error == TokenError::Expired { code::EXPIRED_TOKEN } else { code::INVALID_IDENTITY_TOKEN };
        Self::new(code, error.to_string())
    }
}

fn session_name(input: &Input) -> Result<&str, Error> {
    input.role_session_name.as_deref().ok_or_else(|| Error::invalid("RoleSessionName is required."))
}

/// Returns the keys of an issuer that is a Kubernetes cluster of this installation. They need no request.
async fn cluster_keys(context: &Context, issuer: &str) -> Result<Option<KeySet>, Error> {
    let Ok(reviewer) = context.master.reviewer() else { return Ok(None) };

    let keys = reviewer.issuer_keys(&context.master, issuer).await.map_err(from_operation)?;
    Ok(keys.and_then(|keys| serde_json::from_slice(&keys).ok()))
}

/// Returns the registered provider for the `iss` claim, and its name. A final slash of the claim is optional there.
async fn find_provider<'a>(context: &Context, url: &'a str) -> Result<(&'a str, OidcProvider), Error> {
    let master = &context.master;
    master.ready(Consistency::Linearizable).await.map_err(|error| from_operation(error.into()))?;
    let name = url.strip_prefix("https://").ok_or(TokenError::UnknownIssuer)?;
    for name in [name].into_iter().chain(name.strip_suffix('/')) {
        let found = master
            .replica()
            .with_state(|state| master.directory().oidc_provider(master.snapshot(state), name));
        if let Some(provider) = found.map_err(from_operation)? {
            return Ok((name, provider));
        }
    }
    Err(TokenError::UnknownIssuer.into())
}
