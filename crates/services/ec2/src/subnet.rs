//! Subnets.

use crate::recorded::ipv6;
use barque_aws_protocol::shape::Empty;
use barque_model::{Subnet, SubnetId, VpcId};
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{Access, Caller, Error, Mutation, Resource as _, Transaction, View};
use barque_state::command::NetworkChange;

use crate::describe::{Items, describe};
use crate::error::{change_network, error, in_use};
use crate::filter::Table;
use crate::resource::Type;
use crate::route_table::egress::Routes;
use crate::shapes::{self, op};
use crate::stored::{self, SubnetSettings};
use crate::{nat_gateway, route_table, tag, vpc, zone};

/// The first four addresses and the last one.
const RESERVED_ADDRESSES: u32 = 5;

const NO_IPV6: &str = "Tasks have no IPv6 address.";
const NO_NAMES: &str = "Instances get no DNS name from their ID.";

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: SubnetSettings::KIND,
    id: |_, subnet| subnet["SubnetId"].as_str().map(str::to_owned),
    fields: &[
        Field::new("AssignIpv6AddressOnCreation.Value", NO_IPV6).returned_as("AssignIpv6AddressOnCreation"),
        Field::new("EnableDns64.Value", NO_IPV6).returned_as("EnableDns64"),
        Field::new("EnableResourceNameDnsAAAARecordOnLaunch.Value", NO_NAMES)
            .returned_as("PrivateDnsNameOptionsOnLaunch.EnableResourceNameDnsAAAARecord"),
        Field::new("EnableResourceNameDnsARecordOnLaunch.Value", NO_NAMES)
            .returned_as("PrivateDnsNameOptionsOnLaunch.EnableResourceNameDnsARecord"),
        Field::new("PrivateDnsHostnameTypeOnLaunch", NO_NAMES)
            .returned_as("PrivateDnsNameOptionsOnLaunch.HostnameType")
            .default_json(r#""ip-name""#),
    ],
    written_by: &["ModifySubnetAttribute"],
    returned_by: &[("DescribeSubnets", "Subnets")],
};

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Subnet, Error> {
    let subnet = id.parse().ok().and_then(|id| view.network().subnet(id));
    subnet.cloned().ok_or_else(|| Type::Subnet.not_found(id))
}

pub(crate) fn settings(view: &View<'_>, subnet: &Subnet) -> Result<SubnetSettings, Error> {
    let id = subnet.id.to_string();
    Ok(stored::get(view, &id)?.unwrap_or_else(|| SubnetSettings {
        subnet: id,
        map_public_ip_on_launch: subnet.vpc == VpcId::DEFAULT,
        network_acl: String::new(),
    }))
}

