//! Checks that realistic scenarios produce every response member of the service model.
//!
//! Two kinds of members are checked elsewhere. `check_output` requires the top-level members of every
//! response, and the `round_trip` tests cover the structures that a response returns from a request.

mod scenarios;

use std::collections::BTreeSet;

use barque_aws_protocol::schema::{Kind, Schema, ShapeId};
use barque_test_support::aws::recorded_at;
use serde_json::Value;

use super::master::Master;
use super::{OPERATIONS, schema};

/// The members that Barque never produces, grouped by reason.
const NEVER_PRODUCED: &[(&str, &[&str])] = &[
    (
        "Managed Instances and Express services are not supported",
        &[
            "CapacityProvider.cluster",
            "CapacityProvider.managedInstancesProvider",
            "ServiceRevision.ecsManagedResources",
            "TrustedExecutionSummary.attestationPolicyStatus",
        ],
    ),
    (
        "the request member that enables the feature is rejected",
        &[
            "Deployment.vpcLatticeConfigurations",
            "ResolvedConfiguration.vpcLatticeConfigurations",
            "ServiceRevision.gatewayConnectors",
            "ServiceRevision.vpcLatticeConfigurations",
            "TaskSet.startedBy",
        ],
    ),
    (
        "it holds only a KMS key, and ephemeral storage is not encrypted",
        &[
            "Deployment.fargateEphemeralStorage",
            "ServiceRevision.fargateEphemeralStorage",
            "TaskEphemeralStorage.kmsKeyId",
            "TaskSet.fargateEphemeralStorage",
        ],
    ),
    (
        "it explains a failed asynchronous change, and these changes complete within the call",
        &["CapacityProvider.updateStatusReason", "ContainerInstance.statusReason"],
    ),
    (
        "AWS has discontinued Elastic Inference",
        &["Task.inferenceAccelerators", "TaskDefinition.inferenceAccelerators"],
    ),
    ("ECS sends it only for instances that support NVIDIA MPS", &["ContainerInstance.gpuDevices"]),
    ("Service Connect creates no Cloud Map services", &["ServiceConnectServiceResource.discoveryArn"]),
    ("the task network is IPv4 only", &["NetworkInterface.ipv6Address"]),
    ("Barque never overrides a task definition's platform", &["ServiceRevision.overrides"]),
];

/// A master, and the members that its responses have contained, as `Shape.member`.
struct Recorder {
    master: Master,
    schema: Schema,
    produced: BTreeSet<String>,
}

impl Recorder {
    /// Makes a call that must succeed, and records the members of its response.
    async fn ok(&mut self, operation: &str, input: Value) -> Value {
        let response = self.master.ok(operation, input).await;
        let shape = self.schema.operation(operation).unwrap().output.unwrap();
        record(&self.schema, shape, &response, &mut self.produced);
        response
    }
}

fn record(schema: &Schema, shape: ShapeId, value: &Value, produced: &mut BTreeSet<String>) {
    let shape = schema.shape(shape);
    if let Kind::List { member, .. } = shape.kind {
        for element in value.as_array().unwrap() {
            record(schema, member, element, produced);
        }
    } else if let Kind::Structure { members } = &shape.kind {
        for (name, value) in value.as_object().unwrap() {
            produced.insert(format!("{}.{name}", shape.name));
            record(schema, members[name].shape, value, produced);
        }
    }
}

/// Adds the members of `shape` and of the structures below it. Members in `pruned` are not descended into.
fn collect(schema: &Schema, shape: ShapeId, pruned: &BTreeSet<String>, found: &mut BTreeSet<String>) {
    let shape = schema.shape(shape);
    if let Kind::List { member, .. } = shape.kind {
        collect(schema, member, pruned, found);
    } else if let Kind::Structure { members } = &shape.kind {
        for (name, member) in members {
            let name = format!("{}.{name}", shape.name);
            if found.insert(name.clone()) && !pruned.contains(&name) {
                collect(schema, member.shape, pruned, found);
            }
        }
    }
}

/// Returns the members that this test is responsible for, including the `exceptions` but nothing below them.
fn expected(schema: &Schema, exceptions: &BTreeSet<String>) -> BTreeSet<String> {
    let mut returned = BTreeSet::new();
    let mut given = BTreeSet::new();
    for operation in OPERATIONS {
        let shapes = schema.operation(operation.name).unwrap();
        collect(schema, shapes.output.unwrap(), exceptions, &mut returned);
        if ["Create", "Register", "Run"].iter().any(|verb| operation.name.starts_with(verb)) {
            collect(schema, shapes.input.unwrap(), &BTreeSet::new(), &mut given);
        }
    }
    returned.retain(|member| !given.contains(member) && !member.contains("Response."));
    returned
}

#[tokio::test]
async fn every_response_member_is_produced() {
    let master = Master::start(recorded_at).await;
    let mut recorder = Recorder { master, schema: schema(), produced: BTreeSet::new() };
    scenarios::run(&mut recorder).await;

    let exceptions = NEVER_PRODUCED.iter().flat_map(|(_, members)| *members);
    let exceptions: BTreeSet<String> = exceptions.map(|member| (*member).to_owned()).collect();
    let absent = &expected(&recorder.schema, &exceptions) - &recorder.produced;
    let unexplained = &absent - &exceptions;
    let obsolete = &exceptions - &absent;
    assert!(unexplained.is_empty(), "no scenario produces {unexplained:#?}");
    assert!(obsolete.is_empty(), "remove {obsolete:#?} from NEVER_PRODUCED");
}
