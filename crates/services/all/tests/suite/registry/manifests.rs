//! Manifests, tags and referrers.

use serde_json::{Value, json};

use super::client::{CONFIG, Client, OCI_INDEX, OCI_MANIFEST, descriptor, digest, index, manifest};
use super::start;

/// Follows the `Link` headers, and returns the list `member` of each page.
async fn pages(client: &Client, path: &str, member: &str) -> Value {
    let mut pages = Vec::new();
    let mut next = Some(path.to_owned());
    while let Some(path) = next {
        let reply = client.call("GET", &path).await;
        pages.push(reply.json()[member].clone());
        next = reply.header("link").split(['<', '>']).nth(1).map(str::to_owned);
    }
    pages.into()
}

#[tokio::test]
async fn manifest_keeps_its_bytes_and_media_type() {
    let (_master, client) = start(&["web"]).await;
    client.push_image("web", "first", b"layer").await;
    let media_type = "application/vnd.docker.distribution.manifest.v2+json";
    let text = format!("{:#}\n\n", manifest(b"layer")).replace(OCI_MANIFEST, media_type);
    let put = client.send("PUT", "web/manifests/1", &[("content-type", media_type)], text.clone()).await;
    for (method, path, body) in [("GET", put.header("location"), &*text), ("HEAD", "web/manifests/1", "")] {
        let reply = client.call(method, path).await;
        assert_eq!((reply.header("content-type"), &*reply.body), (media_type, body.as_bytes()));
        assert_eq!(reply.header("content-length"), text.len().to_string());
        assert_eq!(reply.header("docker-content-digest"), digest(text.as_bytes()));
    }
}

#[tokio::test]
async fn immutable_tag_accepts_only_the_same_image() {
    let (master, client) = start(&[]).await;
    let input = json!({"repositoryName": "web", "imageTagMutability": "IMMUTABLE"});
    master.ok("ecr:CreateRepository", input).await;
    let first = client.push_image("web", "1", b"one").await;
    client.push_image("web", "2", b"two").await;
    assert_eq!(client.put_manifest("web", "1", &manifest(b"two")).await.outcome(), "400 TAG_INVALID");
    assert_eq!(client.put_manifest("web", "1", &manifest(b"one")).await.outcome(), "201");
    assert_eq!(client.call("HEAD", "web/manifests/1").await.header("docker-content-digest"), first);
}

#[tokio::test]
async fn deletion_keeps_what_an_image_needs() {
    let (_master, client) = start(&["web"]).await;
    let child = format!("web/manifests/{}", client.push_image("web", "child", b"layer").await);
    assert_eq!(client.put_manifest("web", "all", &index(&manifest(b"layer"))).await.status, 201);
    let layer = format!("web/blobs/{}", digest(b"layer"));
    for (method, path, outcome) in [
        ("DELETE", &*layer, "405 UNSUPPORTED"),
        ("DELETE", &child, "405 UNSUPPORTED"),
        ("DELETE", "web/manifests/child", "202"),
        ("GET", &child, "200"),
        ("DELETE", "web/manifests/all", "202"),
        ("DELETE", &child, "202"),
        ("GET", &child, "404 MANIFEST_UNKNOWN"),
        ("DELETE", &layer, "202"),
    ] {
        assert_eq!(client.call(method, path).await.outcome(), outcome, "{method} {path}");
    }
}

#[tokio::test]
async fn lists_are_paginated() {
    let (_master, client) = start(&["web", "team/api"]).await;
    for tag in ["c", "a", "b"] {
        client.push_image("web", tag, b"layer").await;
    }
    assert_eq!(pages(&client, "web/tags/list?n=2", "tags").await, json!([["a", "b"], ["c"]]));
    assert_eq!(pages(&client, "web/tags/list?n=0", "tags").await, json!([[]]));
    assert_eq!(pages(&client, "team/api/tags/list", "tags").await, json!([[]]));
    assert_eq!(pages(&client, "_catalog?n=1", "repositories").await, json!([["team/api"], ["web"]]));
}

#[tokio::test]
async fn referrers_are_listed_even_if_their_subject_is_missing() {
    let (_master, client) = start(&["web"]).await;
    let subject = descriptor(OCI_MANIFEST, b"absent");
    let path = format!("web/referrers/{}", digest(b"absent"));
    let none = client.call("GET", &path).await;
    assert_eq!((none.header("content-type"), &none.json()["manifests"]), (OCI_INDEX, &json!([])));

    client.push_blob("web", CONFIG).await;
    let mut expected = Value::Null;
    for kind in ["application/signature", "application/spdx+json"] {
        let mut artifact = manifest(CONFIG);
        (artifact["artifactType"], artifact["annotations"]) = (json!(kind), json!({"author": "ann"}));
        artifact["subject"] = subject.clone();
        let text = artifact.to_string();
        let reply = client.put_manifest("web", &digest(text.as_bytes()), &artifact).await;
        assert_eq!((reply.status, reply.header("oci-subject")), (201, &*digest(b"absent")));
        expected = descriptor(OCI_MANIFEST, text.as_bytes());
        (expected["artifactType"], expected["annotations"]) = (json!(kind), json!({"author": "ann"}));
    }
    assert_eq!(client.call("GET", &path).await.json()["manifests"].as_array().map(Vec::len), Some(2));
    let filtered = client.call("GET", &format!("{path}?artifactType=application/spdx+json")).await;
    assert_eq!(filtered.header("oci-filters-applied"), "artifactType");
    assert_eq!(filtered.json()["manifests"], json!([expected]));
}
