//! The types of EC2 resources: their IDs, ARNs, permissions and "not found" errors.

use barque_aws_protocol::protocol::shorten;
use barque_model::VpcId;
use barque_service_kit::{Access, Error, Transaction, View};

use crate::error::{error, invalid_value};
use crate::{
    address, internet_gateway, launch_template, nat_gateway, network_acl, route_table, security_group,
    subnet, tag, vpc,
};

/// A type of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Address,
    EgressOnlyInternetGateway,
    FlowLog,
    Image,
    Instance,
    InternetGateway,
    KeyPair,
    LaunchTemplate,
    NatGateway,
    NetworkAcl,
    NetworkInterface,
    RouteTable,
    SecurityGroup,
    SecurityGroupRule,
    Subnet,
    Vpc,
    VpcEndpoint,
}

impl Type {
    const ALL: [Self; 17] = [
        Self::EgressOnlyInternetGateway,
        Self::FlowLog,
        Self::KeyPair,
        Self::VpcEndpoint,
        Self::Address,
        Self::Image,
        Self::Instance,
        Self::InternetGateway,
        Self::LaunchTemplate,
        Self::NatGateway,
        Self::NetworkAcl,
        Self::NetworkInterface,
        Self::RouteTable,
        Self::SecurityGroup,
        Self::SecurityGroupRule,
        Self::Subnet,
        Self::Vpc,
    ];

