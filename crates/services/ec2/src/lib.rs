//! Amazon EC2, API version 2016-11-15: VPCs and their networking, and launch templates.
//!
//! VPCs, subnets and security groups are tables of the state machine, because agents enforce them. Route tables,
//! gateways, addresses, attributes and tags are rows of this service. A transaction changes both atomically.
//!
//! # Invariants
//! - The egress mode of every subnet follows from the routes and gateways of its VPC, in the same log entry.
//! - Every VPC has exactly one main route table, and a subnet is associated with at most one table.
//! - The default VPC needs no rows, so it is complete on a new installation.
//! - An IPv4 route, an ACL entry or an endpoint policy that agents cannot enforce is rejected.
//!
//! # Not here
//! The rules for ranges, addresses and security groups (`barque-state`), their enforcement (`barque-host`), and
//! launching instances, which only Auto Scaling groups do (`barque-autoscaling`).

mod address;
mod describe;
mod error;
mod filter;
mod instance;
mod internet_gateway;
mod launch_template;
mod nat_gateway;
mod network_acl;
mod network_interface;
mod recorded;
mod resource;
mod route_table;
mod security_group;
#[rustfmt::skip]
mod shapes;
mod stored;
mod subnet;
mod tag;
mod vpc;
mod zone;

use barque_service_kit::{Code, Kind, Service, code as generic};
use error::code;
use shapes::op;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `ec2` service.
#[must_use]
pub fn service() -> Service {
    let service = Service::new(include_str!("../model/ec2.json"))
        .rename(Code::Validation, code("InvalidParameterValue"))
        // EC2 has no error for contention, and clients retry this one.
        .rename(generic::CONFLICT, Code::Throttled)
        .rename(generic::INVALID_TOKEN, code("InvalidPaginationToken"))
        .rename(generic::LIMIT_EXCEEDED, code("ResourceLimitExceeded"))
        .rename(generic::TOO_MANY_TAGS, code("TagLimitExceeded"))
        .kind(Kind::of::<stored::Address>(DESCRIPTORS))
        .kind(Kind::of::<stored::InternetGateway>(DESCRIPTORS))
        .kind(Kind::of::<stored::NatGateway>(DESCRIPTORS))
        .kind(Kind::of::<stored::RouteTable>(DESCRIPTORS))
        .kind(Kind::of::<stored::SubnetSettings>(DESCRIPTORS))
        .kind(Kind::of::<stored::TagSet>(DESCRIPTORS))
        .kind(Kind::of::<stored::VpcSettings>(DESCRIPTORS))
        .query::<op::DescribeAccountAttributes>()
        .query::<op::DescribeAddresses>()
        .query::<op::DescribeAddressesAttribute>()
        .query::<op::DescribeAvailabilityZones>()
        .query::<op::DescribeImages>()
        .query::<op::DescribeInstanceTypes>()
        .query::<op::DescribeInstances>()
        .query::<op::DescribeInternetGateways>()
        .query::<op::DescribeLaunchTemplateVersions>()
        .query::<op::DescribeLaunchTemplates>()
        .query::<op::DescribeNatGateways>()
        .query::<op::DescribeNetworkAcls>()
        .query::<op::DescribeNetworkInterfaces>()
        .query::<op::DescribeRegions>()
        .query::<op::DescribeRouteTables>()
        .query::<op::DescribeSecurityGroupRules>()
        .query::<op::DescribeSecurityGroups>()
        .query::<op::DescribeSubnets>()
        .query::<op::DescribeTags>()
        .query::<op::DescribeVpcAttribute>()
        .query::<op::DescribeVpcs>()
        .query::<op::DescribeVpnGateways>();
    recorded::register(with_mutations(barque_compute::kinds().into_iter().fold(service, Service::kind)))
}

fn with_mutations(service: Service) -> Service {
    service
        .mutation::<op::AllocateAddress>()
        .mutation::<op::AssociateRouteTable>()
        .mutation::<op::AttachInternetGateway>()
        .mutation::<op::AuthorizeSecurityGroupEgress>()
        .mutation::<op::AuthorizeSecurityGroupIngress>()
        .mutation::<op::CreateInternetGateway>()
        .mutation::<op::CreateLaunchTemplate>()
        .mutation::<op::CreateLaunchTemplateVersion>()
        .mutation::<op::CreateNatGateway>()
        .mutation::<op::CreateNetworkAclEntry>()
        .mutation::<op::CreateRoute>()
        .mutation::<op::CreateRouteTable>()
        .mutation::<op::CreateSecurityGroup>()
        .mutation::<op::CreateSubnet>()
        .mutation::<op::CreateTags>()
        .mutation::<op::CreateVpc>()
        .mutation::<op::DeleteInternetGateway>()
        .mutation::<op::DeleteLaunchTemplate>()
        .mutation::<op::DeleteLaunchTemplateVersions>()
        .mutation::<op::DeleteNatGateway>()
        .mutation::<op::DeleteNetworkAclEntry>()
        .mutation::<op::DeleteRoute>()
        .mutation::<op::DeleteRouteTable>()
        .mutation::<op::DeleteSecurityGroup>()
        .mutation::<op::DeleteSubnet>()
        .mutation::<op::DeleteTags>()
        .mutation::<op::DeleteVpc>()
        .mutation::<op::DetachInternetGateway>()
        .mutation::<op::DisassociateAddress>()
        .mutation::<op::DisassociateRouteTable>()
        .mutation::<op::ModifyLaunchTemplate>()
        .mutation::<op::ModifySecurityGroupRules>()
        .mutation::<op::ModifySubnetAttribute>()
        .mutation::<op::ModifyVpcAttribute>()
        .mutation::<op::ReleaseAddress>()
        .mutation::<op::ReplaceNetworkAclAssociation>()
        .mutation::<op::ReplaceRoute>()
        .mutation::<op::ReplaceRouteTableAssociation>()
        .mutation::<op::RevokeSecurityGroupEgress>()
        .mutation::<op::RevokeSecurityGroupIngress>()
        .mutation::<op::UpdateSecurityGroupRuleDescriptionsEgress>()
        .mutation::<op::UpdateSecurityGroupRuleDescriptionsIngress>()
}
