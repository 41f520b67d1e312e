use std::collections::BTreeSet;

use barque_model::security_group::{Direction, PortRange, RuleDetails, Traffic};
use barque_model::{SecurityGroup, SecurityGroupRule, Timestamp};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, required};
use crate::error::DecodeError;
use crate::id::id;
use crate::vpc::{optional_vpc, optional_vpc_text};

impl ToProto for SecurityGroup {
    type Proto = wire::SecurityGroup;

    fn to_proto(&self) -> wire::SecurityGroup {
        wire::SecurityGroup {
            id: self.id.to_string(),
            name: self.name.clone(),
            description: self.description.clone(),
            rules: self.rules.iter().map(ToProto::to_proto).collect(),
            created_at_ms: self.created_at.0,
            version: self.version,
            vpc: optional_vpc_text(self.vpc),
            details: self.details.iter().map(|(rule, details)| (*rule, details.clone()).to_proto()).collect(),
        }
    }
}

impl FromProto for SecurityGroup {
    type Proto = wire::SecurityGroup;

    fn from_proto(proto: wire::SecurityGroup) -> Result<Self, DecodeError> {
        let rules: BTreeSet<SecurityGroupRule> =
            proto.rules.into_iter().map(FromProto::from_proto).collect::<Result<_, _>>()?;
        Ok(Self {
            id: id(&proto.id, "id")?,
            name: proto.name,
            description: proto.description,
            rules,
            vpc: optional_vpc(&proto.vpc)?,
            details: Vec::<(SecurityGroupRule, RuleDetails)>::from_proto(proto.details)?
                .into_iter()
                .collect(),
            created_at: Timestamp(proto.created_at_ms),
            version: proto.version,
        })
    }
}

impl ToProto for SecurityGroupRule {
    type Proto = wire::SecurityGroupRule;

    fn to_proto(&self) -> wire::SecurityGroupRule {
        let ports = self.traffic.ports().unwrap_or(PortRange { first: 0, last: 0 });
        wire::SecurityGroupRule {
            egress: self.direction == Direction::Egress,
            protocol: self.traffic.protocol(),
            first_port: ports.first.into(),
            last_port: ports.last.into(),
            peer: self.peer.to_string(),
        }
    }
}

impl FromProto for SecurityGroupRule {
    type Proto = wire::SecurityGroupRule;

    fn from_proto(proto: wire::SecurityGroupRule) -> Result<Self, DecodeError> {
        let traffic = Traffic::new(&proto.protocol, proto.first_port, proto.last_port);
        Ok(Self {
            direction: if proto.egress { Direction::Egress } else { Direction::Ingress },
            traffic: traffic.map_err(|invalid| DecodeError::corrupt("protocol", invalid))?,
            peer: id(&proto.peer, "peer")?,
        })
    }
}

impl ToProto for (SecurityGroupRule, RuleDetails) {
    type Proto = wire::DescribedRule;

    fn to_proto(&self) -> wire::DescribedRule {
        let (rule, RuleDetails { id, description }) = self;
        wire::DescribedRule {
            rule: Some(rule.to_proto()),
            id: id.to_string(),
            description: description.clone(),
        }
    }
}

impl FromProto for (SecurityGroupRule, RuleDetails) {
    type Proto = wire::DescribedRule;

    fn from_proto(proto: wire::DescribedRule) -> Result<Self, DecodeError> {
        let details = RuleDetails { id: id(&proto.id, "id")?, description: proto.description };
        Ok((required(proto.rule, "rule")?, details))
    }
}
