//! The Systems Manager operations that a client may call during an `ExecuteCommand` session.
//!
//! AWS's plugin calls `ResumeSession` when its connection drops. The command has lost its terminal by then,
//! so the response describes an ended session, which makes the plugin exit instead of retrying forever.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::Service;
use crate::credentials::Signer;
use crate::data_channel::Sessions;
use crate::error::{ApiError, Code};
use crate::protocol::{Call, Protocol};

/// The `ssm` service, API version 2014-11-06.
pub(crate) struct Ssm {
    sessions: Sessions,
}

impl Ssm {
    pub(crate) fn new(sessions: Sessions) -> Self {
        Self { sessions }
    }
}

#[async_trait]
impl Service for Ssm {
    fn signing_name(&self) -> &'static str {
        "ssm"
    }

    fn target_prefix(&self) -> Option<&str> {
        Some("AmazonSSM")
    }

    fn supports(&self, protocol: Protocol) -> bool {
        matches!(protocol, Protocol::Json10 | Protocol::Json11)
    }

    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError> {
        let session = call.input["SessionId"].as_str().unwrap_or_default();
        match call.operation.as_str() {
            // A response without a token indicates that there is nothing to resume.
            "ResumeSession" => Ok(json!({"SessionId": session})),
            "TerminateSession" if self.sessions.end(session, &signer.caller) => {
                Ok(json!({"SessionId": session}))
            }
            "TerminateSession" => Err(ApiError::new(
                Code::Declared { name: "DoesNotExistException", fault: false },
                format!("Session '{session}' does not exist on this master."),
            )),
            other => Err(ApiError::new(
                Code::UnknownOperation,
                format!(
                    "{other} is not supported. This endpoint implements only the Systems Manager \
                     operations that ExecuteCommand sessions need."
                ),
            )),
        }
    }
}
