//! VPCs and their attributes.

use crate::recorded::{self, ipv6};
use barque_aws_protocol::shape::Empty;
use barque_model::network::AddressRange;
use barque_model::security_group::{AddressBlock, DEFAULT_SECURITY_GROUP};
use barque_model::{SecurityGroupId, Vpc, VpcId};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use barque_state::command::NetworkChange;

use crate::describe::describe;
use crate::error::{change_network, error, from_network, in_use, invalid_value, required};
use crate::filter::Table;
use crate::resource::{Type, related_id};
use crate::shapes::{self, AttributeBooleanValue, VpcAttributeName, op};
use crate::stored::{self, VpcSettings};
use crate::{internet_gateway, network_acl, route_table, security_group, tag};

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Vpc, Error> {
    id.parse().ok().and_then(|id| view.network().vpc(id)).ok_or_else(|| Type::Vpc.not_found(id))
}

/// Returns a VPC whose subnets and routes can be changed, which those of the default VPC cannot.
pub(crate) fn find_created(view: &View<'_>, id: &str) -> Result<Vpc, Error> {
    view.network().find_created_vpc(find(view, id)?.id).map_err(from_network)
}

pub(crate) fn settings(view: &View<'_>, id: VpcId) -> Result<VpcSettings, Error> {
    Ok(stored::get(view, &id.to_string())?.unwrap_or_else(|| VpcSettings {
        vpc: id.to_string(),
        enable_dns_support: true,
        enable_dns_hostnames: id == VpcId::DEFAULT,
        enable_network_address_usage_metrics: false,
        acl_entries: network_acl::initial_entries(),
    }))
}

/// Parses the range of a VPC or a subnet. As in EC2, host bits are ignored. `code` is the error for a block that
/// is too large or too small.
pub(crate) fn parse_range(text: Option<&str>, code: &'static str) -> Result<AddressRange, Error> {
    let text = required(text, "cidrBlock")?;
    let block: AddressBlock =
        text.parse().map_err(|_| invalid_value("cidrBlock", text, "This is not a valid CIDR block."))?;
    let range = AddressRange::new(block.first(), block.prefix());
    range.ok_or_else(|| error(code, format!("The CIDR '{block}' is invalid.")))
}

fn describe_one(view: &View<'_>, vpc: Vpc) -> Result<shapes::Vpc, Error> {
    let id = vpc.id.to_string();
    let state = Some(shapes::VpcCidrBlockStateCode::Associated);
    let association = shapes::VpcCidrBlockAssociation {
        association_id: Some(related_id("vpc-cidr-assoc-", &id)),
        cidr_block: Some(vpc.range.to_string()),
        cidr_block_state: Some(shapes::VpcCidrBlockState { state, status_message: None }),
    };
    Ok(shapes::Vpc {
        cidr_block: Some(vpc.range.to_string()),
        cidr_block_association_set: Some(vec![association]),
        // EC2's value for a VPC without a set of DHCP options.
        dhcp_options_id: Some("default".to_owned()),
        instance_tenancy: Some(shapes::Tenancy::Default),
        ipv6_cidr_block_association_set: Some(ipv6::blocks(view, &id)?),
        is_default: Some(vpc.id == VpcId::DEFAULT),
        owner_id: Some(view.scope().account.clone()),
        state: Some(shapes::VpcState::Available),
        tags: Some(tag::describe(view, &id)?),
        vpc_id: Some(id),
        ..Default::default()
    })
}

