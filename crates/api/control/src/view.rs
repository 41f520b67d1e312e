//! Converts operation results to response messages.

use barque_model::{Service, Task};
use barque_model_codec::ToProto;
use barque_model_codec::task::partial_task_to_proto;
use barque_operations::capacity_provider::CapacityProviderView;
use barque_operations::cluster::ClusterView;
use barque_operations::instance::InstanceView;
use barque_operations::master::{Master, Role};
use barque_operations::service::ServiceView;
use barque_operations::task::TaskView;
use barque_operations::usage::{ClusterUsage, ServiceUsage, TaskUsage};
use barque_operations::{Described, ErrorKind, Failure, OperationError};
use barque_proto::control::v1 as wire;
use barque_proto::types::v1 as types;
use tonic::Status;

use crate::error::status;
use crate::read_mask::Selection;

pub(crate) fn cluster(view: &ClusterView) -> wire::ClusterView {
    wire::ClusterView {
        cluster: Some(view.cluster.to_proto()),
        arn: view.arn.clone(),
        instance_count: view.instance_count,
        running_task_count: view.running_task_count,
        pending_task_count: view.pending_task_count,
        active_service_count: view.active_service_count,
        cpu_reservation_percent: view.reservation.cpu_percent,
        memory_reservation_percent: view.reservation.memory_percent,
    }
}

pub(crate) fn instance(view: &InstanceView) -> wire::InstanceView {
    wire::InstanceView {
        instance: Some(view.instance.to_proto()),
        arn: view.arn.clone(),
        remaining: Some(view.remaining.to_proto()),
        ports_taken: view.used_ports.to_proto(),
        running_task_count: view.running_task_count,
        pending_task_count: view.pending_task_count,
        capacity_provider: view.capacity_provider.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
}

pub(crate) fn capacity_provider(view: &CapacityProviderView) -> wire::CapacityProviderView {
    wire::CapacityProviderView {
        capacity_provider: Some(view.provider.to_proto()),
        arn: view.arn.clone(),
        cluster: view.cluster.as_ref().map(ToString::to_string).unwrap_or_default(),
        instance_count: view.instance_count,
        waiting_task_count: view.waiting_task_count,
    }
}

pub(crate) fn task(view: &TaskView) -> wire::TaskView {
    partial_task(view, &Selection::All)
}

/// Converts a task without building the fields that `selection` omits entirely.
pub(crate) fn partial_task(view: &TaskView, selection: &Selection) -> wire::TaskView {
    let task = |selection: &Selection| task_message(&view.task, selection);
    let text = |name, value: &String| selection.field(name).map(|_| value.clone()).unwrap_or_default();
    wire::TaskView {
        task: selection.field("task").map(task),
        arn: text("arn", &view.arn),
        instance_name: text("instance_name", &view.instance_name),
        zone: text("zone", &view.zone),
        connected: view.connected,
    }
}

/// Converts a task as lists and watches show it.
pub(crate) fn task_message(task: &Task, selection: &Selection) -> types::Task {
    let mut message = partial_task_to_proto(task, |name| selection.field(name).is_some());
    if !message.last_status.is_empty() {
        task.visible_status().as_str().clone_into(&mut message.last_status);
    }
    message
}

/// Converts a service as lists and watches show it.
pub(crate) fn service_message(service: &Service) -> types::Service {
    let mut message = service.to_proto();
    // These have their own RPC and would bloat list responses.
    message.history.clear();
    message.revisions.clear();
    message
}

pub(crate) fn service(view: &ServiceView) -> wire::ServiceView {
    let deployments = view.service.deployments.iter().map(|deployment| {
        let (running_count, pending_count) =
            view.deployments.get(&deployment.id).copied().unwrap_or_default();
        wire::DeploymentCounts { id: deployment.id.0, running_count, pending_count }
    });
    wire::ServiceView {
        service: Some(service_message(&view.service)),
        arn: view.arn.clone(),
        running_count: view.running_count,
        pending_count: view.pending_count,
        healthy_count: view.healthy_count,
        deployments: deployments.collect(),
    }
}

pub(crate) fn failure(failure: Failure) -> wire::Failure {
    let Failure { arn, reason, detail } = failure;
    wire::Failure { arn, reason, detail }
}

pub(crate) fn master(master: Master) -> wire::Master {
    let role = match master.role {
        Role::Leader => "LEADER",
        Role::Follower => "FOLLOWER",
        Role::Learner => "LEARNER",
    };
    wire::Master {
        id: master.id,
        name: master.node.name,
        zone: master.node.zone,
        role: role.to_owned(),
        grpc: master.node.control_addr,
        aws: master.node.aws_addr,
        raft: master.node.raft_addr,
        reachable: master.reachable,
        matched_index: master.matched_index.unwrap_or_default(),
        non_voter: master.node.non_voter,
        lag_entries: master.lag_entries,
        fault: master.fault.unwrap_or_default(),
    }
}

/// Returns the single described resource, or an error of `kind` with the message `missing`.
pub(crate) fn single<T>(described: Described<T>, kind: ErrorKind, missing: &str) -> Result<T, Status> {
    described.found.into_iter().next().ok_or_else(|| status(OperationError::new(kind, missing)))
}

/// Converts resource usage, truncating the lists to fit in one message.
pub(crate) fn usage(usage: ClusterUsage) -> wire::GetUsageResponse {
    let service = |(name, entry): (String, ServiceUsage)| wire::ServiceUsage {
        name,
        tasks: entry.tasks,
        cpu_used_thousandths: entry.cpu_used,
        memory_used_thousandths: entry.memory_used,
    };
    let task = |entry: TaskUsage| {
        let task = &entry.task.task;
        let used = entry.used;
        let (cpu_used_thousandths, memory_used_thousandths) = used.utilization(task.reserved);
        wire::TaskUsage {
            task: task.id.to_string(),
            service: task.service.as_ref().map(|(name, _)| name.to_string()).unwrap_or_default(),
            instance_name: entry.task.instance_name,
            cpu_units: u32::try_from(used.cpu_units).unwrap_or(u32::MAX),
            memory_bytes: used.memory_bytes,
            received_bytes: used.received_bytes,
            sent_bytes: used.sent_bytes,
            read_bytes: used.read_bytes,
            written_bytes: used.written_bytes,
            cpu_used_thousandths,
            memory_used_thousandths,
        }
    };
    let mut services = usage.services.into_iter().map(service).peekable();
    let mut tasks = usage.tasks.into_iter().map(task).peekable();
    wire::GetUsageResponse {
        cpu_reservation_percent: usage.reservation.cpu_percent,
        memory_reservation_percent: usage.reservation.memory_percent,
        services: barque_model_codec::batch::take(&mut services, crate::call::RESPONSE_BYTES_MAX / 4),
        tasks: barque_model_codec::batch::take(&mut tasks, crate::call::RESPONSE_BYTES_MAX / 4 * 3),
        omitted_service_count: u32::try_from(services.len()).unwrap_or(u32::MAX),
        omitted_task_count: u32::try_from(tasks.len()).unwrap_or(u32::MAX),
    }
}
