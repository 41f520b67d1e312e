//! Updates the version and the configuration of clusters.

use super::cluster::{access, find, status};
use super::versions::{self, SKEW_MAX};
use super::{in_use, invalid, invalid_request, update};
use crate::rows::child_id;
use crate::shapes::{self, UpdateParamType, UpdateType, op};
use crate::stored::{Cluster, Nodegroup, Status, Update, UpdateStatus};
use crate::version::minor;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

fn check_active(cluster: &Cluster) -> Result<(), Error> {
    let name = &cluster.name;
    let id = &cluster.update_id;
    match cluster.status() {
        Status::Active => Ok(()),
        Status::Updating => Err(in_use(format!("Cannot update cluster {name}: update {id} is in progress."))),
        Status::Unspecified | Status::Creating | Status::Deleting | Status::Failed => {
            Err(in_use(format!("Cannot update cluster {name}: its status is {}.", status(cluster).as_str())))
        }
    }
}

/// Checks that a cluster and its node groups are ready for `version`.
fn check_upgrade(view: &View<'_>, cluster: &Cluster, version: &str) -> Result<(), Error> {
    let current = &cluster.version;
    let next = minor(current).unwrap_or_default().saturating_add(1);
    if version == current {
        return Err(invalid(format!("Cluster is already at the desired Kubernetes version {version}.")));
    }
    if minor(version).is_some_and(|target| target != next) {
        return Err(invalid(format!(
            "Unsupported Kubernetes minor version update from {current} to {version}. A cluster can only be upgraded \
             by one minor version at a time, in this case to 1.{next}."
        )));
    }
    let target = versions::check(version)?;
    for group in view.list::<Nodegroup>(&child_id(&cluster.name, ""), None) {
        let Nodegroup { name, version: old, .. } = group?.value;
        if minor(&old).is_some_and(|old| target.saturating_sub(old) > SKEW_MAX) {
            return Err(invalid_request(format!(
                "Node group {name} runs {old}, which is more than {SKEW_MAX} minor versions behind {version}. \
                 Upgrade it first."
            )));
        }
    }
    Ok(())
}

impl Mutation for op::UpdateClusterVersion {
    // `force` overrides the checks of upgrade insights, of which there are none.
    const FIELDS: &'static [&'static str] = &["clientRequestToken", "force", "name", "version"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?.key("eks:kubernetesVersion", &input.version)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = find(tx, &input.name)?.value;
        let target_version = input.version.clone();
        let params = [(UpdateParamType::Version, target_version.clone())];
        let update = update::new(&cluster.name, "", UpdateType::VersionUpdate, params);
        let update = update::record(tx, update, input.client_request_token.as_ref(), |tx, update_id| {
            check_upgrade(tx, &cluster, &target_version)?;
            check_active(&cluster)?;
            Ok(tx.put(&Cluster { status: Status::Updating.into(), target_version, update_id, ..cluster })?)
        })?;
        Ok(shapes::UpdateClusterVersionResponse { update: Some(update) })
    }
}

fn support_type(input: &shapes::UpdateClusterConfigRequest) -> Option<&'static str> {
    Some(input.upgrade_policy.as_ref()?.support_type?.as_str())
}

impl Mutation for op::UpdateClusterConfig {
    const FIELDS: &'static [&'static str] =
        &["clientRequestToken", "deletionProtection", "name", "upgradePolicy"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let mut access = access(view, &input.name)?;
        if let Some(is_protected) = input.deletion_protection {
            access = access.key("eks:deletionProtection", is_protected);
        }
        if let Some(support_type) = support_type(input) {
            access = access.key("eks:supportType", support_type);
        }
        Ok(vec![access])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        // The pipeline treats `false` as unset, but here it would restrict access.
        let vpc = input.resources_vpc_config.as_ref();
        if vpc.is_some_and(|vpc| vpc.endpoint_public_access.or(vpc.endpoint_private_access).is_some()) {
            return Err(invalid(
                "The field 'resourcesVpcConfig' is not supported by this server yet. Omit it.",
            ));
        }
        let mut cluster = find(tx, &input.name)?.value;
        let (update_type, param) = match (input.deletion_protection, support_type(input)) {
            (Some(is_protected), None) => {
                cluster.deletion_protection = is_protected;
                (
                    UpdateType::DeletionProtectionUpdate,
                    (UpdateParamType::DeletionProtection, is_protected.to_string()),
                )
            }
            (None, Some(support_type)) => {
                support_type.clone_into(&mut cluster.support_type);
                let policy = serde_json::json!({ "supportType": support_type });
                (UpdateType::UpgradePolicyUpdate, (UpdateParamType::UpgradePolicy, policy.to_string()))
            }
            _ => return Err(invalid("Specify exactly one of deletionProtection and upgradePolicy.")),
        };
        let update = update::new(&input.name, "", update_type, [param]);
        let update = Update { status: UpdateStatus::Successful.into(), ..update };
        let update = update::record(tx, update, input.client_request_token.as_ref(), |tx, _| {
            // A cluster that never becomes ready must still be able to lose its deletion protection.
            if !matches!(cluster.status(), Status::Creating | Status::Failed) {
                check_active(&cluster)?;
            }
            Ok(tx.put(&cluster)?)
        })?;
        Ok(shapes::UpdateClusterConfigResponse { update: Some(update) })
    }
}
