//! The items of lists. AWS's lists return only names, so an object that the caller may not describe keeps only the
//! fields that identify it.

use std::sync::Arc;

use barque_model::{Policy, TaskDefinition};
use barque_model_codec::ToProto;
use barque_operations::cluster::ClusterView;
use barque_operations::instance::InstanceView;
use barque_operations::service::ServiceView;
use barque_operations::task::TaskView;
use barque_proto::control::v1 as wire;
use barque_proto::types::v1 as types;

use crate::read_mask::Selection;
use crate::view;

/// Returns a message of type `$type` that has only the given fields of `$full`.
macro_rules! only {
    ($type:ty, $full:expr, $($field:ident),+) => {{
        type Message = $type;
        let full: Message = $full;
        Message { $($field: full.$field,)+ ..Message::default() }
    }};
}
pub(crate) use only;

pub(crate) fn cluster((cluster, is_readable): &(ClusterView, bool)) -> wire::ClusterView {
    let mut full = view::cluster(cluster);
    if *is_readable {
        return full;
    }
    full.cluster = full.cluster.map(|cluster| only!(types::Cluster, cluster, name));
    only!(wire::ClusterView, full, arn, cluster)
}

pub(crate) fn instance((instance, is_readable): &(InstanceView, bool)) -> wire::InstanceView {
    let mut full = view::instance(instance);
    if *is_readable {
        return full;
    }
    full.instance = full.instance.map(|instance| only!(types::ContainerInstance, instance, id, cluster));
    only!(wire::InstanceView, full, arn, instance)
}

pub(crate) fn service((service, is_readable): &(ServiceView, bool)) -> wire::ServiceView {
    let mut full = view::service(service);
    if *is_readable {
        return full;
    }
    full.service = full.service.map(|service| only!(types::Service, service, cluster, name));
    only!(wire::ServiceView, full, arn, service)
}

pub(crate) fn task((task, is_readable): &(TaskView, bool), selection: &Selection) -> wire::TaskView {
    let mut full = view::partial_task(task, selection);
    if *is_readable {
        return full;
    }
    full.task = full.task.map(|task| only!(types::Task, task, id, cluster));
    only!(wire::TaskView, full, arn, task)
}

pub(crate) fn task_definition(
    (definition, is_readable): &(Arc<TaskDefinition>, bool),
) -> types::TaskDefinition {
    let full = definition.to_proto();
    if *is_readable { full } else { only!(types::TaskDefinition, full, family, revision, status) }
}

pub(crate) fn policy((policy, is_readable): &(Arc<Policy>, bool)) -> types::Policy {
    let full = policy.to_proto();
    if *is_readable { full } else { only!(types::Policy, full, name) }
}

pub(crate) fn user(full: wire::UserView, is_readable: bool) -> wire::UserView {
    if is_readable { full } else { only!(wire::UserView, full, name, arn, id, created_at_ms) }
}
