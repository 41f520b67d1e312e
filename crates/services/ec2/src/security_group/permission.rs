//! Converts between rules and `IpPermission`s, each of which is one kind of traffic with any number of peers.

use std::collections::BTreeMap;

use barque_model::security_group::{Direction, Peer, PortRange, Traffic};
use barque_model::{SecurityGroup, SecurityGroupId, SecurityGroupRule};
use barque_service_kit::{Error, View};

use crate::error::{error, invalid_value, missing, required};
use crate::resource::Type;
use crate::shapes::{self, IpPermission};

const ICMPV6: u8 = 58;
/// Stands for all ICMP types or codes, and for the ports of a protocol that has none.
pub(super) const ANY: i32 = -1;

/// A rule with its description, which may be empty.
pub(super) type Described = (SecurityGroupRule, String);

/// Parses a protocol with its ports or, for ICMP, its type and code. As in EC2, the ports of other protocols are
/// ignored.
pub(super) fn parse_traffic(
    protocol: Option<&str>,
    from: Option<i32>,
    to: Option<i32>,
) -> Result<Traffic, Error> {
    let protocol = required(protocol, "ipProtocol")?;
    let ports = || {
        let port = |port: Option<i32>| u16::try_from(port?).ok();
        let range = port(from).zip(port(to)).filter(|(first, last)| first <= last);
        let message = "TCP and UDP rules need a fromPort and a toPort from 0 to 65535, in ascending order.";
        range.map(|(first, last)| PortRange { first, last }).ok_or_else(|| Error::invalid(message))
    };
    let number = match protocol.to_ascii_lowercase().as_str() {
        "-1" | "all" => return Ok(Traffic::All),
        "icmp" => 1,
        "tcp" => 6,
        "udp" => 17,
        "icmpv6" => ICMPV6,
        number => number.parse().map_err(|_| invalid_value("ipProtocol", protocol, "Unknown protocol."))?,
    };
    let message = (from.unwrap_or(ANY), to.unwrap_or(ANY));
    match number {
        1 => parse_icmp(message),
        6 => ports().map(Traffic::Tcp),
        17 => ports().map(Traffic::Udp),
        ICMPV6 if message != (ANY, ANY) => Err(error(
            "UnsupportedOperation",
            "ICMPv6 types and codes are not supported by this server. Specify -1.",
        )),
        number => Ok(Traffic::Protocol(number)),
    }
}

fn parse_icmp((kind, code): (i32, i32)) -> Result<Traffic, Error> {
    let invalid = |_| Error::invalid(format!("ICMP type ({kind}) or code ({code}) out of range"));
    if (kind, code) == (ANY, ANY) {
        return Ok(Traffic::Icmp);
    }
    let code = (code != ANY).then(|| u8::try_from(code)).transpose().map_err(invalid)?;
    Ok(Traffic::IcmpType { kind: u8::try_from(kind).map_err(invalid)?, code })
}

/// Returns EC2's protocol name, and `FromPort` and `ToPort` if the protocol has them.
pub(super) fn describe_traffic(traffic: Traffic) -> (String, Option<(i32, i32)>) {
    let (protocol, ports) = match traffic {
        Traffic::All => ("-1", None),
        Traffic::Tcp(ports) => ("tcp", Some((ports.first.into(), ports.last.into()))),
        Traffic::Udp(ports) => ("udp", Some((ports.first.into(), ports.last.into()))),
        Traffic::Icmp => ("icmp", Some((ANY, ANY))),
        Traffic::IcmpType { kind, code } => ("icmp", Some((kind.into(), code.map_or(ANY, i32::from)))),
        Traffic::Protocol(ICMPV6) => ("icmpv6", Some((ANY, ANY))),
        Traffic::Protocol(number) => return (number.to_string(), None),
    };
    (protocol.to_owned(), ports)
}

pub(super) fn parse_ipv4(text: &str) -> Result<Peer, Error> {
    text.parse()
        .map(Peer::Addresses)
        .map_err(|_| invalid_value("cidrIp", text, "The CIDR block is malformed."))
}

pub(super) fn parse_ipv6(text: &str) -> Result<Peer, Error> {
    let malformed = |_| invalid_value("cidrIpv6", text, "The CIDR block is malformed.");
    text.parse().map(Peer::Ipv6Addresses).map_err(malformed)
}

