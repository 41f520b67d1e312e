//! The name of a node, and the files that only its task receives.

use crate::driver::DriverError;
use crate::files::FileRequest;
use crate::stored::ControlPlane;
use barque_model::{Timestamp, prefix};

pub(super) const USER_PREFIX: &str = "system:node:";
pub(super) const GROUP: &str = "system:nodes";
/// The files in `/etc/barque`.
pub(super) const FILES: [&str; 4] = ["node.sh", "identity", "ca.crt", "client.pem"];

const NAME_PREFIX: &str = "node-";
/// How many hexadecimal digits a name has.
const NAME_DIGITS: usize = 16;

/// Returns a name that ends with the time in seconds, after 32 random bits.
pub(super) fn new_name(now: Timestamp) -> String {
    format!("{NAME_PREFIX}{:08x}{:08x}", rand::random::<u32>(), now.0 / 1000)
}

/// Returns whether a node was added before the last restore of etcd, which may have forgotten its PersistentVolumes.
pub(super) fn predates_restore(control_plane: &ControlPlane, name: &str) -> bool {
    let digits = name.get(NAME_PREFIX.len() + NAME_DIGITS / 2..).unwrap_or_default();
    let added_at_s = u64::from_str_radix(digits, 16).unwrap_or_default();

    control_plane.restore.as_ref().is_some_and(|restore| added_at_s <= restore.requested_at_ms / 1000)
}

/// Returns the node that a family or a disk of the cluster belongs to. Both are named after it.
pub(crate) fn node_of<'a>(control_plane: &ControlPlane, resource: &'a str) -> Option<&'a str> {
    resource.strip_prefix(&control_plane.resource_name("")).filter(|name| name.starts_with(NAME_PREFIX))
}

/// Returns whether the name is reserved for the nodes of groups.
pub(super) fn is_node_name(name: &str) -> bool {
    let is_id = |id: &str| id.len() == NAME_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.strip_prefix(NAME_PREFIX).is_some_and(is_id)
}

/// Returns one of [`FILES`] for a node's task.
pub(crate) fn file(request: &FileRequest<'_>) -> Result<Vec<u8>, DriverError> {
    let task = request.task;
    let name = node_of(request.control_plane, task.definition.family.as_str());
    let name = name.ok_or_else(|| DriverError::Unexpected("the task is not a node".to_owned()))?;

    let content = match (request.name, task.interface) {
        ("node.sh", _) => include_str!("node.sh").to_owned(),
        ("ca.crt", _) => request.pki.ca_certificate().to_owned(),
        ("client.pem", _) => {
            request.pki.issue_client(&format!("{USER_PREFIX}{name}"), Some(GROUP), request.now)?
        }
        ("identity", Some(interface)) => format!(
            "NODE_NAME={name}\nNODE_ADDRESS={}\nPOD_PREFIX={}\nVPC_RANGE={}\nTASK_ID={}\nAPI_SERVER='{}'\n",
            interface.address,
            prefix::of(interface.address),
            interface.network,
            task.id,
            request.internal_endpoint(),
        ),
        (file, _) => return Err(DriverError::Unexpected(format!("the node has no file '{file}'"))),
    };
    Ok(content.into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::Restore;

    #[test]
    fn name_records_whether_a_restore_came_later() {
        let now_ms = 1_800_000_000_000;
        let name = new_name(Timestamp(now_ms));
        let restored = |requested_at_ms| ControlPlane {
            restore: Some(Restore { requested_at_ms, ..Restore::default() }),
            ..ControlPlane::default()
        };

        assert!(is_node_name(&name));
        assert!(predates_restore(&restored(now_ms + 1), &name));
        assert!(!predates_restore(&restored(now_ms - 1), &name));
        assert!(!predates_restore(&ControlPlane::default(), &name));
    }
}
