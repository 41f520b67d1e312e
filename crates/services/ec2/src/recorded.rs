//! The resources that are only recorded. Each is stored as its description without the tags.

mod egress_only_gateway;
mod endpoint;
mod flow_log;
pub(crate) mod ipv6;
mod key_pair;

use crate::describe::Items;
use crate::error::in_use;
use crate::resource::{Type, client_token};
use crate::shapes::{TagSpecification, op};
use crate::stored::{Address, SubnetSettings, VpcSettings};
use crate::{network_acl, stored, subnet, tag};
use barque_service_kit::recorded::{RecordedKind, Setting};
use barque_service_kit::{Access, Error, Resource, Service, Transaction, View};
use serde::Deserialize as _;
use serde_json::{Value, json};

/// A type of resource that is only recorded.
pub(crate) struct Recorded {
    r#type: Type,
    kind: RecordedKind,
    /// The member of a description that holds the ID.
    id_member: &'static str,
}

const ALL: [&Recorded; 4] =
    [&key_pair::KEY_PAIR, &flow_log::FLOW_LOG, &endpoint::ENDPOINT, &egress_only_gateway::GATEWAY];

/// Returns the definition of a recorded type.
pub(crate) fn of(r#type: Type) -> &'static Recorded {
    ALL.into_iter().find(|each| each.r#type == r#type).expect("the type is recorded")
}

/// Adds the recorded resources and their operations.
pub(crate) fn register(service: Service) -> Service {
    let kinds = ALL.into_iter().map(|each| each.kind).chain([ipv6::BLOCK, ipv6::ROUTE, network_acl::CREATED]);
    kinds
        .fold(service, Service::recorded_kind)
        .recorded_fields(&subnet::RECORDED)
        .recorded_settings(settings_in_rows)
        .query::<op::DescribeEgressOnlyInternetGateways>()
        .query::<op::DescribeFlowLogs>()
        .query::<op::DescribeKeyPairs>()
        .query::<op::DescribePrefixLists>()
        .query::<op::DescribeVpcEndpointServices>()
        .query::<op::DescribeVpcEndpoints>()
        .mutation::<op::CreateEgressOnlyInternetGateway>()
        .mutation::<op::CreateFlowLogs>()
        .mutation::<op::CreateNetworkAcl>()
        .mutation::<op::CreateVpcEndpoint>()
        .mutation::<op::DeleteEgressOnlyInternetGateway>()
        .mutation::<op::DeleteFlowLogs>()
        .mutation::<op::DeleteKeyPair>()
        .mutation::<op::DeleteNetworkAcl>()
        .mutation::<op::DeleteVpcEndpoints>()
        .mutation::<op::ImportKeyPair>()
        .mutation::<op::ModifyVpcEndpoint>()
}

fn settings_in_rows(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();
    for Address { id, .. } in stored::all(view)? {
        let consequence = "Outbound traffic has the address of its host.";
        settings.push(Setting { kind: Address::KIND, id, name: "", consequence });
    }

    for subnet in stored::all::<SubnetSettings>(view)?.into_iter().filter(|each| each.map_public_ip_on_launch)
    {
        let consequence = "Instances get their addresses from the machine driver.";
        let id = subnet.subnet;
        settings.push(Setting { kind: SubnetSettings::KIND, id, name: "MapPublicIpOnLaunch", consequence });
    }

    for vpc in stored::all::<VpcSettings>(view)? {
        let attributes = [
            (!vpc.enable_dns_support, "EnableDnsSupport", "Tasks can still resolve names."),
            (vpc.enable_dns_hostnames, "EnableDnsHostnames", "Nothing gets a public DNS name."),
            (
                vpc.enable_network_address_usage_metrics,
                "EnableNetworkAddressUsageMetrics",
                "No metric is published.",
            ),
        ];
        for (_, name, consequence) in attributes.into_iter().filter(|(is_used, ..)| *is_used) {
            settings.push(Setting { kind: VpcSettings::KIND, id: vpc.vpc.clone(), name, consequence });
        }
    }
    Ok(settings)
}

/// Fails if a recorded resource still belongs to a VPC.
pub(crate) fn check_vpc_unused(view: &View<'_>, vpc: &str) -> Result<(), Error> {
    for kind in [endpoint::ENDPOINT.kind, egress_only_gateway::GATEWAY.kind, network_acl::CREATED] {
        if let Some((id, _)) = kind.list(view, "")?.iter().find(|(_, document)| document["VpcId"] == vpc) {
            return Err(in_use("vpc", vpc, id));
        }
    }
    Ok(())
}

impl Recorded {
    pub(crate) fn find(&self, view: &View<'_>, id: &str) -> Result<Value, Error> {
        self.kind.get(view, id)?.ok_or_else(|| self.r#type.not_found(id))
    }

    /// Returns the permissions for the request `input` of the creating operation `action`.
    fn creation_access(&self, view: &View<'_>, action: &str, input: &Value) -> Result<Vec<Access>, Error> {
        let mut access =
            tag::creation_access(view, action, self.r#type, tag_specifications(input).as_deref())?;
        access.extend(input["VpcId"].as_str().map(|vpc| Type::Vpc.access(view, vpc)).transpose()?);
        Ok(access)
    }

    /// Stores `document` under a new ID with the tags of the request `input`, and returns its description. A request
    /// with the client token of an earlier one returns that resource.
    fn create(&self, tx: &mut Transaction<'_>, input: &Value, mut document: Value) -> Result<Value, Error> {
        let token = client_token(input["ClientToken"].as_str())?;
        if !token.is_empty() {
            let is_earlier = |(_, old): &(_, Value)| {
                old["ClientToken"] == token && old["ResourceId"] == document["ResourceId"]
            };
            if let Some((id, earlier)) = self.kind.list(tx, "")?.into_iter().find(is_earlier) {
                return self.describe(tx, &id, earlier);
            }
            document["ClientToken"] = token.into();
        }

        let id = self.r#type.new_id(tx);
        self.kind.put(tx, &id, &document, None)?;
        tag::initialize(tx, self.r#type, &id, tag_specifications(input).as_deref())?;
        self.describe(tx, &id, self.find(tx, &id)?)
    }

    fn describe(&self, view: &View<'_>, id: &str, mut document: Value) -> Result<Value, Error> {
        if let Some(members) = document.as_object_mut() {
            members.remove("ClientToken");
            // Only the description of an endpoint has this member.
            members.retain(|name, _| name != "VpcId" || self.r#type == Type::VpcEndpoint);
        }

        document[self.id_member] = id.into();
        document["Tags"] = json!(tag::describe(view, id)?);
        Ok(document)
    }

    fn describe_all(&self, view: &View<'_>) -> Result<Items<Value>, Error> {
        let all = self.kind.list(view, "")?.into_iter();
        all.map(|(id, document)| self.describe(view, &id, document).map(|described| (id, described)))
            .collect()
    }

    fn access_to_all(&self, view: &View<'_>, ids: &[String]) -> Result<Vec<Access>, Error> {
        ids.iter().map(|id| self.r#type.access(view, id)).collect()
    }

    fn delete(&self, tx: &mut Transaction<'_>, id: &str) -> Result<(), Error> {
        self.find(tx, id)?;
        self.kind.delete(tx, id)?;
        tag::clear(tx, id)
    }
}

fn tag_specifications(input: &Value) -> Option<Vec<TagSpecification>> {
    Vec::deserialize(&input["TagSpecifications"]).ok()
}

/// Returns `defaults` with those of `members` that the request `input` has.
fn copy(input: &Value, members: &[&str], mut defaults: Value) -> Value {
    for member in members.iter().filter(|member| !input[**member].is_null()) {
        defaults[member] = input[member].clone();
    }
    defaults
}

/// Returns the elements of a list of strings, which may be absent.
fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}
