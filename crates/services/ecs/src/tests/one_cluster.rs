//! Tests that permissions for one cluster reveal nothing about other clusters.

use barque_test_support::aws::{recorded_at, send};
use expect_test::expect;
use serde_json::{Value, json};

use super::access::request;
use super::master::{INSTANCE, Master};

/// A tag value that exists only in the other clusters.
const SECRET_TAG: &str = "confidential";

/// Creates the permitted cluster `prod`, `prod-2` with the same prefix, and the implicit `default`.
async fn fixture() -> Master {
    let master = Master::start(recorded_at).await;
    let definition = json!({"family": "web", "containerDefinitions": [{"name": "app", "image": "busybox:1", "memory": 16}]});
    master.ok("RegisterTaskDefinition", definition).await;
    let tags = json!([{"key": "of", "value": SECRET_TAG}]);
    for (cluster, tags) in [("prod", json!([])), ("prod-2", tags.clone()), ("default", tags)] {
        if cluster != "default" {
            master.ok("CreateCluster", json!({"clusterName": cluster, "tags": tags})).await;
        }
        let service = json!({"cluster": cluster, "serviceName": format!("{cluster}-web"), "taskDefinition": "web",
            "desiredCount": 0, "tags": tags});
        master.ok("CreateService", service).await;
    }
    master
        .ok("RunTask", json!({"taskDefinition": "web", "tags": [{"key": "of", "value": SECRET_TAG}]}))
        .await;
    master
}

/// The user's calls: to its own cluster, to the others, and to its own cluster with resources of the others.
fn calls(task: &Value, instance: &str, service: &str) -> Vec<(&'static str, Value)> {
    vec![
        ("DescribeClusters", json!({"clusters": ["prod", "prod-2"], "include": ["TAGS"]})),
        ("ListClusters", json!({})),
        ("ListServices", json!({"cluster": "prod"})),
        ("ListServices", json!({"cluster": "prod-2"})),
        ("ListServices", json!({})),
        ("DescribeServices", json!({"cluster": "prod", "services": [service], "include": ["TAGS"]})),
        ("ListServiceDeployments", json!({"cluster": "prod", "service": service})),
        ("ListTasks", json!({"cluster": "prod"})),
        ("ListTasks", json!({"cluster": "prod", "containerInstance": instance})),
        ("DescribeTasks", json!({"cluster": "prod", "tasks": [task], "include": ["TAGS"]})),
        ("DescribeTasks", json!({"tasks": [task], "include": ["TAGS"]})),
        ("GetTaskProtection", json!({"cluster": "prod", "tasks": [task]})),
        ("StopTask", json!({"cluster": "prod", "task": task})),
        ("DescribeContainerInstances", json!({"cluster": "prod", "containerInstances": [instance]})),
        ("ListAttributes", json!({"cluster": "prod", "targetType": "container-instance"})),
        ("ListTagsForResource", json!({"resourceArn": service})),
        ("ListTagsForResource", json!({"resourceArn": task})),
    ]
}

#[tokio::test]
async fn cluster_permission_reveals_nothing_of_other_clusters() {
    let master = fixture().await;
    let allowed_cluster = "arn:aws:ecs:us-east-1:123456789012:cluster/prod";
    let policy = json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:*", "Resource": [allowed_cluster, "arn:aws:ecs:us-east-1:123456789012:*/prod/*"]},
        {"Effect": "Allow", "Action": "ecs:*", "Resource": "*", "Condition": {"ArnEquals": {"ecs:cluster": allowed_cluster}}},
    ]});
    let ann = master.user("ann", &[("prod", policy)]).await;
    let arn = |kind: &str, cluster: &str, name: &str| {
        format!("arn:aws:ecs:us-east-1:123456789012:{kind}/{cluster}/{name}")
    };
    let task = master.ok("ListTasks", json!({})).await["taskArns"][0].clone();
    let instance = arn("container-instance", "default", &INSTANCE.to_string());
    let service = arn("service", "prod-2", "prod-2-web");
    let mut table = String::new();
    for (operation, input) in calls(&task, &instance, &service) {
        let (status, _, body) =
            send(master.gateway.router(), request((&ann.id, &ann.secret), operation, &input)).await;
        assert!(!body.contains(SECRET_TAG), "{operation} {input}: {body}");
        let error = || serde_json::from_str::<Value>(&body).unwrap()["__type"].clone();
        let body = if status == 200 { body } else { error().as_str().unwrap().to_owned() };
        table += &format!("{operation} {input}\n  {body}\n");
    }
    let table =
        table.replace(&INSTANCE.to_string(), "INSTANCE").replace("arn:aws:ecs:us-east-1:123456789012:", "");
    let task = task.as_str().and_then(|arn| arn.rsplit('/').next()).unwrap();
    expect![[r#"
        DescribeClusters {"clusters":["prod","prod-2"],"include":["TAGS"]}
          AccessDeniedException
        ListClusters {}
          AccessDeniedException
        ListServices {"cluster":"prod"}
          {"serviceArns":["service/prod/prod-web"]}
        ListServices {"cluster":"prod-2"}
          AccessDeniedException
        ListServices {}
          AccessDeniedException
        DescribeServices {"cluster":"prod","include":["TAGS"],"services":["service/prod-2/prod-2-web"]}
          InvalidParameterException
        ListServiceDeployments {"cluster":"prod","service":"service/prod-2/prod-2-web"}
          InvalidParameterException
        ListTasks {"cluster":"prod"}
          {"taskArns":[]}
        ListTasks {"cluster":"prod","containerInstance":"container-instance/default/INSTANCE"}
          InvalidParameterException
        DescribeTasks {"cluster":"prod","include":["TAGS"],"tasks":["task/default/TASK"]}
          InvalidParameterException
        DescribeTasks {"include":["TAGS"],"tasks":["task/default/TASK"]}
          AccessDeniedException
        GetTaskProtection {"cluster":"prod","tasks":["task/default/TASK"]}
          InvalidParameterException
        StopTask {"cluster":"prod","task":"task/default/TASK"}
          InvalidParameterException
        DescribeContainerInstances {"cluster":"prod","containerInstances":["container-instance/default/INSTANCE"]}
          InvalidParameterException
        ListAttributes {"cluster":"prod","targetType":"container-instance"}
          {"attributes":[]}
        ListTagsForResource {"resourceArn":"service/prod-2/prod-2-web"}
          AccessDeniedException
        ListTagsForResource {"resourceArn":"task/default/TASK"}
          AccessDeniedException
    "#]]
    .assert_eq(&table.replace(task, "TASK"));
}
