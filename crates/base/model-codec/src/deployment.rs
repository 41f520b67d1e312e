use barque_model::{
    CircuitBreaker, DeploymentId, LaunchType, Monitoring, PropagateTags, Rollback, ServiceDeployment,
    ServiceDeploymentStatus, ServiceRevision, ServiceSettings, ServiceSettingsChange, Threshold,
    ThresholdType, Timestamp,
};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, required, time_from_proto, time_to_proto};
use crate::error::DecodeError;
use crate::id;

impl ToProto for CircuitBreaker {
    type Proto = wire::CircuitBreaker;

    fn to_proto(&self) -> wire::CircuitBreaker {
        wire::CircuitBreaker {
            enable: self.enable,
            rollback: self.rollback,
            cumulative: !self.reset_on_healthy_task,
            threshold_type: self.threshold.kind.as_str().to_owned(),
            threshold_value: self.threshold.value,
        }
    }
}

impl FromProto for CircuitBreaker {
    type Proto = wire::CircuitBreaker;

    fn from_proto(proto: wire::CircuitBreaker) -> Result<Self, DecodeError> {
        let threshold = if proto.threshold_type.is_empty() {
            Threshold::default()
        } else {
            let kind = parse_enum(&proto.threshold_type, "threshold_type", ThresholdType::parse)?;
            Threshold { kind, value: proto.threshold_value }
        };
        Ok(Self {
            enable: proto.enable,
            rollback: proto.rollback,
            reset_on_healthy_task: !proto.cumulative,
            threshold,
        })
    }
}

impl ToProto for ServiceSettingsChange {
    type Proto = wire::ServiceSettings;

    fn to_proto(&self) -> wire::ServiceSettings {
        wire::ServiceSettings {
            health_check_grace_period_s: self.health_check_grace_period_s,
            enable_execute_command: self.enable_execute_command,
            enable_managed_tags: self.enable_managed_tags,
            propagate_tags: self.propagate_tags.map(|source| source.as_str().to_owned()),
            availability_zone_rebalancing: self.availability_zone_rebalancing,
            monitoring: self.monitoring.map(|monitoring| wire::Monitoring {
                is_cpu_high_resolution: monitoring.is_cpu_high_resolution,
                is_memory_high_resolution: monitoring.is_memory_high_resolution,
            }),
        }
    }
}

impl FromProto for ServiceSettingsChange {
    type Proto = wire::ServiceSettings;

    fn from_proto(proto: wire::ServiceSettings) -> Result<Self, DecodeError> {
        let parse_source = |text: String| parse_enum(&text, "propagate_tags", PropagateTags::parse);
        Ok(Self {
            health_check_grace_period_s: proto.health_check_grace_period_s,
            enable_execute_command: proto.enable_execute_command,
            enable_managed_tags: proto.enable_managed_tags,
            propagate_tags: proto.propagate_tags.map(parse_source).transpose()?,
            availability_zone_rebalancing: proto.availability_zone_rebalancing,
            monitoring: proto.monitoring.map(|monitoring| Monitoring {
                is_cpu_high_resolution: monitoring.is_cpu_high_resolution,
                is_memory_high_resolution: monitoring.is_memory_high_resolution,
            }),
        })
    }
}

impl ToProto for ServiceSettings {
    type Proto = wire::ServiceSettings;

    fn to_proto(&self) -> wire::ServiceSettings {
        ServiceSettingsChange::from(*self).to_proto()
    }
}

impl FromProto for ServiceSettings {
    type Proto = wire::ServiceSettings;

    fn from_proto(proto: wire::ServiceSettings) -> Result<Self, DecodeError> {
        Ok(ServiceSettingsChange::from_proto(proto)?.applied_to(Self::default()))
    }
}

impl ToProto for ServiceRevision {
    type Proto = wire::ServiceRevision;

    fn to_proto(&self) -> wire::ServiceRevision {
        wire::ServiceRevision {
            id: self.id.0,
            family: self.definition.family.to_string(),
            revision: self.definition.revision,
            launch_type: self.launch_type.as_str().to_owned(),
            created_at_ms: self.created_at.0,
            capacity_provider_strategy: self.capacity_provider_strategy.to_proto(),
            network: self.network.to_proto(),
            routing: self.routing.to_proto(),
            volumes: self.volumes.to_proto(),
            image_digests: self.image_digests.clone(),
        }
    }
}

impl FromProto for ServiceRevision {
    type Proto = wire::ServiceRevision;

    fn from_proto(proto: wire::ServiceRevision) -> Result<Self, DecodeError> {
        Ok(Self {
            id: DeploymentId(proto.id),
            definition: id::task_definition(&proto.family, proto.revision)?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            created_at: Timestamp(proto.created_at_ms),
            capacity_provider_strategy: Vec::from_proto(proto.capacity_provider_strategy)?,
            network: Option::from_proto(proto.network)?,
            routing: FromProto::from_proto(proto.routing)?,
            volumes: Vec::from_proto(proto.volumes)?,
            image_digests: proto.image_digests,
        })
    }
}

impl ToProto for ServiceDeployment {
    type Proto = wire::ServiceDeployment;

    fn to_proto(&self) -> wire::ServiceDeployment {
        wire::ServiceDeployment {
            id: self.id.0,
            status: self.status.as_str().to_owned(),
            status_reason: self.status_reason.clone(),
            sources: self.sources.iter().map(|source| source.0).collect(),
            target: self.target.0,
            rollback: self.rollback.to_proto(),
            configuration: Some(self.configuration.to_proto()),
            failed_tasks: self.failed_tasks,
            failing_since_ms: self.failing_since.0,
            tripped: self.tripped,
            created_at_ms: self.created_at.0,
            updated_at_ms: self.updated_at.0,
            finished_at_ms: time_to_proto(self.finished_at),
            former_alarms: self.preexisting_alarms.clone(),
            triggered_alarms: self.triggered_alarms.clone(),
            progress: self.progress.to_proto(),
        }
    }
}

impl FromProto for ServiceDeployment {
    type Proto = wire::ServiceDeployment;

    fn from_proto(proto: wire::ServiceDeployment) -> Result<Self, DecodeError> {
        Ok(Self {
            id: DeploymentId(proto.id),
            status: parse_enum(&proto.status, "status", ServiceDeploymentStatus::parse)?,
            status_reason: proto.status_reason,
            sources: proto.sources.into_iter().map(DeploymentId).collect(),
            target: DeploymentId(proto.target),
            rollback: Option::from_proto(proto.rollback)?,
            configuration: required(proto.configuration, "configuration")?,
            failed_tasks: proto.failed_tasks,
            failing_since: Timestamp(proto.failing_since_ms),
            tripped: proto.tripped,
            created_at: Timestamp(proto.created_at_ms),
            updated_at: Timestamp(proto.updated_at_ms),
            finished_at: time_from_proto(proto.finished_at_ms),
            preexisting_alarms: proto.former_alarms,
            triggered_alarms: proto.triggered_alarms,
            progress: Option::from_proto(proto.progress)?,
        })
    }
}

impl ToProto for Rollback {
    type Proto = wire::Rollback;

    fn to_proto(&self) -> wire::Rollback {
        wire::Rollback {
            reason: self.reason.clone(),
            started_at_ms: self.started_at.0,
            revision: self.revision.0,
        }
    }
}

impl FromProto for Rollback {
    type Proto = wire::Rollback;

    fn from_proto(proto: wire::Rollback) -> Result<Self, DecodeError> {
        Ok(Self {
            reason: proto.reason,
            started_at: Timestamp(proto.started_at_ms),
            revision: DeploymentId(proto.revision),
        })
    }
}
