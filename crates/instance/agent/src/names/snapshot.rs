//! Stores everything that answers depend on, for the standby and for an agent that restarts without masters.

use super::Names;
use super::client::Client;
use super::table::Table;
use barque_model::TaskStatus;
use barque_proto::agent::v1::NamedServices;
use barque_proxy_api::dns::{Snapshot, Zones};
use prost::Message;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// The file in the agent's data directory.
const FILE_NAME: &str = "dns-zones.pb";
/// After a write, changes accumulate for this multiple of its duration, and at least for the minimum.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

impl Names {
    /// Loads the snapshot in `data_dir`, if there is one.
    pub(crate) async fn restore(mut self, data_dir: &Path) -> Self {
        let file = data_dir.join(FILE_NAME);

        if let Err(error) = tokio::fs::read(&file).await.and_then(|bytes| self.decode(&bytes))
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, file = %file.display(), "failed to read the stored DNS records");
        }
        self
    }

    fn decode(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Snapshot { zones, services, clients, region } = Snapshot::decode(bytes)?;
        let services = NamedServices::decode(services.as_slice())?;
        let clients = clients
            .into_iter()
            .filter_map(|(id, client)| Some((id.parse().ok()?, Client::from_stored(client))));

        self.table = Table::restore(services, Instant::now()).into();
        self.zones = Zones { zones }.into();
        self.stored_clients = clients.collect();
        self.stored_region = region;
        Ok(())
    }

    fn encode(&self) -> Vec<u8> {
        let views = self.views.all().into_iter().filter(|view| view.last_status != TaskStatus::Stopped);
        let clients =
            views.map(|view| (view.state.task.id.to_string(), Client::of(&view).into_stored())).collect();
        let zones = self.zones.read().zones.clone();
        let services = self.table.lock().snapshot().encode_to_vec();

        Snapshot { zones, services, clients, region: self.region() }.encode_to_vec()
    }

    /// Stores a snapshot after each change, and a last one when the agent stops.
    pub(crate) async fn save_changes(&self, data_dir: &Path, stop: CancellationToken) {
        let mut updates = self.updates.subscribe();
        let mut tasks = self.views.subscribe();
        let mut saved = Vec::new();

        while !stop.is_cancelled() {
            tokio::select! {
                _ = updates.changed() => {}
                _ = tasks.changed() => {}
                () = stop.cancelled() => {}
            }

            let started = Instant::now();
            let bytes = self.encode();
            if bytes != saved {
                saved.clone_from(&bytes);
                write(data_dir, bytes).await;
            }

            let pause = (started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
            if stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_none() && self.encode() != saved {
                write(data_dir, self.encode()).await;
            }
        }
    }
}

async fn write(data_dir: &Path, bytes: Vec<u8>) {
    let file = data_dir.join(FILE_NAME);

    if let Ok(Err(error)) =
        tokio::task::spawn_blocking(move || barque_files::durable::write(&file, &bytes)).await
    {
        tracing::warn!(%error, "failed to store the DNS records; older ones are served while the agent restarts");
    }
}
