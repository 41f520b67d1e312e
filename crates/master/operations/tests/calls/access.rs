//! Calls from the door to their records: who may, as of when, and what is known of it afterwards.

use crate::fixture::{Masters, define, spec};
use crate::world::{World, service};
use barque_model::{AuditRecord, Scope};
use barque_operations::access::{Asker, Attempt, Field, Noun, Principal, Reading, Rule, Vocabulary};
use barque_operations::service::ServiceUpdate;
use barque_operations::{Caller, Consistency, ErrorKind, Operations};
use expect_test::expect;
use serde_json::{Value, json};
use std::sync::Arc;

const VOCABULARY: Vocabulary = Vocabulary { clusters: &["cluster"], fields: &[], tags: &[], tag_keys: &[] };
const CREATE_CLUSTER: Rule = Rule::changes("ecs:CreateCluster", &[(Noun::Cluster, "name")]);
const CREATE_SERVICE: Rule =
    Rule::changes("ecs:CreateService", &[(Noun::Service, "name"), (Noun::RolesOf, "definition")]);
const UPDATE_SERVICE: Rule = Rule::changes("ecs:UpdateService", &[(Noun::Service, "service")]);
const LIST_CLUSTERS: Rule = Rule::reads("ecs:ListClusters", &[]);

fn asker(principal: Principal) -> Asker {
    Asker { principal, access_key_id: None, source: None, is_tls: true }
}

fn ann() -> Asker {
    asker(Principal::Operator("ann".to_owned()))
}

fn root() -> Caller {
    Caller { principal: "root".to_owned() }
}

fn attempt<'a>(asker: &'a Asker, rule: &'a Rule, input: &'a Value) -> Attempt<'a> {
    Attempt { asker, rule, vocabulary: &VOCABULARY, input }
}

/// Ann, with a policy of one statement, which is also its name.
async fn allow(operations: &Operations, statement: &Value) {
    let document = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    operations.create_user(&root(), "ann", vec![]).await.expect("it is done");
    operations.put_policy(&root(), "hers", &document).await.expect("it is done");
    operations.change_user_policies(&root(), "ann", &["hers".to_owned()], &[]).await.expect("it is done");
}

/// The trail as lines: what, on what, with what outcome.
async fn trail(operations: &Operations) -> String {
    let (calls, head) = operations.audit_trail(0, 100, Consistency::Linearizable).await.expect("it is done");
    assert_eq!(calls.last().map(barque_model::ChainedRecord::head).unwrap_or_default(), head);
    let line = |AuditRecord { action, resources, outcome, .. }: &AuditRecord| {
        format!("{action} {resources} {outcome}\n")
    };
    calls.iter().map(|call| line(&call.record)).collect()
}

