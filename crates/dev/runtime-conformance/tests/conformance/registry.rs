//! A minimal registry that serves one repository from memory.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Arc;

use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";

/// A registry on this host that runs until it is dropped.
pub(crate) struct Registry {
    address: String,
    _server: AbortOnDropHandle<()>,
}

impl Registry {
    /// Serves one image with one small file.
    pub(crate) async fn start() -> Self {
        Self::serve(files()).await
    }

    /// Serves `files`, whose keys are `manifests/REFERENCE` and `blobs/DIGEST`.
    pub(crate) async fn serve(files: BTreeMap<String, Vec<u8>>) -> Self {
        let files = Arc::new(files);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
        let address = listener.local_addr().expect("get the local address").to_string();
        let server = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let files = Arc::clone(&files);
                connections.spawn(async move { respond(stream, &files).await });
            }
        });
        Self { address, _server: AbortOnDropHandle::new(server) }
    }

    /// Returns the image reference.
    pub(crate) fn image(&self) -> String {
        self.tagged("1")
    }

    /// Returns the reference of a tag.
    pub(crate) fn tagged(&self, tag: &str) -> String {
        format!("{}/team/small:{tag}", self.address)
    }
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

fn files() -> BTreeMap<String, Vec<u8>> {
    let mut layer = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(5);
    header.set_mode(0o755);
    header.set_uid(rustix::process::getuid().as_raw().into());
    header.set_gid(rustix::process::getgid().as_raw().into());
    layer.append_data(&mut header, "hello", &b"world"[..]).expect("writing to memory succeeds");
    let layer = layer.into_inner().expect("writing to memory succeeds");
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(&layer).expect("writing to memory succeeds");
    let compressed = compressed.finish().expect("writing to memory succeeds");
    let config = serde_json::json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }, "os": "linux",
        "config": { "Cmd": ["/hello"] },
        "rootfs": { "type": "layers", "diff_ids": [digest(&layer)] },
    });
    let config = config.to_string().into_bytes();
    let manifest = serde_json::json!({
        "schemaVersion": 2, "mediaType": MANIFEST,
        "config": { "mediaType": "application/vnd.docker.container.image.v1+json",
            "digest": digest(&config), "size": config.len() },
        "layers": [{ "mediaType": "application/vnd.docker.image.rootfs.diff.tar.gzip",
            "digest": digest(&compressed), "size": compressed.len() }],
    });
    let manifest = manifest.to_string().into_bytes();
    let path = |kind: &str, name: &str| format!("{kind}/{name}");
    BTreeMap::from([
        (path("manifests", "1"), manifest.clone()),
        (path("manifests", &digest(&manifest)), manifest),
        (path("blobs", &digest(&config)), config),
        (path("blobs", &digest(&compressed)), compressed),
    ])
}

async fn respond(mut stream: TcpStream, files: &BTreeMap<String, Vec<u8>>) {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match stream.read(&mut buffer).await {
            // Docker tries a TLS handshake first.
            Ok(read) if read > 0 && buffer[0] != 0x16 => request.extend_from_slice(&buffer[..read]),
            _ => return,
        }
    }
    let request = String::from_utf8_lossy(&request);
    let path = request.split(' ').nth(1).unwrap_or_default();
    let (status, body) = match files.get(path.trim_start_matches("/v2/team/small/")) {
        None if path == "/v2/" => ("200 OK", &b"{}"[..]),
        Some(body) => ("200 OK", body.as_slice()),
        None => ("404 Not Found", &br#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"no"}]}"#[..]),
    };
    let document: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let kind = document["mediaType"].as_str().unwrap_or("application/octet-stream");
    let length = body.len();
    let digest = digest(body);
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\n\
         Docker-Content-Digest: {digest}\r\nConnection: close\r\n\r\n"
    );
    let body = if request.starts_with("HEAD") { &[] } else { body };
    // The client may have disconnected.
    let _ = stream.write_all(&[head.as_bytes(), body].concat()).await;
}