fn describe_one(view: &View<'_>, subnet: &Subnet) -> Result<shapes::Subnet, Error> {
    let id = subnet.id.to_string();
    let is_default = subnet.vpc == VpcId::DEFAULT;
    let size = subnet.range.last().to_bits() - subnet.range.first().to_bits() + 1;
    let allocated = view.with_state(|state| state.allocated_address_count(subnet)).unwrap_or_default();
    Ok(shapes::Subnet {
        assign_ipv6_address_on_creation: Some(false),
        availability_zone: Some(subnet.zone.clone()),
        availability_zone_id: Some(zone::id_of(&subnet.zone)),
        available_ip_address_count: size.saturating_sub(RESERVED_ADDRESSES + allocated).try_into().ok(),
        cidr_block: Some(subnet.range.to_string()),
        default_for_az: Some(is_default),
        enable_dns64: Some(false),
        ipv6_cidr_block_association_set: Some(ipv6::blocks(view, &id)?),
        ipv6_native: Some(false),
        map_customer_owned_ip_on_launch: Some(false),
        map_public_ip_on_launch: Some(settings(view, subnet)?.map_public_ip_on_launch),
        owner_id: Some(view.scope().account.clone()),
        private_dns_name_options_on_launch: Some(shapes::PrivateDnsNameOptionsOnLaunch {
            enable_resource_name_dns_a_record: Some(false),
            enable_resource_name_dns_aaaa_record: Some(false),
            hostname_type: Some(shapes::HostnameType::IpName),
        }),
        state: Some(shapes::SubnetState::Available),
        subnet_arn: Some(Type::Subnet.arn(view, &id)),
        tags: Some(tag::describe(view, &id)?),
        subnet_id: Some(id),
        vpc_id: Some(subnet.vpc.to_string()),
        ..Default::default()
    })
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::Subnet>, Error> {
    view.network()
        .all_subnets()
        .map(|subnet| Ok((subnet.id.to_string(), describe_one(view, subnet)?)))
        .collect()
}

const FILTERS: Table = &[
    ("availability-zone", "AvailabilityZone"),
    ("availability-zone-id", "AvailabilityZoneId"),
    ("available-ip-address-count", "AvailableIpAddressCount"),
    ("cidr", "CidrBlock"),
    ("cidr-block", "CidrBlock"),
    ("default-for-az", "DefaultForAz"),
    ("ipv6-cidr-block-association.association-id", "Ipv6CidrBlockAssociationSet.AssociationId"),
    ("ipv6-cidr-block-association.ipv6-cidr-block", "Ipv6CidrBlockAssociationSet.Ipv6CidrBlock"),
    ("ipv6-native", "Ipv6Native"),
    ("map-public-ip-on-launch", "MapPublicIpOnLaunch"),
    ("owner-id", "OwnerId"),
    ("state", "State"),
    ("subnet-arn", "SubnetArn"),
    ("subnet-id", "SubnetId"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeSubnets, Type::Subnet, FILTERS, |view, _| describe_all(view),
    ids: subnet_ids = "SubnetIds", filters: filters = "Filters", output: DescribeSubnetsResult.subnets
);

impl Mutation for op::CreateSubnet {
    const FIELDS: &'static [&'static str] = &[
        "AvailabilityZone",
        "AvailabilityZoneId",
        "CidrBlock",
        "DryRun",
        "Ipv6CidrBlock",
        "TagSpecifications",
        "VpcId",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let new =
            tag::creation_access(view, "CreateSubnet", Type::Subnet, input.tag_specifications.as_deref())?;
        Ok([new, vec![Type::Vpc.access(view, &input.vpc_id)?]].concat())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if input.availability_zone.is_some() && input.availability_zone_id.is_some() {
            let message = "Specify either availabilityZone or availabilityZoneId, not both.";
            return Err(error("InvalidParameterCombination", message));
        }
        let vpc = vpc::find_created(tx, &input.vpc_id)?.id;
        let range = vpc::parse_range(input.cidr_block.as_deref(), "InvalidSubnet.Range")?;
        let by_id = input.availability_zone_id.as_deref().map(|id| zone::name_of(tx, id));
        let zone = zone::select(tx, input.availability_zone.as_deref().or(by_id.as_deref()))?;
        let subnet = SubnetId::of(&tx.uuid());
        let id = subnet.to_string();
        let egress = Routes::load(tx, &input.vpc_id)?.egress(&id);
        change_network(tx, NetworkChange::CreateSubnet { id: subnet, vpc, zone, range, egress })?;
        if let Some(block) = &input.ipv6_cidr_block {
            ipv6::assign_to_subnet(tx, &input.vpc_id, &id, block)?;
        }
        tag::initialize(tx, Type::Subnet, &id, input.tag_specifications.as_deref())?;
        Ok(shapes::CreateSubnetResult { subnet: Some(describe_one(tx, &find(tx, &id)?)?) })
    }
}

impl Mutation for op::DeleteSubnet {
    const FIELDS: &'static [&'static str] = &["DryRun", "SubnetId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Subnet.access(view, &input.subnet_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let id = &input.subnet_id;
        let subnet = find(tx, &input.subnet_id)?;
        let vpc = subnet.vpc.to_string();
        if let Some(gateway) = nat_gateway::of_vpc(tx, &vpc)?.iter().find(|gateway| gateway.subnet == *id) {
            return Err(in_use("subnet", id, &format!("the NAT gateway {}", gateway.id)));
        }
        if let Some(balancer) = barque_routing::elb::users_of_subnet(tx, id)?.first() {
            return Err(in_use("subnet", id, &format!("the load balancer {}", balancer.name)));
        }
        change_network(tx, NetworkChange::DeleteSubnet(subnet.id))?;
        for mut table in route_table::of_vpc(tx, &vpc)? {
            table.associations.retain(|association| association.subnet != *id);
            tx.put(&table)?;
        }
        tx.delete::<SubnetSettings>(id)?;
        ipv6::BLOCK.delete(tx, id)?;
        tag::clear(tx, id)?;
        Ok(Empty {})
    }
}

impl Mutation for op::ModifySubnetAttribute {
    const FIELDS: &'static [&'static str] = &["MapPublicIpOnLaunch", "SubnetId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Subnet.access(view, &input.subnet_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut settings = settings(tx, &find(tx, &input.subnet_id)?)?;
        // As on AWS, this does not apply to tasks, which follow `assignPublicIp`.
        let requested = input.map_public_ip_on_launch.as_ref().and_then(|new| new.value);
        settings.map_public_ip_on_launch = requested.unwrap_or(settings.map_public_ip_on_launch);

        // The row also owns the recorded members.
        tx.put(&settings)?;
        Ok(Empty {})
    }
}