    /// Returns the prefix of IDs, the name in ARNs and tag specifications, and the code for a missing resource.
    const fn names(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Address => ("eipalloc-", "elastic-ip", "InvalidAllocationID.NotFound"),
            Self::EgressOnlyInternetGateway => {
                ("eigw-", "egress-only-internet-gateway", "InvalidGatewayID.NotFound")
            }
            Self::FlowLog => ("fl-", "vpc-flow-log", "InvalidFlowLogId.NotFound"),
            Self::KeyPair => ("key-", "key-pair", "InvalidKeyPair.NotFound"),
            Self::VpcEndpoint => ("vpce-", "vpc-endpoint", "InvalidVpcEndpointId.NotFound"),
            Self::Image => ("ami-", "image", "InvalidAMIID.NotFound"),
            Self::Instance => ("i-", "instance", "InvalidInstanceID.NotFound"),
            Self::LaunchTemplate => ("lt-", "launch-template", "InvalidLaunchTemplateId.NotFound"),
            Self::InternetGateway => ("igw-", "internet-gateway", "InvalidInternetGatewayID.NotFound"),
            Self::NatGateway => ("nat-", "natgateway", "NatGatewayNotFound"),
            Self::NetworkAcl => ("acl-", "network-acl", "InvalidNetworkAclID.NotFound"),
            Self::NetworkInterface => ("eni-", "network-interface", "InvalidNetworkInterfaceID.NotFound"),
            Self::RouteTable => ("rtb-", "route-table", "InvalidRouteTableID.NotFound"),
            Self::SecurityGroup => ("sg-", "security-group", "InvalidGroup.NotFound"),
            Self::SecurityGroupRule => ("sgr-", "security-group-rule", "InvalidSecurityGroupRuleId.NotFound"),
            Self::Subnet => ("subnet-", "subnet", "InvalidSubnetID.NotFound"),
            Self::Vpc => ("vpc-", "vpc", "InvalidVpcID.NotFound"),
        }
    }

    /// Returns the type that an ID belongs to.
    pub(crate) fn of(id: &str) -> Result<Self, Error> {
        let found = Self::ALL.into_iter().find(|each| id.starts_with(each.names().0));
        found.ok_or_else(|| error("InvalidID", format!("The ID '{}' is not valid", shorten(id))))
    }

    pub(crate) const fn name(self) -> &'static str {
        self.names().1
    }

    pub(crate) fn new_id(self, tx: &mut Transaction<'_>) -> String {
        new_id(tx, self.names().0)
    }

    /// Returns the ID of the resource of this type that exists together with `owner`.
    pub(crate) fn id_for(self, owner: &str) -> String {
        related_id(self.names().0, owner)
    }

    pub(crate) fn not_found(self, id: &str) -> Error {
        let noun = match self {
            Self::Address => "allocation ID",
            Self::EgressOnlyInternetGateway => "gateway ID",
            Self::FlowLog => "flow log ID",
            Self::KeyPair => "key pair",
            Self::VpcEndpoint => "VPC endpoint ID",
            Self::Image => "image ID",
            Self::Instance => "instance ID",
            Self::LaunchTemplate => "launch template ID",
            Self::InternetGateway => "internetGateway ID",
            Self::NatGateway => "NAT gateway",
            Self::NetworkAcl => "networkAcl ID",
            Self::NetworkInterface => "networkInterface ID",
            Self::RouteTable => "routeTable ID",
            Self::SecurityGroup => "security group",
            Self::SecurityGroupRule => "security group rule ID",
            Self::Subnet => "subnet ID",
            Self::Vpc => "vpc ID",
        };
        error(self.names().2, format!("The {noun} '{}' does not exist", shorten(id)))
    }

    pub(crate) fn arn(self, view: &View<'_>, id: &str) -> String {
        let scope = view.scope();
        scope.arn("ec2", format_args!("{}/{}", self.name(), shorten(id)))
    }

    /// Checks that a resource exists, and returns the ID of its VPC if it has one.
    pub(crate) fn locate(self, view: &View<'_>, id: &str) -> Result<Option<String>, Error> {
        Ok(match self {
            Self::Address => address::find(view, id).map(|_| None)?,
            Self::InternetGateway => internet_gateway::find(view, id).map(|_| None)?,
            Self::NatGateway => Some(nat_gateway::find(view, id)?.vpc),
            Self::NetworkAcl => Some(network_acl::find(view, id)?.vpc.to_string()),
            Self::EgressOnlyInternetGateway | Self::FlowLog | Self::KeyPair | Self::VpcEndpoint => {
                crate::recorded::of(self).find(view, id)?["VpcId"].as_str().map(str::to_owned)
            }
            Self::LaunchTemplate => launch_template::find(view, id).map(|_| None)?,
            Self::Image | Self::Instance | Self::NetworkInterface => {
                let message = format!("Tagging a resource of type {} is not supported.", self.name());
                return Err(error("UnsupportedOperation", message));
            }
            Self::RouteTable => Some(route_table::find(view, id)?.vpc),
            Self::SecurityGroup => Some(security_group::find(view, id)?.vpc.to_string()),
            Self::SecurityGroupRule => Some(security_group::owner_of_rule(view, id)?.to_string()),
            Self::Subnet => Some(subnet::find(view, id)?.vpc.to_string()),
            Self::Vpc => vpc::find(view, id).map(|_| None)?,
        })
    }

    /// Returns the permission on a resource, which need not exist, with its condition keys.
    pub(crate) fn access(self, view: &View<'_>, id: &str) -> Result<Access, Error> {
        let access = Access::on(self.arn(view, id)).key("ec2:Region", &view.scope().region);
        let Ok(vpc) = self.locate(view, id) else { return Ok(access) };
        let access = access.resource_tags(tag::of(view, id)?);
        Ok(match vpc {
            Some(vpc) => access.key("ec2:Vpc", Self::Vpc.arn(view, &vpc)),
            None => access,
        })
    }

    /// Like [`Type::access`], for a resource that the request names indirectly. Denials do not reveal its ID.
    pub(crate) fn indirect_access(self, view: &View<'_>, id: Option<&str>) -> Result<Access, Error> {
        Ok(self.access(view, id.unwrap_or("*"))?.shown_as(self.arn(view, "*")))
    }
}

/// Generates an ID: `prefix` and 17 hexadecimal digits.
pub(crate) fn new_id(tx: &mut Transaction<'_>, prefix: &str) -> String {
    format!("{prefix}{:017x}", VpcId::of(&tx.uuid()).0)
}

/// Returns the ID that has `prefix` and the digits of `id`.
pub(crate) fn related_id(prefix: &str, id: &str) -> String {
    format!("{prefix}{}", id.rsplit('-').next().unwrap_or_default())
}

/// Validates an idempotency token. Returns an empty string if the request has none.
pub(crate) fn client_token(token: Option<&str>) -> Result<String, Error> {
    match token.unwrap_or_default() {
        token if token.len() > 64 => {
            Err(invalid_value("clientToken", token, "It can have at most 64 characters."))
        }
        token => Ok(token.to_owned()),
    }
}
