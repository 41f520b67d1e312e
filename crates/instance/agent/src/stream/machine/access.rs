//! State and limits that the operator commands on a host share.

use crate::cleanup::Cleaner;
use crate::config::AgentConfig;
use crate::operator::OperatorPolicy;
use crate::program::Program;
use crate::session_view::SessionView;
use crate::stream::error::StreamError;
use crate::stream::frames::ToCaller;
use barque_proto::agent::v1::Output;
use barque_proto::agent::v1::stream_frame::Frame;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// What it takes to serve operators.
pub(crate) struct MachineAccess {
    pub(super) policy: OperatorPolicy,
    pub(super) program: Option<Arc<dyn Program>>,
    pub(super) cleaner: Arc<Cleaner>,
    pub(super) session: Arc<Mutex<SessionView>>,
    pub(super) version: String,
    /// One update at a time. Who has succeeded keeps the place: the agent ends.
    pub(super) updates: Semaphore,
}

/// Bytes of one frame of output: small enough that others get between.
pub(super) const OUTPUT_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn say(caller: &ToCaller, text: impl Into<Vec<u8>>) -> Result<(), StreamError> {
    Ok(caller.send(Frame::Output(Output { data: text.into().into(), stderr: false })).await?)
}

impl MachineAccess {
    pub(crate) fn new(config: &AgentConfig, cleaner: Arc<Cleaner>, session: Arc<Mutex<SessionView>>) -> Self {
        Self {
            policy: config.operators.clone(),
            program: config.program.clone(),
            cleaner,
            session,
            version: config.agent_version.clone(),
            updates: Semaphore::new(1),
        }
    }
}
