//! Elastic IP addresses. They are only recorded: outbound traffic has the address of its host. The addresses come
//! from a block that is reserved for documentation (RFC 5737), so that none can be mistaken for a real one.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use crate::describe::{Items, Selection};
use crate::error::{error, invalid_value, missing};
use crate::filter::Table;
use crate::resource::{Type, related_id};
use crate::shapes::{self, op};
use crate::stored::{self, Address, BY_ALLOCATION, NatGateway};
use crate::tag;

const POOL: &str = "amazon";

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Address, Error> {
    stored::get(view, id)?.ok_or_else(|| Type::Address.not_found(id))
}

fn find_by_ip(view: &View<'_>, ip: &str) -> Result<Address, Error> {
    let address = stored::all::<Address>(view)?.into_iter().find(|address| address.public_ip == ip);
    address.ok_or_else(|| error("InvalidAddress.NotFound", format!("Address '{}' not found.", shorten(ip))))
}

/// Returns the NAT gateway that uses an address.
pub(crate) fn holder(view: &View<'_>, id: &str) -> Result<Option<NatGateway>, Error> {
    Ok(stored::indexed(view, BY_ALLOCATION, id)?.pop())
}

pub(crate) fn association_id(gateway: &NatGateway) -> String {
    related_id("eipassoc-", &gateway.id)
}

fn check_unused(view: &View<'_>, id: &str) -> Result<(), Error> {
    let Some(gateway) = holder(view, id)? else { return Ok(()) };
    let message =
        format!("The address {id} is in use by the NAT gateway {}. Delete the gateway first.", gateway.id);
    Err(error("InvalidIPAddress.InUse", message))
}

fn check_border_group(view: &View<'_>, group: Option<&str>) -> Result<(), Error> {
    let other = group.filter(|group| *group != view.scope().region);
    other.map_or(Ok(()), |group| Err(invalid_value("NetworkBorderGroup", group, "It must be the region.")))
}

fn describe_one(view: &View<'_>, address: Address) -> Result<(String, shapes::Address), Error> {
    let described = shapes::Address {
        allocation_id: Some(address.id.clone()),
        association_id: holder(view, &address.id)?.as_ref().map(association_id),
        domain: Some(shapes::DomainType::Vpc),
        network_border_group: Some(view.scope().region.clone()),
        public_ip: Some(address.public_ip),
        public_ipv4_pool: Some(POOL.to_owned()),
        tags: Some(tag::describe(view, &address.id)?),
        ..Default::default()
    };
    Ok((address.id, described))
}

const FILTERS: Table = &[
    ("allocation-id", "AllocationId"),
    ("association-id", "AssociationId"),
    ("domain", "Domain"),
    ("instance-id", "InstanceId"),
    ("network-border-group", "NetworkBorderGroup"),
    ("network-interface-id", "NetworkInterfaceId"),
    ("public-ip", "PublicIp"),
    ("tag", "Tags"),
];

impl Query for op::DescribeAddresses {
    const FIELDS: &'static [&'static str] = &["AllocationIds", "DryRun", "Filters", "PublicIps"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut ids = input.allocation_ids.clone().unwrap_or_default();
        for ip in input.public_ips.iter().flatten().collect::<std::collections::BTreeSet<_>>() {
            ids.push(find_by_ip(view, ip)?.id);
        }
        let items = stored::all(view)?.into_iter().map(|address| describe_one(view, address));
        let selection =
            Selection { ids: Some(&ids), filters: input.filters.as_deref(), ..Selection::default() };
        let (addresses, _) = selection.resources(Type::Address, FILTERS, items.collect::<Result<_, _>>()?)?;
        Ok(shapes::DescribeAddressesResult { addresses: Some(addresses) })
    }
}

impl Query for op::DescribeAddressesAttribute {
    const FIELDS: &'static [&'static str] =
        &["AllocationIds", "Attribute", "DryRun", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let describe_one = |Address { id, public_ip }| {
            let allocation_id = Some(id.clone());
            let public_ip = Some(public_ip);
            (id, shapes::AddressAttribute { allocation_id, public_ip, ..Default::default() })
        };
        let items: Items<_> = stored::all(view)?.into_iter().map(describe_one).collect();
        let ids = input.allocation_ids.as_deref();
        let next_token = input.next_token.as_deref();
        let selection = Selection { ids, filters: None, next_token, max_results: input.max_results };
        let (addresses, next_token) = selection.resources(Type::Address, &[], items)?;
        Ok(shapes::DescribeAddressesAttributeResult { addresses: Some(addresses), next_token })
    }
}

impl Mutation for op::AllocateAddress {
    const FIELDS: &'static [&'static str] =
        &["Domain", "DryRun", "NetworkBorderGroup", "PublicIpv4Pool=amazon", "TagSpecifications"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        tag::creation_access(view, "AllocateAddress", Type::Address, input.tag_specifications.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        check_border_group(tx, input.network_border_group.as_deref())?;
        let existing = stored::all::<Address>(tx)?;
        let public_ip = (1..u8::MAX)
            .map(|number| format!("203.0.113.{number}"))
            .find(|ip| existing.iter().all(|address| address.public_ip != *ip))
            .ok_or_else(|| {
                error("AddressLimitExceeded", "The maximum number of addresses has been reached.")
            })?;
        let address = Address { id: Type::Address.new_id(tx), public_ip };
        tx.put(&address)?;
        tag::initialize(tx, Type::Address, &address.id, input.tag_specifications.as_deref())?;
        Ok(shapes::AllocateAddressResult {
            allocation_id: Some(address.id),
            domain: Some(shapes::DomainType::Vpc),
            network_border_group: Some(tx.scope().region.clone()),
            public_ip: Some(address.public_ip),
            public_ipv4_pool: Some(POOL.to_owned()),
            ..Default::default()
        })
    }
}

impl Mutation for op::ReleaseAddress {
    const FIELDS: &'static [&'static str] = &["AllocationId", "DryRun", "NetworkBorderGroup"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let id = input.allocation_id.as_deref().ok_or_else(|| missing("AllocationId"))?;
        Ok(vec![Type::Address.access(view, id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        check_border_group(tx, input.network_border_group.as_deref())?;
        let id = find(tx, input.allocation_id.as_deref().ok_or_else(|| missing("AllocationId"))?)?.id;
        check_unused(tx, &id)?;
        tx.delete::<Address>(&id)?;
        tag::clear(tx, &id)?;
        Ok(Empty {})
    }
}

/// Returns the ID of the address that a request names by its association or its IP address.
fn associated(view: &View<'_>, input: &shapes::DisassociateAddressRequest) -> Result<String, Error> {
    match (&input.association_id, &input.public_ip) {
        (Some(id), _) => {
            let gateway = stored::get::<NatGateway>(view, &Type::NatGateway.id_for(id))?;
            let gateway = gateway.filter(|gateway| association_id(gateway) == *id);
            gateway.map(|gateway| gateway.allocation).ok_or_else(|| crate::error::association_not_found(id))
        }
        (None, Some(ip)) => Ok(find_by_ip(view, ip)?.id),
        (None, None) => Err(missing("AssociationId")),
    }
}

/// Only NAT gateways hold addresses, and they keep them. Terraform still calls this before it releases one.
impl Mutation for op::DisassociateAddress {
    const FIELDS: &'static [&'static str] = &["AssociationId", "DryRun", "PublicIp"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Address.indirect_access(view, associated(view, input).ok().as_deref())?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        check_unused(tx, &associated(tx, input)?).map(|()| Empty {})
    }
}
