//! Tests the real registry client against a minimal registry.

mod hostile;

use super::*;
use crate::config::{ImageConfig, RootFs};
use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::task::AbortOnDropHandle;

const MANIFEST_TYPE: &str = "application/vnd.docker.distribution.manifest.v2+json";
/// The lower-cased basic authorization header for `user:secret`.
const BASIC: &str = "authorization: basic dxnlcjpzzwnyzxq=";

/// Serves the image `web:v1` and counts blob requests.
struct Registry {
    address: String,
    blob_requests: Arc<AtomicUsize>,
    _server: AbortOnDropHandle<()>,
}

impl Registry {
    async fn start(private: bool, tampered: bool) -> Self {
        let mut layer = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(5);
        header.set_mode(0o644);
        header.set_uid(rustix::process::getuid().as_raw().into());
        header.set_gid(rustix::process::getgid().as_raw().into());
        layer.append_data(&mut header, "hello", &b"world"[..]).unwrap();
        let layer = layer.into_inner().unwrap();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&layer).unwrap();
        let packed = gzip.finish().unwrap();
        let rootfs = RootFs { kind: "layers".into(), diff_ids: vec![digest::sha256(&layer)] };
        let config = serde_json::to_vec(&ImageConfig { rootfs, ..ImageConfig::default() }).unwrap();
        let manifest = serde_json::json!({
            "schemaVersion": 2, "mediaType": MANIFEST_TYPE,
            "config": { "mediaType": "application/vnd.docker.container.image.v1+json",
                "digest": digest::sha256(&config), "size": config.len() },
            "layers": [{ "mediaType": "application/vnd.docker.image.rootfs.diff.tar.gzip",
                "digest": digest::sha256(&packed), "size": packed.len() }],
        });
        let blob = |bytes: &[u8]| format!("/v2/team/web/blobs/{}", digest::sha256(bytes));
        let served = if tampered { b"something else".to_vec() } else { packed.clone() };
        let files = BTreeMap::from([
            ("/v2/".to_owned(), Vec::new()),
            ("/v2/team/web/manifests/v1".to_owned(), serde_json::to_vec(&manifest).unwrap()),
            (blob(&config), config),
            (blob(&packed), served),
        ]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let blob_requests = Arc::new(AtomicUsize::new(0));
        let counter = blob_requests.clone();
        let server = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                respond(stream, &files, private, &counter).await;
            }
        });
        Self { address, blob_requests, _server: AbortOnDropHandle::new(server) }
    }

    fn image(&self) -> String {
        format!("{}/team/web:v1", self.address)
    }
}

