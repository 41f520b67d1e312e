//! Tests with in-process masters that replicate their state and their files over loopback.

mod backup;
mod faults;
mod interface;

use crate::format::BLOCK_BYTES;
use crate::{Blobs, DiskConfig};
use barque_identity::Security;
use barque_seal::{DataKey, Sealer};
use barque_test_support::master::Masters;
use barque_test_support::wait::{self, TIMEOUT};
use bytes::Bytes;
use futures::StreamExt;
use object_store::ObjectStoreExt;
use parking_lot::Mutex;
use rand::RngCore;
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, io};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;

const BLOCK: usize = BLOCK_BYTES as usize;

/// What a master's gRPC port does with new connections. Raft is unaffected.
#[derive(Clone, Copy)]
enum Port {
    Serves,
    Closes,
    Hangs,
}

struct Cluster {
    masters: Masters,
    blobs: BTreeMap<u64, Blobs>,
    disks: BTreeMap<u64, DiskConfig>,
    ports: Arc<Mutex<BTreeMap<u64, Port>>>,
    /// Number of connections that the gRPC ports have accepted.
    accepted: Arc<AtomicUsize>,
    _servers: JoinSet<Result<(), tonic::transport::Error>>,
}

impl Cluster {
    async fn of(count: usize) -> Self {
        Self::with_quotas(&vec![None; count]).await
    }

    async fn with_quotas(quotas: &[Option<u64>]) -> Self {
        let mut listeners = Vec::new();
        for _ in quotas {
            listeners.push(TcpListener::bind("127.0.0.1:0").await.unwrap());
        }
        let addresses = listeners.iter().map(|listener| listener.local_addr().unwrap().to_string());
        let masters = Masters::bootstrap_at(addresses.collect(), |_| {}).await;
        let mut blobs = BTreeMap::new();
        let mut disks = BTreeMap::new();
        let mut servers = JoinSet::new();
        let ports: Arc<Mutex<BTreeMap<u64, Port>>> = Arc::default();
        let accepted: Arc<AtomicUsize> = Arc::default();
        for ((id, listener), quota_bytes) in (1..).zip(listeners).zip(quotas) {
            let disk = DiskConfig { quota_bytes: *quota_bytes, ..disk_config(&masters.data_dir(id)) };
            let store =
                Blobs::open(masters.running[&id].clone(), Security::plain(), disk.clone()).await.unwrap();
            let ports = Arc::clone(&ports);
            let accepted = Arc::clone(&accepted);
            let mut held = Vec::new();
            let incoming = TcpListenerStream::new(listener).filter_map(move |socket| {
                accepted.fetch_add(1, Ordering::Relaxed);
                std::future::ready(match ports.lock().get(&id).unwrap_or(&Port::Serves) {
                    Port::Serves => Some(socket),
                    Port::Closes => None,
                    Port::Hangs => {
                        held.push(socket);
                        None
                    }
                })
            });
            servers.spawn(tonic::transport::Server::builder().serve_with_incoming(store.service(), incoming));
            blobs.insert(id, store);
            disks.insert(id, disk);
        }
        Self { masters, blobs, disks, ports, accepted, _servers: servers }
    }

    fn set_port(&self, id: u64, port: Port) {
        self.ports.lock().insert(id, port);
    }

    /// Writes random content through master 1, and copies it to the reachable masters that the write left behind.
    async fn put(&self, name: &str, size_bytes: usize) -> Bytes {
        let content = random(size_bytes);
        self.blobs[&1].put(&name.into(), content.clone().into()).await.unwrap();
        for id in self.blobs.keys() {
            if matches!(self.ports.lock().get(id), None | Some(Port::Serves)) {
                self.repair(*id).await;
            }
        }
        content
    }

    async fn get(&self, id: u64, name: &str) -> object_store::Result<Bytes> {
        self.blobs[&id].get(&name.into()).await?.bytes().await
    }

    async fn repair(&self, id: u64) {
        barque_test_support::master::linearizable(&self.masters.running[&id]).await;
        self.blobs[&id].repair(Duration::MAX).await.unwrap();
    }

    /// Returns the complete and temporary files of a master.
    fn files(&self, id: u64) -> Vec<PathBuf> {
        fs::read_dir(&self.disks[&id].directory).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    async fn wait_until_empty(&self, id: u64) {
        let is_empty = || self.files(id).is_empty() && self.blobs[&id].usage().used_bytes == 0;
        wait::until_some("the master has no files", || is_empty().then_some(())).await;
    }

    fn alarms(&self, id: u64) -> Vec<String> {
        self.masters.running[&id].alarms().local().into_iter().map(|alarm| alarm.message).collect()
    }
}

fn disk_config(data_dir: &Path) -> DiskConfig {
    let directory = data_dir.join("blobs");
    let sealer = Sealer::new(DataKey::generate());
    DiskConfig { directory, sealer, quota_bytes: None, free_percent_min: 0 }
}

fn random(size_bytes: usize) -> Bytes {
    let mut content = vec![0; size_bytes];
    rand::rng().fill_bytes(&mut content);
    content.into()
}

fn flip_byte(path: &Path, offset: usize) {
    let file = fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset as u64).unwrap();
    file.write_all_at(&[!byte[0]], offset as u64).unwrap();
}

fn is_not_found<T>(result: object_store::Result<T>) -> bool {
    matches!(result, Err(object_store::Error::NotFound { .. }))
}

fn is_storage_full(error: &object_store::Error) -> bool {
    let source = std::error::Error::source(error).and_then(|source| source.downcast_ref::<io::Error>());
    source.is_some_and(|source| source.kind() == io::ErrorKind::StorageFull)
}
