//! The part of Systems Manager that a terminal in a container may ask for while it is open.
//!
//! AWS's plugin calls ResumeSession when its connection breaks. A command has lost its terminal by then, so the answer is
//! that of a session that is over, and the plugin ends instead of trying for ever.

use async_trait::async_trait;
use serde_json::{Value, json};

use super::Service;
use crate::credentials::Signer;
use crate::data_channel::Sessions;
use crate::error::{ApiError, Code};
use crate::protocol::{Call, Protocol};

/// The service `ssm`, API version 2014-11-06.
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

    fn speaks(&self, protocol: Protocol) -> bool {
        matches!(protocol, Protocol::Json10 | Protocol::Json11)
    }

    async fn call(&self, call: Call, signer: Signer) -> Result<Value, ApiError> {
        let session = call.input["SessionId"].as_str().unwrap_or_default();
        match call.operation.as_str() {
            // Without a token a client knows that there is nothing to resume.
            "ResumeSession" => Ok(json!({"SessionId": session})),
            "TerminateSession" if self.sessions.end(session, &signer.caller) => {
                Ok(json!({"SessionId": session}))
            }
            "TerminateSession" => Err(ApiError::new(
                Code::Declared { name: "DoesNotExistException", fault: false },
                format!("There is no session '{session}' on this master."),
            )),
            other => Err(ApiError::new(
                Code::UnknownOperation,
                format!(
                    "{other} is not served: of Systems Manager there is only what terminals in containers need."
                ),
            )),
        }
    }
}