const FILTERS: Table = &[
    ("cidr", "CidrBlock"),
    ("cidr-block", "CidrBlock"),
    ("cidr-block-association.association-id", "CidrBlockAssociationSet.AssociationId"),
    ("cidr-block-association.cidr-block", "CidrBlockAssociationSet.CidrBlock"),
    ("cidr-block-association.state", "CidrBlockAssociationSet.CidrBlockState.State"),
    ("dhcp-options-id", "DhcpOptionsId"),
    ("ipv6-cidr-block-association.association-id", "Ipv6CidrBlockAssociationSet.AssociationId"),
    ("ipv6-cidr-block-association.ipv6-cidr-block", "Ipv6CidrBlockAssociationSet.Ipv6CidrBlock"),
    ("is-default", "IsDefault"),
    ("owner-id", "OwnerId"),
    ("state", "State"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeVpcs, Type::Vpc, FILTERS,
    |view, _| view.network().vpcs().map(|vpc| Ok((vpc.id.to_string(), describe_one(view, vpc)?))).collect(),
    ids: vpc_ids = "VpcIds", filters: filters = "Filters", output: DescribeVpcsResult.vpcs
);

impl Mutation for op::CreateVpc {
    const FIELDS: &'static [&'static str] = &[
        "AmazonProvidedIpv6CidrBlock",
        "CidrBlock",
        "DryRun",
        "InstanceTenancy=default",
        "TagSpecifications",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        tag::creation_access(view, "CreateVpc", Type::Vpc, input.tag_specifications.as_deref())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let range = parse_range(input.cidr_block.as_deref(), "InvalidVpc.Range")?;
        let vpc = VpcId::of(&tx.uuid());
        change_network(tx, NetworkChange::CreateVpc { id: vpc, range })?;
        let id = vpc.to_string();
        tx.put(&route_table::initial(vpc))?;
        if input.amazon_provided_ipv6_cidr_block == Some(true) {
            ipv6::assign_to_vpc(tx, vpc)?;
        }
        tag::initialize(tx, Type::Vpc, &id, input.tag_specifications.as_deref())?;
        Ok(shapes::CreateVpcResult { vpc: Some(describe_one(tx, find(tx, &id)?)?) })
    }
}

impl Mutation for op::DeleteVpc {
    const FIELDS: &'static [&'static str] = &["DryRun", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Vpc.access(view, &input.vpc_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let id = &input.vpc_id;
        let vpc = find_created(tx, &input.vpc_id)?.id;
        if let Some(gateway) = internet_gateway::attached_to(tx, id)? {
            return Err(in_use("vpc", id, &format!("the internet gateway {}", gateway.id)));
        }
        recorded::check_vpc_unused(tx, id)?;
        for table in route_table::of_vpc(tx, id)? {
            if !table.is_main() {
                return Err(in_use("vpc", id, &format!("the route table {}", table.id)));
            }
            route_table::remove(tx, &table.id)?;
        }
        security_group::clear_tags(tx, SecurityGroupId::in_vpc(vpc, DEFAULT_SECURITY_GROUP))?;
        change_network(tx, NetworkChange::DeleteVpc(vpc))?;
        tx.delete::<VpcSettings>(id)?;
        ipv6::BLOCK.delete(tx, id)?;
        tag::clear(tx, &Type::NetworkAcl.id_for(id))?;
        tag::clear(tx, id)?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeVpcAttribute {
    const FIELDS: &'static [&'static str] = &["Attribute", "DryRun", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Vpc.access(view, &input.vpc_id)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let settings = settings(view, find(view, &input.vpc_id)?.id)?;
        let value =
            |name, value| (input.attribute == name).then_some(AttributeBooleanValue { value: Some(value) });
        Ok(shapes::DescribeVpcAttributeResult {
            enable_dns_hostnames: value(VpcAttributeName::EnableDnsHostnames, settings.enable_dns_hostnames),
            enable_dns_support: value(VpcAttributeName::EnableDnsSupport, settings.enable_dns_support),
            enable_network_address_usage_metrics: value(
                VpcAttributeName::EnableNetworkAddressUsageMetrics,
                settings.enable_network_address_usage_metrics,
            ),
            vpc_id: Some(settings.vpc),
        })
    }
}

impl Mutation for op::ModifyVpcAttribute {
    const FIELDS: &'static [&'static str] =
        &["EnableDnsHostnames", "EnableDnsSupport", "EnableNetworkAddressUsageMetrics", "VpcId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::Vpc.access(view, &input.vpc_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let mut settings = settings(tx, find(tx, &input.vpc_id)?.id)?;
        let changes = [
            (&mut settings.enable_dns_hostnames, &input.enable_dns_hostnames),
            (&mut settings.enable_dns_support, &input.enable_dns_support),
            (&mut settings.enable_network_address_usage_metrics, &input.enable_network_address_usage_metrics),
        ];
        let changes = changes.into_iter().filter_map(|(field, new)| Some((field, new.as_ref()?.value?)));
        let Ok([(field, value)]) = <[_; 1]>::try_from(Vec::from_iter(changes)) else {
            return Err(error(
                "InvalidParameterCombination",
                "The request must modify exactly one attribute.",
            ));
        };
        *field = value;
        tx.put(&settings)?;
        Ok(Empty {})
    }
}
