//! Internet gateways. The default VPC has a built-in one, which is not stored.

use barque_aws_protocol::shape::Empty;
use barque_model::VpcId;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use crate::describe::{self, Items, describe};
use crate::error::{error, in_use};
use crate::filter::Table;
use crate::resource::Type;
use crate::route_table::egress;
use crate::shapes::{self, op};
use crate::stored::{self, BY_VPC, InternetGateway};
use crate::{nat_gateway, tag, vpc};

pub(crate) fn built_in() -> InternetGateway {
    let vpc = VpcId::DEFAULT.to_string();
    InternetGateway { id: Type::InternetGateway.id_for(&vpc), vpc }
}

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<InternetGateway, Error> {
    let gateway = stored::get(view, id)?.or_else(|| Some(built_in()).filter(|gateway| gateway.id == id));
    gateway.ok_or_else(|| Type::InternetGateway.not_found(id))
}

pub(crate) fn attached_to(view: &View<'_>, vpc: &str) -> Result<Option<InternetGateway>, Error> {
    let stored = stored::indexed(view, BY_VPC, vpc)?.pop();
    Ok(stored.or_else(|| Some(built_in()).filter(|gateway| gateway.vpc == vpc)))
}

fn describe_one(view: &View<'_>, gateway: &InternetGateway) -> Result<shapes::InternetGateway, Error> {
    let attachment = (!gateway.vpc.is_empty()).then(|| shapes::InternetGatewayAttachment {
        state: Some(shapes::AttachmentStatus::Available),
        vpc_id: Some(gateway.vpc.clone()),
    });
    Ok(shapes::InternetGateway {
        attachments: Some(attachment.into_iter().collect()),
        internet_gateway_id: Some(gateway.id.clone()),
        owner_id: Some(view.scope().account.clone()),
        tags: Some(tag::describe(view, &gateway.id)?),
    })
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::InternetGateway>, Error> {
    let gateways = stored::all(view)?.into_iter().chain([built_in()]);
    gateways.map(|gateway| Ok((gateway.id.clone(), describe_one(view, &gateway)?))).collect()
}

const FILTERS: Table = &[
    ("attachment.state", "Attachments.State"),
    ("attachment.vpc-id", "Attachments.VpcId"),
    ("internet-gateway-id", "InternetGatewayId"),
    ("owner-id", "OwnerId"),
    ("tag", "Tags"),
];

describe!(
    DescribeInternetGateways, Type::InternetGateway, FILTERS, |view, _| describe_all(view),
    ids: internet_gateway_ids = "InternetGatewayIds", filters: filters = "Filters",
    output: DescribeInternetGatewaysResult.internet_gateways
);

impl Mutation for op::CreateInternetGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "TagSpecifications"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        tag::creation_access(view, "CreateInternetGateway", Type::InternetGateway, tags)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let gateway = InternetGateway { id: Type::InternetGateway.new_id(tx), vpc: String::new() };
        tx.put(&gateway)?;
        tag::initialize(tx, Type::InternetGateway, &gateway.id, input.tag_specifications.as_deref())?;
        Ok(shapes::CreateInternetGatewayResult { internet_gateway: Some(describe_one(tx, &gateway)?) })
    }
}

impl Mutation for op::DeleteInternetGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "InternetGatewayId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::InternetGateway.access(view, &input.internet_gateway_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let InternetGateway { id, vpc } = find(tx, &input.internet_gateway_id)?;
        if !vpc.is_empty() {
            return Err(in_use("internetGateway", &id, &format!("it is attached to {vpc}")));
        }
        tx.delete::<InternetGateway>(&id)?;
        tag::clear(tx, &id)?;
        Ok(Empty {})
    }
}

impl Mutation for op::AttachInternetGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "InternetGatewayId", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let gateway = Type::InternetGateway.access(view, &input.internet_gateway_id)?;
        Ok(vec![gateway, Type::Vpc.access(view, &input.vpc_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let gateway = find(tx, &input.internet_gateway_id)?;
        let vpc = vpc::find(tx, &input.vpc_id)?.id.to_string();
        if !gateway.vpc.is_empty() {
            let message = format!("resource {} is already attached to network {}", gateway.id, gateway.vpc);
            return Err(error("Resource.AlreadyAssociated", message));
        }
        if attached_to(tx, &vpc)?.is_some() {
            return Err(Error::invalid(format!("Network {vpc} already has an internet gateway attached")));
        }
        tx.put(&InternetGateway { vpc, ..gateway })?;
        egress::update(tx, &input.vpc_id)
    }
}

impl Mutation for op::DetachInternetGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "InternetGatewayId", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let gateway = Type::InternetGateway.access(view, &input.internet_gateway_id)?;
        Ok(vec![gateway, Type::Vpc.access(view, &input.vpc_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let gateway = find(tx, &input.internet_gateway_id)?;
        let vpc = vpc::find_created(tx, &input.vpc_id)?.id.to_string();
        if gateway.vpc != vpc {
            let message = format!("resource {} is not attached to network {vpc}", gateway.id);
            return Err(error("Gateway.NotAttached", message));
        }
        if let Some(nat) = nat_gateway::of_vpc(tx, &vpc)?.first() {
            let message = format!(
                "Network {vpc} has some mapped public address(es). Delete the NAT gateway {} before detaching the \
                 gateway.",
                nat.id
            );
            return Err(error("DependencyViolation", message));
        }
        tx.put(&InternetGateway { vpc: String::new(), ..gateway })?;
        egress::update(tx, &vpc)
    }
}

/// VPN gateways cannot be created, but the CDK lists them whenever it looks up a VPC.
impl Query for op::DescribeVpnGateways {
    const FIELDS: &'static [&'static str] = &["DryRun", "Filters", "VpnGatewayIds"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let not_found = |_: &str| error("InvalidVpnGatewayID.NotFound", "The vpnGateway ID does not exist");
        let gateways = describe::select(Items::new(), input.vpn_gateway_ids.as_deref(), not_found)?;
        Ok(shapes::DescribeVpnGatewaysResult { vpn_gateways: Some(gateways.into_values().collect()) })
    }
}
