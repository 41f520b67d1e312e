//! Tests of `UpdateContainerAgent`, which sends the master's own binary.

use std::sync::Arc;

use barque_model::InstanceId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{Output, StreamEnd, StreamFrame};
use barque_streams::{AgentStream, NotConnected, Streams};
use barque_test_support::aws::recorded_at;
use serde_json::json;
use tokio::sync::mpsc;

use super::master::{INSTANCE, Master};

/// A fake agent that accepts any binary that arrives complete.
struct FakeAgent;

#[async_trait::async_trait]
impl Streams for FakeAgent {
    async fn open(&self, _instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        assert!(matches!(request, StreamRequest::AgentUpdate(_)), "{request:?}");
        let (to_agent, mut inbound) = mpsc::channel::<StreamFrame>(4);
        let (outbound, from_agent) = mpsc::channel(4);
        tokio::spawn(async move {
            let mut size = 0;
            while let Some(Frame::Input(input)) = inbound.recv().await.and_then(|frame| frame.frame) {
                size += input.len();
            }
            let expected_size = std::fs::metadata("/proc/self/exe").unwrap().len();
            let error = if size as u64 == expected_size {
                String::new()
            } else {
                format!("{size} of {expected_size} bytes")
            };
            let version = Output { data: "2.0.0".into(), stderr: false };
            for frame in [Frame::Output(version), Frame::End(StreamEnd { exit_code: 0, error })] {
                outbound.send(StreamFrame { frame: Some(frame) }).await.unwrap();
            }
        });
        Ok(AgentStream { to_agent, from_agent })
    }
}

#[tokio::test]
async fn outdated_agent_receives_master_binary() {
    let master = Master::with_agents(recorded_at, Arc::new(FakeAgent)).await;
    let instance = INSTANCE.to_string();
    let updated = master.ok("UpdateContainerAgent", json!({ "containerInstance": instance })).await;
    assert_eq!(updated["containerInstance"]["agentUpdateStatus"], "UPDATING", "{updated}");

    // The agent reconnects.
    master.register_instance(&[("barque.agent-update", "UPDATED 0123456789abcdef")]).await;
    let described =
        master.ok("DescribeContainerInstances", json!({ "containerInstances": [instance] })).await;
    assert_eq!(described["containerInstances"][0]["agentUpdateStatus"], "UPDATED", "{described}");
}

#[tokio::test]
async fn update_fails_when_agent_is_disconnected() {
    let master = Master::start(recorded_at).await;
    let error =
        master.rejected("UpdateContainerAgent", json!({ "containerInstance": INSTANCE.to_string() })).await;
    assert!(error.contains("ClientException") && error.contains("not connected"), "{error}");
}
