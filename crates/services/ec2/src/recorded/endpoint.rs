//! VPC endpoints. Tasks reach Barque's services without one, and other services by the routes of their subnet.

use super::{Recorded, copy, strings};
use crate::describe::{Selection, describe};
use crate::error::{error, invalid_value, required};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::op;
use crate::vpc;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(super) const ENDPOINT: Recorded = Recorded {
    r#type: Type::VpcEndpoint,
    kind: RecordedKind {
        name: "ec2:vpc-endpoint",
        consequence: "No traffic uses the endpoint. A task reaches AWS only through a gateway of its subnet.",
    },
    id_member: "VpcEndpointId",
};

/// The lists of an endpoint, each with the type of its elements.
const LISTS: [(&str, Type); 3] = [
    ("RouteTableIds", Type::RouteTable),
    ("SecurityGroupIds", Type::SecurityGroup),
    ("SubnetIds", Type::Subnet),
];

const FILTERS: Table = &[
    ("service-name", "ServiceName"),
    ("tag", "Tags"),
    ("vpc-endpoint-id", "VpcEndpointId"),
    ("vpc-endpoint-state", "State"),
    ("vpc-endpoint-type", "VpcEndpointType"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeVpcEndpoints, Type::VpcEndpoint, FILTERS, |view, _| ENDPOINT.describe_all(view),
    ids: vpc_endpoint_ids = "VpcEndpointIds", filters: filters = "Filters", output: DescribeVpcEndpointsResult.vpc_endpoints
);

/// Refuses a policy that restricts anything, because nothing would enforce it.
fn check_policy(input: &Value) -> Result<(), Error> {
    let Some(text) = input["PolicyDocument"].as_str() else { return Ok(()) };
    let policy: Value = serde_json::from_str(text).unwrap_or_default();
    let statements = &policy["Statement"];
    let statements = statements.as_array().map_or(std::slice::from_ref(statements), Vec::as_slice);

    let any = [json!("*"), json!(["*"]), json!({"AWS": "*"}), json!({"AWS": ["*"]})];
    let allows_all = |statement: &Value| {
        statement["Condition"].is_null()
            && ["Principal", "Action", "Resource"].iter().all(|element| any.contains(&statement[element]))
    };
    if statements.iter().all(|statement| statement["Effect"] == "Allow") && statements.iter().any(allows_all)
    {
        return Ok(());
    }

    let message = "This server does not enforce the policies of VPC endpoints, so PolicyDocument must allow everything. \
                   Omit it, and restrict the roles of tasks instead.";
    Err(error("UnsupportedOperation", message))
}

/// Returns `endpoint` with the settings of a request. `prefix` precedes the names of the lists that it adds to.
fn configure(view: &View<'_>, input: &Value, prefix: &str, endpoint: Value) -> Result<Value, Error> {
    check_policy(input)?;
    let mut endpoint =
        copy(input, &["DnsOptions", "IpAddressType", "PolicyDocument", "PrivateDnsEnabled"], endpoint);

    for (list, r#type) in LISTS {
        let is_groups = r#type == Type::SecurityGroup;
        let member = if is_groups { "Groups" } else { list };
        let current = endpoint[member].as_array().into_iter().flatten();
        let mut ids: BTreeSet<&str> =
            current.filter_map(|each| each.get("GroupId").unwrap_or(each).as_str()).collect();

        for id in strings(&input[format!("{prefix}{list}")]) {
            if r#type.locate(view, id)?.as_deref() != endpoint["VpcId"].as_str() {
                return Err(invalid_value(list, id, "It belongs to another VPC."));
            }
            ids.insert(id);
        }
        strings(&input[format!("Remove{list}")]).for_each(|id| _ = ids.remove(id));

        let elements = ids.into_iter().map(|id| if is_groups { json!({"GroupId": id}) } else { json!(id) });
        endpoint[member] = elements.collect();
    }
    Ok(endpoint)
}

fn id_in(input: &Value) -> &str {
    input["VpcEndpointId"].as_str().unwrap_or_default()
}

