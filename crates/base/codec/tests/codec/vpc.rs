//! VPCs.

use std::sync::Arc;

use barque_codec::{decode_snapshot, encode_snapshot};
use barque_model::security_group::{Direction, RuleDetails, Traffic};
use barque_model::vpc::NetworkError;
use barque_model::{
    Egress, InstanceId, InterfaceId, SecurityGroupId, SecurityGroupRule, SecurityGroupRuleId, SubnetId,
    Timestamp, VpcId,
};
use barque_state::command::{ChangeNetwork, NetworkChange};
use barque_state::store::{BASE_LEVEL, Commit};
use barque_state::{Command, NetworkRejection, NetworkTables, Rejection, RequestOutcome, State, StateParts};

use crate::golden::golden_bytes;
use crate::samples;

const VPC: VpcId = VpcId(1);
const SUBNET: SubnetId = SubnetId(2);
const INTERFACE: InterfaceId = InterfaceId(3);

fn rule() -> SecurityGroupRule {
    let traffic = Traffic::IcmpType { kind: 8, code: Some(0) };
    SecurityGroupRule { direction: Direction::Egress, traffic, peer: "::/0".parse().unwrap() }
}

fn creations() -> Vec<NetworkChange> {
    let group = SecurityGroupId::in_vpc(VPC, "web");
    let details = RuleDetails { id: SecurityGroupRuleId(4), description: "ping".into() };
    let zone = "us-east-1a".into();
    let range = "10.0.1.0/24".parse().unwrap();
    vec![
        NetworkChange::CreateVpc { id: VPC, range: "10.0.0.0/16".parse().unwrap() },
        NetworkChange::CreateSubnet { id: SUBNET, vpc: VPC, zone, range, egress: Egress::InternetGateway },
        NetworkChange::SetSubnetEgress { subnet: SUBNET, egress: Egress::Nat },
        NetworkChange::CreateSecurityGroup { vpc: VPC, name: "web".into(), description: "servers".into() },
        NetworkChange::ChangeRules {
            group,
            revoked: vec![SecurityGroupRule::allow_all(Direction::Egress)],
            allowed: vec![(rule(), details)],
        },
        NetworkChange::CreateInterface {
            id: INTERFACE,
            owner: "balancer".into(),
            subnet: SUBNET,
            security_groups: vec![group],
            instance: InstanceId(5),
            address: Some([10, 0, 1, 9].into()),
        },
        NetworkChange::SetInterfaceGroups { id: INTERFACE, security_groups: vec![group] },
    ]
}

/// Returns a command with every kind of change.
pub(crate) fn sample() -> Command {
    let mut changes = creations();
    changes.extend([
        NetworkChange::DeleteInterface(INTERFACE),
        NetworkChange::DeleteSecurityGroup(SecurityGroupId::in_vpc(VPC, "web")),
        NetworkChange::DeleteSubnet(SUBNET),
        NetworkChange::DeleteVpc(VPC),
    ]);
    let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: Vec::new() };
    Command::ChangeNetwork(ChangeNetwork { changes, version: Some(0), commit })
}

#[test]
fn snapshot_keeps_vpcs() {
    let mut tables = NetworkTables::of(&State::default());
    creations().iter().for_each(|change| tables.apply(change, None, Timestamp(6)).unwrap());
    let rejection = Rejection::Network(NetworkRejection::Change(NetworkError::vpc_not_found(VPC)));
    let mut parts = StateParts {
        feature_level: BASE_LEVEL,
        network: tables.network().clone(),
        security_groups: tables.security_groups().map(Arc::clone).collect(),
        requests: samples::numbered([RequestOutcome::Rejected(rejection)].into_iter()),
        ..StateParts::default()
    };
    parts.network.version = 7;

    let mut encoded = Vec::new();
    encode_snapshot(&parts, &mut encoded).unwrap();
    let golden = golden_bytes("snapshot-vpcs.bin", || encoded.clone());
    assert_eq!(decode_snapshot(&mut golden.as_slice()).unwrap(), parts);
    assert!(encoded == golden, "the encoding has changed");
}
