//! IDs and ARNs.

use barque_service_kit::{Transaction, View};

/// The size of a page if the request has none, as in EFS.
pub(crate) const PAGE_SIZE: i32 = 100;

/// Returns the ID in a member that takes an ID or an ARN.
pub(crate) fn id_of(text: &str) -> &str {
    text.rsplit('/').next().unwrap_or(text)
}

pub(crate) fn new_id(tx: &mut Transaction<'_>, prefix: &str) -> String {
    format!("{prefix}-{}", tx.random_string(b"0123456789abcdef", 17))
}

pub(crate) fn file_system_arn(view: &View<'_>, id: &str) -> String {
    view.scope().arn("elasticfilesystem", format_args!("file-system/{id}"))
}

pub(crate) fn access_point_arn(view: &View<'_>, id: &str) -> String {
    view.scope().arn("elasticfilesystem", format_args!("access-point/{id}"))
}
