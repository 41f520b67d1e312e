//! Clusters and task definitions.

use crate::world::{World, assert_rejected, missing, run};
use barque_model::{PlacementConstraint, Tag, TaskDefinitionStatus};
use barque_operations::task_definition::TaskDefinitionFilter;
use barque_operations::{Consistency, Page};
use barque_test_support::master::{define, spec};
use expect_test::expect;

#[tokio::test]
async fn clusters_are_created_described_and_deleted() {
    let world = World::empty().await;
    let operations = &world.operations;
    let caller = &world.caller;
    let blue = operations.create_cluster(caller, Some("blue"), Vec::new()).await.unwrap();
    assert_eq!(blue.arn, "arn:aws:ecs:us-east-1:000000000000:cluster/blue");
    let again = operations.create_cluster(caller, Some("blue"), Vec::new()).await.unwrap();
    assert_eq!(again, blue);
    let unnamed = operations.create_cluster(caller, None, Vec::new()).await.unwrap();
    assert_eq!(unnamed.cluster.name.as_str(), "default");

    let names = [blue.arn.clone(), "nope".to_owned()];
    let described = operations.describe_clusters(&names, Consistency::Linearizable).await.unwrap();
    assert_eq!(described.found, [blue]);
    expect![[r#"
        nope MISSING ()
    "#]]
    .assert_eq(&missing(&described));
    let default = operations.describe_clusters(&[], Consistency::Linearizable).await.unwrap();
    assert_eq!(default.found, [unnamed]);

    assert!(!operations.delete_cluster(caller, "blue").await.unwrap().cluster.active);
    let listed = operations.list_clusters(&Page::default(), Consistency::Linearizable).await.unwrap();
    assert_eq!(listed.items.len(), 1);
    let inactive =
        operations.describe_clusters(&["blue".to_owned()], Consistency::Linearizable).await.unwrap();
    assert!(!inactive.found[0].cluster.active, "INACTIVE clusters can still be described");
}

#[tokio::test]
async fn rejects_invalid_cluster_operations() {
    let world = World::new().await;
    let operations = &world.operations;
    let caller = &world.caller;
    assert_rejected(
        operations.create_cluster(caller, Some("a b"), Vec::new()).await,
        expect![[
            r#"InvalidParameter: Cluster name should be 1 to 255 letters, digits, hyphens and underscores."#
        ]],
    );
    let tag = Tag { key: "aws:x".to_owned(), value: String::new() };
    assert_rejected(
        operations.create_cluster(caller, Some("a"), vec![tag]).await,
        expect!["InvalidParameter: Invalid tag key: 'aws:x'"],
    );
    assert_rejected(
        operations.delete_cluster(caller, "nope").await,
        expect!["ClusterNotFound: Cluster not found."],
    );
    assert_rejected(
        operations.delete_cluster(caller, "default").await,
        expect![[
            r#"ClusterContainsContainerInstances: The Cluster cannot be deleted while Container Instances are active or draining."#
        ]],
    );
    let many = vec!["default".to_owned(); 101];
    assert_rejected(
        operations.describe_clusters(&many, Consistency::Stale).await,
        expect!["InvalidParameter: Clusters cannot have more than 100 elements."],
    );
}

#[tokio::test]
async fn revisions_increment_and_remain_describable() {
    let world = World::empty().await;
    let operations = &world.operations;
    let caller = &world.caller;
    for revision in 1..=2 {
        let web = spec("web", 10, 10, &[]);
        let registered = operations.register_task_definition(caller, web).await.unwrap();
        assert_eq!(registered.id.revision, revision);
        assert_eq!(registered.registered_by, caller.principal);
    }
    let describe =
        async |text: &str| operations.describe_task_definition(text, Consistency::Linearizable).await;
    assert_eq!(describe("web").await.unwrap().id.revision, 2);
    let inactive = operations.deregister_task_definition(caller, "web:2").await.unwrap();
    assert_eq!(inactive.status, TaskDefinitionStatus::Inactive);
    assert_eq!(describe("web").await.unwrap().id.revision, 1);
    assert_eq!(describe("web:2").await.unwrap().status, TaskDefinitionStatus::Inactive);
    let next = operations.register_task_definition(caller, spec("web", 10, 10, &[])).await.unwrap();
    assert_eq!(next.id.revision, 3, "revision numbers are never reused");

    assert_rejected(describe("nope").await, expect!["Client: Unable to describe task definition."]);
    assert_rejected(describe("web:9").await, expect!["Client: Unable to describe task definition."]);
    assert_rejected(describe("web:0").await, expect!["Client: Invalid revision number. Number: 0"]);
    assert_rejected(
        operations.deregister_task_definition(caller, "web").await,
        expect!["Client: Revision is missing."],
    );
    assert_rejected(
        operations.deregister_task_definition(caller, "web:9").await,
        expect!["Client: Unable to describe task definition."],
    );
    let mut bad = spec("bad", 10, 10, &[]);
    bad.containers[0].memory_mib = None;
    assert_rejected(
        operations.register_task_definition(caller, bad).await,
        expect![[
            r#"Client: Invalid setting for container 'app'. At least one of 'memory' or 'memoryReservation' must be specified."#
        ]],
    );
    let mut bad = spec("bad", 10, 10, &[]);
    bad.placement_constraints = vec![PlacementConstraint::MemberOf("a ==".to_owned())];
    assert_rejected(
        operations.register_task_definition(caller, bad).await,
        expect![[
            r#"InvalidParameter: Invalid placement constraint expression: found `a`, expected a subject (agentConnected, agentVersion, attribute:NAME, ec2InstanceId, registeredAt, runningTasksCount, task:group), `not` or `(` (at byte 0)"#
        ]],
    );
    assert_rejected(
        world.run(run(1), None).await,
        expect!["InvalidParameter: No Container Instances were found in your cluster."],
    );
}

#[tokio::test]
async fn revision_pages_are_ordered_and_stable() {
    let world = World::empty().await;
    for _ in 0..12 {
        define(world.replica(), spec("web", 10, 10, &[])).await;
    }
    define(world.replica(), spec("web-2", 10, 10, &[])).await;
    define(world.replica(), spec("api", 10, 10, &[])).await;
    let list = async |filter: &TaskDefinitionFilter, page: &Page| {
        let paged =
            world.operations.list_task_definitions(filter, page, Consistency::Linearizable).await.unwrap();
        let names: Vec<String> = paged.items.iter().map(|definition| definition.id.to_string()).collect();
        (names, paged.next)
    };
    let all = list(&TaskDefinitionFilter::default(), &Page::default()).await.0;
    expect!["api:1 web:1 web:2 web:3 web:4 web:5 web:6 web:7 web:8 web:9 web:10 web:11 web:12 web-2:1"]
        .assert_eq(&all.join(" "));
    let web = TaskDefinitionFilter { family: Some("web".to_owned()), ..TaskDefinitionFilter::default() };
    assert_eq!(
        list(&web, &Page::default()).await.0.len(),
        12,
        "the family must match exactly, not by prefix"
    );

    // A revision registered between two pages appears on neither and does not shift the results.
    let newest_first = TaskDefinitionFilter { descending: true, ..web };
    let (first, next) = list(&newest_first, &Page { limit: 5, token: None }).await;
    define(world.replica(), spec("web", 10, 10, &[])).await;
    let (second, next) = list(&newest_first, &Page { limit: 5, token: next }).await;
    let (third, end) = list(&newest_first, &Page { limit: 5, token: next }).await;
    assert_eq!(end, None);
    expect!["web:12 web:11 web:10 web:9 web:8 web:7 web:6 web:5 web:4 web:3 web:2 web:1"]
        .assert_eq(&[first, second, third].concat().join(" "));
}