pub(super) fn parse_group(id: &str) -> Result<Peer, Error> {
    id.parse().map(Peer::Group).map_err(|_| Type::SecurityGroup.not_found(id))
}

/// Parses a reference from a rule of `group` to another group of the same account and VPC.
fn parse_pair(view: &View<'_>, group: &SecurityGroup, pair: &shapes::UserIdGroupPair) -> Result<Peer, Error> {
    let is_foreign = pair.user_id.as_ref().is_some_and(|account| *account != view.scope().account)
        || pair.vpc_id.as_ref().is_some_and(|vpc| *vpc != group.vpc.to_string());
    match (&pair.group_id, &pair.group_name) {
        (None, None) => Err(missing("groupName or groupId")),
        (Some(name), _) | (None, Some(name)) if is_foreign => Err(Type::SecurityGroup.not_found(name)),
        (Some(id), _) => parse_group(id),
        (None, Some(name)) => Ok(Peer::Group(SecurityGroupId::in_vpc(group.vpc, name))),
    }
}

/// Returns one rule for each peer of each permission.
pub(super) fn parse(
    view: &View<'_>,
    group: &SecurityGroup,
    direction: Direction,
    permissions: &[IpPermission],
) -> Result<Vec<Described>, Error> {
    let mut rules = Vec::new();
    for permission in permissions {
        let traffic =
            parse_traffic(permission.ip_protocol.as_deref(), permission.from_port, permission.to_port)?;
        let ipv4 = permission.ip_ranges.iter().flatten();
        let ipv4 =
            ipv4.map(|range| (parse_ipv4(range.cidr_ip.as_deref().unwrap_or_default()), &range.description));
        let ipv6 = permission.ipv6_ranges.iter().flatten();
        let ipv6 = ipv6
            .map(|range| (parse_ipv6(range.cidr_ipv6.as_deref().unwrap_or_default()), &range.description));
        let groups = permission.user_id_group_pairs.iter().flatten();
        let groups = groups.map(|pair| (parse_pair(view, group, pair), &pair.description));
        let count = rules.len();
        for (peer, description) in ipv4.chain(ipv6).chain(groups) {
            let rule = SecurityGroupRule { direction, traffic, peer: peer? };
            rules.push((rule, description.clone().unwrap_or_default()));
        }
        if rules.len() == count {
            return Err(missing("ipRanges, ipv6Ranges or groups in each permission"));
        }
    }
    Ok(rules)
}

pub(super) fn description(group: &SecurityGroup, rule: &SecurityGroupRule) -> Option<String> {
    Some(group.rule_description(rule).to_owned()).filter(|description| !description.is_empty())
}

/// Returns the rules of one direction, combined by their traffic.
pub(super) fn describe(view: &View<'_>, group: &SecurityGroup, direction: Direction) -> Vec<IpPermission> {
    let mut permissions = BTreeMap::new();
    for rule in group.rules.iter().filter(|rule| rule.direction == direction) {
        let permission = permissions.entry(rule.traffic).or_insert_with(|| {
            let (protocol, ports) = describe_traffic(rule.traffic);
            let (from_port, to_port) = ports.unzip();
            IpPermission {
                ip_protocol: Some(protocol),
                from_port,
                to_port,
                ip_ranges: Some(Vec::new()),
                ipv6_ranges: Some(Vec::new()),
                prefix_list_ids: Some(Vec::new()),
                user_id_group_pairs: Some(Vec::new()),
            }
        });
        let peer = Some(rule.peer.to_string());
        let description = description(group, rule);
        match rule.peer {
            Peer::Addresses(_) => {
                permission
                    .ip_ranges
                    .get_or_insert_default()
                    .push(shapes::IpRange { cidr_ip: peer, description });
            }
            Peer::Ipv6Addresses(_) => {
                let range = shapes::Ipv6Range { cidr_ipv6: peer, description };
                permission.ipv6_ranges.get_or_insert_default().push(range);
            }
            Peer::Group(_) => {
                let user_id = Some(view.scope().account.clone());
                let pair =
                    shapes::UserIdGroupPair { group_id: peer, description, user_id, ..Default::default() };
                permission.user_id_group_pairs.get_or_insert_default().push(pair);
            }
        }
    }
    permissions.into_values().collect()
}
