//! UpdateContainerAgent: a master sends the program that it is itself.

use std::sync::Arc;

use barque_model::InstanceId;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{Output, StreamEnd, StreamFrame};
use barque_streams::{AgentStream, NotConnected, Streams};
use serde_json::json;
use tokio::sync::mpsc;

use super::master::{INSTANCE, Master};
use crate::testing::recorded_at;

/// An agent that takes any program, if it is whole.
struct Willing;

#[async_trait::async_trait]
impl Streams for Willing {
    async fn open(&self, _instance: InstanceId, want: Want) -> Result<AgentStream, NotConnected> {
        assert!(matches!(want, Want::AgentUpdate(_)), "{want:?}");
        let (to_agent, mut heard) = mpsc::channel::<StreamFrame>(4);
        let (say, from_agent) = mpsc::channel(4);
        tokio::spawn(async move {
            let mut size = 0;
            while let Some(Frame::Input(input)) = heard.recv().await.and_then(|frame| frame.frame) {
                size += input.len();
            }
            let own = std::fs::metadata("/proc/self/exe").unwrap().len();
            let error = if size as u64 == own { String::new() } else { format!("{size} of {own} bytes") };
            let version = Output { data: "2.0.0".into(), stderr: false };
            for frame in [Frame::Output(version), Frame::End(StreamEnd { exit_code: 0, error })] {
                say.send(StreamFrame { frame: Some(frame) }).await.unwrap();
            }
        });
        Ok(AgentStream { to_agent, from_agent })
    }
}

#[tokio::test]
async fn an_older_agent_gets_the_program_of_its_master() {
    let master = Master::with_agents(recorded_at, Arc::new(Willing)).await;
    let instance = INSTANCE.to_string();
    let updated = master.ok("UpdateContainerAgent", json!({ "containerInstance": instance })).await;
    assert_eq!(updated["containerInstance"]["agentUpdateStatus"], "UPDATING", "{updated}");

    // The agent is back.
    master.register_instance(&[("barque.agent-update", "UPDATED 0123456789abcdef")]).await;
    let described =
        master.ok("DescribeContainerInstances", json!({ "containerInstances": [instance] })).await;
    assert_eq!(described["containerInstances"][0]["agentUpdateStatus"], "UPDATED", "{described}");
}

#[tokio::test]
async fn an_agent_that_nobody_reaches_stays_as_it_is() {
    let master = Master::start(recorded_at).await;
    let refused =
        master.refused("UpdateContainerAgent", json!({ "containerInstance": INSTANCE.to_string() })).await;
    assert!(refused.contains("ClientException") && refused.contains("not connected"), "{refused}");
}
