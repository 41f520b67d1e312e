//! Records of persistent volumes.

use barque_model::{PersistentVolume, Timestamp, VolumeHold, VolumeKey};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, required};
use crate::error::DecodeError;
use crate::id::id;

impl ToProto for VolumeKey {
    type Proto = wire::VolumeKey;

    fn to_proto(&self) -> wire::VolumeKey {
        let cluster = self.cluster().map(ToString::to_string).unwrap_or_default();
        wire::VolumeKey { cluster, name: self.name().to_owned() }
    }
}

impl FromProto for VolumeKey {
    type Proto = wire::VolumeKey;

    fn from_proto(proto: wire::VolumeKey) -> Result<Self, DecodeError> {
        if proto.cluster.is_empty() {
            return Ok(Self::FileSystem(proto.name));
        }
        Ok(Self::Shared { cluster: id(&proto.cluster, "cluster")?, name: proto.name })
    }
}

impl ToProto for VolumeHold {
    type Proto = wire::VolumeHold;

    fn to_proto(&self) -> wire::VolumeHold {
        wire::VolumeHold { id: self.id, until_ms: self.until.0 }
    }
}

impl FromProto for VolumeHold {
    type Proto = wire::VolumeHold;

    fn from_proto(proto: wire::VolumeHold) -> Result<Self, DecodeError> {
        Ok(Self { id: proto.id, until: Timestamp(proto.until_ms) })
    }
}

impl ToProto for PersistentVolume {
    type Proto = wire::PersistentVolume;

    fn to_proto(&self) -> wire::PersistentVolume {
        wire::PersistentVolume {
            key: Some(self.key.to_proto()),
            home: self.home.to_string(),
            home_name: self.home_name.clone(),
            generation: self.generation,
            provisioned: self.is_provisioned,
            labels: self.labels.clone(),
            hold: self.hold.as_ref().map(ToProto::to_proto),
        }
    }
}

impl FromProto for PersistentVolume {
    type Proto = wire::PersistentVolume;

    fn from_proto(proto: wire::PersistentVolume) -> Result<Self, DecodeError> {
        Ok(Self {
            key: required(proto.key, "key")?,
            home: id(&proto.home, "home")?,
            home_name: proto.home_name,
            generation: proto.generation,
            is_provisioned: proto.provisioned,
            labels: proto.labels,
            hold: proto.hold.map(VolumeHold::from_proto).transpose()?,
        })
    }
}
