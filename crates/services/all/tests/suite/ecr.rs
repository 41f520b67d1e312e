//! The ECR API: repositories, policies, layers, images and pull-through cache rules.

mod garbage;
mod lifecycle;

use barque_aws_protocol::shape::Blob;
use barque_codec::{ProposedEntry, encode_entry};
use barque_operations::access::Principal;
use barque_service_kit::{BASE_LEVEL, Code};
use barque_state::{Command, RequestId};
use serde_json::{Value, json};
use std::time::Duration;

use crate::master::Master;
use crate::registry::client::{CONFIG, Client, digest, index, manifest};

const ARN: &str = "arn:aws:ecr:us-east-1:000000000000:repository/web";

/// A master with the repository `web`, which calls name by default.
struct Ecr {
    master: Master,
    client: Client,
}

fn in_web(mut input: Value) -> Value {
    if input["repositoryName"].is_null() {
        input["repositoryName"] = json!("web");
    }
    input
}

impl Master {
    /// Moves the state's clock forward, as an entry from a master whose clock is ahead does.
    pub(crate) async fn advance_clock(&self, hours: u64) {
        let replica = self.operations.replica();
        let proposed_at = replica.now().plus_ms(hours * 3_600_000 + 1000);
        let request = RequestId(proposed_at.0.into());
        let command = Command::RaiseFeatureLevel(BASE_LEVEL);
        let entry =
            ProposedEntry { proposed_at, request, principal: "test".to_owned(), calls: Vec::new(), command };
        replica
            .consensus()
            .propose(encode_entry(&entry), Duration::from_secs(30))
            .await
            .expect("it is applied");
        assert!(replica.now() >= proposed_at);
    }
}

impl Ecr {
    async fn start() -> Self {
        let master = Master::start().await;
        master.ok("ecr:CreateRepository", json!({"repositoryName": "web"})).await;
        Self { client: Client::root(&master).await, master }
    }

    async fn ok(&self, operation: &str, input: Value) -> Value {
        self.master.ok(&format!("ecr:{operation}"), in_web(input)).await
    }

    async fn error(&self, operation: &str, input: Value) -> &'static str {
        self.master.rejected(&format!("ecr:{operation}"), in_web(input)).await.code.json_name()
    }

    /// Pushes an image that is newer than all others, and returns its digest.
    async fn push(&self, tag: &str, layer: &str) -> String {
        self.master.advance_clock(0).await;
        self.client.push_image("web", tag, layer.as_bytes()).await
    }

    /// Pushes a child by digest and then its index. Returns the digests of the index and the child.
    async fn push_index(&self, tag: &str, layer: &str) -> (String, String) {
        let child = manifest(layer.as_bytes());
        let child_digest = self.push(&digest(child.to_string().as_bytes()), layer).await;
        assert_eq!(self.client.put_manifest("web", tag, &index(&child)).await.outcome(), "201");
        (digest(index(&child).to_string().as_bytes()), child_digest)
    }

    /// Returns whether an image can be pulled, with all its children and blobs.
    async fn pulls(&self, reference: &str) -> bool {
        let mut paths = vec![format!("manifests/{reference}")];
        while let Some(path) = paths.pop() {
            let reply = self.client.call("GET", &format!("web/{path}")).await;
            if reply.status != 200 {
                return false;
            }
            assert_eq!(digest(&reply.body), reply.header("docker-content-digest"));
            let document = reply.json();
            let list = |name: &str| document[name].as_array().cloned().unwrap_or_default();
            let path =
                |kind: &str, descriptor: &Value| Some(format!("{kind}/{}", descriptor["digest"].as_str()?));
            paths.extend(list("manifests").iter().filter_map(|child| path("manifests", child)));
            paths.extend(
                list("layers").iter().chain([&document["config"]]).filter_map(|blob| path("blobs", blob)),
            );
        }
        true
    }

    async fn start_upload(&self) -> Value {
        self.ok("InitiateLayerUpload", json!({})).await["uploadId"].take()
    }
}

fn part(upload: &Value, offset: usize, content: &[u8]) -> Value {
    let last = offset + content.len() - 1;
    let blob = Blob(content.to_vec()).to_base64();
    json!({"uploadId": upload, "partFirstByte": offset, "partLastByte": last, "layerPartBlob": blob})
}

fn members(list: &Value, name: &str) -> Vec<Value> {
    list.as_array().expect("it is a list").iter().map(|item| item[name].clone()).collect()
}

