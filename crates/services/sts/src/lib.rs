//! AWS Security Token Service: the caller's identity, and temporary credentials for roles.
//!
//! # Invariants
//! - The service stores nothing. A session exists only in its encrypted token.
//! - `GetCallerIdentity` works without a leader.
//! - A web identity token is used only to select a registered provider until its signature is verified. A master
//!   connects only to those providers, and to the HTTPS URLs that they name.
//! - No error, log line or audit record contains a token.
//!
//! # Not here
//! Trust policies, the limits of sessions and their tokens (`barque-context`); roles and providers
//! (`barque-iam`).

mod assume_role;
mod jwt;
#[rustfmt::skip]
mod shapes;
mod web_identity;

pub use jwt::{KeySet, Token, TokenError};
pub use web_identity::Claims;

use barque_service_kit::{Action, Caller, Context, Error, Service};
use shapes::{GetCallerIdentityRequest, GetCallerIdentityResponse, op};

/// Returns the service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/sts.json"))
        .action(GetCallerIdentity)
        .action(assume_role::AssumeRole)
        .action(web_identity::AssumeRoleWithWebIdentity::default())
}

struct GetCallerIdentity;

impl Action<op::GetCallerIdentity> for GetCallerIdentity {
    const FIELDS: &'static [&'static str] = &[];
    const IS_AUDITED: bool = false;
    // As on AWS, not even an explicit deny applies.
    const REQUIRES_PERMISSION: bool = false;

    async fn run(
        &self,
        context: &Context,
        _: &GetCallerIdentityRequest,
    ) -> Result<GetCallerIdentityResponse, Error> {
        let Caller { account, arn, user_id, .. } = context.caller.clone();
        Ok(GetCallerIdentityResponse { account: Some(account), arn: Some(arn), user_id: Some(user_id) })
    }
}
