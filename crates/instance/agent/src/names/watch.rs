//! Hears where services are, from the master that holds the session.

use super::Names;
use crate::error::AgentError;
use crate::session_view::Connections;
use barque_proto::agent::v1::WatchNamesRequest;
use barque_proto::agent::v1::name_service_client::NameServiceClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Channel;

/// A service of thousands of tasks takes some hundred kilobytes.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Pause before a master that stopped telling is asked again, over the same connection.
const RETRY: Duration = Duration::from_secs(1);
/// Pause before a master hears that more is asked for. It tells of everything again then.
const GATHER: Duration = Duration::from_millis(10);
/// The same for each service that is asked for: a container that makes names up costs masters little.
const GATHER_PER_SERVICE: Duration = Duration::from_millis(1);

/// Keeps the names up to date.
pub(crate) struct Watch {
    pub(crate) names: Arc<Names>,
    pub(crate) connections: watch::Receiver<Option<Connections>>,
}

impl Watch {
    /// Listens to one master after the other until the agent stops.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), AgentError> {
        let follow = async {
            // There is one again as long as there is an agent.
            while self.connections.wait_for(Option::is_some).await.is_ok() {
                let Some(master) = self.connections.borrow_and_update().clone() else { continue };
                tokio::select! {
                    _ = self.connections.changed() => {}
                    () = listen(&self.names, master.session) => {}
                }
            }
        };
        stop.run_until_cancelled(follow).await;
        stop.cancelled().await;
        Ok(())
    }
}

/// Takes in what a master says, for as long as there is a way to it.
async fn listen(names: &Names, channel: Channel) {
    let mut client = NameServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    loop {
        let why = take_in(names, &mut client).await.err();
        tracing::debug!(?why, "the master tells no more names");
        tokio::time::sleep(RETRY.mul_f64(0.5 + rand::random::<f64>())).await;
    }
}

async fn take_in(names: &Names, client: &mut NameServiceClient<Channel>) -> Result<(), Status> {
    let mut asked = names.asked.subscribe();
    loop {
        let services = names.table.lock().asked_for();
        let pause = GATHER.max(GATHER_PER_SERVICE * u32::try_from(services.len()).unwrap_or(u32::MAX));
        if services.is_empty() {
            // Its sender is there as long as the names are.
            let _ = asked.changed().await;
            continue;
        }
        let mut told = client.watch_names(WatchNamesRequest { services }).await?.into_inner();
        loop {
            let message = tokio::select! {
                message = told.message() => message?,
                _ = asked.changed() => break,
            };
            let Some(news) = message else { return Ok(()) };
            names.table.lock().learn(news);
            names.told.send_replace(());
        }
        // A program that starts asks for several.
        tokio::time::sleep(pause).await;
    }
}
