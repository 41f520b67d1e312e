//! Encodes a cluster's `attachments`, which describe how its capacity providers manage their instance groups.

use barque_model::CapacityProvider;
use barque_operations::cluster::ClusterView;
use sha2::{Digest, Sha256};

use super::scalar::pair;
use crate::request_id::uuid;
use crate::shapes;

/// Encodes an `as_policy` for each provider with managed scaling, followed by a `managed_draining` for each
/// provider with managed draining.
pub(super) fn attachments(view: &ClusterView) -> Vec<shapes::Attachment> {
    let current = view.providers.iter().map(|provider| (provider, "CREATED"));
    let providers = current.chain(view.removed_providers.iter().map(|provider| (provider, "DELETING")));
    let scaling = providers.clone().filter(|(provider, _)| provider.settings.scaling.enabled);
    let policies = scaling.map(|(provider, status)| {
        let policy = format!("ECSManagedAutoScalingPolicy-{}", id(view, provider, "scalingPolicyName"));
        attachment(view, provider, "as_policy", status, pair("scalingPolicyName", policy))
    });
    let hooks = providers.filter(|(provider, _)| provider.settings.draining).map(|(provider, status)| {
        let hook = pair("autoScalingLifecycleHookName", "ecs-managed-draining-termination-hook");
        attachment(view, provider, "managed_draining", status, hook)
    });
    policies.chain(hooks).collect()
}

/// Encodes `attachmentsStatus`, which only clusters with capacity providers have.
pub(super) fn status(view: &ClusterView) -> Option<String> {
    if !view.removed_providers.is_empty() {
        return Some("UPDATE_IN_PROGRESS".to_owned());
    }
    (!view.cluster.settings.capacity.providers.is_empty()).then(|| "UPDATE_COMPLETE".to_owned())
}

fn attachment(
    view: &ClusterView,
    provider: &CapacityProvider,
    kind: &str,
    status: &str,
    detail: shapes::KeyValuePair,
) -> shapes::Attachment {
    shapes::Attachment {
        id: Some(id(view, provider, kind)),
        r#type: Some(kind.to_owned()),
        status: Some(status.to_owned()),
        details: Some(vec![pair("capacityProviderName", provider.name.as_str()), detail]),
    }
}

/// Derives a UUID that is the same in every response and on every master.
fn id(view: &ClusterView, provider: &CapacityProvider, purpose: &str) -> String {
    let digest = Sha256::digest(format!("{} {} {purpose}", view.arn, provider.name));
    uuid(digest.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte)))
}
