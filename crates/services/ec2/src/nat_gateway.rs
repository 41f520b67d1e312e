//! NAT gateways. One is available as soon as it is created, because each host translates the addresses of its
//! own tasks; the gateway only decides whether it does.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};

use crate::describe::{Items, describe};
use crate::error::{error, required, token_mismatch};
use crate::filter::Table;
use crate::resource::{Type, client_token};
use crate::route_table::egress;
use crate::shapes::{self, op};
use crate::stored::{self, BY_TOKEN, BY_VPC, NatGateway};
use crate::{address, subnet, tag, vpc};

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<NatGateway, Error> {
    stored::get(view, id)?.ok_or_else(|| Type::NatGateway.not_found(id))
}

pub(crate) fn of_vpc(view: &View<'_>, vpc: &str) -> Result<Vec<NatGateway>, Error> {
    stored::indexed(view, BY_VPC, vpc)
}

fn describe_one(view: &View<'_>, gateway: NatGateway) -> Result<shapes::NatGateway, Error> {
    let address = shapes::NatGatewayAddress {
        association_id: Some(address::association_id(&gateway)),
        is_primary: Some(true),
        public_ip: Some(address::find(view, &gateway.allocation)?.public_ip),
        status: Some(shapes::NatGatewayAddressStatus::Succeeded),
        allocation_id: Some(gateway.allocation),
        ..Default::default()
    };
    Ok(shapes::NatGateway {
        availability_mode: Some(shapes::AvailabilityMode::Zonal),
        connectivity_type: Some(shapes::ConnectivityType::Public),
        create_time: Some(Timestamp::from_ms(gateway.created_at_ms)),
        nat_gateway_addresses: Some(vec![address]),
        state: Some(shapes::NatGatewayState::Available),
        subnet_id: Some(gateway.subnet),
        tags: Some(tag::describe(view, &gateway.id)?),
        nat_gateway_id: Some(gateway.id),
        vpc_id: Some(gateway.vpc),
        ..Default::default()
    })
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::NatGateway>, Error> {
    let gateways = stored::all::<NatGateway>(view)?.into_iter();
    gateways.map(|gateway| Ok((gateway.id.clone(), describe_one(view, gateway)?))).collect()
}

const FILTERS: Table = &[
    ("nat-gateway-id", "NatGatewayId"),
    ("state", "State"),
    ("subnet-id", "SubnetId"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeNatGateways, Type::NatGateway, FILTERS, |view, _| describe_all(view),
    ids: nat_gateway_ids = "NatGatewayIds", filters: filter = "Filter",
    output: DescribeNatGatewaysResult.nat_gateways
);

impl Mutation for op::CreateNatGateway {
    const FIELDS: &'static [&'static str] = &[
        "AllocationId",
        "AvailabilityMode=zonal",
        "ClientToken",
        "ConnectivityType=public",
        "DryRun",
        "SubnetId",
        "TagSpecifications",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        let mut access = tag::creation_access(view, "CreateNatGateway", Type::NatGateway, tags)?;
        access.push(Type::Subnet.access(view, required(input.subnet_id.as_deref(), "SubnetId")?)?);
        access.push(Type::Address.access(view, required(input.allocation_id.as_deref(), "AllocationId")?)?);
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let subnet = subnet::find(tx, required(input.subnet_id.as_deref(), "SubnetId")?)?;
        let address = address::find(tx, required(input.allocation_id.as_deref(), "AllocationId")?)?;
        let mut gateway = NatGateway {
            id: Type::NatGateway.new_id(tx),
            vpc: vpc::find_created(tx, &subnet.vpc.to_string())?.id.to_string(),
            subnet: subnet.id.to_string(),
            allocation: address.id,
            created_at_ms: tx.now().0,
            client_token: client_token(input.client_token.as_deref())?,
        };
        if let Some(earlier) = stored::indexed::<NatGateway>(tx, BY_TOKEN, &gateway.client_token)?.pop() {
            if (&earlier.subnet, &earlier.allocation) != (&gateway.subnet, &gateway.allocation) {
                return Err(token_mismatch());
            }
            gateway = earlier;
        } else if address::holder(tx, &gateway.allocation)?.is_some() {
            let message = format!("Elastic IP address [{}] is already associated", gateway.allocation);
            return Err(error("Resource.AlreadyAssociated", message));
        } else {
            tx.put(&gateway)?;
            tag::initialize(tx, Type::NatGateway, &gateway.id, input.tag_specifications.as_deref())?;
        }
        let client_token = input.client_token.clone();
        let nat_gateway = Some(describe_one(tx, gateway)?);
        Ok(shapes::CreateNatGatewayResult { client_token, nat_gateway })
    }
}

impl Mutation for op::DeleteNatGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "NatGatewayId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::NatGateway.access(view, &input.nat_gateway_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let gateway = find(tx, &input.nat_gateway_id)?;
        tx.delete::<NatGateway>(&gateway.id)?;
        tag::clear(tx, &gateway.id)?;
        egress::update(tx, &gateway.vpc)?;
        Ok(shapes::DeleteNatGatewayResult { nat_gateway_id: Some(gateway.id) })
    }
}
