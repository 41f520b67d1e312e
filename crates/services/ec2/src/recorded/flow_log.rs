//! Flow logs.

use super::{Recorded, copy, strings};
use crate::describe::describe;
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::op;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use serde_json::{Value, json};

pub(super) const FLOW_LOG: Recorded = Recorded {
    r#type: Type::FlowLog,
    kind: RecordedKind { name: "ec2:flow-log", consequence: "No traffic is logged." },
    id_member: "FlowLogId",
};

/// EC2's limit on the resources of one request.
const RESOURCES_MAX: usize = 25;

/// The members of a request that its description repeats.
const MEMBERS: &[&str] = &[
    "DeliverCrossAccountRole",
    "DeliverLogsPermissionArn",
    "DestinationOptions",
    "LogDestination",
    "LogDestinationType",
    "LogFormat",
    "LogGroupName",
    "MaxAggregationInterval",
    "TrafficType",
];

const FILTERS: Table = &[
    ("flow-log-id", "FlowLogId"),
    ("log-destination-type", "LogDestinationType"),
    ("log-group-name", "LogGroupName"),
    ("resource-id", "ResourceId"),
    ("tag", "Tags"),
    ("traffic-type", "TrafficType"),
];

describe!(
    DescribeFlowLogs, Type::FlowLog, FILTERS, |view, _| FLOW_LOG.describe_all(view),
    ids: flow_log_ids = "FlowLogIds", filters: filter = "Filter", output: DescribeFlowLogsResult.flow_logs
);

fn source_type(input: &Value) -> Type {
    if input["ResourceType"] == "VPC" { Type::Vpc } else { Type::Subnet }
}

impl Mutation for op::CreateFlowLogs {
    const FIELDS: &'static [&'static str] = &[
        "ClientToken",
        "DeliverCrossAccountRole",
        "DeliverLogsPermissionArn",
        "DestinationOptions",
        "DryRun",
        "LogDestination",
        "LogDestinationType",
        "LogFormat",
        "LogGroupName",
        "MaxAggregationInterval",
        "ResourceIds",
        "ResourceType=Subnet",
        "ResourceType=VPC",
        "TagSpecifications",
        "TrafficType",
    ];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let mut access = FLOW_LOG.creation_access(view, "CreateFlowLogs", input)?;
        for id in strings(&input["ResourceIds"]) {
            access.push(source_type(input).access(view, id)?);
        }
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if !(1..=RESOURCES_MAX).contains(&strings(&input["ResourceIds"]).count()) {
            return Err(Error::invalid(format!("Specify 1 to {RESOURCES_MAX} ResourceIds.")));
        }

        let mut ids = Vec::new();
        for source in strings(&input["ResourceIds"]) {
            source_type(input).locate(tx, source)?;
            let defaults = json!({
                "CreationTime": Timestamp::from_ms(tx.now().0),
                "FlowLogStatus": "ACTIVE",
                "LogDestinationType": "cloud-watch-logs",
                "MaxAggregationInterval": 600,
                "ResourceId": source,
            });

            let created = FLOW_LOG.create(tx, input, copy(input, MEMBERS, defaults))?;
            ids.extend(created["FlowLogId"].as_str().map(str::to_owned));
        }
        Ok(Self::Output { flow_log_ids: Some(ids), ..Default::default() })
    }
}

impl Mutation for op::DeleteFlowLogs {
    const FIELDS: &'static [&'static str] = &["DryRun", "FlowLogIds"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        FLOW_LOG.access_to_all(view, &input.flow_log_ids)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        input.flow_log_ids.iter().try_for_each(|id| FLOW_LOG.delete(tx, id))?;
        Ok(Self::Output::default())
    }
}
