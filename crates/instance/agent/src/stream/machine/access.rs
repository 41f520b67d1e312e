//! State and limits that the operator commands on a host share.

use crate::binary::AgentBinary;
use crate::cleanup::GarbageCollector;
use crate::config::{AgentConfig, ImageLoader};
use crate::operator::OperatorPolicy;
use crate::session_view::SessionView;
use crate::stream::error::StreamError;
use crate::stream::frames::CallerSender;
use barque_proto::agent::v1::Output;
use barque_proto::agent::v1::stream_frame::Frame;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// State needed to serve operator requests.
pub(crate) struct MachineAccess {
    pub(super) policy: OperatorPolicy,
    pub(super) binary: Option<Arc<dyn AgentBinary>>,
    pub(super) cleaner: Arc<GarbageCollector>,
    pub(super) images: Option<Arc<dyn ImageLoader>>,
    pub(super) session: Arc<Mutex<SessionView>>,
    pub(super) version: String,
    /// Allows one update at a time. A successful update keeps the permit, because the agent then exits.
    pub(super) updates: Semaphore,
}

/// Maximum size of an output frame, small enough for other traffic to interleave.
pub(super) const OUTPUT_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn send_output(caller: &CallerSender, text: impl Into<Vec<u8>>) -> Result<(), StreamError> {
    Ok(caller.send(Frame::Output(Output { data: text.into().into(), stderr: false })).await?)
}

impl MachineAccess {
    pub(crate) fn new(
        config: &AgentConfig,
        cleaner: Arc<GarbageCollector>,
        session: Arc<Mutex<SessionView>>,
    ) -> Self {
        Self {
            policy: config.operators.clone(),
            binary: config.program.clone(),
            cleaner,
            images: config.image_loader.clone(),
            session,
            version: config.agent_version.clone(),
            updates: Semaphore::new(1),
        }
    }
}
