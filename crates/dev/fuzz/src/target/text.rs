//! What people write: expressions, names, policies.

use barque_model::network::{AddressRange, SubnetId};
use barque_model::security_group::{AddressBlock, Peer};
use barque_model::{
    Attribute, CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, PlacementStrategy,
    PolicyName, Scope, SecurityGroupId, ServiceName, Tagged, TaskId, UserName,
};
use barque_policy::{Document, Facts, Principal, Rights};
use barque_query::{Subject, parse, parse_canonical};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::str::FromStr;

/// An instance that has a little of everything.
struct Machine;

impl Subject for Machine {
    fn agent_connected(&self) -> bool {
        true
    }

    fn agent_version(&self) -> Option<&str> {
        Some("1.2.3")
    }

    fn ec2_instance_id(&self) -> Option<&str> {
        Some("i-1")
    }

    fn registered_at_ms(&self) -> u64 {
        1_529_360_908_500
    }

    fn running_tasks_count(&self) -> u64 {
        3
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        (name != "none").then_some("value")
    }

    fn any_task_group(&self, accept: &mut dyn FnMut(&str) -> bool) -> bool {
        accept("service:web")
    }
}

/// What was parsed has an answer, and is the same when it was printed and parsed again.
pub fn query(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    match parse(text) {
        Ok(expression) => {
            let _ = expression.matches(&Machine);
            assert_eq!(parse_canonical(&expression.to_string()), Ok(expression));
        }
        Err(error) => {
            assert!(text.get(error.span()).is_some(), "an error points out of the text");
            let _ = error.render(text);
        }
    }
}

/// What was read is the same when it was printed and read again.
fn reads_again<T: FromStr + Display + PartialEq + Debug>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert_eq!(value.to_string().parse::<T>().ok(), Some(value), "from {text:?}");
    }
}

/// Names as they come in requests.
pub fn names(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    reads_again::<ClusterName>(text);
    reads_again::<ServiceName>(text);
    reads_again::<Family>(text);
    reads_again::<CapacityProviderName>(text);
    reads_again::<UserName>(text);
    reads_again::<PolicyName>(text);
    reads_again::<TaskId>(text);
    reads_again::<InstanceId>(text);
    reads_again::<DeploymentId>(text);
    reads_again::<Tagged>(text);
    reads_again::<SubnetId>(text);
    reads_again::<SecurityGroupId>(text);
    reads_again::<AddressRange>(text);
    reads_again::<AddressBlock>(text);
    reads_again::<Peer>(text);
    let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
    if let Ok(cluster) = scope.parse_cluster(Some(text)) {
        assert_eq!(scope.parse_cluster(Some(&scope.cluster(&cluster))), Ok(cluster.clone()));
        let _ = scope.parse_service(&cluster, text);
    }
    let _ = (scope.parse_task_definition(text), scope.parse_part("service-deployment", text));
    if let Ok(tagged) = scope.parse_tagged(text) {
        assert_eq!(scope.parse_tagged(&scope.tagged(&tagged)), Ok(tagged));
    }
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    let _ = Attribute { name: name.into(), value: Some(value.into()) }.validate();
    if let Ok(strategy) = PlacementStrategy::parse(name, Some(value)) {
        let (kind, field) = strategy.to_wire();
        assert_eq!(PlacementStrategy::parse(kind, field.as_deref()), Ok(strategy));
    }
}

/// A document that was accepted can be judged.
pub fn policy(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let Ok(document) = Document::parse(text) else { return };
    let principal = Principal {
        arn: "arn:aws:iam::000000000000:user/ann".into(),
        account: "000000000000".into(),
        name: "ann".into(),
        id: "AIDAANN".into(),
        tags: BTreeMap::from([("team".to_owned(), "a*b".to_owned())]),
    };
    let rights = Rights::new(&principal, &[document]).expect("what was accepted can be honoured");
    let cluster = "arn:aws:ecs:us-east-1:000000000000:cluster/default";
    let _ = rights.decide("ecs:RunTask", Some(cluster), &Facts::new());
    let _ = rights.decide("ecs:ListClusters", None, &Facts::new());
}
