//! Lifecycle policies, and the images that they must keep.

use barque_ecr::{LifecycleRules, Maintenance};
use barque_model::id::ServiceKey;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ClusterName, ContainerDefinition, ContainerReport, DeploymentId, Family, HealthStatus, InstanceId,
    LaunchType, Routing, Share, TaskDefinitionId, TaskId, TaskReport, TaskSet, TaskStatus, Verbatim,
};
use barque_operations::Caller;
use barque_state::Command;
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{
    AdvanceDeployment, CreateService, CreateTaskSet, DeploymentStep, NewTask, ReportTasks, ServiceChanges,
    StartTasks, UpdateService,
};
use serde_json::{Value, json};

use super::{Ecr, members};
use crate::registry::client::{OCI_MANIFEST, descriptor, digest, manifest};

const AWS_HOST: &str = "000000000000.dkr.ecr.us-east-1.amazonaws.com";
const INSTANCE: InstanceId = InstanceId(1);

/// Returns a policy whose rules have these selections, with the priorities 1, 2 and so on.
fn policy(selections: &[Value]) -> String {
    let rule = |(selection, priority)| json!({"rulePriority": priority, "selection": selection, "action": {"type": "expire"}});
    json!({"rules": selections.iter().zip(1..).map(rule).collect::<Vec<_>>()}).to_string()
}

fn keep(status: &str, count: u32) -> Value {
    json!({"tagStatus": status, "countType": "imageCountMoreThan", "countNumber": count})
}

fn older_than_a_day(status: &str) -> Value {
    json!({"tagStatus": status, "countType": "sinceImagePushed", "countUnit": "days", "countNumber": 1})
}

fn with(mut selection: Value, name: &str, value: Value) -> Value {
    selection[name] = value;
    selection
}

fn service_key() -> ServiceKey {
    Builder::new("default").key("web")
}

impl Ecr {
    /// Sets the policy and runs a pass. The preview must have named exactly the images that the pass deletes.
    async fn expire(&self, selections: &[Value]) {
        let digests =
            async || members(&self.ok("DescribeImages", json!({})).await["imageDetails"], "imageDigest");
        self.ok("PutLifecyclePolicy", json!({"lifecyclePolicyText": policy(selections)})).await;
        self.ok("StartLifecyclePolicyPreview", json!({})).await;
        let preview = self.ok("GetLifecyclePolicyPreview", json!({})).await;
        let mut deleted = digests().await;
        Maintenance::new(&self.master.operations).expire_images().await.expect("the pass succeeds");
        self.collect_garbage().await;
        let kept = digests().await;
        deleted.retain(|digest| !kept.contains(digest));
        assert_eq!(members(&preview["previewResults"], "imageDigest"), deleted);
        assert_eq!(preview["summary"]["expiringImageTotalCount"], deleted.len());
    }

    async fn tags(&self) -> Value {
        self.client.call("GET", "web/tags/list").await.json()["tags"].take()
    }

    async fn register(&self, image: &str) -> TaskDefinitionId {
        let name = "main".to_owned();
        let image = image.to_owned();
        let container =
            ContainerDefinition { name, image, memory_mib: Some(8), essential: true, ..Default::default() };
        let spec = TaskDefinitionSpec::new(Family::new("web").expect("the name is valid"), vec![container]);
        let caller = Caller { principal: "test".to_owned() };
        self.master.operations.register_task_definition(&caller, spec).await.expect("it is valid").id.clone()
    }

    /// Creates or updates the service, and completes the deployment `id` while retiring the previous one.
    async fn deploy(&self, id: u64, image: &str) -> TaskDefinitionId {
        let definition = self.register(image).await;
        let key = service_key();
        let deployment = DeploymentId(id);
        let advance = |deployment, step| {
            Command::AdvanceDeployment(AdvanceDeployment {
                key: service_key(),
                deployment,
                step,
                events: Vec::new(),
            })
        };
        if id == 1 {
            let new = Builder::new("default").new_service("web", &definition, 1);
            self.master.propose(Command::CreateService(CreateService { deployment, ..new })).await;
        } else {
            let changes =
                ServiceChanges { definition: Some(definition.clone()), ..ServiceChanges::default() };
            self.master.propose(Command::UpdateService(UpdateService { key, changes, deployment })).await;
            self.master.propose(advance(DeploymentId(id - 1), DeploymentStep::Retire)).await;
        }
        self.master.propose(advance(deployment, DeploymentStep::Complete)).await;
        definition
    }

    async fn start_task(&self, task: NewTask) -> TaskId {
        let id = task.id;
        let cluster = ClusterName::new("default").expect("the name is valid");
        self.master
            .propose(Command::StartTasks(StartTasks { cluster, tasks: vec![task], token: None }))
            .await;
        id
    }

    async fn report(&self, task: TaskId, status: TaskStatus, image_digest: &str) {
        let container = ContainerReport {
            name: "main".to_owned(),
            last_status: status,
            runtime_id: "container".to_owned(),
            image_digest: image_digest.to_owned(),
            is_from_registry: true,
            exit_code: None,
            reason: String::new(),
            health: HealthStatus::Unknown,
            network_bindings: Vec::new(),
            restart_count: 0,
        };
        let reports = vec![TaskReport { containers: vec![container], ..task_report(task, status) }];
        self.master.propose(Command::ReportTasks(ReportTasks { instance: INSTANCE, reports })).await;
    }
}

