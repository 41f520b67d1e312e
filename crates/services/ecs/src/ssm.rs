//! The Systems Manager operations that a client may call during an `ExecuteCommand` session.
//!
//! AWS's plugin calls `ResumeSession` when its connection drops. The command has lost its terminal by then,
//! so the response describes an ended session, which makes the plugin exit instead of retrying forever.

#[rustfmt::skip]
mod shapes;

use barque_service_kit::{Action, Caller, Context, Error, Service};

use shapes::{
    ResumeSessionRequest, ResumeSessionResponse, TerminateSessionRequest, TerminateSessionResponse, code, op,
};

/// Returns the Systems Manager operations on `ExecuteCommand` sessions. `end_session` ends a session for a caller,
/// and returns whether it existed.
pub fn service(end_session: impl Fn(&str, &Caller) -> bool + Send + Sync + 'static) -> Service {
    Service::new(include_str!("../model/ssm.json")).action(Resume).action(Terminate(end_session))
}

struct Resume;

impl Action<op::ResumeSession> for Resume {
    const FIELDS: &'static [&'static str] = &["SessionId"];
    const IS_AUDITED: bool = false;
    const REQUIRES_PERMISSION: bool = false;

    async fn run(&self, _: &Context, input: &ResumeSessionRequest) -> Result<ResumeSessionResponse, Error> {
        // A response without a token indicates that there is nothing to resume.
        Ok(ResumeSessionResponse { session_id: Some(input.session_id.clone()), ..Default::default() })
    }
}

struct Terminate<F>(F);

impl<F: Fn(&str, &Caller) -> bool + Send + Sync + 'static> Action<op::TerminateSession> for Terminate<F> {
    const FIELDS: &'static [&'static str] = &["SessionId"];
    // A restricted caller can end only its own sessions.
    const REQUIRES_PERMISSION: bool = false;

    async fn run(
        &self,
        context: &Context,
        input: &TerminateSessionRequest,
    ) -> Result<TerminateSessionResponse, Error> {
        let session = &input.session_id;
        if !(self.0)(session, &context.caller) {
            return Err(Error::new(
                code::DOES_NOT_EXIST,
                format!("Session '{session}' does not exist on this master."),
            ));
        }
        Ok(TerminateSessionResponse { session_id: Some(session.clone()) })
    }
}
