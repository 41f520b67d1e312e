//! Streams that wait for their agent to attach.

use barque_proto::agent::v1::StreamFrame;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tonic::Streaming;

/// Streams that agents were asked to attach for.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    pub(super) waiting: Mutex<BTreeMap<String, Waiting>>,
}

/// Where the agent's frames are waited for, and the frames that wait for it.
pub(super) type Waiting = (oneshot::Sender<Streaming<StreamFrame>>, mpsc::Receiver<StreamFrame>);
