//! Encodes task protection.

use barque_operations::task::TaskView;

use super::scalar::time;
use crate::shapes;

pub(crate) fn protected_tasks(views: &[TaskView]) -> Option<Vec<shapes::ProtectedTask>> {
    let task = |view: &TaskView| shapes::ProtectedTask {
        task_arn: Some(view.arn.clone()),
        protection_enabled: Some(view.protected_until.is_some()),
        expiration_date: view.protected_until.map(time),
    };
    Some(views.iter().map(task).collect())
}
