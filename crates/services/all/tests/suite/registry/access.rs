//! Authentication and authorization.

use serde_json::{Value, json};

use super::client::{CONFIG, Client, digest, manifest};
use super::start;
use crate::master::Master;

pub(super) fn statement(effect: &str, action: &str, repository: &str) -> Value {
    let resource = format!("arn:aws:ecr:*:*:repository/{repository}");
    json!({"Effect": effect, "Action": action, "Resource": resource})
}

/// Logs in as a new user whose policy has these statements.
pub(super) async fn user(master: &Master, name: &str, statements: &[Value]) -> Client {
    let login = json!({"Effect": "Allow", "Action": "ecr:GetAuthorizationToken", "Resource": "*"});
    Client::log_in(master, &master.user(name, &[statements, &[login]].concat()).await).await
}

/// Returns a request for every operation on the repository `web`, with the actions that it requires. They
/// succeed in this order.
async fn requests(root: &Client) -> Vec<(&'static str, String, String, Vec<&'static str>)> {
    let image = root.push_image("web", "1", b"layer").await;
    let layer = digest(b"layer");
    let upload = root.start_upload("web").await;
    let cancelled = root.start_upload("web").await;
    let initiate = "InitiateLayerUpload";
    let part = "UploadLayerPart";
    let complete = "CompleteLayerUpload";
    let request = |method, path: &str, body: &str, actions: &[&'static str]| {
        (method, path.to_owned(), body.to_owned(), actions.to_vec())
    };
    vec![
        request("GET", "_catalog", "", &["DescribeRepositories"]),
        request("GET", "web/tags/list", "", &["ListImages"]),
        request("GET", &format!("web/referrers/{image}"), "", &["BatchGetImage"]),
        request("HEAD", "web/manifests/1", "", &["BatchGetImage"]),
        request("GET", "web/manifests/1", "", &["BatchGetImage"]),
        request("PUT", "web/manifests/2", &manifest(b"layer").to_string(), &["PutImage"]),
        request("HEAD", &format!("web/blobs/{layer}"), "", &["BatchCheckLayerAvailability"]),
        request("GET", &format!("web/blobs/{layer}"), "", &["GetDownloadUrlForLayer"]),
        request("POST", "web/blobs/uploads/", "", &[initiate]),
        request("POST", &format!("web/blobs/uploads/?digest={layer}"), "layer", &[initiate, part, complete]),
        request("GET", &upload, "", &[part]),
        request("PATCH", &upload, "lay", &[part]),
        request("PUT", &format!("{upload}?digest={layer}"), "er", &[part, complete]),
        request("DELETE", &cancelled, "", &[initiate]),
        request("DELETE", &format!("web/manifests/{image}"), "", &["BatchDeleteImage"]),
        request("DELETE", &format!("web/blobs/{layer}"), "", &["BatchDeleteImage"]),
    ]
}

#[tokio::test]
async fn every_operation_requires_a_token() {
    let (master, root) = start(&["web"]).await;
    let requests = requests(&root).await;
    let valid = &root.authorization;
    assert_eq!(root.call("GET", "/v2/").await.status, 200);
    let before = master.rows();
    for authorization in ["", "Basic QVdTOjAw", &valid[..valid.len() - 8], &valid.replace("Basic", "Bearer")]
    {
        let client = Client { routes: root.routes.clone(), authorization: authorization.to_owned() };
        let ping = client.call("GET", "/v2/").await;
        assert!(
            ping.status == 401 && ping.header("www-authenticate").starts_with("Basic realm="),
            "{ping:?}"
        );
        for (method, path, body, _) in &requests {
            assert_eq!(client.send(method, path, &[], body.clone()).await.status, 401, "{method} {path}");
        }
    }
    assert_eq!(master.rows(), before);
}

