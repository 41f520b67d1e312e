//! The registry's image: one layer that is large enough for its transfer to be interrupted.

use std::io::Write as _;

use oci_client::client::{ClientConfig, ClientProtocol, Config, ImageLayer};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference};
use rand::RngCore as _;
use sha2::{Digest, Sha256};

/// Minimum size of the layer.
pub(crate) const LAYER_BYTES: usize = 1 << 20;

pub(super) fn name(address: &str) -> String {
    format!("{address}/team/large:1")
}

pub(super) async fn push(address: &str) {
    // Another client in this process may have installed the provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut contents = vec![0; LAYER_BYTES];
    rand::rng().fill_bytes(&mut contents);
    let mut layer = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(contents.len() as u64);
    header.set_mode(0o644);
    header.set_uid(rustix::process::getuid().as_raw().into());
    header.set_gid(rustix::process::getgid().as_raw().into());
    layer.append_data(&mut header, "noise", contents.as_slice()).expect("writing to memory succeeds");
    let layer = layer.into_inner().expect("writing to memory succeeds");
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(&layer).expect("writing to memory succeeds");
    let config = serde_json::json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }, "os": "linux",
        "config": { "Cmd": ["/noise"] },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", hex::encode(Sha256::digest(&layer)))] },
    });
    let layers = [ImageLayer::oci_v1_gzip(compressed.finish().expect("writing to memory succeeds"), None)];
    let config = Config::oci_v1(config.to_string().into_bytes(), None);
    let client = Client::new(ClientConfig { protocol: ClientProtocol::Http, ..ClientConfig::default() });
    let image: Reference = name(address).parse().expect("the reference is valid");
    client.push(&image, &layers, config, &RegistryAuth::Anonymous, None).await.expect("push the image");
}