async fn respond(
    mut stream: TcpStream,
    files: &BTreeMap<String, Vec<u8>>,
    private: bool,
    blobs: &AtomicUsize,
) {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        match stream.read(&mut buffer).await {
            Ok(read) if read > 0 => request.extend_from_slice(&buffer[..read]),
            _ => return,
        }
    }
    let request = String::from_utf8(request).unwrap();
    let path = request.split(' ').nth(1).unwrap();
    if path.contains("/blobs/") {
        blobs.fetch_add(1, Ordering::SeqCst);
    }
    let allowed = !private || request.to_lowercase().contains(BASIC);
    let (status, body) = match files.get(path) {
        _ if !allowed => ("401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"here\"", &b"{}"[..]),
        Some(body) => ("200 OK", body.as_slice()),
        None => ("404 Not Found", &br#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"no"}]}"#[..]),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {MANIFEST_TYPE}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    let _ = stream.write_all(head.as_bytes()).await;
    if !request.starts_with("HEAD") {
        let _ = stream.write_all(body).await;
    }
}

fn credentials(password: &str) -> RegistryCredentials {
    RegistryCredentials { user: "user".to_owned(), password: password.to_owned() }
}

fn store() -> (tempfile::TempDir, ImageStore) {
    let dir = tempfile::tempdir().unwrap();
    let store = ImageStore::open(dir.path()).unwrap();
    (dir, store)
}

#[tokio::test]
async fn pulls_image_and_downloads_layers_once() {
    let registry = Registry::start(false, false).await;
    let (_dir, store) = store();
    let options = PullOptions::default();
    let info = store.pull(&registry.image(), PullBehavior::Default, None, &options).await.unwrap();
    assert!(info.digest.starts_with("sha256:") && info.size_bytes > 0, "{info:?}");
    let image = store.get(&registry.image()).unwrap().unwrap();
    let file = store.layers_dir().join(&image.layers[0]).join("hello");
    assert_eq!(fs::read_to_string(file).unwrap(), "world");
    assert_eq!(registry.blob_requests.swap(0, Ordering::SeqCst), 2);
    store.pull(&registry.image(), PullBehavior::Once, None, &options).await.unwrap();
    assert_eq!(registry.blob_requests.load(Ordering::SeqCst), 0, "the registry is not queried");
    store.pull(&registry.image(), PullBehavior::Always, None, &options).await.unwrap();
    assert_eq!(
        registry.blob_requests.load(Ordering::SeqCst),
        1,
        "the configuration is fetched again, but not the layer"
    );
    let image = registry.image();
    drop(registry);
    store.pull(&image, PullBehavior::Default, None, &options).await.unwrap();
    store.pull(&image, PullBehavior::Always, None, &options).await.unwrap_err();
}

#[tokio::test]
async fn image_pulled_by_tag_is_cached_by_digest() {
    let registry = Registry::start(false, false).await;
    let (_dir, store) = store();
    let options = PullOptions::default();
    let tagged = store.pull(&registry.image(), PullBehavior::Default, None, &options).await.unwrap();
    let image = registry.image();
    drop(registry);
    let by_digest = reference::with_digest(&image, &tagged.digest);
    let same = store.pull(&by_digest, PullBehavior::Default, None, &options).await.unwrap();
    assert_eq!((same.image_id, same.digest), (tagged.image_id, tagged.digest.clone()));
    store.remove(&image).unwrap();
    assert!(store.get(&by_digest).unwrap().is_some(), "the digest reference is stored separately");
    let other_repository = by_digest.replace("/team/", "/others/");
    store.pull(&other_repository, PullBehavior::Default, None, &options).await.unwrap_err();
}

#[tokio::test]
async fn private_registry_requires_credentials() {
    let registry = Registry::start(true, false).await;
    let (_dir, store) = store();
    let options = PullOptions::default();
    let anonymous = store.pull(&registry.image(), PullBehavior::Default, None, &options).await.unwrap_err();
    assert!(anonymous.to_string().contains("needs credentials"), "{anonymous}");
    let pull = async |password| {
        store.pull(&registry.image(), PullBehavior::Default, Some(&credentials(password)), &options).await
    };
    let wrong = pull("wrong").await.unwrap_err();
    assert!(wrong.to_string().contains("the password of \"user\" may be wrong"), "{wrong}");
    pull("secret").await.unwrap();
}

#[tokio::test]
async fn reports_missing_and_tampered_images() {
    let registry = Registry::start(false, true).await;
    let (_dir, store) = store();
    let options = PullOptions::default();
    let tampered = store.pull(&registry.image(), PullBehavior::Default, None, &options).await.unwrap_err();
    assert!(tampered.to_string().to_lowercase().contains("digest"), "{tampered}");
    assert_eq!(store.list().unwrap(), []);
    let absent = format!("{}/team/web:v2", registry.address);
    let absent = store.pull(&absent, PullBehavior::Default, None, &options).await.unwrap_err();
    assert!(absent.to_string().contains("check its name and tag"), "{absent}");
}

#[tokio::test]
async fn pull_times_out_on_unresponsive_registry() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let image = format!("{}/web", silent.local_addr().unwrap());
    let (_dir, store) = store();
    let options = PullOptions { timeout: Duration::from_millis(100), ..PullOptions::default() };
    let err = store.pull(&image, PullBehavior::Default, None, &options).await.unwrap_err();
    assert!(matches!(err, ImageError::TimedOut { .. }), "{err}");
}
