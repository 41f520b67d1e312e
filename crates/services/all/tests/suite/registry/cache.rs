//! The pull-through cache, against an upstream registry with a token service like Docker Hub's.

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

use super::access::{statement, user};
use super::client::{CONFIG, Client, digest, index, manifest};
use super::{object_count, start};
use crate::master::Master;

/// Manifests and blobs by path.
type Content = BTreeMap<String, Vec<u8>>;

/// The content of the upstream repository `library/app`, or `None` during an outage.
#[derive(Clone)]
struct Upstream(Arc<Mutex<Option<Content>>>);

impl Upstream {
    /// Starts the registry, and creates a rule for it with the prefix `hub`.
    async fn start(master: &Master) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let url = format!("http://{}", listener.local_addr().expect("the listener is bound"));
        allow(master, &["127.0.0.1/32"]);
        let upstream = Self(Arc::new(Mutex::new(Some(BTreeMap::new()))));
        let credentials = json!({"username": "ann", "accessToken": "secret"}).to_string();
        let input = json!({"Name": "ecr-pullthroughcache/hub", "SecretString": credentials});
        let arn = &master.ok("secretsmanager:CreateSecret", input).await["ARN"];
        let input = json!({"ecrRepositoryPrefix": "hub", "upstreamRegistryUrl": url, "credentialArn": arn});
        master.ok("ecr:CreatePullThroughCacheRule", input).await;
        let server = upstream.clone();
        let handler = move |request: Request| std::future::ready(server.respond(&url, &request));
        tokio::spawn(axum::serve(listener, Router::new().fallback(handler)).into_future());
        upstream
    }

    fn respond(&self, url: &str, request: &Request) -> Response {
        let Some(content) = &*self.0.lock().expect("no thread has panicked") else {
            return StatusCode::SERVICE_UNAVAILABLE.into_response();
        };
        let authorization = request.headers().get("authorization").and_then(|value| value.to_str().ok());
        match (request.uri().path(), authorization) {
            ("/token", Some("Basic YW5uOnNlY3JldA==")) => r#"{"token": "granted"}"#.into_response(),
            ("/v2/library/app/manifests/moved", Some("Bearer granted")) => {
                Redirect::temporary(&String::from_utf8_lossy(&content["location"])).into_response()
            }
            (path, Some("Bearer granted")) => {
                let found = path.strip_prefix("/v2/library/app/").and_then(|path| content.get(path));
                found
                    .map(|bytes| axum::body::Body::from(bytes.clone()))
                    .ok_or(StatusCode::NOT_FOUND)
                    .into_response()
            }
            _ => {
                let challenge = format!(r#"Bearer realm="{url}/token",service="upstream""#);
                (StatusCode::UNAUTHORIZED, [("www-authenticate", challenge)]).into_response()
            }
        }
    }

    fn put(&self, path: String, bytes: &[u8]) {
        self.0.lock().expect("no thread has panicked").get_or_insert_default().insert(path, bytes.to_vec());
    }

    /// Points the tag `1` to an index of an image with this layer, and returns the paths of that image in the cache.
    fn publish(&self, layer: &[u8]) -> [String; 4] {
        let child = manifest(layer).to_string();
        let index = index(&manifest(layer)).to_string();
        let files = [
            ("manifests/1".to_owned(), index.as_bytes()),
            (format!("manifests/{}", digest(child.as_bytes())), child.as_bytes()),
            (format!("blobs/{}", digest(CONFIG)), CONFIG),
            (format!("blobs/{}", digest(layer)), layer),
        ];
        files.map(|(path, bytes)| {
            self.put(path.clone(), bytes);
            format!("hub/library/app/{path}")
        })
    }

    fn fail(&self) {
        self.0.lock().expect("no thread has panicked").take();
    }
}

fn allow(master: &Master, networks: &[&str]) {
    let networks = networks.iter().map(|network| network.parse().expect("the network is valid"));
    barque_services::allow_outbound_networks(&master.operations, networks.collect());
}

async fn outcomes(client: &Client, paths: &[String]) -> Vec<String> {
    let mut outcomes = Vec::new();
    for path in paths {
        outcomes.push(client.call("GET", path).await.outcome());
    }
    outcomes
}

#[tokio::test]
async fn cached_image_outlasts_its_upstream() {
    let (master, client) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    let paths = upstream.publish(b"layer");
    assert_eq!(client.call("GET", "hub/library/other/manifests/1").await.outcome(), "404 MANIFEST_UNKNOWN");
    assert_eq!(outcomes(&client, &paths).await, ["200"; 4]);
    assert_eq!(client.call("GET", "_catalog").await.json()["repositories"], json!(["hub/library/app"]));
    upstream.fail();
    assert_eq!(outcomes(&client, &paths).await, ["200"; 4]);
    assert_eq!(client.call("GET", &paths[3]).await.body, b"layer");
    assert_eq!(client.call("GET", "hub/library/app/manifests/2").await.outcome(), "502 UNAVAILABLE");
}

