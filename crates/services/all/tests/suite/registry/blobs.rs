//! Uploads, mounts and downloads of blobs.

use super::client::digest;
use super::{large_layer, object_count, start};

#[tokio::test]
async fn chunked_upload_must_be_contiguous() {
    let (_master, client) = start(&["web"]).await;
    let url = client.start_upload("web").await;
    assert!(url.starts_with("/v2/web/blobs/uploads/"), "{url}");
    let first = client.send("PATCH", &url, &[("content-range", "0-4")], "hello").await;
    assert_eq!((first.status, first.header("range"), first.header("location")), (202, "0-4", &*url));
    for range in ["0-2", "6-8", "5-9", "5-", "7-5"] {
        let reply = client.send("PATCH", &url, &[("content-range", range)], "abc").await;
        assert_eq!(reply.outcome(), "416 BLOB_UPLOAD_INVALID", "{range}");
    }
    assert_eq!(client.send("PATCH", &url, &[], ", ").await.header("range"), "0-6");
    let status = client.call("GET", &url).await;
    assert_eq!((status.status, status.header("range")), (204, "0-6"));

    let digest = digest(b"hello, world");
    let done =
        client.send("PUT", &format!("{url}?digest={}", digest.replace(':', "%3A")), &[], "world").await;
    assert_eq!((done.status, done.header("docker-content-digest")), (201, &*digest));
    assert_eq!(client.call("GET", done.header("location")).await.body, b"hello, world");
    let across_chunks = client.send("GET", done.header("location"), &[("range", "bytes=3-8")], ()).await;
    assert_eq!(across_chunks.body, b"lo, wo");
    assert_eq!(client.call("GET", &url).await.outcome(), "404 BLOB_UPLOAD_UNKNOWN");
}

#[tokio::test]
async fn large_and_empty_blobs_round_trip_and_are_stored_once() {
    let (master, client) = start(&["web", "api"]).await;
    let layer = large_layer();
    let url = client.start_upload("web").await;
    assert_eq!(client.send("PATCH", &url, &[], layer.clone()).await.status, 202);
    assert_eq!(client.call("PUT", &format!("{url}?digest={}", digest(&layer))).await.status, 201);
    for content in [layer, Vec::new()] {
        let path = format!("api/blobs/{}", client.push_blob("api", &content).await);
        assert!(client.call("GET", &path).await.body == content);
        let head = client.call("HEAD", &path).await;
        assert_eq!(head.header("content-length"), content.len().to_string());
        assert_eq!(head.header("docker-content-digest"), digest(&content));
    }
    assert_eq!(object_count(&master).await, 1);
}

#[tokio::test]
async fn serves_ranges() {
    let (_master, client) = start(&["web"]).await;
    let path = format!("web/blobs/{}", client.push_blob("web", b"0123456789").await);
    for (range, status, content_range, body) in [
        ("bytes=2-4", 206, "bytes 2-4/10", "234"),
        ("bytes=7-", 206, "bytes 7-9/10", "789"),
        ("bytes=-2", 206, "bytes 8-9/10", "89"),
        ("bytes=9-18446744073709551615", 206, "bytes 9-9/10", "9"),
        ("bytes=0-1,4-5", 200, "", "0123456789"),
        ("bytes=4-2", 200, "", "0123456789"),
    ] {
        let reply = client.send("GET", &path, &[("range", range)], ()).await;
        let actual = (reply.status, reply.header("content-range"), &*reply.body);
        assert_eq!(actual, (status, content_range, body.as_bytes()), "{range}");
    }
    let beyond = client.send("GET", &path, &[("range", "bytes=10-")], ()).await;
    assert_eq!((beyond.status, beyond.header("content-range")), (416, "bytes */10"));
    let changed = client.send("GET", &path, &[("range", "bytes=2-4"), ("if-range", "\"other\"")], ()).await;
    assert_eq!(changed.status, 200);
}

#[tokio::test]
async fn blobs_and_uploads_belong_to_their_repository() {
    // The name contains the words that the routes use.
    let other = "team/blobs/uploads/manifests";
    let (_master, client) = start(&["web", other]).await;
    let layer = client.push_blob("web", b"layer").await;
    assert_eq!(client.call("GET", &format!("{other}/blobs/{layer}")).await.outcome(), "404 BLOB_UNKNOWN");
    let foreign = client.start_upload("web").await.replace("web", other);
    assert_eq!(client.send("PATCH", &foreign, &[], "x").await.outcome(), "404 BLOB_UPLOAD_UNKNOWN");

    for (source, status) in [("missing", 202), (other, 202), ("*", 202), ("web", 201)] {
        let reply = client.call("POST", &format!("{other}/blobs/uploads/?mount={layer}&from={source}")).await;
        assert_eq!(reply.status, status, "{source}");
    }
    assert_eq!(client.call("DELETE", &format!("web/blobs/{layer}")).await.status, 202);
    assert_eq!(client.call("HEAD", &format!("web/blobs/{layer}")).await.status, 404);
    assert_eq!(client.call("GET", &format!("{other}/blobs/{layer}")).await.body, b"layer");
}

#[tokio::test]
async fn cancelled_upload_frees_its_content() {
    let (master, client) = start(&["web"]).await;
    let before = master.rows();
    let url = client.start_upload("web").await;
    client.send("PATCH", &url, &[], "content").await;
    assert_eq!(object_count(&master).await, 1);
    assert_eq!(client.call("DELETE", &url).await.status, 204);
    assert_eq!((master.rows(), object_count(&master).await), (before, 0));
}
