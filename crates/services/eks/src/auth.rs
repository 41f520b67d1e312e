//! IAM logins: the authentication and authorization webhooks of the API servers.
//!
//! A `TokenReview` maps the signer of a token to the Kubernetes user of its access entry, and puts the principal's
//! unique ID into the user's `extra`. A `SubjectAccessReview` finds the entry by that ID and evaluates its access
//! policies. It never denies, so RBAC can always grant more.

mod pod;
pub(crate) mod policy;
pub(crate) mod principal;

pub(crate) use pod::{POD_IDENTITY_AUDIENCE, POD_IDENTITY_PRINCIPAL};

use crate::control_plane::cluster_of_task;
use crate::rows::{PRINCIPAL_INDEX, child_id};
use crate::stored::AccessEntry;
use barque_context::webhook::Reviewer;
use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::Task;
use barque_model::webhook::PRINCIPAL_ID_KEY;
use barque_service_kit::{Caller, StoreError, read};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The members of reviews that are used.
#[derive(Deserialize)]
#[serde(tag = "kind", content = "spec", rename_all_fields = "camelCase")]
enum Review {
    #[serde(rename = "TokenReview")]
    Token { token: String },
    #[serde(rename = "PodIdentity")]
    Pod { token: String },
    #[serde(rename = "SubjectAccessReview")]
    Access {
        #[serde(default)]
        extra: BTreeMap<String, Vec<String>>,
        resource_attributes: Option<policy::Request>,
    },
}

/// Answers the reviews of all clusters.
pub(crate) struct Webhooks;

#[async_trait::async_trait]
impl Reviewer for Webhooks {
    async fn issuer_keys(
        &self,
        master: &MasterContext,
        issuer: &str,
    ) -> Result<Option<Vec<u8>>, OperationError> {
        pod::issuer_keys(master, issuer).await
    }

    async fn review(
        &self,
        master: &MasterContext,
        task: &Task,
        review: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        // The parser's message could quote the token.
        let review = serde_json::from_slice(review)
            .map_err(|_| OperationError::invalid("The review is malformed."))?;

        let cluster =
            read(master, Consistency::Stale, |view| Ok::<_, StoreError>(cluster_of_task(view, task))).await?;
        let cluster =
            cluster.ok_or_else(|| denied("The task is not the API server of a Kubernetes cluster."));
        let (group, kind, status) = match review {
            Review::Pod { token } => {
                return Ok(pod::credentials(master, task, &token).await?.to_string().into_bytes());
            }
            Review::Token { token } => {
                ("authentication", "TokenReview", token_status(master, &cluster?, &token).await?)
            }
            Review::Access { extra, resource_attributes } => {
                let status = access_status(master, &cluster?, &extra, resource_attributes.as_ref()).await?;
                ("authorization", "SubjectAccessReview", status)
            }
        };
        Ok(json!({ "apiVersion": format!("{group}.k8s.io/v1"), "kind": kind, "status": status })
            .to_string()
            .into_bytes())
    }
}

fn denied(message: impl Into<String>) -> OperationError {
    OperationError::new(ErrorKind::AccessDenied, message)
}

async fn find_entry(
    master: &MasterContext,
    cluster: &str,
    principal_id: &str,
) -> Result<Option<AccessEntry>, StoreError> {
    read(master, Consistency::Stale, |view| {
        let entry = view.find::<AccessEntry>(PRINCIPAL_INDEX, &child_id(cluster, principal_id), None).next();
        Ok(entry.transpose()?.map(|entry| entry.value))
    })
    .await
}

/// The API server logs the reason for a refusal, and responds to the client only with Unauthorized.
async fn token_status(master: &MasterContext, cluster: &str, token: &str) -> Result<Value, OperationError> {
    match authenticate(master, cluster, token).await {
        Ok(user) => Ok(json!({ "authenticated": true, "user": user })),
        Err(error) if error.kind == ErrorKind::AccessDenied => Ok(
            json!({ "authenticated": false, "error": format!("IAM login refused for cluster {cluster}: {}", error.message) }),
        ),
        Err(error) => Err(error),
    }
}

/// Returns the Kubernetes user of a token.
async fn authenticate(master: &MasterContext, cluster: &str, token: &str) -> Result<Value, OperationError> {
    let requester = master.verify_presigned_token(token, cluster).await?;
    let Caller { account, arn, user_id, .. } = Caller::new(master, requester.principal);
    let (id, session) = user_id.split_once(':').unwrap_or((&user_id, ""));
    let entry = find_entry(master, cluster, id).await?;
    let entry = entry.ok_or_else(|| denied(format!("{arn} has no access entry.")))?;
    Ok(json!({
        "username": principal::username(&entry.username, session),
        "uid": format!("aws-iam-authenticator:{account}:{id}"),
        "groups": entry.groups,
        "extra": {
            "accessKeyId": [requester.access_key_id],
            "arn": [arn],
            "canonicalArn": [entry.principal_arn],
            PRINCIPAL_ID_KEY: [id],
            "sessionName": [session],
        },
    }))
}

async fn access_status(
    master: &MasterContext,
    cluster: &str,
    extra: &BTreeMap<String, Vec<String>>,
    request: Option<&policy::Request>,
) -> Result<Value, OperationError> {
    let ids = extra.iter().find(|(key, _)| key.eq_ignore_ascii_case(PRINCIPAL_ID_KEY));
    let Some([id]) = ids.map(|(_, ids)| ids.as_slice()) else { return Ok(json!({ "allowed": false })) };
    let entry = find_entry(master, cluster, id).await?;
    Ok(match entry.and_then(|entry| policy::allowing(&entry, request)) {
        Some(policy) => {
            json!({ "allowed": true, "reason": format!("allowed by the EKS access policy {policy}") })
        }
        None => json!({ "allowed": false }),
    })
}
