//! Routes. Agents enforce one egress mode per subnet, so the only IPv4 destination is `0.0.0.0/0`. IPv6 routes are
//! only recorded.

use crate::recorded::ipv6;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_model::security_group::AddressBlock;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::json;

use super::{find_created, save};
use crate::error::{error, invalid_value, required};
use crate::resource::Type;
use crate::shapes::{self, op};
use crate::stored::RouteTable;
use crate::{internet_gateway, nat_gateway, vpc};

const FIELDS: &[&str] = &[
    "DestinationCidrBlock",
    "DestinationIpv6CidrBlock",
    "DryRun",
    "EgressOnlyInternetGatewayId",
    "GatewayId",
    "NatGatewayId",
    "RouteTableId",
];

/// Borrows the target of an IPv6 route from either request.
macro_rules! ipv6_target {
    ($input:ident) => {
        &ipv6::Target {
            gateway: $input.gateway_id.as_deref(),
            egress_only_gateway: $input.egress_only_internet_gateway_id.as_deref(),
            nat_gateway: $input.nat_gateway_id.as_deref(),
        }
    };
}

fn is_nat_gateway(id: &str) -> bool {
    Type::of(id).is_ok_and(|kind| kind == Type::NatGateway)
}

/// Returns the VPC that a gateway is in or attached to; empty for a detached one.
fn vpc_of(view: &View<'_>, gateway: &str) -> Result<String, Error> {
    if is_nat_gateway(gateway) {
        nat_gateway::find(view, gateway).map(|gateway| gateway.vpc)
    } else {
        internet_gateway::find(view, gateway).map(|gateway| gateway.vpc)
    }
}

pub(super) fn describe(view: &View<'_>, table: &RouteTable) -> Result<Vec<shapes::Route>, Error> {
    let local = vpc::find(view, &table.vpc)?.range.to_string();
    let mut routes = vec![
        json!({"DestinationCidrBlock": local, "GatewayId": "local", "Origin": "CreateRouteTable", "State": "active"}),
    ];

    let target = &table.default_target;
    if !target.is_empty() {
        let member = if is_nat_gateway(target) { "NatGatewayId" } else { "GatewayId" };
        let state =
            if vpc_of(view, target).is_ok_and(|vpc| vpc == table.vpc) { "active" } else { "blackhole" };
        let destination = AddressBlock::ALL.to_string();
        routes.push(json!({"DestinationCidrBlock": destination, member: target, "Origin": "CreateRoute", "State": state}));
    }

    routes.extend(ipv6::routes(view, table)?);
    Ok(routes)
}

fn parse_destination(text: Option<&str>) -> Result<AddressBlock, Error> {
    let text = required(text, "destinationCidrBlock")?;
    text.parse().map_err(|_| invalid_value("destinationCidrBlock", text, "This is not a valid CIDR block."))
}

/// Checks that a table has a route to `destination` that can be replaced or deleted.
fn check_exists(table: &RouteTable, destination: Option<&str>) -> Result<(), Error> {
    let destination = parse_destination(destination)?;
    if destination == AddressBlock::ALL && !table.default_target.is_empty() {
        return Ok(());
    }
    let message = format!("no route with destination-cidr-block {destination} in route table {}", table.id);
    Err(error("InvalidRoute.NotFound", message))
}

/// Validates the target of a route in `table`, and returns its ID.
fn target(
    view: &View<'_>,
    table: &RouteTable,
    gateway: Option<&str>,
    nat: Option<&str>,
) -> Result<String, Error> {
    let (id, code) = match (gateway, nat) {
        (Some(id), None) => (id, "InvalidGatewayID.NotFound"),
        (None, Some(id)) if is_nat_gateway(id) => (id, "InvalidNatGatewayID.NotFound"),
        (None, Some(id)) => return Err(invalid_value("natGatewayId", id, "It must start with 'nat-'.")),
        (Some(_), Some(_)) | (None, None) => {
            let message = "The request must contain exactly one of gatewayId and natGatewayId.";
            return Err(error("InvalidParameterCombination", message));
        }
    };
    let vpc = vpc_of(view, id)
        .map_err(|_| error(code, format!("The gateway ID '{}' does not exist", shorten(id))))?;
    if vpc != table.vpc {
        let message =
            format!("route table {} and network gateway {id} belong to different networks", table.id);
        return Err(Error::invalid(message));
    }
    Ok(id.to_owned())
}

impl Mutation for op::CreateRoute {
    const FIELDS: &'static [&'static str] = FIELDS;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::RouteTable.access(view, &input.route_table_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let table = find_created(tx, &input.route_table_id)?;
        if let Some(destination) = &input.destination_ipv6_cidr_block {
            ipv6::put_route(tx, &table, destination, ipv6_target!(input))?;
            return Ok(shapes::CreateRouteResult { r#return: Some(true) });
        }

        let destination = parse_destination(input.destination_cidr_block.as_deref())?;
        if destination != AddressBlock::ALL {
            let message = format!(
                "The DestinationCidrBlock {destination} is not supported by this server. Only 0.0.0.0/0 can be routed."
            );
            return Err(error("UnsupportedOperation", message));
        }
        let default_target =
            target(tx, &table, input.gateway_id.as_deref(), input.nat_gateway_id.as_deref())?;
        // As in EC2, repeating a request succeeds.
        if !table.default_target.is_empty() && table.default_target != default_target {
            return Err(error(
                "RouteAlreadyExists",
                format!("The route identified by {destination} already exists."),
            ));
        }
        save(tx, &RouteTable { default_target, ..table })?;
        Ok(shapes::CreateRouteResult { r#return: Some(true) })
    }
}

impl Mutation for op::ReplaceRoute {
    const FIELDS: &'static [&'static str] = FIELDS;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::RouteTable.access(view, &input.route_table_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let table = find_created(tx, &input.route_table_id)?;
        if let Some(destination) = &input.destination_ipv6_cidr_block {
            ipv6::delete_route(tx, &table, destination)?;
            return ipv6::put_route(tx, &table, destination, ipv6_target!(input)).map(|()| Empty {});
        }

        check_exists(&table, input.destination_cidr_block.as_deref())?;
        let default_target =
            target(tx, &table, input.gateway_id.as_deref(), input.nat_gateway_id.as_deref())?;
        save(tx, &RouteTable { default_target, ..table })
    }
}

impl Mutation for op::DeleteRoute {
    const FIELDS: &'static [&'static str] =
        &["DestinationCidrBlock", "DestinationIpv6CidrBlock", "DryRun", "RouteTableId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::RouteTable.access(view, &input.route_table_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let table = find_created(tx, &input.route_table_id)?;
        if let Some(destination) = &input.destination_ipv6_cidr_block {
            return ipv6::delete_route(tx, &table, destination).map(|()| Empty {});
        }

        let local = vpc::find(tx, &table.vpc)?.range.to_string();
        if input.destination_cidr_block.as_ref() == Some(&local) {
            return Err(Error::invalid(format!(
                "cannot remove local route {local} in route table {}",
                table.id
            )));
        }
        check_exists(&table, input.destination_cidr_block.as_deref())?;
        save(tx, &RouteTable { default_target: String::new(), ..table })
    }
}
