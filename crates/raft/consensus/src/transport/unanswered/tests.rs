//! Tests of which append responses reach openraft.

use super::Unanswered;
use crate::transport::{Network, Peers};
use crate::{Consensus, ConsensusConfig, Encode, Halt, Node, StateMachine, Timing};
use barque_identity::Security;
use barque_storage::types::{Entry, LeaderId, Vote};
use barque_storage::{LogId, Threads};
use futures::{StreamExt as _, stream};
use openraft::EntryPayload;
use openraft::network::{NetStreamAppend as _, RPCOption, RaftNetworkFactory as _};
use openraft::raft::AppendEntriesRequest;
use std::io::Read;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::metadata::MetadataValue;

struct Stateless;

impl StateMachine for Stateless {
    type Outcome = ();

    fn apply(&mut self, _index: u64, _term: u64, _payload: &[u8]) -> Result<(), Halt> {
        Ok(())
    }

    fn capture(&self) -> Encode {
        Box::new(|_| Ok(()))
    }

    fn restore(&mut self, _last_applied: u64, _reader: &mut dyn Read) -> Result<(), Halt> {
        Ok(())
    }
}

#[test]
fn response_is_ambiguous_only_before_unanswered_empty_request() {
    let unanswered = Unanswered::default();
    let requests = [3, 1, 0, 0, 2];
    for entries in requests {
        unanswered.push(entries);
    }
    assert_eq!(requests.map(|_| unanswered.pop_is_ambiguous()), [false, true, true, false, false]);
    unanswered.push(0);
    assert!(!unanswered.pop_is_ambiguous(), "the last response must always be delivered");
}

#[tokio::test]
async fn transport_reports_each_position_only_after_its_last_request() {
    let dir = tempfile::tempdir().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let node = Node { raft_addr: listener.local_addr().unwrap().to_string(), ..Node::default() };
    let config = ConsensusConfig::new(2, node.clone(), dir.path().to_owned(), "c".to_owned());
    let follower = Consensus::start(config, Stateless).await.unwrap();
    follower.serve(listener).unwrap();
    let node = Node { directory_id: follower.directory_id(), ..node };
    let cluster_id = MetadataValue::from_static("c");
    let peers = Arc::new(Peers::new(Handle::current(), cluster_id, 1, Security::plain(), Timing::Wan));
    peers.routes.record([(&2, &node)]);
    let mut connection = Network { peers, node_id: 1, workers: Arc::new(Threads) }.new_client(2, &node).await;

    let [first, second] = [0, 1].map(|index| LogId::new(LeaderId { term: 1, node_id: 1 }, index));
    let appends = [(None, Some(first)), (Some(first), Some(second)), (Some(second), None)];
    let requests = appends.map(|(prev_log_id, entry)| AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id,
        entries: entry.into_iter().map(|log_id| Entry { log_id, payload: EntryPayload::Blank }).collect(),
        leader_commit: None,
    });
    let option = RPCOption::new(Duration::from_secs(20));
    let responses = connection.stream_append(stream::iter(requests), option).await.unwrap();
    let matching: Vec<_> = responses.map(|response| response.unwrap().unwrap()).collect().await;
    assert_eq!(matching, [Some(first), Some(second)]);
}
