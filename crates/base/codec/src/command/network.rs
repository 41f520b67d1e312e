use barque_model_codec::convert::required;
use barque_model_codec::id::{id, ids, optional_text, to_strings};
use barque_model_codec::vpc::{address, egress};
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_proto::log::v1::network_change::Change as Wire;
use barque_state::command::{ChangeNetwork, NetworkChange, SetNetworkRange};

use crate::marker::Replicated;

impl ToProto<Replicated> for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn to_proto(&self) -> log::SetNetworkRange {
        log::SetNetworkRange { range: self.range.to_string() }
    }
}

impl FromProto<Replicated> for SetNetworkRange {
    type Proto = log::SetNetworkRange;

    fn from_proto(proto: log::SetNetworkRange) -> Result<Self, DecodeError> {
        Ok(Self { range: id(&proto.range, "range")? })
    }
}

impl ToProto<Replicated> for ChangeNetwork {
    type Proto = log::ChangeNetwork;

    fn to_proto(&self) -> log::ChangeNetwork {
        log::ChangeNetwork {
            changes: self.changes.to_proto(),
            version: self.version,
            commit: Some(self.commit.to_proto()),
        }
    }
}

impl FromProto<Replicated> for ChangeNetwork {
    type Proto = log::ChangeNetwork;

    fn from_proto(proto: log::ChangeNetwork) -> Result<Self, DecodeError> {
        let log::ChangeNetwork { changes, version, commit } = proto;
        Ok(Self { changes: Vec::from_proto(changes)?, version, commit: required(commit, "commit")? })
    }
}

impl ToProto<Replicated> for NetworkChange {
    type Proto = log::NetworkChange;

    fn to_proto(&self) -> log::NetworkChange {
        let change = match self {
            Self::CreateVpc { id, range } => {
                Wire::CreateVpc(log::CreateVpc { id: id.to_string(), range: range.to_string() })
            }
            Self::DeleteVpc(id) => Wire::DeleteVpc(id.to_string()),
            Self::CreateSubnet { id, vpc, zone, range, egress } => Wire::CreateSubnet(log::CreateSubnet {
                id: id.to_string(),
                vpc: vpc.to_string(),
                zone: zone.clone(),
                range: range.to_string(),
                egress: egress.to_string(),
            }),
            Self::SetSubnetEgress { subnet, egress } => Wire::SetSubnetEgress(log::SetSubnetEgress {
                subnet: subnet.to_string(),
                egress: egress.to_string(),
            }),
            Self::DeleteSubnet(id) => Wire::DeleteSubnet(id.to_string()),
            Self::CreateSecurityGroup { vpc, name, description } => {
                Wire::CreateSecurityGroup(log::CreateVpcSecurityGroup {
                    vpc: vpc.to_string(),
                    name: name.clone(),
                    description: description.clone(),
                })
            }
            Self::ChangeRules { group, revoked, allowed } => Wire::ChangeRules(log::ChangeRules {
                group: group.to_string(),
                revoked: revoked.to_proto(),
                allowed: allowed.to_proto(),
            }),
            Self::DeleteSecurityGroup(id) => Wire::DeleteSecurityGroup(id.to_string()),
            Self::CreateInterface { id, owner, subnet, security_groups, instance, address } => {
                Wire::CreateInterface(log::CreateInterface {
                    id: id.to_string(),
                    owner: owner.clone(),
                    subnet: subnet.to_string(),
                    security_groups: to_strings(security_groups),
                    instance: instance.to_string(),
                    address: optional_text(address.as_ref()),
                })
            }
            Self::SetInterfaceGroups { id, security_groups } => {
                Wire::SetInterfaceGroups(log::SetInterfaceGroups {
                    id: id.to_string(),
                    security_groups: to_strings(security_groups),
                })
            }
            Self::DeleteInterface(id) => Wire::DeleteInterface(id.to_string()),
        };
        log::NetworkChange { change: Some(change) }
    }
}

impl FromProto<Replicated> for NetworkChange {
    type Proto = log::NetworkChange;

    fn from_proto(proto: log::NetworkChange) -> Result<Self, DecodeError> {
        Ok(match proto.change.ok_or(DecodeError::UnknownVariant { field: "change" })? {
            Wire::CreateVpc(vpc) => {
                Self::CreateVpc { id: id(&vpc.id, "id")?, range: id(&vpc.range, "range")? }
            }
            Wire::DeleteVpc(text) => Self::DeleteVpc(id(&text, "delete_vpc")?),
            Wire::CreateSubnet(subnet) => Self::CreateSubnet {
                id: id(&subnet.id, "id")?,
                vpc: id(&subnet.vpc, "vpc")?,
                zone: subnet.zone,
                range: id(&subnet.range, "range")?,
                egress: egress(&subnet.egress)?,
            },
            Wire::SetSubnetEgress(change) => Self::SetSubnetEgress {
                subnet: id(&change.subnet, "subnet")?,
                egress: egress(&change.egress)?,
            },
            Wire::DeleteSubnet(text) => Self::DeleteSubnet(id(&text, "delete_subnet")?),
            Wire::CreateSecurityGroup(log::CreateVpcSecurityGroup { vpc, name, description }) => {
                Self::CreateSecurityGroup { vpc: id(&vpc, "vpc")?, name, description }
            }
            Wire::ChangeRules(change) => Self::ChangeRules {
                group: id(&change.group, "group")?,
                revoked: FromProto::from_proto(change.revoked)?,
                allowed: FromProto::from_proto(change.allowed)?,
            },
            Wire::DeleteSecurityGroup(text) => Self::DeleteSecurityGroup(id(&text, "delete_security_group")?),
            Wire::CreateInterface(interface) => Self::CreateInterface {
                id: id(&interface.id, "id")?,
                owner: interface.owner,
                subnet: id(&interface.subnet, "subnet")?,
                security_groups: ids(&interface.security_groups, "security_groups")?,
                instance: id(&interface.instance, "instance")?,
                address: (!interface.address.is_empty())
                    .then(|| address(&interface.address, "address"))
                    .transpose()?,
            },
            Wire::SetInterfaceGroups(change) => Self::SetInterfaceGroups {
                id: id(&change.id, "id")?,
                security_groups: ids(&change.security_groups, "security_groups")?,
            },
            Wire::DeleteInterface(text) => Self::DeleteInterface(id(&text, "delete_interface")?),
        })
    }
}
