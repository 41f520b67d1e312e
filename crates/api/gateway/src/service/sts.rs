//! The STS operation `GetCallerIdentity`, which many clients call first.

#[rustfmt::skip]
mod shapes;

use barque_service_kit::{Action, Caller, Error, Service};

use shapes::{GetCallerIdentityRequest, GetCallerIdentityResponse, op};

pub(super) fn service() -> Service {
    Service::new(include_str!("../../model/sts.json")).action(GetCallerIdentity)
}

struct GetCallerIdentity;

impl Action<op::GetCallerIdentity> for GetCallerIdentity {
    const FIELDS: &'static [&'static str] = &[];
    const IS_AUDITED: bool = false;
    // As on AWS, not even an explicit deny applies.
    const REQUIRES_PERMISSION: bool = false;

    async fn run(
        &self,
        caller: &Caller,
        _: &GetCallerIdentityRequest,
    ) -> Result<GetCallerIdentityResponse, Error> {
        let Caller { account, arn, user_id, .. } = caller.clone();
        Ok(GetCallerIdentityResponse { account: Some(account), arn: Some(arn), user_id: Some(user_id) })
    }
}
