//! Reports a copied data directory to the masters.

use crate::config::AgentConfig;
use barque_model::InstanceId;
use barque_proto::agent::v1::agent_service_client::AgentServiceClient;
use barque_proto::agent::v1::{AgentMessage, Hello, agent_message};
use tonic::transport::Endpoint;

/// Tries each configured master once, until one accepts the report. The agent exits afterwards either way.
pub(crate) async fn report_copy(config: &AgentConfig, instance: InstanceId) {
    let hello = Hello {
        instance: instance.to_string(),
        name: config.name.clone(),
        is_copy: true,
        ..Hello::default()
    };
    let hello = AgentMessage { message: Some(agent_message::Message::Hello(hello)) };
    for master in &config.masters {
        let report = async {
            let endpoint = Endpoint::from_shared(format!("http://{master}")).ok()?;
            let channel = config.security.connect(&endpoint).await.ok()?;
            let mut client = AgentServiceClient::new(channel);
            let session = client.session(tokio_stream::once(hello.clone()));
            tokio::time::timeout(config.timing.welcome_timeout, session).await.ok()?.ok()
        };
        if report.await.is_some() {
            return;
        }
    }
    tracing::warn!(%instance, "failed to report the copied data directory to any master");
}
