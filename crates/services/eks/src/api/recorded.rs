//! The settings that are stored and returned, but have no effect.

use super::invalid;
use crate::rows::child_id;
use crate::shapes::AuthenticationMode;
use crate::stored::{Addon, Cluster, Nodegroup};
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{Error, Resource};

pub(crate) static CLUSTER: RecordedFields = RecordedFields {
    kind: Cluster::KIND,
    id: |_, cluster| cluster["name"].as_str().map(str::to_owned),
    fields: &[Field::new("accessConfig.authenticationMode", "The aws-auth ConfigMap grants no access.")
        .default_json(r#""API""#)],
    written_by: &["CreateCluster", "UpdateClusterConfig"],
    returned_by: &[
        ("CreateCluster", "cluster"),
        ("DescribeCluster", "cluster"),
        ("DeleteCluster", "cluster"),
    ],
};

pub(crate) static NODEGROUP: RecordedFields = RecordedFields {
    kind: Nodegroup::KIND,
    id: |_, group| Some(child_id(group["clusterName"].as_str()?, group["nodegroupName"].as_str()?)),
    fields: &[
        Field::new("capacityType", "The nodes are never interrupted.").default_json(r#""ON_DEMAND""#),
        Field::new("diskSize", "A node can use all free space of its instance."),
    ],
    written_by: &["CreateNodegroup"],
    returned_by: &[
        ("CreateNodegroup", "nodegroup"),
        ("DescribeNodegroup", "nodegroup"),
        ("DeleteNodegroup", "nodegroup"),
    ],
};

pub(crate) static ADDON: RecordedFields = RecordedFields {
    kind: Addon::KIND,
    id: |_, addon| Some(child_id(addon["clusterName"].as_str()?, addon["addonName"].as_str()?)),
    fields: &[
        Field::new("addonVersion", "Barque runs its own version.").default_json(r#""v1.0.0-barque.1""#),
        Field::new("configurationValues", "The add-on keeps its default settings."),
        Field::new("serviceAccountRoleArn", "The add-on needs no role."),
    ],
    written_by: &["CreateAddon", "UpdateAddon"],
    returned_by: &[("CreateAddon", "addon"), ("DescribeAddon", "addon"), ("DeleteAddon", "addon")],
};

/// Refuses the mode in which access entries would have to grant nothing.
pub(super) fn check_authentication_mode(mode: Option<AuthenticationMode>) -> Result<(), Error> {
    if mode == Some(AuthenticationMode::ConfigMap) {
        return Err(invalid(
            "The authenticationMode CONFIG_MAP is not supported, because only access entries grant access. Specify API \
             or API_AND_CONFIG_MAP.",
        ));
    }
    Ok(())
}
