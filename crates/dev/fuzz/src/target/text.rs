//! Targets for user-written text: expressions, names and policies.

use barque_model::network::{AddressRange, SubnetId};
use barque_model::security_group::{AddressBlock, Peer};
use barque_model::{
    Attribute, CapacityProviderName, ClusterName, DeploymentId, Family, InstanceId, PlacementStrategy,
    PolicyName, Scope, SecurityGroupId, ServiceName, TaggedResource, TaskId, UserName,
};
use barque_policy::{Document, Permissions, PolicyKind, Principal, Request, RequestContext, ResourcePolicy};
use barque_query::{Subject, parse, parse_canonical};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::str::FromStr;

/// An instance with a value for every query field.
struct SampleInstance;

impl Subject for SampleInstance {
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

/// Checks that a parsed expression can be evaluated and round-trips through printing.
pub fn query(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    match parse(text) {
        Ok(expression) => {
            let _ = expression.matches(&SampleInstance);
            assert_eq!(parse_canonical(&expression.to_string()), Ok(expression));
        }
        Err(error) => {
            assert!(text.get(error.span()).is_some(), "the error span is outside the text");
            let _ = error.render(text);
        }
    }
}

/// Asserts that a parsed value round-trips through printing.
fn assert_round_trip<T: FromStr + Display + PartialEq + Debug>(text: &str) {
    if let Ok(value) = text.parse::<T>() {
        assert_eq!(value.to_string().parse::<T>().ok(), Some(value), "from {text:?}");
    }
}

/// Parses the input as each kind of name and ARN that requests contain.
pub fn names(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    assert_round_trip::<ClusterName>(text);
    assert_round_trip::<ServiceName>(text);
    assert_round_trip::<Family>(text);
    assert_round_trip::<CapacityProviderName>(text);
    assert_round_trip::<UserName>(text);
    assert_round_trip::<PolicyName>(text);
    assert_round_trip::<TaskId>(text);
    assert_round_trip::<InstanceId>(text);
    assert_round_trip::<DeploymentId>(text);
    assert_round_trip::<TaggedResource>(text);
    assert_round_trip::<SubnetId>(text);
    assert_round_trip::<SecurityGroupId>(text);
    assert_round_trip::<AddressRange>(text);
    assert_round_trip::<AddressBlock>(text);
    assert_round_trip::<Peer>(text);
    let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
    if let Ok(cluster) = scope.parse_cluster(Some(text)) {
        assert_eq!(scope.parse_cluster(Some(&scope.cluster(&cluster))), Ok(cluster.clone()));
        let _ = scope.parse_service(&cluster, text);
    }
    let _ = (scope.parse_task_definition(text), scope.parse_service_child("service-deployment", text));
    if let Ok(tagged) = scope.parse_tagged(text) {
        assert_eq!(scope.parse_tagged(&scope.tagged(&tagged)), Ok(tagged));
    }
    if let Some(reference) = barque_control::SecretReference::parse(text) {
        let (_, resource, _) = reference.request();
        assert!(text.starts_with(resource));
        let _ = reference.value(&serde_json::json!({ "SecretString": r#"{"key": 1}"# }));
    }
    let (name, value) = text.split_once('=').unwrap_or((text, ""));
    let _ = Attribute { name: name.into(), value: Some(value.into()) }.validate();
    if let Ok(strategy) = PlacementStrategy::parse(name, Some(value)) {
        let (kind, field) = strategy.to_wire();
        assert_eq!(PlacementStrategy::parse(kind, field.as_deref()), Ok(strategy));
    }
}

/// Checks that an accepted policy document can be evaluated.
pub fn policy(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let principal = Principal {
        kind: barque_policy::PrincipalKind::User,
        arn: "arn:aws:iam::000000000000:user/ann".into(),
        account: "000000000000".into(),
        name: "ann".into(),
        id: "AIDAANN".into(),
        tags: BTreeMap::from([("team".to_owned(), "a*b".to_owned())]),
    };
    let cluster = "arn:aws:ecs:us-east-1:000000000000:cluster/default";
    let context = RequestContext::new();
    for kind in [PolicyKind::Managed, PolicyKind::Trust, PolicyKind::Resource] {
        let Ok(document) = Document::parse_as(kind, text) else { continue };
        let _ = (document.is_public(), document.named_principals().count());
        let resource_policy = Some(ResourcePolicy { document: &document, trusted_ids: None });
        let request = Request {
            action: "ecs:RunTask",
            resource: Some(cluster),
            alias: None,
            context: &context,
            resource_policy,
        };
        let permissions = Permissions::new(principal.clone(), vec![document.clone()]);
        let _ = (permissions.evaluate(request), permissions.decide("ecs:ListClusters", None, &context));
    }
}