#[tokio::test]
async fn tag_is_refreshed_daily_unless_the_upstream_fails() {
    let (master, client) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    let [tag, ..] = upstream.publish(b"first");
    let pull = async || Client::root(&master).await.call("GET", &tag).await.json();
    assert_eq!(client.call("GET", &tag).await.status, 200);
    upstream.publish(b"second");
    assert_eq!(pull().await, index(&manifest(b"first")));
    upstream.fail();
    master.advance_clock(25).await;
    assert_eq!(pull().await, index(&manifest(b"first")));
    upstream.publish(b"second");
    master.advance_clock(1).await;
    assert_eq!(pull().await, index(&manifest(b"second")));
}

#[tokio::test]
async fn content_with_a_wrong_digest_is_not_cached() {
    let (master, client) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    let paths = upstream.publish(b"layer");
    for (next, path) in paths.iter().enumerate().skip(1) {
        assert_eq!(client.call("GET", &paths[next - 1]).await.status, 200);
        upstream.put(path.replace("hub/library/app/", ""), manifest(b"forged").to_string().as_bytes());
        let before = (master.rows(), object_count(&master).await);
        assert_eq!(client.call("GET", path).await.outcome(), "502 UNAVAILABLE", "{path}");
        assert_eq!((master.rows(), object_count(&master).await), before);
        upstream.publish(b"layer");
    }
}

#[tokio::test]
async fn import_requires_its_own_permissions() {
    let (master, _) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    let paths = upstream.publish(b"layer");
    let actions = ["BatchGetImage", "GetDownloadUrlForLayer", "BatchImportUpstreamImage", "CreateRepository"];
    let statements = actions.map(|action| statement("Allow", &format!("ecr:{action}"), "hub/*"));
    let reader = user(&master, "ann", &statements[..2]).await;
    let importer = user(&master, "bob", &statements[..3]).await;
    let before = master.rows();
    for client in [&reader, &importer] {
        assert_eq!(client.call("GET", &paths[0]).await.outcome(), "404 MANIFEST_UNKNOWN");
    }
    assert_eq!(master.rows(), before);
    assert_eq!(user(&master, "eve", &statements).await.call("GET", &paths[0]).await.status, 200);
    let trail = master.audit_trail().await;
    let imports = trail.iter().filter(|record| record.action == "ecr:BatchImportUpstreamImage");
    let last = imports.map(|record| (&*record.resources, &*record.outcome)).next_back();
    assert_eq!(last, Some(("arn:aws:ecr:us-east-1:000000000000:repository/hub/library/app", "OK")));
    // The rest of an imported image needs no further permission, but other content does.
    assert_eq!(outcomes(&reader, &paths).await, ["200"; 4]);
    let other = upstream.publish(b"other");
    assert_eq!(outcomes(&reader, &other).await, ["200", "404 MANIFEST_UNKNOWN", "200", "404 BLOB_UNKNOWN"]);
    assert_eq!(outcomes(&importer, &other).await, ["200"; 4]);
}

#[tokio::test]
async fn redirects_get_no_credentials_and_require_tls() {
    let (master, client) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    upstream.put("location".to_owned(), b"http://metadata.invalid/");
    let refused = client.call("GET", "hub/library/app/manifests/moved").await.json();
    assert!(refused.to_string().contains("metadata.invalid without TLS"), "{refused}");

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    upstream
        .put("location".to_owned(), format!("http://{}/first", listener.local_addr().unwrap()).as_bytes());
    let storage =
        async |request: Request| match (request.uri().path(), request.headers().get("authorization")) {
            (_, Some(_)) => StatusCode::BAD_REQUEST.into_response(),
            ("/first", None) => Redirect::temporary("/second").into_response(),
            (_, None) => axum::body::Body::from(manifest(b"layer").to_string()).into_response(),
        };
    tokio::spawn(axum::serve(listener, Router::new().fallback(storage)).into_future());
    assert_eq!(client.call("GET", "hub/library/app/manifests/moved").await.outcome(), "200");
}

#[tokio::test]
async fn upstream_and_its_redirects_need_allowed_addresses() {
    let (master, client) = start(&[]).await;
    let upstream = Upstream::start(&master).await;
    let [tag, ..] = upstream.publish(b"layer");

    upstream.put("location".to_owned(), b"http://127.0.0.2:1/");
    let redirected = client.call("GET", "hub/library/app/manifests/moved").await.json();
    assert!(redirected.to_string().contains("outbound_networks"), "{redirected}");

    allow(&master, &[]);
    let refused = client.call("GET", &tag).await.json();
    assert!(refused.to_string().contains("outbound_networks"), "{refused}");
}
