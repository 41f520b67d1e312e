//! The name of a node, and the files that only its task receives.

use crate::driver::DriverError;
use crate::files::FileRequest;
use barque_model::{TaskId, prefix};

pub(super) const USER_PREFIX: &str = "system:node:";
pub(super) const GROUP: &str = "system:nodes";
/// The files in `/etc/barque`.
pub(super) const FILES: [&str; 4] = ["node.sh", "identity", "ca.crt", "client.pem"];

const NAME_PREFIX: &str = "node-";
/// How many digits of the task's ID a name has.
const NAME_DIGITS: usize = 16;

pub(super) fn node_name(task: TaskId) -> String {
    format!("{NAME_PREFIX}{:.NAME_DIGITS$}", task.to_string())
}

/// Returns whether the name is reserved for the nodes of groups.
pub(super) fn is_node_name(name: &str) -> bool {
    let is_id = |id: &str| id.len() == NAME_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.strip_prefix(NAME_PREFIX).is_some_and(is_id)
}

/// Returns one of [`FILES`] for a node's task.
pub(crate) fn file(request: &FileRequest<'_>) -> Result<Vec<u8>, DriverError> {
    let task = request.task;
    let name = node_name(request.task.id);
    let content = match (request.name, task.interface) {
        ("node.sh", _) => include_str!("node.sh").to_owned(),
        ("ca.crt", _) => request.pki.ca_certificate().to_owned(),
        ("client.pem", _) => {
            request.pki.issue_client(&format!("{USER_PREFIX}{name}"), Some(GROUP), request.now)?
        }
        ("identity", Some(interface)) => format!(
            "NODE_NAME={name}\nNODE_ADDRESS={}\nPOD_PREFIX={}\nVPC_RANGE={}\nPROVIDER_ID=barque:///{}\nAPI_SERVER='{}'\n",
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