async fn start_with_instance() -> Ecr {
    let ecr = Ecr::start().await;
    ecr.master.register_host(INSTANCE.0, "host", "red").await;
    ecr
}

#[tokio::test]
async fn rejects_invalid_and_unsupported_policies() {
    let ecr = Ecr::start().await;
    let tagged = with(keep("tagged", 1), "tagPrefixList", json!(["v"]));
    let valid = policy(&[tagged.clone(), keep("any", 1)]);
    for (text, cause) in [
        (policy(&[keep("any", 1), tagged.clone()]), "highest rulePriority"),
        (policy(&[keep("untagged", 1), older_than_a_day("untagged")]), "must differ"),
        (policy(&[keep("tagged", 1)]), "requires either"),
        (policy(&[with(tagged.clone(), "tagPatternList", json!(["v*"]))]), "requires either"),
        (policy(&[with(keep("tagged", 1), "tagPatternList", json!(["*a*b*c*d*"]))]), "four wildcards"),
        (policy(&[keep("any", 0)]), "countNumber"),
        (policy(&[with(older_than_a_day("any"), "countUnit", json!("hours"))]), "countUnit"),
        (
            policy(&[with(older_than_a_day("any"), "countType", json!("sinceImagePulled"))]),
            "sinceImagePulled",
        ),
        (policy(&[with(keep("any", 1), "storageClass", json!("archive"))]), "storageClass"),
        (policy(&[with(keep("any", 1), "tagPrefix", json!("v"))]), "tagPrefix"),
        (valid.replace("expire", "transition"), "transition"),
        (valid.replace(r#""expire""#, r#""expire","targetStorageClass":"archive""#), "targetStorageClass"),
        (valid.replace(r#""rulePriority":2"#, r#""rulePriority":1"#), "unique"),
        (format!("{:100}", policy(&[])), "1 to 50 rules"),
    ] {
        let input = json!({"repositoryName": "web", "lifecyclePolicyText": text});
        let error = ecr.master.rejected("ecr:PutLifecyclePolicy", input).await;
        assert!(
            error.code.json_name() == "InvalidParameterException" && error.message.contains(cause),
            "{error}"
        );
    }
    assert_eq!(
        ecr.error("GetLifecyclePolicyPreview", json!({})).await,
        "LifecyclePolicyPreviewNotFoundException"
    );
    ecr.ok("PutLifecyclePolicy", json!({"lifecyclePolicyText": valid})).await;
    assert_eq!(ecr.ok("GetLifecyclePolicy", json!({})).await["lifecyclePolicyText"], valid);
    ecr.ok("DeleteRepository", json!({})).await;
    ecr.ok("CreateRepository", json!({})).await;
    assert_eq!(ecr.error("GetLifecyclePolicy", json!({})).await, "LifecyclePolicyNotFoundException");
}

#[test]
fn first_matching_rule_decides_and_later_rules_count_the_image() {
    let select = |selections: &[Value], images: &[&str]| {
        let tags: Vec<Vec<_>> =
            images.iter().map(|tags| tags.split_whitespace().map(str::to_owned).collect()).collect();
        let images: Vec<_> = tags.iter().map(|tags| (0, tags.as_slice())).collect();
        LifecycleRules::parse(&policy(selections)).unwrap().select(&images)
    };
    let rules = [with(keep("tagged", 2), "tagPrefixList", json!(["prod"])), keep("any", 1)];
    assert_eq!(
        select(&rules, &["prod-3", "beta", "prod-2", "prod-1", ""]),
        [None, Some(2), None, Some(1), Some(2)]
    );
    let both = [with(keep("tagged", 1), "tagPatternList", json!(["a*", "*-b"]))];
    assert_eq!(select(&both, &["a1 1-b", "a2", "3-b", "a-b"]), [None, None, None, Some(1)]);
}

#[tokio::test]
async fn expires_images_by_count_and_by_age() {
    let ecr = Ecr::start().await;
    for tag in ["v1", "v2", "v3"] {
        ecr.push(tag, tag).await;
    }
    ecr.expire(&[keep("any", 2)]).await;
    assert_eq!(ecr.tags().await, json!(["v2", "v3"]));
    assert!(ecr.ok("GetLifecyclePolicy", json!({})).await["lastEvaluatedAt"].as_f64() > Some(0.0));
    ecr.master.advance_clock(2).await;
    ecr.push("v4", "v4").await;
    ecr.master.advance_clock(23).await;
    ecr.expire(&[older_than_a_day("any")]).await;
    assert_eq!(ecr.tags().await, json!(["v4"]));
}

#[tokio::test]
async fn keeps_untagged_children_as_long_as_their_index() {
    let ecr = Ecr::start().await;
    let (_, first_child) = ecr.push_index("v1", "one").await;
    ecr.push_index("v2", "two").await;
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("untagged")]).await;
    // Neither the children nor one whose index is still on its way count.
    let pending = ecr.push(&digest(manifest(b"three").to_string().as_bytes()), "three").await;
    ecr.expire(&[keep("any", 2)]).await;
    assert!(ecr.pulls("v1").await && ecr.pulls("v2").await);
    ecr.expire(&[keep("any", 1)]).await;
    ecr.expire(&[keep("any", 1)]).await;
    assert!(!ecr.pulls("v1").await && !ecr.pulls(&first_child).await);
    assert!(ecr.pulls("v2").await && ecr.pulls(&pending).await);
}

#[tokio::test]
async fn signature_expires_with_its_subject() {
    let ecr = Ecr::start().await;
    let mut signatures = Vec::new();
    for tag in ["v1", "v2"] {
        ecr.push(tag, tag).await;
        let signed = manifest(tag.as_bytes());
        let signature =
            with(signed.clone(), "subject", descriptor(OCI_MANIFEST, signed.to_string().as_bytes()));
        ecr.ok("PutImage", json!({"imageManifest": signature.to_string()})).await;
        signatures.push(digest(signature.to_string().as_bytes()));
    }
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("untagged"), keep("any", 1)]).await;
    assert!(!ecr.pulls(&signatures[0]).await && ecr.pulls(&signatures[1]).await && ecr.pulls("v2").await);
}

