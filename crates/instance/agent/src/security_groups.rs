//! Passes security group rules and members from the masters to the runtime, which blocks all other traffic.

use crate::engine::Shared;
use crate::error::AgentError;
use barque_model::SecurityGroupRule;
use barque_model::security_group::{self as model, Direction};
use barque_model_codec::FromProto;
use barque_proto::agent::v1 as wire;
use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// Retry backoff after the runtime fails to apply the groups.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Applies an update from a master to the known security groups.
pub(crate) fn apply_update(known: &mut SecurityGroups, update: wire::SecurityGroups) {
    if update.complete {
        // The VPCs are always replaced as a whole.
        known.rules.clear();
        known.members.clear();
        known.prefixes.clear();
    }
    if let Some(vpcs) = update.vpcs
        && let Err(error) = crate::vpcs::apply_update(known, vpcs)
    {
        tracing::warn!(%error, "ignoring an invalid update of the VPCs");
    }
    for group in update.groups {
        let rules = group.rules.into_iter().filter_map(|rule| match SecurityGroupRule::from_proto(rule) {
            Ok(rule) => to_traffic_rule(rule),
            // The rule is from a newer release. Skipping it is safe because rules only allow traffic.
            Err(error) => {
                tracing::warn!(group = group.id, %error, "ignoring an unsupported security group rule");
                None
            }
        });
        let rules = rules.collect();
        known.rules.insert(group.id, rules);
    }
    for change in update.members {
        if let Ok(vpc) = change.group.parse() {
            crate::vpcs::apply_prefix_owners(known, vpc, &change);
            continue;
        }
        let members = known.members.entry(change.group).or_default();
        let members = Arc::make_mut(members);
        if change.complete {
            members.clear();
        }
        for address in change.left {
            members.remove(&Ipv4Addr::from_bits(address));
        }
        members.extend(change.joined.into_iter().map(Ipv4Addr::from_bits));
    }
}

/// Returns `None` for a rule that cannot match, because interfaces have no IPv6 addresses.
fn to_traffic_rule(rule: SecurityGroupRule) -> Option<TrafficRule> {
    let ports = |protocol, ports: model::PortRange| Traffic::Ports(protocol, ports.first, ports.last);
    Some(TrafficRule {
        is_egress: rule.direction == Direction::Egress,
        traffic: match rule.traffic {
            model::Traffic::All => Traffic::All,
            model::Traffic::Icmp => Traffic::Icmp,
            model::Traffic::IcmpType { kind, code } => Traffic::IcmpType(kind, code),
            model::Traffic::Protocol(number) => Traffic::Protocol(number),
            model::Traffic::Tcp(range) => ports(Protocol::Tcp, range),
            model::Traffic::Udp(range) => ports(Protocol::Udp, range),
        },
        peer: match rule.peer {
            model::Peer::Addresses(block) => TrafficPeer::Addresses(block.first(), block.prefix()),
            model::Peer::Group(id) => TrafficPeer::Group(id.to_string()),
            model::Peer::Ipv6Addresses(_) => return None,
        },
    })
}

/// Applies every change to the runtime until the agent stops.
pub(crate) async fn sync_to_runtime(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut updates = shared.security_groups.subscribe();
    loop {
        let groups = updates.borrow_and_update().clone();
        let mut has_failed = false;
        if let Some(groups) = groups
            && let Err(error) = shared.runtime.apply_security_groups(groups).await
        {
            tracing::warn!(%error, "failed to apply security groups; retrying");
            has_failed = true;
        }
        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            _ = updates.changed() => {}
            () = tokio::time::sleep(RETRY_BACKOFF), if has_failed => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::types::v1;
    use expect_test::{Expect, expect};

    fn group(id: &str, rules: &[(&str, u32, &str)]) -> v1::SecurityGroup {
        let rule = |(protocol, port, peer): &(&str, u32, &str)| v1::SecurityGroupRule {
            egress: false,
            protocol: (*protocol).to_owned(),
            first_port: *port,
            last_port: *port,
            peer: (*peer).to_owned(),
        };
        let rules = rules.iter().map(rule).collect();
        v1::SecurityGroup { id: id.to_owned(), rules, ..v1::SecurityGroup::default() }
    }

    fn members(group: &str, complete: bool, joined: &[u32], left: &[u32]) -> wire::SecurityGroupMembers {
        let group = group.to_owned();
        let joined = joined.to_vec();
        let left = left.to_vec();
        wire::SecurityGroupMembers { group, complete, joined, left }
    }

    fn check(known: &SecurityGroups, expected: Expect) {
        let mut text = String::new();
        for (id, rules) in &known.rules {
            text += &format!("{id}: {} rules\n", rules.len());
        }
        for (id, members) in &known.members {
            text += &format!("{id}: {members:?}\n");
        }
        expected.assert_eq(&text);
    }

    #[test]
    fn delta_keeps_other_groups_and_complete_update_replaces_all() {
        const WEB: &str = "sg-00000000000000001";
        const DB: &str = "sg-00000000000000002";
        let mut known = SecurityGroups::default();
        let rules = [("tcp", 80, "0.0.0.0/0"), ("tcp", 81, WEB), ("sctp", 82, "0.0.0.0/0")];
        apply_update(
            &mut known,
            wire::SecurityGroups {
                is_partial: false,
                vpcs: None,
                complete: true,
                groups: vec![group(WEB, &rules)],
                members: vec![members(WEB, true, &[1, 2], &[])],
            },
        );
        apply_update(
            &mut known,
            wire::SecurityGroups {
                is_partial: false,
                vpcs: None,
                complete: false,
                groups: vec![group(DB, &[])],
                members: vec![members(WEB, false, &[3], &[1])],
            },
        );
        check(
            &known,
            expect![[r#"
            sg-00000000000000001: 2 rules
            sg-00000000000000002: 0 rules
            sg-00000000000000001: {0.0.0.2, 0.0.0.3}
        "#]],
        );
        let complete_update = wire::SecurityGroups {
            complete: true,
            groups: vec![group(DB, &[])],
            ..wire::SecurityGroups::default()
        };
        apply_update(&mut known, complete_update);
        check(
            &known,
            expect![[r#"
            sg-00000000000000002: 0 rules
        "#]],
        );
    }
}
