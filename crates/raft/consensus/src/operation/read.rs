//! Linearizable reads: obtains the read index from the leader and waits for the local state machine to reach
//! it.

use crate::core::Core;
use crate::error::ReadError;
use crate::lease::ReadMode;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use crate::transport::Lane;
use barque_proto::raft::v1 as proto;
use barque_storage::types::LeaderId;
use barque_storage::wire;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tonic::Request;

/// The longest that a read index request waits for the readers' runtime.
const BATCH_DELAY_MAX: Duration = Duration::from_millis(2);

impl<S: StateMachine> Consensus<S> {
    /// Waits, on any node, until the local state machine has applied every entry acknowledged before the
    /// call, so that subsequent reads are linearizable. Returns the read index.
    ///
    /// A quorum confirms the leader: this node and the leader if together they form one, otherwise a round of
    /// heartbeats. No clock is trusted, except with [`ReadMode::Lease`]. Concurrent reads share one read
    /// index request that is sent after all of them arrived.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`] if the deadline passes or the node has halted.
    pub async fn read_barrier(&self, deadline: Duration) -> Result<u64, ReadError> {
        let expires_at = Instant::now() + deadline;
        let core = &self.core;
        let start_resolving = || {
            core.calls
                .spawn_detached("requests read indexes", resolve_reads(Arc::clone(core), Handle::current()))
        };
        let index = core.reads.add((), start_resolving);
        let reached = async {
            // The sender is dropped only when this node shuts down.
            let Ok(index) = index.await else { return std::future::pending().await };
            let reached = tokio::time::timeout_at(expires_at, core.progress.wait_for_index(index)).await;
            reached.map(|()| index).map_err(|_elapsed| ReadError::Behind)
        };
        tokio::select! {
            biased;
            halt = core.until_halted() => Err(ReadError::Halted(halt)),
            reached = tokio::time::timeout_at(expires_at, reached) => reached.unwrap_or(Err(ReadError::NoLeader)),
        }
    }
}

/// Requests a read index for each batch of waiting reads, until the queue is empty. `readers` is the runtime
/// of the first read.
async fn resolve_reads(core: Arc<Core>, readers: Handle) {
    while let Some(mut waiting) = core.reads.next() {
        let is_concurrent = waiting.len() > 1;
        while !waiting.is_empty() {
            if let Some(index) = read_index(&core).await {
                for ((), waiting) in waiting.drain(..) {
                    // The caller may have been dropped.
                    let _ = waiting.send(index);
                }
            } else {
                core.retry_backoff(Instant::now() + core.timing.call_timeout()).await;
                waiting.retain(|((), waiting)| !waiting.is_closed());
            }
        }
        if is_concurrent {
            run_ready_tasks(&readers).await;
        }
    }
}

/// Waits until a runtime has run the tasks that are ready, so that their reads join the next batch. A busy runtime
/// could not use an earlier read index anyway, and each request costs as much as several reads.
async fn run_ready_tasks(runtime: &Handle) {
    // The runtime may be overloaded or shutting down, which must not stall the reads of other runtimes.
    let _ = tokio::time::timeout(BATCH_DELAY_MAX, runtime.spawn(tokio::task::yield_now())).await;
}

async fn read_index(core: &Core) -> Option<u64> {
    let leader = core.established_leader(Instant::now() + core.timing.call_timeout()).await?;
    core.while_leader_is(leader, request_read_index(core, leader)).await?
}

async fn request_read_index(core: &Core, leader: LeaderId) -> Option<u64> {
    let accepts_lease = core.read_mode == ReadMode::Lease;
    if leader.node_id == core.node_id {
        if accepts_lease && let Some(log_id) = core.read_index_by_lease().await {
            return Some(log_id.index);
        }
        return Some(core.read_index().await.ok()?.ok()?.index);
    }
    let node = core.member(leader.node_id)?;
    let mut client = core.peers.client(leader.node_id, &node.raft_addr, Lane::Forward).ok()?;
    let follows = core.follows().await.as_ref().map(wire::leadership);
    let request = proto::ReadIndexRequest { node_id: core.node_id, followed_leader: follows, accepts_lease };
    let mut request = Request::new(request);
    request.set_timeout(core.timing.call_timeout());
    match client.read_index(request).await.ok()?.into_inner().result? {
        proto::read_index_response::Result::ReadLogId(log_id) => Some(wire::read_log_id(log_id).ok()?.index),
        proto::read_index_response::Result::NotLeader(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[tokio::test(start_paused = true)]
    async fn ready_tasks_run_before_next_batch() {
        let finished = Arc::new(AtomicUsize::new(0));
        for finished in vec![Arc::clone(&finished); 200] {
            tokio::spawn(async move { finished.fetch_add(1, Ordering::Relaxed) });
        }
        run_ready_tasks(&Handle::current()).await;
        assert_eq!(finished.load(Ordering::Relaxed), 200);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_runtime_does_not_block_reads() {
        let stalled = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let started_at = Instant::now();
        run_ready_tasks(stalled.handle()).await;
        assert_eq!(started_at.elapsed(), BATCH_DELAY_MAX);
        stalled.shutdown_background();
    }
}