#[tokio::test]
async fn creates_describes_and_deletes_repositories() {
    let ecr = Ecr::start().await;
    assert_eq!(ecr.error("CreateRepository", json!({})).await, "RepositoryAlreadyExistsException");
    for invalid in [
        json!({"repositoryName": "Web"}),
        json!({"repositoryName": "a//b"}),
        json!({"repositoryName": "api", "registryId": "111111111111"}),
        json!({"repositoryName": "api", "encryptionConfiguration": {"encryptionType": "KMS"}}),
        json!({"repositoryName": "api", "imageTagMutability": "IMMUTABLE_WITH_EXCLUSION"}),
    ] {
        assert_eq!(ecr.error("CreateRepository", invalid).await, "InvalidParameterException");
    }
    let created = ecr.ok("CreateRepository", json!({"repositoryName": "team/api"})).await;
    assert_eq!(created["repository"]["repositoryUri"], "127.0.0.1:7030/team/api");
    let first = ecr.master.ok("ecr:DescribeRepositories", json!({"maxResults": 1})).await;
    assert_eq!(first["repositories"], json!([created["repository"]]));
    let second = ecr.master.ok("ecr:DescribeRepositories", json!({"nextToken": first["nextToken"]})).await;
    assert_eq!(members(&second["repositories"], "repositoryArn"), [ARN]);

    ecr.push("v1", "one").await;
    ecr.master.ok("ecr:TagResource", json!({"resourceArn": ARN, "tags": [{"Key": "a", "Value": "b"}]})).await;
    assert_eq!(ecr.error("DeleteRepository", json!({})).await, "RepositoryNotEmptyException");
    ecr.ok("DeleteRepository", json!({"force": true})).await;
    let missing = ecr.master.rejected("ecr:DescribeRepositories", json!({"repositoryNames": ["web"]})).await;
    assert_eq!(missing.code.json_name(), "RepositoryNotFoundException");

    // A namesake inherits nothing, even before garbage collection.
    ecr.ok("CreateRepository", json!({})).await;
    assert_eq!(ecr.ok("ListImages", json!({})).await["imageIds"], json!([]));
    assert_eq!(
        ecr.master.ok("ecr:ListTagsForResource", json!({"resourceArn": ARN})).await["tags"],
        json!([])
    );
    let put = json!({"imageManifest": manifest(b"one").to_string()});
    assert_eq!(ecr.error("PutImage", put).await, "LayersNotFoundException");
}

#[tokio::test]
async fn repository_policy_grants_and_denies_access() {
    let ecr = Ecr::start().await;
    let ann = ecr.master.user("ann", &[]).await;
    let bob = ecr.master.user("bob", &[]).await;
    let may_list = async |principal: &Principal| {
        let error = ecr.master.call_as(principal, "ecr:ListImages", in_web(json!({}))).await.err();
        error.inspect(|error| assert_eq!(error.code, Code::AccessDenied)).is_none()
    };
    let policy = |effect: &str, principal: Value| {
        let statement = json!({"Effect": effect, "Principal": principal, "Action": "ecr:*"});
        json!({"policyText": json!({"Version": "2008-10-17", "Statement": [statement]}).to_string()})
    };
    assert_eq!(ecr.error("GetRepositoryPolicy", json!({})).await, "RepositoryPolicyNotFoundException");
    assert_eq!(
        ecr.error("SetRepositoryPolicy", policy("Permit", json!("*"))).await,
        "InvalidParameterException"
    );
    assert!(!may_list(&ann).await);
    let for_ann = policy("Allow", json!({"AWS": "arn:aws:iam::000000000000:user/ann"}));
    ecr.ok("SetRepositoryPolicy", for_ann.clone()).await;
    assert_eq!(ecr.ok("GetRepositoryPolicy", json!({})).await["policyText"], for_ann["policyText"]);
    assert!(may_list(&ann).await && !may_list(&bob).await);
    ecr.ok("SetRepositoryPolicy", policy("Deny", json!("*"))).await;
    assert!(!may_list(&ann).await && !may_list(&Principal::Root).await);
    ecr.ok("DeleteRepositoryPolicy", json!({})).await;
    assert!(may_list(&Principal::Root).await);
}

