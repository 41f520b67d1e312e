//! Route tables. Each has the local route of its VPC, and at most one more, for `0.0.0.0/0`. The main table of the
//! default VPC is built in and cannot be changed.

mod association;
pub(crate) mod egress;
mod route;

use barque_aws_protocol::shape::Empty;
use barque_model::VpcId;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use crate::describe::{Items, describe};
use crate::error::{error, in_use, token_mismatch};
use crate::filter::Table;
use crate::resource::{Type, client_token, related_id};
use crate::shapes::{self, op};
use crate::stored::{self, Association, BY_TOKEN, BY_VPC, RouteTable};
use crate::{internet_gateway, tag, vpc};

const TABLES_PER_VPC_MAX: usize = 200;

impl RouteTable {
    pub(crate) fn is_main(&self) -> bool {
        self.is_associated_with("")
    }

    fn is_associated_with(&self, subnet: &str) -> bool {
        self.associations.iter().any(|association| association.subnet == subnet)
    }
}

/// Returns the main table with which a VPC starts.
pub(crate) fn initial(vpc: VpcId) -> RouteTable {
    let default_target = if vpc == VpcId::DEFAULT { internet_gateway::built_in().id } else { String::new() };
    let vpc = vpc.to_string();
    let associations = vec![Association { id: related_id(association::PREFIX, &vpc), subnet: String::new() }];
    RouteTable {
        id: Type::RouteTable.id_for(&vpc),
        vpc,
        default_target,
        associations,
        ..RouteTable::default()
    }
}

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<RouteTable, Error> {
    let table =
        stored::get(view, id)?.or_else(|| Some(initial(VpcId::DEFAULT)).filter(|table| table.id == id));
    table.ok_or_else(|| Type::RouteTable.not_found(id))
}

/// Returns a table that can be changed.
fn find_created(view: &View<'_>, id: &str) -> Result<RouteTable, Error> {
    let table = find(view, id)?;
    vpc::find_created(view, &table.vpc).map(|_| table)
}

/// Returns the stored tables of a VPC.
pub(crate) fn of_vpc(view: &View<'_>, vpc: &str) -> Result<Vec<RouteTable>, Error> {
    stored::indexed(view, BY_VPC, vpc)
}

/// Stores a changed table, and updates the subnets that it affects.
fn save(tx: &mut Transaction<'_>, table: &RouteTable) -> Result<Empty, Error> {
    tx.put(table)?;
    egress::update(tx, &table.vpc)
}

pub(crate) fn remove(tx: &mut Transaction<'_>, id: &str) -> Result<(), Error> {
    tx.delete::<RouteTable>(id)?;
    tag::clear(tx, id)
}

fn describe_one(view: &View<'_>, table: RouteTable) -> Result<shapes::RouteTable, Error> {
    let associations = table.associations.iter().map(|each| association::describe(&table, each));
    Ok(shapes::RouteTable {
        associations: Some(associations.collect()),
        owner_id: Some(view.scope().account.clone()),
        propagating_vgws: Some(Vec::new()),
        routes: Some(route::describe(view, &table)?),
        tags: Some(tag::describe(view, &table.id)?),
        route_table_id: Some(table.id),
        vpc_id: Some(table.vpc),
    })
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::RouteTable>, Error> {
    let tables = stored::all(view)?.into_iter().chain([initial(VpcId::DEFAULT)]);
    tables.map(|table| Ok((table.id.clone(), describe_one(view, table)?))).collect()
}

const FILTERS: Table = &[
    ("association.gateway-id", "Associations.GatewayId"),
    ("association.main", "Associations.Main"),
    ("association.route-table-association-id", "Associations.RouteTableAssociationId"),
    ("association.route-table-id", "Associations.RouteTableId"),
    ("association.subnet-id", "Associations.SubnetId"),
    ("owner-id", "OwnerId"),
    ("route-table-id", "RouteTableId"),
    ("route.destination-cidr-block", "Routes.DestinationCidrBlock"),
    ("route.destination-ipv6-cidr-block", "Routes.DestinationIpv6CidrBlock"),
    ("route.gateway-id", "Routes.GatewayId"),
    ("route.nat-gateway-id", "Routes.NatGatewayId"),
    ("route.origin", "Routes.Origin"),
    ("route.state", "Routes.State"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeRouteTables, Type::RouteTable, FILTERS, |view, _| describe_all(view),
    ids: route_table_ids = "RouteTableIds", filters: filters = "Filters",
    output: DescribeRouteTablesResult.route_tables
);

impl Mutation for op::CreateRouteTable {
    const FIELDS: &'static [&'static str] = &["ClientToken", "DryRun", "TagSpecifications", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        let mut access = tag::creation_access(view, "CreateRouteTable", Type::RouteTable, tags)?;
        access.push(Type::Vpc.access(view, &input.vpc_id)?);
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let vpc = vpc::find_created(tx, &input.vpc_id)?.id.to_string();
        let client_token = client_token(input.client_token.as_deref())?;
        let table = match stored::indexed::<RouteTable>(tx, BY_TOKEN, &client_token)?.pop() {
            Some(earlier) if earlier.vpc == vpc => earlier,
            Some(_) => return Err(token_mismatch()),
            None if of_vpc(tx, &vpc)?.len() >= TABLES_PER_VPC_MAX => {
                return Err(error(
                    "RouteTableLimitExceeded",
                    "The maximum number of route tables has been reached.",
                ));
            }
            None => {
                let table = RouteTable {
                    id: Type::RouteTable.new_id(tx),
                    vpc,
                    client_token,
                    ..RouteTable::default()
                };
                tx.put(&table)?;
                tag::initialize(tx, Type::RouteTable, &table.id, input.tag_specifications.as_deref())?;
                table
            }
        };
        let client_token = input.client_token.clone();
        let route_table = Some(describe_one(tx, table)?);
        Ok(shapes::CreateRouteTableResult { client_token, route_table })
    }
}

impl Mutation for op::DeleteRouteTable {
    const FIELDS: &'static [&'static str] = &["DryRun", "RouteTableId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::RouteTable.access(view, &input.route_table_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let table = find(tx, &input.route_table_id)?;
        if let Some(association) = table.associations.first() {
            return Err(in_use("routeTable", &table.id, &format!("the association {}", association.id)));
        }
        remove(tx, &table.id).map(|()| Empty {})
    }
}
