//! Associations of route tables with subnets, and the one that marks a VPC's main table.

use barque_aws_protocol::shape::Empty;
use barque_model::VpcId;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use super::{find_created, initial, of_vpc, save};
use crate::error::{association_not_found, error, required};
use crate::resource::{Type, new_id};
use crate::shapes::{self, RouteTableAssociationState, RouteTableAssociationStateCode, op};
use crate::stored::{self, Association, BY_ASSOCIATION, RouteTable};
use crate::subnet;

pub(super) const PREFIX: &str = "rtbassoc-";

const ASSOCIATED: Option<RouteTableAssociationState> = Some(RouteTableAssociationState {
    state: Some(RouteTableAssociationStateCode::Associated),
    status_message: None,
});

pub(super) fn describe(table: &RouteTable, association: &Association) -> shapes::RouteTableAssociation {
    shapes::RouteTableAssociation {
        association_state: ASSOCIATED,
        main: Some(association.subnet.is_empty()),
        route_table_association_id: Some(association.id.clone()),
        route_table_id: Some(table.id.clone()),
        subnet_id: Some(association.subnet.clone()).filter(|subnet| !subnet.is_empty()),
        ..Default::default()
    }
}

/// Returns the table that has an association, without that association, and the association's subnet.
fn take(view: &View<'_>, id: &str) -> Result<(RouteTable, String), Error> {
    let mut table =
        stored::indexed(view, BY_ASSOCIATION, id)?.pop().unwrap_or_else(|| initial(VpcId::DEFAULT));
    let position = table.associations.iter().position(|association| association.id == id);
    let association = table.associations.remove(position.ok_or_else(|| association_not_found(id))?);
    Ok((table, association.subnet))
}

/// Returns the permissions on the table and the subnet of an association.
fn access(view: &View<'_>, id: &str) -> Result<Vec<Access>, Error> {
    let (table, subnet) = take(view, id).ok().unzip();
    Ok(vec![
        Type::RouteTable.indirect_access(view, table.as_ref().map(|table| table.id.as_str()))?,
        Type::Subnet.indirect_access(view, subnet.as_deref().filter(|subnet| !subnet.is_empty()))?,
    ])
}

/// Adds an association to a table, and returns its ID.
fn associate(tx: &mut Transaction<'_>, mut table: RouteTable, subnet: String) -> Result<String, Error> {
    let id = new_id(tx, PREFIX);
    table.associations.push(Association { id: id.clone(), subnet });
    save(tx, &table).map(|_| id)
}

fn different_networks(table: &RouteTable, other: &str) -> Error {
    Error::invalid(format!("route table {} and {other} belong to different networks", table.id))
}

impl Mutation for op::AssociateRouteTable {
    const FIELDS: &'static [&'static str] = &["DryRun", "RouteTableId", "SubnetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let subnet = Type::Subnet.access(view, required(input.subnet_id.as_deref(), "subnetId")?)?;
        Ok(vec![Type::RouteTable.access(view, &input.route_table_id)?, subnet])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let table = find_created(tx, &input.route_table_id)?;
        let subnet = required(input.subnet_id.as_deref(), "subnetId")?;
        if subnet::find(tx, subnet)?.vpc.to_string() != table.vpc {
            return Err(different_networks(&table, subnet));
        }
        let id = match table.associations.iter().find(|association| association.subnet == subnet) {
            Some(existing) => existing.id.clone(),
            None if of_vpc(tx, &table.vpc)?.iter().any(|other| other.is_associated_with(subnet)) => {
                let message = format!(
                    "the specified association for route table {} conflicts with an existing association",
                    table.id
                );
                return Err(error("Resource.AlreadyAssociated", message));
            }
            None => associate(tx, table, subnet.to_owned())?,
        };
        Ok(shapes::AssociateRouteTableResult { association_id: Some(id), association_state: ASSOCIATED })
    }
}

impl Mutation for op::DisassociateRouteTable {
    const FIELDS: &'static [&'static str] = &["AssociationId", "DryRun"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.association_id)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let (table, subnet) = take(tx, &input.association_id)?;
        if subnet.is_empty() {
            let id = &input.association_id;
            return Err(Error::invalid(format!("cannot disassociate the main route table association {id}")));
        }
        save(tx, &table)
    }
}

impl Mutation for op::ReplaceRouteTableAssociation {
    const FIELDS: &'static [&'static str] = &["AssociationId", "DryRun", "RouteTableId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let new = Type::RouteTable.access(view, &input.route_table_id)?;
        Ok([vec![new], access(view, &input.association_id)?].concat())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let (old, subnet) = take(tx, &input.association_id)?;
        tx.put(&old)?;
        let table = find_created(tx, &input.route_table_id)?;
        if table.vpc != old.vpc {
            return Err(different_networks(&table, &input.association_id));
        }
        let new_association_id = Some(associate(tx, table, subnet)?);
        Ok(shapes::ReplaceRouteTableAssociationResult { new_association_id, association_state: ASSOCIATED })
    }
}
