//! The roles of pods: the keys with which STS verifies their tokens, and the credentials of Pod Identity.

use super::denied;
use crate::control_plane;
use crate::driver::DriverError;
use crate::kubernetes::{Client, elements, text};
use crate::nodes::node_of;
use crate::rows::ISSUER_INDEX;
use crate::stored::{Cluster, PodIdentityAssociation};
use barque_context::access::Requester;
use barque_context::role_session::SessionRequest;
use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::{Tag, Task};
use barque_service_kit::read;
use serde_json::{Value, json};
use std::sync::Arc;

/// The service principal that the role of an association must trust.
pub(crate) const POD_IDENTITY_PRINCIPAL: &str = "pods.eks.amazonaws.com";
/// The audience of the tokens that are exchanged for credentials.
pub(crate) const POD_IDENTITY_AUDIENCE: &str = POD_IDENTITY_PRINCIPAL;

/// The holder of a verified token.
struct Pod {
    namespace: String,
    service_account: String,
    name: String,
    uid: String,
}

fn unavailable(error: impl std::fmt::Display) -> OperationError {
    OperationError::new(ErrorKind::Unavailable, format!("Failed to verify the token of a pod: {error}"))
}

/// Returns the JSON Web Key Set of the cluster whose issuer is `https://ISSUER`.
pub(super) async fn issuer_keys(
    master: &MasterContext,
    issuer: &str,
) -> Result<Option<Vec<u8>>, OperationError> {
    let keys = read(master, Consistency::Stale, |view| {
        let id = issuer.rsplit('/').next().unwrap_or_default();
        let found = view.find::<Cluster>(ISSUER_INDEX, id, None).next().transpose()?;
        let found =
            found.filter(|cluster| cluster.issuer(&view.scope().region) == format!("https://{issuer}"));

        let Some(cluster) = found else { return Ok(None) };
        let Some((_, pki)) = control_plane::load(view, &cluster.name)? else { return Ok(None) };
        Ok::<_, DriverError>(Some(pki.service_account_key_set()?.to_string().into_bytes()))
    });
    keys.await.map_err(unavailable)
}

/// Exchanges the token of a pod on the node `task` for the credentials of its role, in the format of the SDKs.
pub(super) async fn credentials(
    master: &MasterContext,
    task: &Task,
    token: &str,
) -> Result<Value, OperationError> {
    let found = read(master, Consistency::Stale, |view| {
        control_plane::of_task(view, task).map_or(Ok(None), |row| control_plane::load(view, &row.cluster))
    });
    let not_a_node = || denied("The task is not a node of a Kubernetes cluster.");
    let (row, pki) = found.await.map_err(unavailable)?.ok_or_else(not_a_node)?;
    let node = node_of(&row, task.definition.family.as_str()).ok_or_else(not_a_node)?;

    let pod = verify(&Client::new(master, &row, Arc::new(pki)), node, token).await?;
    let wanted = PodIdentityAssociation {
        cluster: row.cluster.clone(),
        namespace: pod.namespace.clone(),
        service_account: pod.service_account.clone(),
        ..PodIdentityAssociation::default()
    };
    let association =
        read(master, Consistency::Stale, |view| wanted.stored(view)).await?.ok_or_else(|| {
            denied(format!(
                "The service account {}/{} has no Pod Identity association.",
                pod.namespace, pod.service_account
            ))
        })?;

    let cluster_arn = master.scope().arn("eks", format!("cluster/{}", row.cluster));
    let requester = Requester::service(POD_IDENTITY_PRINCIPAL, &cluster_arn);
    let session = master.assume_role(&requester, session_request(&association, &cluster_arn, pod)).await?;

    let credentials = master.session_credentials(&session)?;
    let expiration =
        jiff::Timestamp::from_second((credentials.expires_at.0 / 1000).cast_signed()).unwrap_or_default();
    Ok(json!({
        "AccessKeyId": credentials.access_key_id,
        "SecretAccessKey": credentials.secret_access_key,
        "Token": credentials.session_token,
        "AccountId": master.scope().account,
        "Expiration": expiration.to_string(),
    }))
}

/// Asks an API server about a token, which it accepts only while the pod exists.
async fn verify(client: &Client, node: &str, token: &str) -> Result<Pod, OperationError> {
    let review = json!({"spec": {"token": token, "audiences": [POD_IDENTITY_AUDIENCE]}});
    let reviewed =
        client.post("/apis/authentication.k8s.io/v1/tokenreviews", &review).await.map_err(unavailable)?;

    let status = &reviewed["status"];
    let extra = |key: &str| {
        text(&status["user"]["extra"][format!("authentication.kubernetes.io/{key}")][0]).to_owned()
    };
    let is_valid = status["authenticated"] == true
        && elements(&status["audiences"]).any(|audience| audience == POD_IDENTITY_AUDIENCE)
        && extra("node-name") == node;

    let user = text(&status["user"]["username"]).strip_prefix("system:serviceaccount:");
    let (namespace, name) =
        user.and_then(|user| user.split_once(':')).filter(|_| is_valid).ok_or_else(|| {
            denied(format!(
                "The token is not that of a pod on this node, with the audience {POD_IDENTITY_AUDIENCE}."
            ))
        })?;
    Ok(Pod {
        namespace: namespace.to_owned(),
        service_account: name.to_owned(),
        name: extra("pod-name"),
        uid: extra("pod-uid"),
    })
}

fn session_request(association: &PodIdentityAssociation, cluster_arn: &str, pod: Pod) -> SessionRequest {
    let name = format!("eks-{:.20}-{:.28}-{:.8}", association.cluster, pod.name, pod.uid);
    let tags = [
        ("eks-cluster-arn", cluster_arn.to_owned()),
        ("eks-cluster-name", association.cluster.clone()),
        ("kubernetes-namespace", pod.namespace),
        ("kubernetes-service-account", pod.service_account),
        ("kubernetes-pod-name", pod.name),
        ("kubernetes-pod-uid", pod.uid),
    ];
    let tags = tags.into_iter().filter(|_| !association.disable_session_tags);
    let tags = Vec::from_iter(tags.map(|(key, value)| Tag { key: key.to_owned(), value }));

    SessionRequest {
        role_arn: association.role_arn.clone(),
        name,
        transitive_tag_keys: tags.iter().map(|tag| tag.key.clone()).collect(),
        tags,
        ..SessionRequest::default()
    }
}
