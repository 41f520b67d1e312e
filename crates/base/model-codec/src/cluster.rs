use barque_model::cluster::{ExecuteCommandConfiguration, ExecuteCommandLog};
use barque_model::status::ExecuteCommandLogging;
use barque_model::{Cluster, ClusterCapacity, ClusterSettings, ContainerInsights, Timestamp, Verbatim};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, required};
use crate::error::DecodeError;
use crate::id::{id, to_strings};

impl ToProto for Cluster {
    type Proto = wire::Cluster;

    fn to_proto(&self) -> wire::Cluster {
        let Self { name, active, created_at, tags, settings, version } = self;
        wire::Cluster {
            name: name.to_string(),
            active: *active,
            created_at_ms: created_at.0,
            tags: tags.to_proto(),
            settings: Some(settings.to_proto()),
            version: *version,
        }
    }
}

impl FromProto for Cluster {
    type Proto = wire::Cluster;

    fn from_proto(proto: wire::Cluster) -> Result<Self, DecodeError> {
        Ok(Self {
            name: id(&proto.name, "cluster")?,
            active: proto.active,
            created_at: Timestamp(proto.created_at_ms),
            tags: Vec::from_proto(proto.tags)?,
            settings: required(proto.settings, "settings")?,
            version: proto.version,
        })
    }
}

impl ToProto for ClusterSettings {
    type Proto = wire::ClusterSettings;

    fn to_proto(&self) -> wire::ClusterSettings {
        wire::ClusterSettings {
            container_insights: insights_to_proto(self.container_insights),
            execute_command: self.execute_command.to_proto(),
            capacity: Some(self.capacity.to_proto()),
            default_namespace_arn: self.default_namespace_arn.clone(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto for ClusterSettings {
    type Proto = wire::ClusterSettings;

    fn from_proto(proto: wire::ClusterSettings) -> Result<Self, DecodeError> {
        Ok(Self {
            container_insights: insights_from_proto(&proto.container_insights)?,
            execute_command: Option::from_proto(proto.execute_command)?,
            capacity: required(proto.capacity, "capacity")?,
            default_namespace_arn: proto.default_namespace_arn,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

/// Encodes `containerInsights`, using the empty string if it is unset.
pub fn insights_to_proto(insights: Option<ContainerInsights>) -> String {
    insights.map(|insights| insights.as_str().to_owned()).unwrap_or_default()
}

/// The inverse of [`insights_to_proto`].
pub fn insights_from_proto(text: &str) -> Result<Option<ContainerInsights>, DecodeError> {
    if text.is_empty() {
        Ok(None)
    } else {
        parse_enum(text, "container_insights", ContainerInsights::parse).map(Some)
    }
}

impl ToProto for ClusterCapacity {
    type Proto = wire::ClusterCapacity;

    fn to_proto(&self) -> wire::ClusterCapacity {
        wire::ClusterCapacity {
            providers: to_strings(&self.providers),
            default_strategy: self.default_strategy.to_proto(),
        }
    }
}

impl FromProto for ClusterCapacity {
    type Proto = wire::ClusterCapacity;

    fn from_proto(proto: wire::ClusterCapacity) -> Result<Self, DecodeError> {
        Ok(Self {
            providers: proto.providers.iter().map(|name| id(name, "providers")).collect::<Result<_, _>>()?,
            default_strategy: Vec::from_proto(proto.default_strategy)?,
        })
    }
}

impl ToProto for ExecuteCommandConfiguration {
    type Proto = wire::ExecuteCommandConfiguration;

    fn to_proto(&self) -> wire::ExecuteCommandConfiguration {
        wire::ExecuteCommandConfiguration {
            kms_key_id: self.kms_key_id.clone(),
            logging: self.logging.as_str().to_owned(),
            log: self.log.to_proto(),
        }
    }
}

impl FromProto for ExecuteCommandConfiguration {
    type Proto = wire::ExecuteCommandConfiguration;

    fn from_proto(proto: wire::ExecuteCommandConfiguration) -> Result<Self, DecodeError> {
        Ok(Self {
            kms_key_id: proto.kms_key_id,
            logging: parse_enum(&proto.logging, "logging", ExecuteCommandLogging::parse)?,
            log: Option::from_proto(proto.log)?,
        })
    }
}

impl ToProto for ExecuteCommandLog {
    type Proto = wire::ExecuteCommandLog;

    fn to_proto(&self) -> wire::ExecuteCommandLog {
        let Self { log_group, log_group_encrypted, bucket, bucket_encrypted, key_prefix } = self.clone();
        wire::ExecuteCommandLog { log_group, log_group_encrypted, bucket, bucket_encrypted, key_prefix }
    }
}

impl FromProto for ExecuteCommandLog {
    type Proto = wire::ExecuteCommandLog;

    fn from_proto(proto: wire::ExecuteCommandLog) -> Result<Self, DecodeError> {
        let wire::ExecuteCommandLog { log_group, log_group_encrypted, bucket, bucket_encrypted, key_prefix } =
            proto;
        Ok(Self { log_group, log_group_encrypted, bucket, bucket_encrypted, key_prefix })
    }
}
