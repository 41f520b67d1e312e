use barque_model::{DeploymentId, LaunchType, SchedulingStrategy, Verbatim};
use barque_model_codec::convert::{parse_enum, required};
use barque_model_codec::{DecodeError, FromProto, ToProto, id};
use barque_proto::log::v1 as log;
use barque_proto::types::v1::VolumeConfigurations;
use barque_state::command::{
    AdvanceDeployment, CloseService, CreateService, DeleteService, RecordServiceEvents, ServiceChanges,
    UpdateService,
};

use crate::marker::Replicated;

impl ToProto<Replicated> for CreateService {
    type Proto = log::CreateService;

    fn to_proto(&self) -> log::CreateService {
        let (family, revision) = id::family_and_revision(self.definition.as_ref());
        log::CreateService {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            family,
            revision,
            desired_count: self.desired_count,
            scheduling_strategy: self.scheduling_strategy.as_str().to_owned(),
            deployment_configuration: Some(self.deployment_configuration.to_proto()),
            placement_constraints: self.placement_constraints.to_proto(),
            placement_strategy: self.placement_strategy.to_proto(),
            launch_type: self.launch_type.as_str().to_owned(),
            tags: self.tags.to_proto(),
            deployment: self.deployment.0,
            created_by: self.created_by.clone(),
            token: self.token.to_proto(),
            capacity_provider_strategy: self.capacity_provider_strategy.to_proto(),
            settings: Some(self.settings.to_proto()),
            network: self.network.to_proto(),
            routing: self.routing.to_proto(),
            volumes: self.volumes.to_proto(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto<Replicated> for CreateService {
    type Proto = log::CreateService;

    fn from_proto(proto: log::CreateService) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            definition: id::maybe_task_definition(&proto.family, proto.revision)?,
            desired_count: proto.desired_count,
            scheduling_strategy: parse_enum(
                &proto.scheduling_strategy,
                "scheduling_strategy",
                SchedulingStrategy::parse,
            )?,
            deployment_configuration: required(proto.deployment_configuration, "deployment_configuration")?,
            placement_constraints: Vec::from_proto(proto.placement_constraints)?,
            placement_strategy: Vec::from_proto(proto.placement_strategy)?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            tags: Vec::from_proto(proto.tags)?,
            deployment: DeploymentId(proto.deployment),
            created_by: proto.created_by,
            token: Option::from_proto(proto.token)?,
            capacity_provider_strategy: Vec::from_proto(proto.capacity_provider_strategy)?,
            settings: required(proto.settings, "settings")?,
            network: Option::from_proto(proto.network)?,
            routing: FromProto::from_proto(proto.routing)?,
            volumes: Vec::from_proto(proto.volumes)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

impl ToProto<Replicated> for UpdateService {
    type Proto = log::UpdateService;

    fn to_proto(&self) -> log::UpdateService {
        let changes = &self.changes;
        let constraints = |items: &Vec<_>| log::PlacementConstraints { items: items.to_proto() };
        let strategies = |items: &Vec<_>| log::PlacementStrategies { items: items.to_proto() };
        let providers = |items: &Vec<_>| log::CapacityProviderStrategy { items: items.to_proto() };
        log::UpdateService {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            family: changes.definition.as_ref().map(|definition| definition.family.to_string()),
            revision: changes.definition.as_ref().map(|definition| definition.revision),
            desired_count: changes.desired_count,
            deployment_configuration: Some(changes.deployment_configuration.to_proto()),
            placement_constraints: changes.placement_constraints.as_ref().map(constraints),
            placement_strategy: changes.placement_strategy.as_ref().map(strategies),
            force_new_deployment: changes.force_new_deployment,
            deployment: self.deployment.0,
            capacity_provider_strategy: changes.capacity_provider_strategy.as_ref().map(providers),
            settings: Some(changes.settings.to_proto()),
            network: changes.network.to_proto(),
            routing: changes.routing.to_proto(),
            volumes: changes.volumes.as_ref().map(|items| VolumeConfigurations { items: items.to_proto() }),
            former_revision: changes.revision.map(|revision| revision.0),
            verbatim: changes.verbatim.0.clone(),
        }
    }
}

impl FromProto<Replicated> for UpdateService {
    type Proto = log::UpdateService;

    fn from_proto(proto: log::UpdateService) -> Result<Self, DecodeError> {
        let definition = match (&proto.family, proto.revision) {
            (Some(family), Some(revision)) => Some(id::task_definition(family, revision)?),
            (None, None) => None,
            (Some(_), None) => return Err(DecodeError::Missing { field: "revision" }),
            (None, Some(_)) => return Err(DecodeError::Missing { field: "family" }),
        };
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            changes: ServiceChanges {
                definition,
                desired_count: proto.desired_count,
                deployment_configuration: required(
                    proto.deployment_configuration,
                    "deployment_configuration",
                )?,
                placement_constraints: Option::from_proto(
                    proto.placement_constraints.map(|list| list.items),
                )?,
                placement_strategy: Option::from_proto(proto.placement_strategy.map(|list| list.items))?,
                capacity_provider_strategy: Option::from_proto(
                    proto.capacity_provider_strategy.map(|list| list.items),
                )?,
                settings: required(proto.settings, "settings")?,
                network: Option::from_proto(proto.network)?,
                routing: FromProto::from_proto(proto.routing)?,
                volumes: Option::from_proto(proto.volumes.map(|list| list.items))?,
                force_new_deployment: proto.force_new_deployment,
                revision: proto.former_revision.map(DeploymentId),
                verbatim: Verbatim(proto.verbatim),
            },
            deployment: DeploymentId(proto.deployment),
        })
    }
}

impl ToProto<Replicated> for DeleteService {
    type Proto = log::DeleteService;

    fn to_proto(&self) -> log::DeleteService {
        log::DeleteService {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            force: self.force,
        }
    }
}

impl FromProto<Replicated> for DeleteService {
    type Proto = log::DeleteService;

    fn from_proto(proto: log::DeleteService) -> Result<Self, DecodeError> {
        Ok(Self { key: id::service_key(&proto.cluster, &proto.name)?, force: proto.force })
    }
}

impl ToProto<Replicated> for AdvanceDeployment {
    type Proto = log::AdvanceDeployment;

    fn to_proto(&self) -> log::AdvanceDeployment {
        log::AdvanceDeployment {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            deployment: self.deployment.0,
            events: self.events.clone(),
            step: Some(self.step.to_proto()),
        }
    }
}

impl FromProto<Replicated> for AdvanceDeployment {
    type Proto = log::AdvanceDeployment;

    fn from_proto(proto: log::AdvanceDeployment) -> Result<Self, DecodeError> {
        Ok(Self {
            key: id::service_key(&proto.cluster, &proto.name)?,
            deployment: DeploymentId(proto.deployment),
            step: FromProto::from_proto(proto.step.ok_or(DecodeError::UnknownVariant { field: "step" })?)?,
            events: proto.events,
        })
    }
}

impl ToProto<Replicated> for CloseService {
    type Proto = log::CloseService;

    fn to_proto(&self) -> log::CloseService {
        log::CloseService { cluster: self.key.cluster.to_string(), name: self.key.name.to_string() }
    }
}

impl FromProto<Replicated> for CloseService {
    type Proto = log::CloseService;

    fn from_proto(proto: log::CloseService) -> Result<Self, DecodeError> {
        Ok(Self { key: id::service_key(&proto.cluster, &proto.name)? })
    }
}

impl ToProto<Replicated> for RecordServiceEvents {
    type Proto = log::RecordServiceEvents;

    fn to_proto(&self) -> log::RecordServiceEvents {
        log::RecordServiceEvents {
            cluster: self.key.cluster.to_string(),
            name: self.key.name.to_string(),
            messages: self.messages.clone(),
        }
    }
}

impl FromProto<Replicated> for RecordServiceEvents {
    type Proto = log::RecordServiceEvents;

    fn from_proto(proto: log::RecordServiceEvents) -> Result<Self, DecodeError> {
        Ok(Self { key: id::service_key(&proto.cluster, &proto.name)?, messages: proto.messages })
    }
}
