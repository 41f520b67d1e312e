//! The IPv6 blocks of VPCs and subnets, and IPv6 routes. The blocks come from the range that is reserved for
//! documentation (RFC 3849), so that none can be mistaken for a real one.

use crate::error::{error, invalid_value};
use crate::resource::{Type, related_id};
use crate::stored::RouteTable;
use barque_aws_protocol::protocol::shorten;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Error, Resource as _, Transaction, View};
use ipnet::Ipv6Net;
use serde_json::{Value, json};
use std::net::Ipv6Addr;

pub(super) const CONSEQUENCE: &str = "Tasks have no IPv6 address, and no IPv6 traffic is routed.";

/// The association of a block, under the ID of its VPC or subnet.
pub(crate) const BLOCK: RecordedKind = RecordedKind { name: "ec2:ipv6-cidr-block", consequence: CONSEQUENCE };
/// A route, under the ID of its table, a slash and its destination.
pub(crate) const ROUTE: RecordedKind = RecordedKind { name: "ec2:ipv6-route", consequence: CONSEQUENCE };

fn association(prefix: &str, owner: &str, block: &str) -> Value {
    json!({
        // The association of a VPC's IPv4 block has the VPC's own digits.
        "AssociationId": format!("{}6", related_id(prefix, owner)),
        "Ipv6CidrBlock": block,
        "Ipv6CidrBlockState": {"State": "associated"},
    })
}

fn parse_block(parameter: &str, text: &str) -> Result<Ipv6Net, Error> {
    let block = text.parse::<Ipv6Net>().map(|block| block.trunc());
    block.map_err(|_| invalid_value(parameter, text, "This is not a valid IPv6 CIDR block."))
}

fn block_in(association: &Value) -> Option<Ipv6Net> {
    association["Ipv6CidrBlock"].as_str()?.parse().ok()
}

/// Returns the associations of a VPC or a subnet.
pub(crate) fn blocks(view: &View<'_>, owner: &str) -> Result<Vec<Value>, Error> {
    Ok(BLOCK.get(view, owner)?.into_iter().collect())
}

/// Gives a new VPC a /56 block.
pub(crate) fn assign_to_vpc(tx: &mut Transaction<'_>, vpc: barque_model::VpcId) -> Result<(), Error> {
    let [first, second, third, ..] = vpc.0.to_le_bytes();
    let network =
        Ipv6Addr::new(0x2001, 0xdb8, u16::from_be_bytes([first, second]), u16::from(third) << 8, 0, 0, 0, 0);

    let id = vpc.to_string();
    let mut association = association("vpc-cidr-assoc-", &id, &format!("{network}/56"));
    association["Ipv6Pool"] = "Amazon".into();
    association["NetworkBorderGroup"] = tx.scope().region.as_str().into();
    BLOCK.put(tx, &id, &association, None)
}

/// Gives a new subnet a part of its VPC's block.
pub(crate) fn assign_to_subnet(
    tx: &mut Transaction<'_>,
    vpc: &str,
    subnet: &str,
    text: &str,
) -> Result<(), Error> {
    let block = parse_block("ipv6CidrBlock", text)?;
    let of_vpc = BLOCK.get(tx, vpc)?.as_ref().and_then(block_in);
    if !of_vpc.is_some_and(|of_vpc| of_vpc.contains(&block)) {
        return Err(error(
            "InvalidSubnet.Range",
            format!("The IPv6 CIDR '{block}' is not within that of {vpc}."),
        ));
    }

    let overlaps = |other: Ipv6Net| other.contains(&block) || block.contains(&other);
    if BLOCK.list(tx, "subnet-")?.iter().filter_map(|(_, other)| block_in(other)).any(overlaps) {
        return Err(error(
            "InvalidSubnet.Conflict",
            format!("The IPv6 CIDR '{block}' conflicts with another subnet."),
        ));
    }

    BLOCK.put(tx, subnet, &association("subnet-cidr-assoc-", subnet, &block.to_string()), None)
}

/// The members of a request that name the target of an IPv6 route.
pub(crate) struct Target<'a> {
    pub(crate) gateway: Option<&'a str>,
    pub(crate) egress_only_gateway: Option<&'a str>,
    pub(crate) nat_gateway: Option<&'a str>,
}

fn route_id(table: &RouteTable, destination: &str) -> Result<String, Error> {
    Ok(format!("{}/{}", table.id, parse_block("destinationIpv6CidrBlock", destination)?))
}

/// Creates a route. As in EC2, repeating a request succeeds.
pub(crate) fn put_route(
    tx: &mut Transaction<'_>,
    table: &RouteTable,
    destination: &str,
    target: &Target<'_>,
) -> Result<(), Error> {
    let (member, r#type, id) = match (target.gateway, target.egress_only_gateway, target.nat_gateway) {
        (Some(id), None, None) => ("GatewayId", Type::InternetGateway, id),
        (None, Some(id), None) => ("EgressOnlyInternetGatewayId", Type::EgressOnlyInternetGateway, id),
        (None, None, Some(id)) => ("NatGatewayId", Type::NatGateway, id),
        _ => {
            return Err(error(
                "InvalidParameterCombination",
                "The request must contain exactly one gateway.",
            ));
        }
    };
    r#type.locate(tx, id)?;

    let route = json!({"DestinationIpv6CidrBlock": destination, member: id, "Origin": "CreateRoute", "State": "active"});
    if ROUTE.get(tx, &route_id(table, destination)?)?.is_some_and(|existing| existing != route) {
        return Err(error(
            "RouteAlreadyExists",
            format!("The route identified by {destination} already exists."),
        ));
    }
    ROUTE.put(tx, &route_id(table, destination)?, &route, Some(RouteTable::key(&table.id)))
}

pub(crate) fn delete_route(
    tx: &mut Transaction<'_>,
    table: &RouteTable,
    destination: &str,
) -> Result<(), Error> {
    if ROUTE.delete(tx, &route_id(table, destination)?)? {
        return Ok(());
    }
    let message = format!("no route with destination {} in route table {}", shorten(destination), table.id);
    Err(error("InvalidRoute.NotFound", message))
}

/// Returns the IPv6 routes of a table.
pub(crate) fn routes(view: &View<'_>, table: &RouteTable) -> Result<Vec<Value>, Error> {
    Ok(ROUTE.list(view, &format!("{}/", table.id))?.into_iter().map(|(_, route)| route).collect())
}