#[tokio::test]
async fn uploads_layer_in_parts_and_downloads_it_by_url() {
    let ecr = Ecr::start().await;
    let upload = ecr.start_upload().await;
    let layer = digest(b"onetwo");
    let complete = |digest: &str| json!({"uploadId": upload, "layerDigests": [digest]});
    assert_eq!(ecr.error("CompleteLayerUpload", complete(&layer)).await, "EmptyUploadException");
    ecr.ok("UploadLayerPart", part(&upload, 0, b"one")).await;
    let mut too_long = part(&upload, 3, b"two");
    too_long["partLastByte"] = json!(i64::MAX);
    for invalid in [part(&upload, 0, b"one"), part(&upload, 4, b"two"), too_long] {
        assert_eq!(ecr.error("UploadLayerPart", invalid).await, "InvalidLayerPartException");
    }
    assert_eq!(ecr.ok("UploadLayerPart", part(&upload, 3, b"two")).await["lastByteReceived"], 5);
    assert_eq!(ecr.error("CompleteLayerUpload", complete(&digest(b"other"))).await, "InvalidLayerException");
    ecr.ok("CompleteLayerUpload", complete(&layer)).await;
    assert_eq!(ecr.error("CompleteLayerUpload", complete(&layer)).await, "UploadNotFoundException");

    let checked =
        ecr.ok("BatchCheckLayerAvailability", json!({"layerDigests": [layer, digest(b""), "md5:0"]})).await;
    assert_eq!(members(&checked["layers"], "layerAvailability"), ["AVAILABLE", "UNAVAILABLE"]);
    assert_eq!(members(&checked["failures"], "failureCode"), ["InvalidLayerDigest"]);

    let url = ecr.ok("GetDownloadUrlForLayer", json!({"layerDigest": layer})).await["downloadUrl"].take();
    let path = url.as_str().unwrap().strip_prefix("http://127.0.0.1:7030").unwrap();
    let anonymous = Client { routes: ecr.client.routes.clone(), authorization: String::new() };
    assert_eq!(anonymous.call("GET", path).await.body, b"onetwo");
    let other = ecr.client.push_blob("web", CONFIG).await;
    assert_eq!(anonymous.call("GET", &path.replace(&layer, &other)).await.status, 401);
}

#[tokio::test]
async fn puts_and_gets_exact_manifest_and_enforces_immutable_tags() {
    let ecr = Ecr::start().await;
    let old = ecr.push("v1", "one").await;
    ecr.push("latest", "one").await;
    let filters = json!([{"filterType": "WILDCARD", "filter": "lat*"}]);
    let mutability = json!({"imageTagMutability": "IMMUTABLE_WITH_EXCLUSION", "imageTagMutabilityExclusionFilters": filters});
    ecr.ok("PutImageTagMutability", mutability).await;
    let text = format!("{:#}\n", manifest(b"one"));
    let put = |tag: &str| json!({"imageManifest": text, "imageTag": tag});
    assert_eq!(ecr.error("PutImage", put("v1")).await, "ImageTagAlreadyExistsException");
    let new = ecr.ok("PutImage", put("latest")).await["image"].take();
    assert_eq!(new["imageId"]["imageDigest"], digest(text.as_bytes()));
    for (input, code) in [
        (put("latest"), "ImageAlreadyExistsException"),
        (put("-"), "InvalidParameterException"),
        (json!({"imageManifest": "{}"}), "InvalidParameterException"),
        (json!({"imageManifest": text, "imageDigest": old}), "ImageDigestDoesNotMatchException"),
        (json!({"imageManifest": index(&manifest(b"two")).to_string()}), "ReferencedImagesNotFoundException"),
    ] {
        assert_eq!(ecr.error("PutImage", input).await, code);
    }
    let ids = json!([
        {"imageTag": "latest"}, {"imageTag": "v2"}, {"imageTag": "latest", "imageDigest": old}, {}, {"imageDigest": "v1"},
    ]);
    let got = ecr.ok("BatchGetImage", json!({"imageIds": ids})).await;
    assert_eq!((&got["images"], &new["imageManifest"]), (&json!([new]), &json!(text)));
    let expected =
        ["ImageNotFound", "ImageTagDoesNotMatchDigest", "MissingDigestAndTag", "InvalidImageDigest"];
    assert_eq!(members(&got["failures"], "failureCode"), expected);
}

