//! Egress-only internet gateways.

use super::{Recorded, ipv6};
use crate::describe::describe;
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::op;
use crate::vpc;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::json;

pub(super) const GATEWAY: Recorded = Recorded {
    r#type: Type::EgressOnlyInternetGateway,
    kind: RecordedKind { name: "ec2:egress-only-internet-gateway", consequence: ipv6::CONSEQUENCE },
    id_member: "EgressOnlyInternetGatewayId",
};

const FILTERS: Table = &[("tag", "Tags")];

describe!(
    DescribeEgressOnlyInternetGateways, Type::EgressOnlyInternetGateway, FILTERS, |view, _| GATEWAY.describe_all(view),
    ids: egress_only_internet_gateway_ids = "EgressOnlyInternetGatewayIds", filters: filters = "Filters",
    output: DescribeEgressOnlyInternetGatewaysResult.egress_only_internet_gateways
);

impl Mutation for op::CreateEgressOnlyInternetGateway {
    const FIELDS: &'static [&'static str] = &["ClientToken", "DryRun", "TagSpecifications", "VpcId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        GATEWAY.creation_access(view, "CreateEgressOnlyInternetGateway", input)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let vpc = vpc::find(tx, input["VpcId"].as_str().unwrap_or_default())?.id.to_string();
        let gateway = json!({"VpcId": vpc, "Attachments": [{"State": "attached", "VpcId": vpc}]});

        let egress_only_internet_gateway = Some(GATEWAY.create(tx, input, gateway)?);
        Ok(Self::Output { egress_only_internet_gateway, client_token: None })
    }
}

impl Mutation for op::DeleteEgressOnlyInternetGateway {
    const FIELDS: &'static [&'static str] = &["DryRun", "EgressOnlyInternetGatewayId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![GATEWAY.r#type.access(view, &input.egress_only_internet_gateway_id)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        GATEWAY.delete(tx, &input.egress_only_internet_gateway_id)?;
        Ok(Self::Output { return_code: Some(true) })
    }
}
