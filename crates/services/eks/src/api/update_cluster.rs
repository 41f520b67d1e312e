//! Updates the version and the configuration of clusters.

use super::cluster::{access, find, status};
use super::versions::{self, SKEW_MAX};
use super::{in_use, invalid, invalid_request, logging, network, recorded, update};
use crate::rows::child_id;
use crate::shapes::{self, UpdateParamType, UpdateType, op};
use crate::stored::{Cluster, Nodegroup, Status, Update, UpdateStatus};
use crate::version::minor;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::json;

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

/// The type of an update, and its parameters.
type Change = (UpdateType, Vec<(UpdateParamType, String)>);

/// Applies the settings of a request, and returns one change for each type of update that it has.
fn configure(
    cluster: &mut Cluster,
    input: &shapes::UpdateClusterConfigRequest,
) -> Result<Vec<Change>, Error> {
    let mut changes = Vec::new();
    let mut add = |update_type, name, value: String| changes.push((update_type, vec![(name, value)]));

    if let Some(is_protected) = input.deletion_protection {
        cluster.deletion_protection = is_protected;
        add(
            UpdateType::DeletionProtectionUpdate,
            UpdateParamType::DeletionProtection,
            is_protected.to_string(),
        );
    }
    if let Some(support_type) = support_type(input) {
        support_type.clone_into(&mut cluster.support_type);
        add(
            UpdateType::UpgradePolicyUpdate,
            UpdateParamType::UpgradePolicy,
            json!({"supportType": support_type}).to_string(),
        );
    }
    if let Some(requested) = &input.logging {
        logging::apply(cluster, Some(requested));
        add(UpdateType::LoggingUpdate, UpdateParamType::ClusterLogging, json!(requested).to_string());
    }
    if let Some(mode) = input.access_config.as_ref().and_then(|config| config.authentication_mode) {
        recorded::check_authentication_mode(Some(mode))?;
        add(UpdateType::AccessConfigUpdate, UpdateParamType::AuthenticationMode, mode.as_str().to_owned());
    }

    if let Some(config) = &input.resources_vpc_config {
        network::set_endpoint_access(cluster, config)?;
        let params = vec![
            (UpdateParamType::EndpointPublicAccess, cluster.endpoint_public_access.to_string()),
            (UpdateParamType::EndpointPrivateAccess, cluster.endpoint_private_access.to_string()),
            (UpdateParamType::PublicAccessCidrs, json!(cluster.public_access_cidrs).to_string()),
        ];
        changes.push((UpdateType::EndpointAccessUpdate, params));
    }
    Ok(changes)
}

impl Mutation for op::UpdateClusterConfig {
    const FIELDS: &'static [&'static str] = &[
        "clientRequestToken",
        "deletionProtection",
        "logging",
        "name",
        "resourcesVpcConfig.endpointPrivateAccess",
        "resourcesVpcConfig.endpointPublicAccess",
        "resourcesVpcConfig.publicAccessCidrs",
        "upgradePolicy",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let mut access = access(view, &input.name)?;
        if let Some(is_protected) = input.deletion_protection {
            access = access.key("eks:deletionProtection", is_protected);
        }
        if let Some(support_type) = support_type(input) {
            access = access.key("eks:supportType", support_type);
        }

        let vpc = input.resources_vpc_config.as_ref();
        if let Some(is_enabled) = vpc.and_then(|vpc| vpc.endpoint_public_access) {
            access = access.key("eks:endpointPublicAccess", is_enabled);
        }
        if let Some(is_enabled) = vpc.and_then(|vpc| vpc.endpoint_private_access) {
            access = access.key("eks:endpointPrivateAccess", is_enabled);
        }
        if let Some(mode) = input.access_config.as_ref().and_then(|config| config.authentication_mode) {
            access = access.key("eks:authenticationMode", mode.as_str());
        }
        Ok(vec![access])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut cluster = find(tx, &input.name)?.value;
        let Ok([(update_type, params)]) = <[Change; 1]>::try_from(configure(&mut cluster, input)?) else {
            return Err(invalid(
                "Specify exactly one of accessConfig, deletionProtection, logging, resourcesVpcConfig and upgradePolicy.",
            ));
        };

        let update = update::new(&input.name, "", update_type, params);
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
