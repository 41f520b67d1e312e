//! The operator's settings for Kubernetes clusters.

use barque_context::MasterContext;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Where and how Kubernetes clusters run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The ECS cluster whose instances run new control planes and their nodes.
    pub cluster: String,
    /// The lowest port of an endpoint.
    pub first_port: u16,
    /// The image of the control plane by minor version. `{program}` stands for the name of each program.
    pub control_plane_images: BTreeMap<String, String>,
    /// The image of nodes by minor version.
    pub node_images: BTreeMap<String, String>,
    /// The image of etcd.
    pub etcd_image: Option<String>,
    /// The lifetime of the control plane's certificates. They are renewed after two thirds of it.
    pub certificate_lifetime_s: u32,
    /// How long an etcd member may be unhealthy before it is replaced.
    pub member_timeout_s: u32,
    /// How long a step of a version update may take before the update fails.
    pub upgrade_timeout_s: u32,
    /// The time between periodic snapshots.
    pub snapshot_interval_s: u32,
    /// The number of periodic snapshots that a cluster keeps.
    pub snapshot_count: u8,
    /// The total size of the snapshots that a cluster keeps. The newest is kept even if it is larger.
    pub snapshot_budget_mib: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            cluster: "default".to_owned(),
            first_port: 6443,
            control_plane_images: BTreeMap::new(),
            node_images: BTreeMap::new(),
            etcd_image: None,
            certificate_lifetime_s: 365 * 24 * 3600,
            member_timeout_s: 120,
            upgrade_timeout_s: 600,
            snapshot_interval_s: 3600,
            snapshot_count: 24,
            snapshot_budget_mib: 4096,
        }
    }
}

/// Sets the settings of a master.
pub fn configure(master: &MasterContext, settings: Settings) {
    master.set_local(settings);
}

/// Returns the settings of a master.
pub(crate) fn of(master: &MasterContext) -> Arc<Settings> {
    master.local()
}

pub(crate) fn control_plane_image(master: &MasterContext, version: &str, program: &str) -> String {
    let configured = of(master).control_plane_images.get(version).map(|it| it.replace("{program}", program));
    configured.unwrap_or_else(|| builtin(master, "control-plane", version))
}

pub(crate) fn node_image(master: &MasterContext, version: &str) -> String {
    of(master).node_images.get(version).cloned().unwrap_or_else(|| builtin(master, "node", version))
}

pub(crate) fn etcd_image(master: &MasterContext) -> String {
    of(master).etcd_image.clone().unwrap_or_else(|| builtin(master, "etcd", "3.5"))
}

/// Returns `HOST/` of the built-in registry in ECR's form, which unlike the registry's address is the same on all
/// masters. A change of leader therefore replaces no task.
pub(crate) fn registry(master: &MasterContext) -> String {
    let scope = master.scope();
    format!("{}.dkr.ecr.{}.amazonaws.com/", scope.account, scope.region)
}

fn builtin(master: &MasterContext, name: &str, tag: &str) -> String {
    format!("{}eks/{name}:{tag}", registry(master))
}
