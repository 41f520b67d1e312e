//! The STS operation `GetCallerIdentity`, which many clients call first.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::Service;
use crate::credentials::Signer;
use crate::error::{ApiError, Code};
use crate::protocol::{Call, Protocol, XmlNamespace};

/// The `sts` service, API version 2011-06-15.
pub(crate) struct Sts;

#[async_trait]
impl Service for Sts {
    fn signing_name(&self) -> &'static str {
        "sts"
    }

    fn target_prefix(&self) -> Option<&str> {
        None
    }

    fn supports(&self, protocol: Protocol) -> bool {
        protocol == Protocol::Query
    }

    fn namespace(&self) -> XmlNamespace {
        XmlNamespace("https://sts.amazonaws.com/doc/2011-06-15/")
    }

    async fn call(&self, call: Call, Signer { caller, .. }: Signer) -> Result<Value, ApiError> {
        match call.operation.as_str() {
            "GetCallerIdentity" => {
                Ok(json!({"Arn": caller.arn, "UserId": caller.user_id, "Account": caller.account}))
            }
            other => Err(ApiError::new(
                Code::UnknownOperation,
                format!("Could not find operation {other} for version 2011-06-15"),
            )),
        }
    }
}