impl Mutation for op::CreateVpcEndpoint {
    const FIELDS: &'static [&'static str] = &[
        "ClientToken",
        "DnsOptions",
        "DryRun",
        "IpAddressType",
        "PolicyDocument",
        "PrivateDnsEnabled",
        "RouteTableIds",
        "SecurityGroupIds",
        "ServiceName",
        "ServiceRegion",
        "SubnetIds",
        "TagSpecifications",
        "VpcEndpointType=Gateway",
        "VpcEndpointType=Interface",
        "VpcId",
    ];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        ENDPOINT.creation_access(view, "CreateVpcEndpoint", input)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let defaults = json!({
            "CreationTimestamp": Timestamp::from_ms(tx.now().0),
            "OwnerId": tx.scope().account,
            "PrivateDnsEnabled": false,
            "RequesterManaged": false,
            "ServiceName": required(input["ServiceName"].as_str(), "ServiceName")?,
            "ServiceRegion": tx.scope().region,
            "State": "available",
            "VpcEndpointType": "Gateway",
            "VpcId": vpc::find(tx, input["VpcId"].as_str().unwrap_or_default())?.id.to_string(),
        });
        let endpoint =
            configure(tx, input, "", copy(input, &["ServiceRegion", "VpcEndpointType"], defaults))?;

        Ok(Self::Output { vpc_endpoint: Some(ENDPOINT.create(tx, input, endpoint)?), client_token: None })
    }
}

impl Mutation for op::ModifyVpcEndpoint {
    const FIELDS: &'static [&'static str] = &[
        "AddRouteTableIds",
        "AddSecurityGroupIds",
        "AddSubnetIds",
        "DnsOptions",
        "DryRun",
        "IpAddressType",
        "PolicyDocument",
        "PrivateDnsEnabled",
        "RemoveRouteTableIds",
        "RemoveSecurityGroupIds",
        "RemoveSubnetIds",
        "ResetPolicy",
        "VpcEndpointId",
    ];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::VpcEndpoint.access(view, id_in(input))?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut endpoint = configure(tx, input, "Add", ENDPOINT.find(tx, id_in(input))?)?;
        if input["ResetPolicy"] == true {
            endpoint["PolicyDocument"] = Value::Null;
        }

        ENDPOINT.kind.put(tx, id_in(input), &endpoint, None)?;
        Ok(Self::Output { r#return: Some(true) })
    }
}

impl Mutation for op::DeleteVpcEndpoints {
    const FIELDS: &'static [&'static str] = &["DryRun", "VpcEndpointIds"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        ENDPOINT.access_to_all(view, &input.vpc_endpoint_ids)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        input.vpc_endpoint_ids.iter().try_for_each(|id| ENDPOINT.delete(tx, id))?;
        Ok(Self::Output::default())
    }
}

/// Describes the service `name` once for each type of endpoint that it supports.
fn describe_service(name: &str) -> impl Iterator<Item = (String, Value)> {
    let has_gateway = [".s3", ".dynamodb"].iter().any(|suffix| name.ends_with(suffix));

    has_gateway.then_some("Gateway").into_iter().chain(["Interface"]).map(move |r#type| {
        let detail =
            json!({"ServiceName": name, "ServiceType": [{"ServiceType": r#type}], "Owner": "amazon"});
        (format!("{name} {type}"), detail)
    })
}

/// An endpoint is recorded for any service, so every service that a request names exists.
impl Query for op::DescribeVpcEndpointServices {
    const FIELDS: &'static [&'static str] =
        &["DryRun", "Filters", "MaxResults", "NextToken", "ServiceNames", "ServiceRegions"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let filters = input.filters.as_deref();
        let by_name =
            filters.into_iter().flatten().filter(|filter| filter.name.as_deref() == Some("service-name"));
        let names = by_name.flat_map(|filter| &filter.values).chain(&input.service_names).flatten();
        let services = names.flat_map(|name| describe_service(name)).collect();

        let next_token = input.next_token.as_deref();
        let selection = Selection { ids: None, filters, next_token, max_results: input.max_results };
        let table = &[
            ("owner", "Owner"),
            ("service-name", "ServiceName"),
            ("service-type", "ServiceType.ServiceType"),
        ];
        let (details, next_token) = selection.page("endpoint service", table, services)?;

        let names = details.iter().filter_map(|detail| detail["ServiceName"].as_str().map(str::to_owned));
        Ok(Self::Output { service_names: Some(names.collect()), service_details: Some(details), next_token })
    }
}

/// Barque does not know the addresses of AWS's services, so there are no prefix lists. Terraform asks for each endpoint.
impl Query for op::DescribePrefixLists {
    const FIELDS: &'static [&'static str] = &["DryRun", "Filters", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, _: &Self::Input) -> Result<Self::Output, Error> {
        Ok(Self::Output { prefix_lists: Some(Vec::new()), next_token: None })
    }
}
