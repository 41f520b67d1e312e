//! Describes the registry, and issues its credentials.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::code::from_operation;
use barque_service_kit::{Access, Action, Context, Error, Query, View};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::{Api, registry_id};
use crate::HOUR_MS;
use crate::shapes::{
    AuthorizationData, DescribeRegistryRequest, DescribeRegistryResponse, GetAuthorizationTokenRequest,
    GetAuthorizationTokenResponse, ReplicationConfiguration, op,
};
use crate::token::LOGIN_AUDIENCE;

const LOGIN_LIFETIME_MS: u64 = 12 * HOUR_MS;

/// Returns the registry's URL without a path. The registry shares its listener with the AWS endpoint, so it has the
/// scheme of the call.
pub(super) fn registry_url(context: &Context) -> String {
    let scheme = if context.requester.is_tls { "https" } else { "http" };
    format!("{scheme}://{}", context.master.registry_address())
}

/// Returns a bearer token for the caller and its expiry, which is no later than that of the caller's session.
pub(super) fn issue(
    context: &Context,
    audience: &str,
    lifetime_ms: u64,
) -> Result<(String, Timestamp), Error> {
    // Tokens are verified against the wall clock, which the state's clock can be ahead of.
    let now_ms = context.master.replica().wall_clock().0 / 1000 * 1000;
    let expires_at = barque_model::Timestamp(now_ms + lifetime_ms);
    let expires_at = context.requester.principal.expires_at().map_or(expires_at, |own| own.min(expires_at));
    let token = context.master.issue_bearer_token(&context.requester, audience, expires_at);
    Ok((token.map_err(from_operation)?, Timestamp::from_ms(expires_at.0)))
}

impl Action<op::GetAuthorizationToken> for Api {
    const FIELDS: &'static [&'static str] = &["registryIds"];

    async fn run(
        &self,
        context: &Context,
        _: &GetAuthorizationTokenRequest,
    ) -> Result<GetAuthorizationTokenResponse, Error> {
        let (password, expires_at) = issue(context, LOGIN_AUDIENCE, LOGIN_LIFETIME_MS)?;
        let data = AuthorizationData {
            authorization_token: Some(STANDARD.encode(format!("AWS:{password}"))),
            expires_at: Some(expires_at),
            proxy_endpoint: Some(registry_url(context)),
        };
        Ok(GetAuthorizationTokenResponse { authorization_data: Some(vec![data]) })
    }
}

impl Query for op::DescribeRegistry {
    const FIELDS: &'static [&'static str] = &[];

    fn access(_: &View<'_>, _: &DescribeRegistryRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, _: &DescribeRegistryRequest) -> Result<DescribeRegistryResponse, Error> {
        let replication_configuration = Some(ReplicationConfiguration { rules: Vec::new() });
        Ok(DescribeRegistryResponse { registry_id: registry_id(view), replication_configuration })
    }
}
