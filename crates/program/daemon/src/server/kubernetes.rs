//! The settings for Kubernetes clusters.

use barque_services::KubernetesSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroU16, NonZeroU32};

/// A shorter lifetime would leave no time to replace all tasks before their certificates are due again.
const CERTIFICATE_LIFETIME_S_MIN: u32 = 300;

/// The `[kubernetes]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct KubernetesConfig {
    /// The cluster whose instances run the control planes and nodes of new Kubernetes clusters. If unset, it is
    /// `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The endpoint of each Kubernetes cluster takes the first free port from this one. If unset, it is 6443.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_port: Option<NonZeroU16>,
    /// The image of etcd 3.5. If unset, it is `eks/etcd:3.5` in the built-in registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_image: Option<String>,
    /// Lifetime of the certificates of control planes, at least 300. They are renewed after two thirds of it. If
    /// unset, it is one year.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_lifetime_s: Option<NonZeroU32>,
    /// How long an etcd member can be unhealthy before it is replaced. If unset, it is 120.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_timeout_s: Option<NonZeroU32>,
    /// How long a version update waits for its snapshot or for a zone before it fails. If unset, it is 600.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_timeout_s: Option<NonZeroU32>,
    /// Time between periodic snapshots of etcd. If unset, it is 3600.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_interval_s: Option<NonZeroU32>,
    /// Number of periodic snapshots that each cluster keeps, at most 255. If unset, it is 24.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_count: Option<NonZeroU8>,
    /// Total size of the snapshots that each cluster keeps. The newest is always kept. If unset, it is 4096.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_budget_mib: Option<NonZeroU32>,
    /// The image of the control plane for each version, such as `"1.34" = "IMAGE"`, in which `{program}` stands for
    /// `kube-apiserver`, `kube-controller-manager` or `kube-scheduler`. If unset, it is `eks/control-plane:VERSION`
    /// in the built-in registry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub control_plane_images: BTreeMap<String, String>,
    /// The image of nodes for each version. If unset, it is `eks/node:VERSION` in the built-in registry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_images: BTreeMap<String, String>,
}

impl KubernetesConfig {
    pub(crate) fn settings(&self) -> KubernetesSettings {
        let default = KubernetesSettings::default();
        let or = |value: Option<NonZeroU32>, default| value.map_or(default, NonZeroU32::get);
        KubernetesSettings {
            cluster: self.cluster.clone().unwrap_or(default.cluster),
            first_port: self.first_port.map_or(default.first_port, NonZeroU16::get),
            control_plane_images: self.control_plane_images.clone(),
            node_images: self.node_images.clone(),
            etcd_image: self.etcd_image.clone(),
            certificate_lifetime_s: or(self.certificate_lifetime_s, default.certificate_lifetime_s)
                .max(CERTIFICATE_LIFETIME_S_MIN),
            member_timeout_s: or(self.member_timeout_s, default.member_timeout_s),
            upgrade_timeout_s: or(self.upgrade_timeout_s, default.upgrade_timeout_s),
            snapshot_interval_s: or(self.snapshot_interval_s, default.snapshot_interval_s),
            snapshot_count: self.snapshot_count.map_or(default.snapshot_count, NonZeroU8::get),
            snapshot_budget_mib: or(self.snapshot_budget_mib, default.snapshot_budget_mib),
        }
    }
}