#[tokio::test]
async fn keeps_pinned_image_of_service_after_its_tag_moves() {
    let ecr = start_with_instance().await;
    let unused = ecr.push("live", "unused").await;
    let pinned = ecr.push("live", "one").await;
    let definition = ecr.deploy(1, &format!("{AWS_HOST}/web:live")).await;
    let service = Some((service_key().name, DeploymentId(1)));
    let task = ecr.start_task(NewTask { service, ..new_task(1, &definition, INSTANCE) }).await;
    ecr.report(task, TaskStatus::Running, &pinned).await;
    ecr.push("live", "two").await;
    // The replacement of the only task has yet to start.
    ecr.report(task, TaskStatus::Stopped, &pinned).await;
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("untagged")]).await;
    assert!(ecr.pulls(&pinned).await && !ecr.pulls(&unused).await);
}

#[tokio::test]
async fn keeps_images_of_deployment_and_rollback_target() {
    let ecr = start_with_instance().await;
    for id in 1..=3 {
        ecr.push(&format!("v{id}"), &format!("layer {id}")).await;
        ecr.deploy(id, &format!("127.0.0.1:7030/web:v{id}")).await;
    }
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("any")]).await;
    assert_eq!(ecr.tags().await, json!(["v2", "v3"]));
    let caller = Caller { principal: "test".to_owned() };
    let service = ecr.master.operations.roll_back_service(&caller, None, "web", None).await.unwrap().service;
    assert_eq!(service.definition.as_ref().unwrap().to_string(), "web:2");
}

#[tokio::test]
async fn keeps_image_of_task_set() {
    let ecr = start_with_instance().await;
    ecr.push("blue", "one").await;
    ecr.push("green", "two").await;
    let definition = ecr.register(&format!("{AWS_HOST}/web:green")).await;
    let new =
        CreateService { definition: None, ..Builder::new("default").new_service("web", &definition, 1) };
    ecr.master.propose(Command::CreateService(new)).await;
    let task_set = TaskSet {
        external_id: String::new(),
        scale: Share::ZERO,
        launch_type: LaunchType::Ec2,
        capacity_provider_strategy: Vec::new(),
        network: None,
        tags: Vec::new(),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
    };
    let key = service_key();
    let id = DeploymentId(7);
    ecr.master
        .propose(Command::CreateTaskSet(CreateTaskSet { key, id, definition, task_set, token: None }))
        .await;
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("any")]).await;
    assert_eq!(ecr.tags().await, json!(["green"]));
}

#[tokio::test]
async fn keeps_images_of_tasks_until_they_stop() {
    let ecr = start_with_instance().await;
    let resolved = ecr.push("latest", "one").await;
    let named = ecr.push("by-digest", "two").await;
    ecr.push("other", "three").await;
    let images = [
        format!("{AWS_HOST}/web"),
        format!("127.0.0.1:7030/web:other@{named}"),
        format!("{AWS_HOST}/web/api:other"),
        "library/web:other".to_owned(),
    ];
    for (image, number) in images.iter().zip(1..) {
        ecr.start_task(new_task(number, &ecr.register(image).await, INSTANCE)).await;
    }
    ecr.report(TaskId(1), TaskStatus::Running, &resolved).await;
    ecr.push("latest", "four").await;
    ecr.master.advance_clock(25).await;
    ecr.expire(&[older_than_a_day("any")]).await;
    assert_eq!(ecr.tags().await, json!(["by-digest", "latest"]));
    assert!(ecr.pulls(&resolved).await);
    ecr.report(TaskId(1), TaskStatus::Stopped, &resolved).await;
    ecr.expire(&[older_than_a_day("any")]).await;
    assert_eq!(ecr.tags().await, json!(["by-digest"]));
    assert!(!ecr.pulls(&resolved).await);
}
