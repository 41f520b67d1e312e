//! Lets a task definition use an image in the installation's registry.

use serde_json::{Value, json};
use tonic::Status;

use crate::{Invoke, error_type};

/// The default execution role, with which tasks pull images and write logs.
pub const EXECUTION_ROLE: &str = "barque-execution";
const MANAGED_POLICY: &str = "arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy";

/// Returns the full name of an image if it is in the registry. As in Docker, a pushed `web:1` hides Docker Hub's.
///
/// A caller without access to the registry gets `None`, so that it can still name the images of others.
pub async fn builtin_name(api: &impl Invoke, name: &str) -> Result<Option<String>, Status> {
    let is_absent =
        |code: &str| ["NotFound", "AccessDenied", "InvalidParameter"].iter().any(|part| code.contains(part));

    match find(api, name).await {
        Err(status) if error_type(&status).is_some_and(is_absent) => Ok(None),
        found => found,
    }
}

async fn find(api: &impl Invoke, name: &str) -> Result<Option<String>, Status> {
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
async fn registry_address(api: &impl Invoke) -> Result<String, Status> {
    let output = api.invoke("ecr:GetAuthorizationToken", json!({})).await?;
    let endpoint = output["authorizationData"][0]["proxyEndpoint"].as_str().unwrap_or_default();
    Ok(endpoint.split_once("://").map_or(endpoint, |(_, address)| address).to_owned())
}

/// Creates [`EXECUTION_ROLE`], and returns the output of `CreateRole`. If a step fails, the role is deleted, so that
/// the next attempt creates it again.
pub async fn create_execution_role(api: &impl Invoke) -> Result<Value, Status> {
    let policy = |statement: Value| json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let trust = policy(
        json!({"Effect": "Allow", "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}),
    );
    let logs = policy(
        json!({"Effect": "Allow", "Action": "logs:CreateLogGroup", "Resource": "arn:aws:logs:*:*:log-group:/ecs/*"}),
    );
    let role = json!({"RoleName": EXECUTION_ROLE, "AssumeRolePolicyDocument": trust});
    let managed = json!({"RoleName": EXECUTION_ROLE, "PolicyArn": MANAGED_POLICY});
    let inline =
        json!({"RoleName": EXECUTION_ROLE, "PolicyName": "create-log-groups", "PolicyDocument": logs});

    let created = api.invoke("iam:CreateRole", role).await?;
    let grant = async {
        api.invoke("iam:AttachRolePolicy", managed.clone()).await?;
        api.invoke("iam:PutRolePolicy", inline).await
    };
    let Err(status) = grant.await else { return Ok(created) };

    let _ = api.invoke("iam:DetachRolePolicy", managed).await;
    let Err(leftover) = api.invoke("iam:DeleteRole", json!({"RoleName": EXECUTION_ROLE})).await else {
        return Err(status);
    };
    let message =
        format!("{}; failed to delete the incomplete role: {}", status.message(), leftover.message());
    Err(Status::with_metadata(status.code(), message, status.metadata().clone()))
}