#[tokio::test]
async fn lists_and_deletes_images() {
    let ecr = Ecr::start().await;
    let (parent, child) = ecr.push_index("multi", "one").await;
    let single = ecr.push("a", "two").await;
    ecr.push("b", "two").await;
    let mut listed = Vec::new();
    let mut token = Value::Null;
    while listed.is_empty() || !token.is_null() {
        let mut page = ecr.ok("ListImages", json!({"maxResults": 1, "nextToken": token})).await;
        listed.push(page["imageIds"][0].take());
        token = page["nextToken"].take();
    }
    assert_eq!((listed.len(), &json!(listed)), (4, &ecr.ok("ListImages", json!({})).await["imageIds"]));
    let untagged = ecr.ok("DescribeImages", json!({"filter": {"tagStatus": "UNTAGGED"}})).await;
    assert_eq!(members(&untagged["imageDetails"], "imageDigest"), [child.as_str()]);
    let named = |tag: &str| json!({"imageIds": [{"imageTag": tag}]});
    let detail = ecr.ok("DescribeImages", named("a")).await["imageDetails"][0].take();
    assert_eq!((&detail["imageTags"], &detail["imageSizeInBytes"]), (&json!(["a", "b"]), &json!(3)));

    ecr.ok("BatchDeleteImage", named("a")).await;
    assert_eq!(ecr.error("DescribeImages", named("a")).await, "ImageNotFoundException");
    assert!(ecr.pulls(&single).await);
    ecr.ok("BatchDeleteImage", named("b")).await;
    assert!(!ecr.pulls(&single).await);
    let refused = ecr.ok("BatchDeleteImage", json!({"imageIds": [{"imageDigest": child}]})).await;
    assert_eq!(members(&refused["failures"], "failureCode"), ["ImageReferencedByManifestList"]);
    let both = ecr
        .ok("BatchDeleteImage", json!({"imageIds": [{"imageDigest": child}, {"imageDigest": parent}]}))
        .await;
    assert_eq!(
        both["imageIds"],
        json!([{"imageDigest": parent, "imageTag": "multi"}, {"imageDigest": child}])
    );
    ecr.ok("DeleteRepository", json!({})).await;
}

#[tokio::test]
async fn pull_through_rule_needs_safe_upstream_and_readable_secret() {
    const CREATE: &str = "ecr:CreatePullThroughCacheRule";
    let master = Master::start().await;
    let rule = |url: &str, secret: &Value| json!({"ecrRepositoryPrefix": "cache", "upstreamRegistryUrl": url, "credentialArn": secret});
    for url in
        ["", "http://registry.example", "ftp://registry.example", "a@registry.example", "registry.example/v2"]
    {
        let error = master.rejected(CREATE, rule(url, &Value::Null)).await;
        assert_eq!(error.code.json_name(), "UnsupportedUpstreamRegistryException", "{url}");
    }
    let partial = json!("arn:aws:secretsmanager:us-east-1:000000000000:secret:ecr-pullthroughcache/login");
    let error = master.rejected(CREATE, rule("registry.example", &partial)).await;
    assert_eq!(error.code.json_name(), "SecretNotFoundException");
    let secret = json!({
        "Name": "ecr-pullthroughcache/login",
        "SecretString": r#"{"username": "ann", "accessToken": "s3cret"}"#,
        "Tags": [{"Key": "team", "Value": "red"}],
    });
    let arn = master.ok("secretsmanager:CreateSecret", secret).await["ARN"].take();
    let error = master.rejected(CREATE, rule("registry.example", &partial)).await;
    assert_eq!(error.code.json_name(), "InvalidParameterException");

    let condition = json!({"StringEquals": {"aws:ResourceTag/team": "red"}});
    let statements = [
        json!({"Effect": "Allow", "Action": "*", "Resource": "*"}),
        json!({"Effect": "Deny", "Action": "secretsmanager:*", "Resource": "*", "Condition": condition}),
    ];
    let blue = master.user("blue", &statements).await;
    let error = master.call_as(&blue, CREATE, rule("registry.example", &arn)).await.unwrap_err();
    assert_eq!(error.code.json_name(), "AccessDeniedException");
    master.call_as(&blue, CREATE, rule("registry.example", &Value::Null)).await.unwrap();
    let update = json!({"ecrRepositoryPrefix": "cache", "credentialArn": arn});
    let error = master.call_as(&blue, "ecr:UpdatePullThroughCacheRule", update.clone()).await.unwrap_err();
    assert_eq!(error.code.json_name(), "AccessDeniedException");
    let green = master.user("green", &[json!({"Effect": "Allow", "Action": "ecr:*", "Resource": "*"})]).await;
    let error = master.call_as(&green, "ecr:UpdatePullThroughCacheRule", update.clone()).await.unwrap_err();
    assert_eq!(error.code.json_name(), "UnableToAccessSecretException");
    assert_eq!(master.ok("ecr:UpdatePullThroughCacheRule", update).await["credentialArn"], arn);
    let error = master.rejected(CREATE, rule("other.example", &Value::Null)).await;
    assert_eq!(error.code.json_name(), "PullThroughCacheRuleAlreadyExistsException");
}
