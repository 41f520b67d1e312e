//! Security groups: the masters say what they allow and who is in them, the runtime keeps the rest from the tasks.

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

/// When to try again what did not work.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Takes in what a master says.
pub(crate) fn learn(known: &mut SecurityGroups, told: wire::SecurityGroups) {
    if told.complete {
        *known = SecurityGroups::default();
    }
    for group in told.groups {
        let rules = group.rules.into_iter().filter_map(|rule| match SecurityGroupRule::from_proto(rule) {
            Ok(rule) => Some(read(rule)),
            // Of a later release. Nothing is allowed that nobody here understands.
            Err(error) => {
                tracing::warn!(group = group.id, %error, "a rule of a security group is left out");
                None
            }
        });
        let rules = rules.collect();
        known.rules.insert(group.id, rules);
    }
    for change in told.members {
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

fn read(rule: SecurityGroupRule) -> TrafficRule {
    let ports = |protocol, ports: model::PortRange| Traffic::Ports(protocol, ports.first, ports.last);
    TrafficRule {
        is_egress: rule.direction == Direction::Egress,
        traffic: match rule.traffic {
            model::Traffic::All => Traffic::All,
            model::Traffic::Icmp => Traffic::Icmp,
            model::Traffic::Tcp(range) => ports(Protocol::Tcp, range),
            model::Traffic::Udp(range) => ports(Protocol::Udp, range),
        },
        peer: match rule.peer {
            model::Peer::Addresses(block) => TrafficPeer::Addresses(block.first(), block.prefix()),
            model::Peer::Group(id) => TrafficPeer::Group(id.to_string()),
        },
    }
}

/// Brings every change to the runtime until the agent stops.
pub(crate) async fn follow(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut told = shared.security_groups.subscribe();
    loop {
        let groups = told.borrow_and_update().clone();
        let mut has_failed = false;
        if let Some(groups) = groups
            && let Err(error) = shared.runtime.secure(groups).await
        {
            tracing::warn!(%error, "security groups are not followed; trying again");
            has_failed = true;
        }
        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            _ = told.changed() => {}
            () = tokio::time::sleep(AGAIN_AFTER), if has_failed => {}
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
        let (group, joined, left) = (group.to_owned(), joined.to_vec(), left.to_vec());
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
    fn what_is_not_named_stays_as_it_was_until_all_is_said_anew() {
        const WEB: &str = "sg-00000000000000001";
        const DB: &str = "sg-00000000000000002";
        let mut known = SecurityGroups::default();
        let rules = [("tcp", 80, "0.0.0.0/0"), ("tcp", 81, WEB), ("sctp", 82, "0.0.0.0/0")];
        learn(
            &mut known,
            wire::SecurityGroups {
                is_partial: false,
                complete: true,
                groups: vec![group(WEB, &rules)],
                members: vec![members(WEB, true, &[1, 2], &[])],
            },
        );
        learn(
            &mut known,
            wire::SecurityGroups {
                is_partial: false,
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
        let anew = wire::SecurityGroups {
            complete: true,
            groups: vec![group(DB, &[])],
            ..wire::SecurityGroups::default()
        };
        learn(&mut known, anew);
        check(
            &known,
            expect![[r#"
            sg-00000000000000002: 0 rules
        "#]],
        );
    }
}
