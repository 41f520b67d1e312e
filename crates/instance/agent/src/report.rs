//! A report of the engine as the message that masters read.

use barque_codec::ToProto;
use barque_model::Timestamp;
use barque_proto::log::v1::TaskReport;
use barque_proto::types::v1::ContainerState;
use barque_task_engine::{ContainerReport, Report};

/// The message of a report.
pub(crate) fn to_proto(report: &Report) -> TaskReport {
    TaskReport {
        task: report.task.to_string(),
        last_status: report.last_status.as_str().to_owned(),
        containers: report.containers.iter().map(container).collect(),
        health: report.health.as_str().to_owned(),
        stop_code: report.stop_code.map(|code| code.as_str().to_owned()).unwrap_or_default(),
        reason: report.reason.clone(),
        pull_started_at_ms: ms(report.pull_started_at),
        pull_stopped_at_ms: ms(report.pull_stopped_at),
        started_at_ms: ms(report.started_at),
        execution_stopped_at_ms: ms(report.execution_stopped_at),
    }
}

fn container(report: &ContainerReport) -> ContainerState {
    ContainerState {
        name: report.name.clone(),
        // The masters know the image.
        image: String::new(),
        image_digest: report.image_digest.clone(),
        runtime_id: report.runtime_id.clone(),
        last_status: report.last_status.as_str().to_owned(),
        exit_code: report.exit_code,
        reason: report.reason.clone(),
        health: report.health.as_str().to_owned(),
        network_bindings: report.network_bindings.to_proto(),
        restart_count: report.restart_count,
        is_from_registry: report.is_from_registry,
    }
}

fn ms(time: Option<Timestamp>) -> u64 {
    time.map_or(0, |time| time.0)
}
