//! A registry whose tests write every response for a layer themselves.

use std::collections::BTreeMap;
use std::io::Write as _;

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::{ImageConfig, RootFs, digest};

/// A gzip layer with the small file `first`, followed by the incompressible file `last`.
#[derive(Clone)]
pub(super) struct Layer {
    pub(super) blob: Vec<u8>,
    pub(super) digest: String,
    pub(super) diff_id: String,
    /// The contents of `last`.
    pub(super) last: Vec<u8>,
}

impl Layer {
    pub(super) fn random() -> Self {
        let mut last = vec![0; 64 << 10];
        rand::fill(last.as_mut_slice());
        let mut archive = tar::Builder::new(Vec::new());
        for (name, contents) in [("first", &b"first"[..]), ("last", &last)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(contents.len() as u64);
            header.set_mode(0o644);
            header.set_uid(rustix::process::getuid().as_raw().into());
            header.set_gid(rustix::process::getgid().as_raw().into());
            archive.append_data(&mut header, name, contents).unwrap();
        }
        Self { last, ..Self::of(&archive.into_inner().unwrap()) }
    }

    /// Compresses an archive.
    pub(super) fn of(archive: &[u8]) -> Self {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        gzip.write_all(archive).unwrap();
        let blob = gzip.finish().unwrap();
        Self { digest: digest::sha256(&blob), diff_id: digest::sha256(archive), blob, last: Vec::new() }
    }

    pub(super) fn halves(&self) -> (&[u8], &[u8]) {
        self.blob.split_at(self.blob.len() / 2)
    }
}

/// A request. Dropping it closes the connection.
pub(super) struct Request {
    /// The request line and the headers, in lower case.
    pub(super) head: String,
    stream: TcpStream,
}

impl Request {
    /// Sends the head of a response with `length` bytes.
    pub(super) async fn begin(&mut self, status: &str, length: usize) {
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
        self.send(head.as_bytes()).await;
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) {
        // The client may have given up.
        let _ = self.stream.write_all(bytes).await;
    }

    pub(super) async fn respond(mut self, status: &str, body: &[u8]) {
        self.begin(status, body.len()).await;
        self.send(body).await;
    }
}

pub(super) struct Registry {
    pub(super) image: String,
    /// The requests for layers.
    pub(super) requests: mpsc::Receiver<Request>,
    _server: AbortOnDropHandle<()>,
}

impl Registry {
    pub(super) async fn start(layers: &[Layer]) -> Self {
        let diff_ids = layers.iter().map(|layer| layer.diff_id.clone()).collect();
        let config = ImageConfig { rootfs: RootFs { kind: "layers".into(), diff_ids }, ..Default::default() };
        let config = serde_json::to_vec(&config).unwrap();
        let descriptor = |kind: &str, digest: &str, size: usize| json!({ "mediaType": format!("application/vnd.oci.image.{kind}"), "digest": digest, "size": size });
        let layers =
            layers.iter().map(|layer| descriptor("layer.v1.tar+gzip", &layer.digest, layer.blob.len()));
        let manifest = json!({
            "schemaVersion": 2,
            "config": descriptor("config.v1+json", &digest::sha256(&config), config.len()),
            "layers": layers.collect::<Vec<_>>(),
        });
        let files = BTreeMap::from([
            ("/v2/".to_owned(), Vec::new()),
            ("/v2/web/manifests/v1".to_owned(), manifest.to_string().into_bytes()),
            (format!("/v2/web/blobs/{}", digest::sha256(&config)), config),
        ]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let image = format!("{}/web:v1", listener.local_addr().unwrap());
        let (sender, requests) = mpsc::channel(16);
        let server = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut reader = BufReader::new(&mut stream);
                let mut head = String::new();
                while reader.read_line(&mut head).await.is_ok_and(|length| length > "\r\n".len()) {}
                let request = Request { head: head.to_lowercase(), stream };
                match files.get(head.split(' ').nth(1).unwrap_or_default()) {
                    Some(body) => request.respond("200 OK", body).await,
                    None => drop(sender.send(request).await),
                }
            }
        });
        Self { image, requests, _server: AbortOnDropHandle::new(server) }
    }
}
