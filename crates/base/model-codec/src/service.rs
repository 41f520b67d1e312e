use barque_model::{
    Deployment, DeploymentConfiguration, DeploymentConfigurationChange, DeploymentController, DeploymentId,
    DeploymentStatus, LaunchType, RolloutChange, RolloutState, SchedulingStrategy, Service, ServiceEvent,
    ServiceStatus, Timestamp, Verbatim,
};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, required};
use crate::error::DecodeError;
use crate::id;

impl ToProto for Service {
    type Proto = wire::Service;

    fn to_proto(&self) -> wire::Service {
        let (family, revision) = id::family_and_revision(self.definition.as_ref());
        wire::Service {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            status: self.status.as_str().to_owned(),
            scheduling_strategy: self.scheduling_strategy.as_str().to_owned(),
            family,
            revision,
            desired_count: self.desired_count,
            deployment_configuration: Some(self.deployment_configuration.to_proto()),
            placement_constraints: self.placement_constraints.to_proto(),
            placement_strategy: self.placement_strategy.to_proto(),
            launch_type: self.launch_type.as_str().to_owned(),
            tags: self.tags.to_proto(),
            deployments: self.deployments.to_proto(),
            events: self.events.to_proto(),
            version: self.version,
            created_at_ms: self.created_at.0,
            created_by: self.created_by.clone(),
            capacity_provider_strategy: self.capacity_provider_strategy.to_proto(),
            settings: Some(self.settings.to_proto()),
            revisions: self.revisions.to_proto(),
            history: self.history.to_proto(),
            controller: self.controller.as_str().to_owned(),
            network: self.network.to_proto(),
            routing: self.routing.to_proto(),
            volumes: self.volumes.to_proto(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto for Service {
    type Proto = wire::Service;

    fn from_proto(proto: wire::Service) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            status: parse_enum(&proto.status, "status", ServiceStatus::parse)?,
            scheduling_strategy: parse_enum(
                &proto.scheduling_strategy,
                "scheduling_strategy",
                SchedulingStrategy::parse,
            )?,
            controller: parse_enum(&proto.controller, "controller", DeploymentController::parse)?,
            definition: id::maybe_task_definition(&proto.family, proto.revision)?,
            desired_count: proto.desired_count,
            deployment_configuration: required(proto.deployment_configuration, "deployment_configuration")?,
            placement_constraints: Vec::from_proto(proto.placement_constraints)?,
            placement_strategy: Vec::from_proto(proto.placement_strategy)?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            tags: Vec::from_proto(proto.tags)?,
            deployments: Vec::from_proto(proto.deployments)?,
            events: Vec::from_proto(proto.events)?,
            version: proto.version,
            created_at: Timestamp(proto.created_at_ms),
            created_by: proto.created_by,
            capacity_provider_strategy: Vec::from_proto(proto.capacity_provider_strategy)?,
            settings: required(proto.settings, "settings")?,
            revisions: Vec::from_proto(proto.revisions)?,
            history: Vec::from_proto(proto.history)?,
            network: Option::from_proto(proto.network)?,
            routing: FromProto::from_proto(proto.routing)?,
            volumes: Vec::from_proto(proto.volumes)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

impl ToProto for Deployment {
    type Proto = wire::Deployment;

    fn to_proto(&self) -> wire::Deployment {
        wire::Deployment {
            id: self.id.0,
            status: self.status.as_str().to_owned(),
            family: self.definition.family.to_string(),
            revision: self.definition.revision,
            desired_count: self.desired_count,
            failed_tasks: self.failed_tasks,
            rollout_state: self.rollout_state.as_str().to_owned(),
            rollout_state_reason: self.rollout_state_reason.clone(),
            created_at_ms: self.created_at.0,
            updated_at_ms: self.updated_at.0,
            next_start_at_ms: self.next_start_at.0,
            task_set: self.task_set.to_proto(),
        }
    }
}

impl FromProto for Deployment {
    type Proto = wire::Deployment;

    fn from_proto(proto: wire::Deployment) -> Result<Self, DecodeError> {
        Ok(Self {
            id: DeploymentId(proto.id),
            status: parse_enum(&proto.status, "status", DeploymentStatus::parse)?,
            definition: id::task_definition(&proto.family, proto.revision)?,
            desired_count: proto.desired_count,
            failed_tasks: proto.failed_tasks,
            rollout_state: parse_enum(&proto.rollout_state, "rollout_state", RolloutState::parse)?,
            rollout_state_reason: proto.rollout_state_reason,
            created_at: Timestamp(proto.created_at_ms),
            updated_at: Timestamp(proto.updated_at_ms),
            next_start_at: Timestamp(proto.next_start_at_ms),
            task_set: Option::from_proto(proto.task_set)?,
        })
    }
}

impl ToProto for DeploymentConfiguration {
    type Proto = wire::DeploymentConfiguration;

    fn to_proto(&self) -> wire::DeploymentConfiguration {
        let change = DeploymentConfigurationChange::from(self.clone());
        wire::DeploymentConfiguration { rollout: Some(self.rollout.to_proto()), ..change.to_proto() }
    }
}

impl FromProto for DeploymentConfiguration {
    type Proto = wire::DeploymentConfiguration;

    fn from_proto(proto: wire::DeploymentConfiguration) -> Result<Self, DecodeError> {
        let missing = |field| DecodeError::Missing { field };
        Ok(Self {
            minimum_healthy_percent: proto
                .minimum_healthy_percent
                .ok_or_else(|| missing("minimum_healthy_percent"))?,
            maximum_percent: proto.maximum_percent.ok_or_else(|| missing("maximum_percent"))?,
            circuit_breaker: required(proto.circuit_breaker, "circuit_breaker")?,
            healthy_after_s: proto.healthy_after_s,
            rollout: required(proto.rollout, "rollout")?,
        })
    }
}

impl ToProto for DeploymentConfigurationChange {
    type Proto = wire::DeploymentConfiguration;

    fn to_proto(&self) -> wire::DeploymentConfiguration {
        wire::DeploymentConfiguration {
            minimum_healthy_percent: self.minimum_healthy_percent,
            maximum_percent: self.maximum_percent,
            circuit_breaker: self.circuit_breaker.to_proto(),
            healthy_after_s: self.healthy_after_s,
            rollout: Some(self.rollout.to_proto()),
        }
    }
}

impl FromProto for DeploymentConfigurationChange {
    type Proto = wire::DeploymentConfiguration;

    fn from_proto(proto: wire::DeploymentConfiguration) -> Result<Self, DecodeError> {
        Ok(Self {
            minimum_healthy_percent: proto.minimum_healthy_percent,
            maximum_percent: proto.maximum_percent,
            circuit_breaker: Option::from_proto(proto.circuit_breaker)?,
            healthy_after_s: proto.healthy_after_s,
            rollout: RolloutChange::from_proto(proto.rollout.unwrap_or_default())?,
        })
    }
}

impl ToProto for ServiceEvent {
    type Proto = wire::ServiceEvent;

    fn to_proto(&self) -> wire::ServiceEvent {
        wire::ServiceEvent { id: self.id, at_ms: self.at.0, message: self.message.clone() }
    }
}

impl FromProto for ServiceEvent {
    type Proto = wire::ServiceEvent;

    fn from_proto(proto: wire::ServiceEvent) -> Result<Self, DecodeError> {
        Ok(Self { id: proto.id, at: Timestamp(proto.at_ms), message: proto.message })
    }
}
