//! Encoding of task reports from agents, shared by the log and the agent protocol.

use barque_model::{ContainerReport, HealthStatus, TaskReport, TaskStatus};
use barque_proto::log::v1 as log;
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, time_from_proto, time_to_proto};
use crate::error::DecodeError;
use crate::id::id;
use crate::task::{stop_code_from_proto, stop_code_to_proto};

impl ToProto for TaskReport {
    type Proto = log::TaskReport;

    fn to_proto(&self) -> log::TaskReport {
        log::TaskReport {
            task: self.task.to_string(),
            last_status: self.last_status.as_str().to_owned(),
            containers: self.containers.to_proto(),
            health: self.health.as_str().to_owned(),
            stop_code: stop_code_to_proto(self.stop_code),
            reason: self.reason.clone(),
            pull_started_at_ms: time_to_proto(self.pull_started_at),
            pull_stopped_at_ms: time_to_proto(self.pull_stopped_at),
            started_at_ms: time_to_proto(self.started_at),
            execution_stopped_at_ms: time_to_proto(self.execution_stopped_at),
        }
    }
}

impl FromProto for TaskReport {
    type Proto = log::TaskReport;

    fn from_proto(proto: log::TaskReport) -> Result<Self, DecodeError> {
        Ok(Self {
            task: id(&proto.task, "task")?,
            last_status: parse_enum(&proto.last_status, "last_status", TaskStatus::parse)?,
            containers: Vec::from_proto(proto.containers)?,
            health: parse_enum(&proto.health, "health", HealthStatus::parse)?,
            stop_code: stop_code_from_proto(&proto.stop_code)?,
            reason: proto.reason,
            pull_started_at: time_from_proto(proto.pull_started_at_ms),
            pull_stopped_at: time_from_proto(proto.pull_stopped_at_ms),
            started_at: time_from_proto(proto.started_at_ms),
            execution_stopped_at: time_from_proto(proto.execution_stopped_at_ms),
        })
    }
}

impl ToProto for ContainerReport {
    type Proto = wire::ContainerState;

    fn to_proto(&self) -> wire::ContainerState {
        wire::ContainerState {
            name: self.name.clone(),
            image: String::new(),
            image_digest: self.image_digest.clone(),
            runtime_id: self.runtime_id.clone(),
            last_status: self.last_status.as_str().to_owned(),
            exit_code: self.exit_code,
            reason: self.reason.clone(),
            health: self.health.as_str().to_owned(),
            network_bindings: self.network_bindings.to_proto(),
            restart_count: self.restart_count,
            is_from_registry: self.is_from_registry,
        }
    }
}

impl FromProto for ContainerReport {
    type Proto = wire::ContainerState;

    /// Ignores any image that the agent reports: the task definition is authoritative.
    fn from_proto(proto: wire::ContainerState) -> Result<Self, DecodeError> {
        Ok(Self {
            name: proto.name,
            last_status: parse_enum(&proto.last_status, "last_status", TaskStatus::parse)?,
            runtime_id: proto.runtime_id,
            image_digest: proto.image_digest,
            exit_code: proto.exit_code,
            reason: proto.reason,
            health: parse_enum(&proto.health, "health", HealthStatus::parse)?,
            network_bindings: Vec::from_proto(proto.network_bindings)?,
            restart_count: proto.restart_count,
            is_from_registry: proto.is_from_registry,
        })
    }
}
