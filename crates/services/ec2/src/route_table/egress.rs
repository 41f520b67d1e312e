//! Derives the egress mode that agents enforce for each subnet from the routes and gateways of its VPC.

use barque_aws_protocol::shape::Empty;
use barque_model::Egress;
use barque_service_kit::{Error, Transaction, View};
use barque_state::command::NetworkChange;

use crate::error::change_network;
use crate::stored::{InternetGateway, NatGateway, RouteTable};
use crate::{internet_gateway, nat_gateway, vpc};

/// Everything that decides where the subnets of one VPC can connect to.
pub(crate) struct Routes {
    tables: Vec<RouteTable>,
    internet_gateway: Option<InternetGateway>,
    nat_gateways: Vec<NatGateway>,
}

impl Routes {
    pub(crate) fn load(view: &View<'_>, vpc: &str) -> Result<Self, Error> {
        Ok(Self {
            tables: super::of_vpc(view, vpc)?,
            internet_gateway: internet_gateway::attached_to(view, vpc)?,
            nat_gateways: nat_gateway::of_vpc(view, vpc)?,
        })
    }

    /// Returns a subnet's egress mode. As on AWS, a NAT gateway works only if its own subnet is public.
    pub(crate) fn egress(&self, subnet: &str) -> Egress {
        let target = self.default_target(subnet);
        if self.is_public(subnet) {
            Egress::InternetGateway
        } else if self.nat_gateways.iter().any(|nat| nat.id == target && self.is_public(&nat.subnet)) {
            Egress::Nat
        } else {
            Egress::None
        }
    }

    fn is_public(&self, subnet: &str) -> bool {
        self.internet_gateway.as_ref().is_some_and(|gateway| gateway.id == self.default_target(subnet))
    }

    fn default_target(&self, subnet: &str) -> &str {
        let own = self.tables.iter().find(|table| table.is_associated_with(subnet));
        let table = own.or_else(|| self.tables.iter().find(|table| table.is_main()));
        table.map_or("", |table| &table.default_target)
    }
}

/// Brings the egress modes of a VPC's subnets up to date. Every change to its routes, associations or gateways
/// ends with this.
pub(crate) fn update(tx: &mut Transaction<'_>, vpc: &str) -> Result<Empty, Error> {
    let routes = Routes::load(tx, vpc)?;
    let changes: Vec<NetworkChange> = (tx.network().subnets_of(vpc::find(tx, vpc)?.id))
        .map(|subnet| (subnet, routes.egress(&subnet.id.to_string())))
        .filter(|(subnet, egress)| subnet.egress != *egress)
        .map(|(subnet, egress)| NetworkChange::SetSubnetEgress { subnet: subnet.id, egress })
        .collect();
    changes.into_iter().try_for_each(|change| change_network(tx, change))?;
    Ok(Empty {})
}