#[tokio::test]
async fn every_operation_requires_exactly_its_actions() {
    let (master, root) = start(&["web"]).await;
    for (number, (method, path, body, actions)) in requests(&root).await.into_iter().enumerate() {
        for missing in &actions {
            let all_but_one =
                [statement("Allow", "ecr:*", "*"), statement("Deny", &format!("ecr:{missing}"), "*")];
            let client = user(&master, &format!("{missing}{number}"), &all_but_one).await;
            let before = master.rows();
            assert_eq!(client.send(method, &path, &[], body.clone()).await.status, 403, "{path} {missing}");
            assert_eq!(master.rows(), before);
        }
        let name = if path == "_catalog" { "*" } else { "web" };
        let only: Vec<_> =
            actions.iter().map(|action| statement("Allow", &format!("ecr:{action}"), name)).collect();
        let reply =
            user(&master, &format!("allowed{number}"), &only).await.send(method, &path, &[], body).await;
        assert!(reply.status < 300, "{method} {path}: {}", reply.outcome());
    }
}

/// CVE-2024-39897.
#[tokio::test]
async fn mount_from_unreadable_repository_starts_an_upload() {
    let (master, root) = start(&["private", "web"]).await;
    root.push_image("private", "1", b"layer").await;
    let ann = user(&master, "ann", &[statement("Allow", "ecr:*", "web")]).await;
    let layer = digest(b"layer");
    for from in ["&from=private", ""] {
        let mount = ann.call("POST", &format!("web/blobs/uploads/?mount={layer}{from}")).await;
        assert!(mount.status == 202 && mount.header("location").contains("/uploads/"), "{mount:?}");
    }
    assert_eq!(ann.call("HEAD", &format!("web/blobs/{layer}")).await.status, 404);
    ann.push_blob("web", CONFIG).await;
    assert_eq!(
        ann.put_manifest("web", "1", &manifest(b"layer")).await.outcome(),
        "400 MANIFEST_BLOB_UNKNOWN"
    );
    for name in ["private", "missing"] {
        assert_eq!(ann.call("GET", &format!("{name}/manifests/1")).await.outcome(), "403 DENIED");
    }
}

#[tokio::test]
async fn repository_policy_applies_to_existing_tokens() {
    let (master, root) = start(&["web"]).await;
    root.push_image("web", "1", b"layer").await;
    let ann = user(&master, "ann", &[]).await;
    let bob = user(&master, "bob", &[]).await;
    assert_eq!(ann.call("GET", "web/manifests/1").await.status, 403);
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:user/ann"}, "Action": "ecr:BatchGetImage"},
        {"Effect": "Deny", "Principal": "*", "Action": "ecr:PutImage"},
    ]});
    master
        .ok("ecr:SetRepositoryPolicy", json!({"repositoryName": "web", "policyText": policy.to_string()}))
        .await;
    assert_eq!(ann.call("GET", "web/manifests/1").await.status, 200);
    assert_eq!(bob.call("GET", "web/manifests/1").await.status, 403);
    assert_eq!(root.put_manifest("web", "2", &manifest(b"layer")).await.outcome(), "403 DENIED");

    let trail = master.audit_trail().await;
    let pushes = trail.iter().filter(|record| record.action == "ecr:PutImage");
    let pushes: Vec<_> = pushes.map(|record| (&*record.resources, &*record.outcome)).collect();
    let arn = "arn:aws:ecr:us-east-1:000000000000:repository/web";
    assert_eq!(pushes, [(arn, "OK"), (arn, "AccessDeniedException")]);
}

#[tokio::test]
async fn download_url_grants_only_its_blob() {
    let (master, root) = start(&["web"]).await;
    root.push_image("web", "1", b"layer").await;
    let input = json!({"repositoryName": "web", "layerDigest": digest(b"layer")});
    let output = master.ok("ecr:GetDownloadUrlForLayer", input).await;
    let (_, path) =
        output["downloadUrl"].as_str().and_then(|url| url.split_once("/v2/")).expect("it is a URL");
    let anonymous = Client { authorization: String::new(), ..root };
    assert_eq!(anonymous.call("GET", path).await.body, b"layer");
    assert_eq!(anonymous.call("DELETE", path).await.status, 401);
    assert_eq!(anonymous.call("GET", &path.replace(&digest(b"layer"), &digest(CONFIG))).await.status, 401);
}
