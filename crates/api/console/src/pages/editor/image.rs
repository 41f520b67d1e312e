//! Lets a task definition use an image in the installation's registry, by the same rules as `barque service`.

use serde_json::{Value, json};
use tonic::Code;

use crate::api::{Api, ApiError};
use crate::pages::listing::Document as _;

/// The default execution role. The CLI creates the same role, with the same policies.
const ROLE: &str = "barque-execution";
const MANAGED_POLICY: &str = "arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy";

/// What a definition still needs so that its tasks can pull their image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pull {
    Ready,
    /// The definition names the default role, which [`create_role`] must create.
    RoleMissing,
    /// The definition has no role, because the user may not read the default one.
    RoleDenied,
}

impl Pull {
    /// Returns what the review says about the role.
    pub(super) fn note(self) -> Option<String> {
        match self {
            Self::Ready => None,
            Self::RoleMissing => Some(format!(
                "Barque also creates the role {ROLE}, with which tasks pull images and write logs."
            )),
            Self::RoleDenied => Some(format!(
                "The tasks get no execution role, because you lack iam:GetRole for {ROLE}. They can pull the image \
                 only on instances whose instance profile allows it."
            )),
        }
    }
}

/// If the image at `pointer` is in the registry, sets its full name and a default execution role. Stores nothing.
pub(super) async fn resolve(api: &Api, definition: &mut Value, pointer: &str) -> Result<Pull, ApiError> {
    let Some(image) = definition.pointer_mut(pointer) else { return Ok(Pull::Ready) };

    // A user without access to the registry can still name the images of others.
    let absent = ["NotFound", "AccessDenied", "InvalidParameter"];
    match builtin_name(api, image.text("")).await {
        Ok(Some(name)) => *image = name.into(),
        Err(error) if !absent.iter().any(|part| error.name.contains(part)) => return Err(error),
        Ok(None) | Err(_) => return Ok(Pull::Ready),
    }
    if !definition.text("/executionRoleArn").is_empty() {
        return Ok(Pull::Ready);
    }

    let (role, pull) = match api.invoke("iam:GetRole", json!({"RoleName": ROLE})).await {
        Ok(found) => (found.text("/Role/Arn").to_owned(), Pull::Ready),
        Err(error) if error.name == "NoSuchEntity" => (ROLE.to_owned(), Pull::RoleMissing),
        Err(error) if error.code == Code::PermissionDenied => return Ok(Pull::RoleDenied),
        Err(error) => return Err(error),
    };
    definition["executionRoleArn"] = role.into();
    Ok(pull)
}

/// Returns the full name of an image in the registry. As in Docker, a pushed `web:1` hides Docker Hub's.
async fn builtin_name(api: &Api, name: &str) -> Result<Option<String>, ApiError> {
    let host = name.split_once('/').map(|(host, _)| host);
    if let Some(host) = host.filter(|host| host.contains(['.', ':']) || *host == "localhost") {
        return Ok((host == registry_address(api).await?).then(|| name.to_owned()));
    }
    if name.contains('@') {
        return Ok(None);
    }

    let (repository, tag) = name.split_once(':').unwrap_or((name, "latest"));
    let input = json!({"repositoryName": repository, "imageIds": [{"imageTag": tag}]});
    api.invoke("ecr:DescribeImages", input).await?;
    Ok(Some(format!("{}/{repository}:{tag}", registry_address(api).await?)))
}

/// Returns the `HOST:PORT` with which image names begin.
async fn registry_address(api: &Api) -> Result<String, ApiError> {
    let output = api.invoke("ecr:GetAuthorizationToken", json!({})).await?;
    let endpoint = output.text("/authorizationData/0/proxyEndpoint");
    Ok(endpoint.split_once("://").map_or(endpoint, |(_, address)| address).to_owned())
}

/// Creates the default role. If a step fails, the role is deleted, so that the next attempt creates it again.
pub(super) async fn create_role(api: &Api) -> Result<(), ApiError> {
    let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let trust = policy(
        json!({"Effect": "Allow", "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}),
    );
    let logs = policy(
        json!({"Effect": "Allow", "Action": "logs:CreateLogGroup", "Resource": "arn:aws:logs:*:*:log-group:/ecs/*"}),
    );
    let managed = json!({"RoleName": ROLE, "PolicyArn": MANAGED_POLICY});
    let inline = json!({"RoleName": ROLE, "PolicyName": "create-log-groups", "PolicyDocument": logs});

    api.invoke("iam:CreateRole", json!({"RoleName": ROLE, "AssumeRolePolicyDocument": trust})).await?;
    let grant = async {
        api.invoke("iam:AttachRolePolicy", managed.clone()).await?;
        api.invoke("iam:PutRolePolicy", inline).await
    };
    let result = grant.await;

    if result.is_err() {
        let _ = api.invoke("iam:DetachRolePolicy", managed).await;
        let _ = api.invoke("iam:DeleteRole", json!({"RoleName": ROLE})).await;
    }
    result.map(drop)
}
