use barque_model::container_definition::{
    Device, DevicePermission, LinuxParameters, SystemControl, Tmpfs, Ulimit, UlimitName,
};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, same_fields};
use crate::error::DecodeError;

same_fields!(SystemControl { namespace, value });
same_fields!(Tmpfs { container_path, size_mib, mount_options });

impl ToProto for LinuxParameters {
    type Proto = wire::LinuxParameters;

    fn to_proto(&self) -> wire::LinuxParameters {
        let parameters = self.clone();
        wire::LinuxParameters {
            capabilities_add: parameters.capabilities_add,
            capabilities_drop: parameters.capabilities_drop,
            devices: parameters.devices.to_proto(),
            init_process_enabled: parameters.init_process_enabled,
            max_swap_mib: parameters.max_swap_mib,
            swappiness: parameters.swappiness,
            shared_memory_size_mib: parameters.shared_memory_size_mib,
            tmpfs: parameters.tmpfs.to_proto(),
        }
    }
}

impl FromProto for LinuxParameters {
    type Proto = wire::LinuxParameters;

    fn from_proto(proto: wire::LinuxParameters) -> Result<Self, DecodeError> {
        Ok(Self {
            capabilities_add: proto.capabilities_add,
            capabilities_drop: proto.capabilities_drop,
            devices: Vec::from_proto(proto.devices)?,
            init_process_enabled: proto.init_process_enabled,
            max_swap_mib: proto.max_swap_mib,
            swappiness: proto.swappiness,
            shared_memory_size_mib: proto.shared_memory_size_mib,
            tmpfs: Vec::from_proto(proto.tmpfs)?,
        })
    }
}

impl ToProto for Device {
    type Proto = wire::Device;

    fn to_proto(&self) -> wire::Device {
        wire::Device {
            host_path: self.host_path.clone(),
            container_path: self.container_path.clone(),
            permissions: self.permissions.iter().map(ToString::to_string).collect(),
        }
    }
}

impl FromProto for Device {
    type Proto = wire::Device;

    fn from_proto(proto: wire::Device) -> Result<Self, DecodeError> {
        let permission = |text: &String| parse_enum(text, "permissions", DevicePermission::parse);
        Ok(Self {
            host_path: proto.host_path,
            container_path: proto.container_path,
            permissions: proto.permissions.iter().map(permission).collect::<Result<_, _>>()?,
        })
    }
}

impl ToProto for Ulimit {
    type Proto = wire::Ulimit;

    fn to_proto(&self) -> wire::Ulimit {
        let Self { name, soft_limit, hard_limit } = *self;
        wire::Ulimit { name: name.as_str().to_owned(), soft_limit, hard_limit }
    }
}

impl FromProto for Ulimit {
    type Proto = wire::Ulimit;

    fn from_proto(proto: wire::Ulimit) -> Result<Self, DecodeError> {
        let wire::Ulimit { name, soft_limit, hard_limit } = proto;
        Ok(Self { name: parse_enum(&name, "name", UlimitName::parse)?, soft_limit, hard_limit })
    }
}