/// A master that is killed right after its answer takes no record of a change with it.
#[tokio::test]
async fn a_change_and_the_record_of_its_call_are_one_entry() {
    let world = World::empty().await;
    let (operations, root) = (&world.operations, asker(Principal::Root));
    let input = json!({"name": "blue"});
    let call = operations.begin(&[attempt(&root, &CREATE_CLUSTER, &input)]);
    let create = |name| operations.create_cluster(&world.caller, Some(name), Vec::new());
    call.carry_out(create("blue")).await.unwrap();
    expect![[r#"
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
    "#]]
    .assert_eq(&trail(operations).await);
    call.end(None);

    // What changed nothing comes a moment later, and once; what failed after it had changed something is told as both.
    let refused = operations.begin(&[attempt(&root, &CREATE_CLUSTER, &input)]);
    refused.carry_out(create("no name")).await.unwrap_err();
    refused.end(Some("InvalidParameterException"));
    let failed = operations.begin(&[attempt(&root, &CREATE_CLUSTER, &input)]);
    failed.carry_out(create("green")).await.unwrap();
    failed.end(Some("ServerException"));
    drop(operations.begin(&[attempt(&root, &CREATE_CLUSTER, &input)]));
    operations.write_audit_trail().await;
    expect![[r#"
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue InvalidParameterException
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue ServerException
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue UNKNOWN
    "#]]
    .assert_eq(&trail(operations).await);
}

/// Strangers' calls are refused at the door, and each can look different from the others.
#[tokio::test]
async fn nobody_pushes_records_out_of_the_trail_by_being_refused() {
    let world = World::empty().await;
    for number in 0..5000 {
        world.operations.note_stranger("", None, &format!("ecs:{number}"), "InvalidSignatureException");
    }
    world.operations.write_audit_trail().await;
    let (calls, head) = world.operations.audit_trail(0, 1000, Consistency::Linearizable).await.unwrap();
    assert_eq!(head.count, 101);
    assert_eq!(calls.iter().map(|call| call.record.count).sum::<u32>(), 5000, "each is counted");
}

/// The master that is asked is not the one that was told, and hears of it a moment later.
#[tokio::test]
async fn a_right_that_was_taken_away_counts_no_more_at_any_master() {
    let masters = Masters::three().await;
    let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
    let of = |id: u64| {
        Operations::new(masters.running[&id].clone(), scope.clone(), Arc::new(crate::world::NoAgents))
    };
    let leader = of(masters.leader().await);
    let other = of(masters.followers().await[0]);
    allow(&leader, &json!({"Effect": "Allow", "Action": "ecs:ListClusters", "Resource": "*"})).await;
    let (ann, input, hers) = (ann(), json!({}), ["hers".to_owned()]);
    let attempts = [attempt(&ann, &LIST_CLUSTERS, &input)];
    other.replica().ready(Consistency::Linearizable).await.unwrap();
    for _ in 0..10 {
        assert!(other.authorize(&attempts, Consistency::Linearizable).await.unwrap());
        leader.change_user_policies(&root(), "ann", &[], &hers).await.unwrap();
        let refusal = other.authorize(&attempts, Consistency::Linearizable).await.unwrap_err();
        assert_eq!(refusal.kind, ErrorKind::AccessDenied);
        leader.change_user_policies(&root(), "ann", &hers, &[]).await.unwrap();
    }
    // Whom no policy binds is not kept waiting: his answer is there at once.
    let root = asker(Principal::Root);
    let attempts = [attempt(&root, &LIST_CLUSTERS, &input)];
    let mut authorized = Box::pin(other.authorize(&attempts, Consistency::Linearizable));
    assert!(futures::poll!(&mut authorized).is_ready());
}

/// `web` meant a revision without a role when ann was judged, and means one with the rights of an administrator when her service
/// is created. Whoever tries often enough finds that moment.
#[tokio::test]
async fn no_role_is_passed_by_a_name_that_has_come_to_mean_another() {
    let world = World::new().await;
    let (operations, ann) = (&world.operations, ann());
    allow(operations, &json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})).await;
    let input = json!({"name": "site", "definition": "web"});
    let attempts = [attempt(&ann, &CREATE_SERVICE, &input)];
    let call = operations.begin(&attempts);
    call.admit(&attempts, Consistency::Linearizable).await.unwrap();
    let mut definition = spec("web", 100, 100, &[]);
    definition.task_role_arn = "admin".to_owned();
    define(world.replica(), definition).await;
    let created = operations.create_service(&world.caller, None, service("site", 1), None);
    let refusal = call.carry_out(created).await.unwrap_err();
    expect!["User: arn:aws:iam::000000000000:user/ann is not authorized to perform: iam:PassRole on resource: arn:aws:iam::000000000000:role/admin because no identity-based policy allows the iam:PassRole action"].assert_eq(&refusal.message);
    let created = operations.create_service(&world.caller, None, service("site", 1), None);
    created.await.expect("nobody's call is not judged");
}

/// The service ran with the rights of an administrator once. Going back gives its tasks that role again.
#[tokio::test]
async fn no_role_is_passed_by_going_back_to_a_revision_that_had_it() {
    let world = World::empty().await;
    let (operations, ann) = (&world.operations, ann());
    let mut definition = spec("web", 100, 100, &[]);
    definition.task_role_arn = "admin".to_owned();
    define(world.replica(), definition).await;
    let created = operations.create_service(&world.caller, None, service("site", 0), None).await.unwrap();
    let former = created.service.revisions[0].id.to_string();
    define(world.replica(), spec("web", 100, 100, &[])).await;
    let update = ServiceUpdate { task_definition: Some("web".to_owned()), ..ServiceUpdate::default() };
    operations.update_service(&world.caller, None, "site", update).await.unwrap();

    allow(operations, &json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})).await;
    let input = json!({"service": "site"});
    let attempts = [attempt(&ann, &UPDATE_SERVICE, &input)];
    let call = operations.begin(&attempts);
    call.admit(&attempts, Consistency::Linearizable).await.unwrap();
    let back = operations.roll_back_service(&world.caller, None, "site", Some(&former));
    let refusal = call.carry_out(back).await.unwrap_err();
    assert_eq!(refusal.kind, ErrorKind::AccessDenied, "{refusal}");
}

/// What is known of a call is copied for each question, and he who may do nothing can say as much as fits a message.
#[tokio::test]
async fn nobody_fills_the_memory_with_what_he_may_not_do() {
    const MACHINES: &[Field] = &[Field::new("ecs:container-instances", "on", Reading::Each(Noun::Instance))];
    const START_TASK: Rule =
        Rule::changes("ecs:StartTask", &[(Noun::TaskDefinition, "definitions")]).with(MACHINES);
    let world = World::empty().await;
    allow(&world.operations, &json!({"Effect": "Deny", "Action": "*", "Resource": "*"})).await;
    let ann = ann();
    let vocabulary = Vocabulary { tags: &["tags"], ..VOCABULARY };
    let check = async |definitions: usize, machines: usize, tag: &str, kind: ErrorKind| {
        let definitions: Vec<String> = (0..definitions).map(|number| format!("web:{}", number + 1)).collect();
        let machines: Vec<String> = (0..machines).map(|number| format!("{number:032x}")).collect();
        let input = json!({"definitions": definitions, "on": machines, "tags": [{"key": "a", "value": tag}]});
        let attempt = Attempt { asker: &ann, rule: &START_TASK, vocabulary: &vocabulary, input: &input };
        let refusal = world.operations.authorize(&[attempt], Consistency::Linearizable).await.unwrap_err();
        assert_eq!(refusal.kind, kind, "{refusal}");
    };
    check(1, 10, "b", ErrorKind::AccessDenied).await;
    check(1, 10, &"b".repeat(200_000), ErrorKind::InvalidParameter).await;
    check(100, 100, "b", ErrorKind::InvalidParameter).await;
}
