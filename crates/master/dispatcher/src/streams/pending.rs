//! Streams that wait for their agent to attach.

use barque_proto::agent::v1::StreamFrame;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tonic::Streaming;

/// Streams that have been requested from agents but not yet attached.
#[derive(Debug, Default)]
pub(crate) struct PendingStreams {
    pub(super) waiting: Mutex<BTreeMap<String, PendingStream>>,
}

/// The channel that receives the agent's inbound stream, and the frames queued for the agent.
pub(super) type PendingStream = (oneshot::Sender<Streaming<StreamFrame>>, mpsc::Receiver<StreamFrame>);
