//! Encodes task protection.

use barque_operations::task::TaskView;
use barque_operations::task_protection::protected_until;

use super::scalar::time;
use crate::service::ecs::shapes;

pub(in crate::service::ecs) fn protected_tasks(views: &[TaskView]) -> Option<Vec<shapes::ProtectedTask>> {
    let task = |view: &TaskView| {
        let until = protected_until(&view.task);
        shapes::ProtectedTask {
            task_arn: Some(view.arn.clone()),
            protection_enabled: Some(until.is_some()),
            expiration_date: until.map(time),
        }
    };
    Some(views.iter().map(task).collect())
}
