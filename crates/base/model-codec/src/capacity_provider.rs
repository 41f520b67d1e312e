use barque_model::capacity_provider::{Fleet, ManagedScaling, ProviderSettings, StrategyItem};
use barque_model::fargate::Machine;
use barque_model::{CapacityProvider, InstanceId, Timestamp};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, required};
use crate::error::DecodeError;
use crate::id::{id, to_strings};

impl ToProto for CapacityProvider {
    type Proto = wire::CapacityProvider;

    fn to_proto(&self) -> wire::CapacityProvider {
        let Self { name, group, settings, machine, tags, fleet, version, predecessor_version } = self;
        wire::CapacityProvider {
            name: name.to_string(),
            group: group.clone(),
            settings: Some(settings.to_proto()),
            tags: tags.to_proto(),
            fleet_size: fleet.size,
            scaled_at_ms: fleet.scaled_at.0,
            leaving: to_strings(&fleet.leaving),
            version: *version,
            predecessor_version: *predecessor_version,
            machine: machine.to_proto(),
        }
    }
}

impl FromProto for CapacityProvider {
    type Proto = wire::CapacityProvider;

    fn from_proto(proto: wire::CapacityProvider) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "name")?,
            group: proto.group,
            settings: required(proto.settings, "settings")?,
            machine: Option::from_proto(proto.machine)?,
            tags: Vec::from_proto(proto.tags)?,
            fleet: Fleet {
                size: proto.fleet_size,
                scaled_at: Timestamp(proto.scaled_at_ms),
                leaving: instances(&proto.leaving)?,
            },
            version: proto.version,
            predecessor_version: proto.predecessor_version,
        })
    }
}

impl ToProto for Machine {
    type Proto = wire::ProvidedMachine;

    fn to_proto(&self) -> wire::ProvidedMachine {
        let Self { size, zones } = self;
        wire::ProvidedMachine { size: Some(size.to_proto()), zones: zones.clone() }
    }
}

impl FromProto for Machine {
    type Proto = wire::ProvidedMachine;

    fn from_proto(proto: wire::ProvidedMachine) -> Result<Self, DecodeError> {
        Ok(Self { size: required(proto.size, "size")?, zones: proto.zones })
    }
}

/// Parses the IDs of the instances that are leaving a fleet.
pub fn instances(texts: &[String]) -> Result<Vec<InstanceId>, DecodeError> {
    texts.iter().map(|text| id(text, "leaving")).collect()
}

impl ToProto for ProviderSettings {
    type Proto = wire::CapacityProviderSettings;

    fn to_proto(&self) -> wire::CapacityProviderSettings {
        let Self { scaling, termination_protection, draining } = *self;
        wire::CapacityProviderSettings {
            managed_scaling: Some(scaling.to_proto()),
            managed_termination_protection: termination_protection,
            managed_draining: Some(draining),
        }
    }
}

impl FromProto for ProviderSettings {
    type Proto = wire::CapacityProviderSettings;

    fn from_proto(proto: wire::CapacityProviderSettings) -> Result<Self, DecodeError> {
        Ok(Self {
            scaling: required(proto.managed_scaling, "managed_scaling")?,
            termination_protection: proto.managed_termination_protection,
            draining: proto.managed_draining.unwrap_or_default(),
        })
    }
}

impl ToProto for ManagedScaling {
    type Proto = wire::ManagedScaling;

    fn to_proto(&self) -> wire::ManagedScaling {
        let Self { enabled, target_percent, step_min, step_max, warmup_s } = *self;
        wire::ManagedScaling {
            enabled,
            target_capacity_percent: target_percent,
            step_min,
            step_max,
            instance_warmup_s: Some(warmup_s),
        }
    }
}

impl FromProto for ManagedScaling {
    type Proto = wire::ManagedScaling;

    fn from_proto(proto: wire::ManagedScaling) -> Result<Self, DecodeError> {
        Ok(Self {
            enabled: proto.enabled,
            target_percent: proto.target_capacity_percent,
            step_min: proto.step_min,
            step_max: proto.step_max,
            warmup_s: proto.instance_warmup_s.unwrap_or_default(),
        })
    }
}

impl ToProto for StrategyItem {
    type Proto = wire::CapacityProviderStrategyItem;

    fn to_proto(&self) -> wire::CapacityProviderStrategyItem {
        let Self { provider, base, weight } = self;
        wire::CapacityProviderStrategyItem {
            capacity_provider: provider.to_string(),
            base: *base,
            weight: *weight,
        }
    }
}

impl FromProto for StrategyItem {
    type Proto = wire::CapacityProviderStrategyItem;

    fn from_proto(proto: wire::CapacityProviderStrategyItem) -> Result<Self, DecodeError> {
        let wire::CapacityProviderStrategyItem { capacity_provider, base, weight } = proto;
        Ok(Self { provider: id(&capacity_provider, "capacity_provider")?, base, weight })
    }
}
