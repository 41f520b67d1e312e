//! Updates the version and the configuration of node groups.

use super::nodegroup::{access, find, status};
use super::nodegroup_settings as settings;
use super::{cluster, in_use, invalid, update};
use crate::shapes::{self, UpdateNodegroupConfigRequest, UpdateParamType as Param, UpdateType, op};
use crate::stored::{Nodegroup, Status, Update};
use crate::version::minor;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::{Value, json};

/// Stores a changed node group, and hands the update to the leader.
fn start(tx: &mut Transaction<'_>, group: Nodegroup, update_id: String) -> Result<(), Error> {
    if group.status() != Status::Active {
        let name = &group.name;
        let status = status(&group).as_str();
        return Err(in_use(format!("Cannot update node group {name}: its status is {status}.")));
    }
    Ok(tx.put(&Nodegroup {
        status: Status::Updating.into(),
        modified_at_ms: tx.now().0,
        update_id,
        ..group
    })?)
}

/// Returns the changes that a request asks for.
fn params(input: &UpdateNodegroupConfigRequest) -> Vec<(Param, String)> {
    let scaling = json!(input.scaling_config);
    let config = json!(input.update_config);
    let labels = input.labels.as_ref();
    let taints = input.taints.as_ref();
    let params = [
        (Param::MinSize, scaling["minSize"].clone()),
        (Param::MaxSize, scaling["maxSize"].clone()),
        (Param::DesiredSize, scaling["desiredSize"].clone()),
        (Param::MaxUnavailable, config["maxUnavailable"].clone()),
        (Param::MaxUnavailablePercentage, config["maxUnavailablePercentage"].clone()),
        (Param::UpdateStrategy, config["updateStrategy"].clone()),
        (Param::LabelsToAdd, json!(labels.map(|labels| &labels.add_or_update_labels))),
        (Param::LabelsToRemove, json!(labels.map(|labels| &labels.remove_labels))),
        (Param::TaintsToAdd, json!(taints.map(|taints| &taints.add_or_update_taints))),
        (Param::TaintsToRemove, json!(taints.map(|taints| &taints.remove_taints))),
    ];
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    params
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (name, text(value)))
        .collect()
}

fn configure(group: &mut Nodegroup, input: &UpdateNodegroupConfigRequest) -> Result<(), Error> {
    input.scaling_config.iter().try_for_each(|config| settings::scale(group, config))?;
    input.update_config.iter().try_for_each(|config| settings::set_update_config(group, config))?;
    if let Some(labels) = &input.labels {
        group.labels.retain(|key, _| !labels.remove_labels.iter().flatten().any(|removed| removed == key));
        settings::add_labels(group, labels.add_or_update_labels.as_ref())?;
    }
    if let Some(taints) = &input.taints {
        for taint in taints.remove_taints.iter().flatten() {
            settings::remove_taint(group, &settings::parse_taint(taint)?);
        }
        settings::add_taints(group, taints.add_or_update_taints.as_deref())?;
    }
    Ok(())
}

impl Mutation for op::UpdateNodegroupConfig {
    const FIELDS: &'static [&'static str] = &[
        "clientRequestToken",
        "clusterName",
        "labels",
        "nodegroupName",
        "scalingConfig",
        "taints",
        "updateConfig",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.nodegroup_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut group = find(tx, &input.cluster_name, &input.nodegroup_name)?.value;
        let update = update::new(&group.cluster, &group.name, UpdateType::ConfigUpdate, params(input));
        if update.params.is_empty() {
            return Err(invalid("Specify at least one of scalingConfig, labels, taints and updateConfig."));
        }
        let update = update::record(tx, update, input.client_request_token.as_ref(), |tx, update_id| {
            configure(&mut group, input)?;
            start(tx, group, update_id)
        })?;
        Ok(shapes::UpdateNodegroupConfigResponse { update: Some(update) })
    }
}

impl Mutation for op::UpdateNodegroupVersion {
    const FIELDS: &'static [&'static str] =
        &["clientRequestToken", "clusterName", "force", "nodegroupName", "version"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.nodegroup_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = cluster::find(tx, &input.cluster_name)?;
        let group = find(tx, &cluster.name, &input.nodegroup_name)?.value;
        let version = input.version.as_ref().unwrap_or(&cluster.version);
        let params = [(Param::Version, version.clone())];
        let update = update::new(&group.cluster, &group.name, UpdateType::VersionUpdate, params);
        let update = Update { force: input.force.unwrap_or(false), ..update };
        let update = update::record(tx, update, input.client_request_token.as_ref(), |tx, update_id| {
            settings::check_version(&cluster, version)?;
            if minor(version) < minor(&group.version) {
                let name = &group.name;
                let current = &group.version;
                return Err(invalid(format!(
                    "Node group {name} cannot be downgraded from {current} to {version}."
                )));
            }
            start(tx, Nodegroup { target_version: version.clone(), ..group }, update_id)
        })?;
        Ok(shapes::UpdateNodegroupVersionResponse { update: Some(update) })
    }
}
