//! A cluster of real nodes on loopback ports, each with its own data directory, replicating a small journal.

use barque_consensus::{
    Consensus, ConsensusConfig, Encode, Halt, Node, ProposeError, Proposed, StateMachine, Status, Timing,
};
use barque_test_support::wait;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;

pub(crate) const CLUSTER_ID: &str = "test-cluster";
/// Operations take milliseconds. The timeout is generous to tolerate a loaded host while still catching
/// hangs.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// The payloads that a node has applied, in order. Shared with the test.
pub(crate) type Lines = Arc<Mutex<Vec<String>>>;

/// A state machine that records every payload and returns their count. The payload `halt N` halts node N.
#[derive(Default)]
pub(crate) struct Journal {
    node_id: u64,
    lines: Lines,
}

impl StateMachine for Journal {
    type Outcome = usize;

    fn apply(&mut self, _index: u64, _term: u64, payload: &[u8]) -> Result<usize, Halt> {
        let line = String::from_utf8_lossy(payload).into_owned();
        if line == format!("halt {}", self.node_id) {
            return Err(Halt::new("halt requested"));
        }
        let mut lines = self.lines.lock().expect("the lock is not poisoned");
        lines.push(line);
        Ok(lines.len())
    }

    fn capture(&self) -> Encode {
        let text = self.lines.lock().expect("the lock is not poisoned").join("\n");
        Box::new(move |writer: &mut dyn Write| writer.write_all(text.as_bytes()))
    }

    fn restore(&mut self, _last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        let mut text = String::new();
        reader.read_to_string(&mut text).map_err(|error| Halt::new(error.to_string()))?;
        let restored = text.lines().map(str::to_owned).collect();
        *self.lines.lock().expect("the lock is not poisoned") = restored;
        Ok(())
    }
}

/// A running node and its journal.
pub(crate) struct Member {
    pub(crate) consensus: Consensus<Journal>,
    pub(crate) lines: Lines,
    pub(crate) node: Node,
}

impl Member {
    pub(crate) fn lines(&self) -> Vec<String> {
        self.lines.lock().expect("the lock is not poisoned").clone()
    }

    pub(crate) fn status(&self) -> Status {
        self.consensus.status()
    }

    pub(crate) async fn propose(&self, line: &str) -> Result<Proposed<usize>, ProposeError> {
        self.consensus.propose(Bytes::copy_from_slice(line.as_bytes()), TIMEOUT).await
    }
}

/// Running nodes by ID. Nodes can be stopped and restarted on their directories.
pub(crate) struct Cluster {
    pub(crate) dir: TempDir,
    pub(crate) members: BTreeMap<u64, Member>,
    pub(crate) tune: fn(&mut ConsensusConfig),
    /// The address at which each node was last started.
    pub(crate) nodes: BTreeMap<u64, Node>,
}

impl Cluster {
    /// Bootstraps a cluster of `voters` nodes and waits for a leader.
    pub(crate) async fn bootstrap(voters: u64) -> Self {
        Self::bootstrap_with(voters, |_| {}).await
    }

    /// Like [`Cluster::bootstrap`], for tests that expect no election. The election timeout is the longest, so that
    /// an overloaded host does not depose the leader.
    pub(crate) async fn with_stable_leader(voters: u64) -> Self {
        Self::bootstrap_with(voters, |config| config.timing = Timing::Wan).await
    }

    pub(crate) async fn bootstrap_with(voters: u64, tune: fn(&mut ConsensusConfig)) -> Self {
        let dir = TempDir::new().expect("creates a temporary directory");
        let mut cluster = Self { dir, members: BTreeMap::new(), tune, nodes: BTreeMap::new() };
        for id in 1..=voters {
            cluster.start(id).await;
        }
        let founders = cluster.nodes.clone();
        for member in cluster.members.values() {
            member
                .consensus
                .initialize(founders.clone())
                .await
                .expect("initialization succeeds on every founder");
        }
        cluster.leader().await;
        cluster
    }

    pub(crate) fn data_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(format!("node-{id}"))
    }

    /// Starts a node, at its previous address if it had one.
    pub(crate) async fn start(&mut self, id: u64) -> &Member {
        let known = self.nodes.get(&id).map(|node| node.raft_addr.clone());
        let listener = wait::until_bound(known.as_deref().unwrap_or("127.0.0.1:0")).await;
        let addr = listener.local_addr().expect("the listener is bound").to_string();
        let node = Node { name: format!("master-{id}"), raft_addr: addr, ..Node::default() };
        self.nodes.insert(id, node.clone());
        let mut config = ConsensusConfig::new(id, node.clone(), self.data_dir(id), CLUSTER_ID.to_owned());
        (self.tune)(&mut config);
        let lines = Lines::default();
        let journal = Journal { node_id: id, lines: Arc::clone(&lines) };
        let consensus = Consensus::start(config, journal).await.expect("the node starts");
        consensus.serve(listener).expect("the Raft port is served");
        self.members.insert(id, Member { consensus, lines, node });
        &self.members[&id]
    }

    /// Shuts a node down gracefully, transferring leadership if it is the leader.
    pub(crate) async fn stop(&mut self, id: u64) {
        self.members.remove(&id).expect("the node is running").consensus.shutdown().await;
    }

    /// Stops a node abruptly, without notifying its peers.
    pub(crate) async fn crash(&mut self, id: u64) {
        drop(self.members.remove(&id).expect("the node is running"));
    }

    /// Waits until all running nodes agree on a running leader, and returns it.
    pub(crate) async fn leader(&self) -> u64 {
        self.wait_until("all nodes agree on a running leader", |members| {
            let leaders: Vec<_> = members.values().map(|member| member.consensus.leader()).collect();
            let first = leaders.first().copied().flatten()?;
            let agreed = leaders.iter().all(|leader| *leader == Some(first)) && members.contains_key(&first);
            (agreed && members[&first].consensus.leader_token().is_some()).then_some(first)
        })
        .await
    }

    pub(crate) async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        *self.members.keys().find(|id| **id != leader).expect("the cluster has a follower")
    }

    /// Waits for a condition on the running nodes.
    pub(crate) async fn wait_until<T>(
        &self,
        description: &str,
        condition: impl Fn(&BTreeMap<u64, Member>) -> Option<T>,
    ) -> T {
        wait::until_some(description, || condition(&self.members)).await
    }

    /// Waits until every running node has applied exactly the same lines as node `id`.
    pub(crate) async fn wait_for_convergence(&self, id: u64) {
        let applied = self.members[&id].lines();
        self.wait_until("all nodes have applied the same lines", |members| {
            // Node `id` may itself have been behind when the wait began.
            let expected = members[&id].lines();
            let is_equal = members.values().all(|member| member.lines() == expected);
            (is_equal && expected.starts_with(&applied)).then_some(())
        })
        .await;
    }
}
