//! Invalid requests, interrupted uploads and a full blob store leave nothing behind.

use axum::body::Body;
use futures::stream::{self, BoxStream, StreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use serde_json::json;
use std::sync::Arc;
use std::{fmt, io};

use super::client::{Client, OCI_INDEX, digest, index, manifest};
use super::{large_layer, object_count, start};

#[tokio::test]
async fn invalid_requests_change_nothing() {
    let (master, client) = start(&["web"]).await;
    client.push_image("web", "1", b"layer").await;
    let valid = manifest(b"layer").to_string();
    let other = digest(b"other");
    let upload = client.start_upload("web").await;
    let before = (master.rows(), object_count(&master).await);
    for (method, path, body, outcome) in [
        ("POST", "missing/blobs/uploads/", "", "404 NAME_UNKNOWN"),
        ("PUT", "missing/manifests/1", &*valid, "404 NAME_UNKNOWN"),
        ("GET", "Web/tags/list", "", "400 NAME_INVALID"),
        ("GET", "we*/manifests/1", "", "400 NAME_INVALID"),
        ("GET", "web/%2E%2E/web/manifests/1", "", "400 NAME_INVALID"),
        ("GET", "web/manifests/%FF", "", "404 UNSUPPORTED"),
        ("GET", "web/other/1", "", "404 UNSUPPORTED"),
        ("GET", "web/tags/list?n=-1", "", "400 UNSUPPORTED"),
        ("GET", "web/manifests/.hidden", "", "404 MANIFEST_UNKNOWN"),
        ("GET", "web/blobs/sha256:00", "", "400 DIGEST_INVALID"),
        ("GET", "web/referrers/latest", "", "400 DIGEST_INVALID"),
        ("PUT", &upload, "content", "400 DIGEST_INVALID"),
        ("PATCH", "web/blobs/uploads/unknown", "content", "404 BLOB_UPLOAD_UNKNOWN"),
        ("POST", &format!("web/blobs/uploads/?digest={other}"), "content", "400 DIGEST_INVALID"),
        ("PUT", "web/manifests/-1", &valid, "400 TAG_INVALID"),
        ("PUT", &format!("web/manifests/{other}"), &valid, "400 DIGEST_INVALID"),
        ("PUT", "web/manifests/1", "{", "400 MANIFEST_INVALID"),
        ("PUT", "web/manifests/1", &valid.replace(":5}", ":6}"), "400 MANIFEST_INVALID"),
        ("PUT", "web/manifests/1", &(" ".repeat(4 << 20) + &valid), "413 MANIFEST_INVALID"),
        ("PUT", "web/manifests/1", &manifest(b"other").to_string(), "400 MANIFEST_BLOB_UNKNOWN"),
        ("PUT", "web/manifests/1", &index(&manifest(b"other")).to_string(), "400 MANIFEST_BLOB_UNKNOWN"),
        ("DELETE", "web/manifests/2", "", "404 MANIFEST_UNKNOWN"),
    ] {
        let reply = client.send(method, path, &[], body.to_owned()).await;
        assert_eq!(reply.outcome(), outcome, "{method} {path} {body:.200}");
    }
    let ambiguous = client.send("PUT", "web/manifests/2", &[("content-type", OCI_INDEX)], valid).await;
    assert_eq!(ambiguous.outcome(), "400 MANIFEST_INVALID");
    assert_eq!((master.rows(), object_count(&master).await), before);
}

#[tokio::test]
async fn wrong_digest_discards_the_upload() {
    let (master, client) = start(&["web"]).await;
    let before = master.rows();
    let url = client.start_upload("web").await;
    assert_eq!(client.send("PATCH", &url, &[], "content").await.status, 202);
    let reply = client.call("PUT", &format!("{url}?digest={}", digest(b"other"))).await;
    assert_eq!(reply.outcome(), "400 DIGEST_INVALID");
    assert_eq!((master.rows(), object_count(&master).await), (before, 0));
}

#[tokio::test]
async fn interrupted_chunk_is_dropped_and_can_be_repeated() {
    let (master, client) = start(&["web"]).await;
    let url = client.start_upload("web").await;
    client.send("PATCH", &url, &[], "first").await;
    let before = master.rows();
    for received in [b"short".to_vec(), large_layer()] {
        let frames = stream::iter([Ok(received), Err(io::Error::from(io::ErrorKind::ConnectionReset))]);
        let reply = client.send("PATCH", &url, &[], Body::from_stream(frames)).await;
        assert_eq!(reply.outcome(), "400 BLOB_UPLOAD_INVALID");
    }
    assert_eq!((master.rows(), object_count(&master).await), (before, 1));
    assert_eq!(client.call("GET", &url).await.header("range"), "0-4");
    let url = format!("{url}?digest={}", digest(b"first second"));
    assert_eq!(client.send("PUT", &url, &[("content-range", "5-11")], " second").await.status, 201);
}

#[tokio::test]
async fn push_of_a_lost_blob_deletes_what_is_left_of_it() {
    let (master, client) = start(&["web"]).await;
    let url = client.start_upload("web").await;
    client.send("PATCH", &url, &[], "first").await;
    let url = format!("{url}?digest={}", digest(b"first second"));
    assert_eq!(client.send("PUT", &url, &[("content-range", "5-11")], " second").await.status, 201);

    let store = master.operations.blobs().unwrap();
    let lost = store.list(None).next().await.unwrap().unwrap().location;
    store.delete(&lost).await.unwrap();

    client.push_blob("web", b"first second").await;
    assert_eq!(object_count(&master).await, 1);
}

#[tokio::test]
async fn full_blob_store_rejects_pushes_and_serves_pulls() {
    let (mut master, client) = start(&["web"]).await;
    client.push_image("web", "1", b"layer").await;
    let store = master.operations.blobs().expect("the master has a blob store");
    master.operations = master.operations.configure(|master| master.with_blobs(Arc::new(Full(store))));
    let client = Client::root(&master).await;
    let before = master.rows();
    for layer in [b"small".to_vec(), large_layer()] {
        let path = format!("web/blobs/uploads/?digest={}", digest(&layer));
        assert_eq!(client.send("POST", &path, &[], layer).await.outcome(), "403 DENIED");
    }
    let mut changed = manifest(b"layer");
    changed["annotations"] = json!({"version": "2"});
    assert_eq!(client.put_manifest("web", "1", &changed).await.outcome(), "403 DENIED");
    assert_eq!(master.rows(), before);
    assert_eq!(client.call("GET", "web/manifests/1").await.json(), manifest(b"layer"));
}

#[tokio::test]
async fn master_without_the_bucket_settings_rejects_pushes() {
    use barque_operations::blobs::BlobSetting::{Bucket, Embedded, Unset};
    let (master, _) = start(&["web"]).await;
    let steps = [(Unset, 201), (Bucket, 201), (Unset, 503), (Embedded, 201), (Unset, 201)];
    for (number, (setting, status)) in steps.into_iter().enumerate() {
        master.operations.update_settings(|settings| settings.blob_setting = setting);
        let layer = format!("layer {number}");
        let path = format!("web/blobs/uploads/?digest={}", digest(layer.as_bytes()));
        let reply = Client::root(&master).await.send("POST", &path, &[], layer).await;
        assert_eq!(reply.status, status, "step {number}");
    }
}

/// A blob store without space for new objects.
#[derive(Debug)]
struct Full(Arc<dyn ObjectStore>);

fn no_space<T>() -> Result<T> {
    let source = Box::new(io::Error::from(io::ErrorKind::StorageFull));
    Err(object_store::Error::Generic { store: "Full", source })
}

impl fmt::Display for Full {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Full")
    }
}

#[async_trait::async_trait]
impl ObjectStore for Full {
    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        no_space()
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        no_space()
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        no_space()
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.0.get_opts(location, options).await
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.0.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.0.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.0.list_with_delimiter(prefix).await
    }
}
