//! The OCI distribution protocol.

mod access;
mod blobs;
mod cache;
pub(crate) mod client;
mod faults;
mod manifests;

use futures::TryStreamExt;
use serde_json::json;

use crate::master::Master;
use client::Client;

/// Starts a master with these repositories, and logs in as the root user.
async fn start(repositories: &[&str]) -> (Master, Client) {
    let master = Master::start().await;
    for name in repositories {
        master.ok("ecr:CreateRepository", json!({"repositoryName": name})).await;
    }
    let client = Client::root(&master).await;
    (master, client)
}

/// Returns the number of objects in the blob store.
async fn object_count(master: &Master) -> usize {
    let store = master.operations.blobs().expect("the master has a blob store");
    store.list(None).try_collect::<Vec<_>>().await.expect("the store is readable").len()
}

/// Returns content that takes a multipart upload of two parts.
fn large_layer() -> Vec<u8> {
    (0..251).collect::<Vec<u8>>().repeat(25_000)
}
