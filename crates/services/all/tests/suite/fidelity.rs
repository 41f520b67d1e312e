//! Answers in which the services once differed from AWS.

use crate::master::Master;
use barque_policy::{Document, PolicyKind};
use barque_service_kit::Code;
use serde_json::{Value, json};

fn allow(action: &str) -> Value {
    json!({"Effect": "Allow", "Action": action, "Resource": "*"})
}

#[tokio::test]
async fn every_aws_managed_policy_can_be_evaluated() {
    let master = Master::start().await;
    let mut faults = Vec::new();
    let mut count = 0;

    let mut input = json!({"Scope": "AWS", "MaxItems": 1000});
    while !input.is_null() {
        let page = master.ok("iam:ListPolicies", input.take()).await;
        for policy in page["Policies"].as_array().unwrap() {
            let version = master
                .ok("iam:GetPolicyVersion", json!({"PolicyArn": policy["Arn"], "VersionId": "v1"}))
                .await;
            let document =
                percent_encoding::percent_decode_str(version["PolicyVersion"]["Document"].as_str().unwrap());
            let parsed = Document::parse_as(PolicyKind::Stored, &document.decode_utf8_lossy());
            faults.extend(parsed.err().map(|error| format!("{}: {error}", policy["PolicyName"])));
            count += 1;
        }
        input = page
            .get("Marker")
            .map(|marker| json!({"Scope": "AWS", "MaxItems": 1000, "Marker": marker}))
            .unwrap_or_default();
    }

    assert!(count > 1500 && faults.is_empty(), "{count} {faults:#?}");
}

#[tokio::test]
async fn aws_managed_policy_grants_what_it_does_for_served_services() {
    let master = Master::start().await;
    let user = master.user("ann", &[]).await;
    let attachment =
        |name: &str| json!({"UserName": "ann", "PolicyArn": format!("arn:aws:iam::aws:policy/{name}")});

    master.rejected("iam:AttachUserPolicy", attachment("CloudWatchFulAccess")).await;
    master.ok("iam:AttachUserPolicy", attachment("AmazonGlacierFullAccess")).await;
    assert_eq!(
        master.call_as(&user, "ec2:DescribeVpcs", json!({})).await.unwrap_err().code,
        Code::AccessDenied
    );

    master.ok("iam:AttachUserPolicy", attachment("ReadOnlyAccess")).await;
    master.call_as(&user, "ec2:DescribeVpcs", json!({})).await.unwrap();
    let denied = master.call_as(&user, "ec2:CreateVpc", json!({"CidrBlock": "10.9.0.0/16"})).await;
    assert_eq!(denied.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn accepts_the_conditions_that_aws_accepts() {
    let master = Master::start().await;
    let mut trust = json!({"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ecs-tasks.amazonaws.com"}});
    trust["Condition"] = json!({"StringLike": {"aws:SourceArn": "*:cluster/shop"}});
    let document = |statement: &Value| json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    master
        .ok("iam:CreateRole", json!({"RoleName": "web", "AssumeRolePolicyDocument": document(&trust)}))
        .await;
    assert_eq!(master.ok("iam:GetRole", json!({"RoleName": "web"})).await["Role"]["RoleLastUsed"], json!({}));

    for condition in [
        json!({"StringEquals": {"aws:PrincipalAccount": "${aws:ResourceAccount}"}}),
        json!({"StringLike": {"iam:AssociatedResourceArn": "arn:aws:ecs:*"}}),
        json!({"ForAnyValue:StringLikeIfExists": {"aws:TagKeys": "team-*"}}),
    ] {
        let mut statement = allow("iam:PassRole");
        statement["Condition"] = condition;
        master
            .ok(
                "iam:PutRolePolicy",
                json!({"RoleName": "web", "PolicyName": "p", "PolicyDocument": document(&statement)}),
            )
            .await;
    }
}

#[tokio::test]
async fn public_parameters_have_defaults_that_only_an_administrator_can_change() {
    let master = Master::start().await;
    let value = async |name: &str| {
        master.ok("ssm:GetParameter", json!({"Name": name})).await["Parameter"]["Value"].clone()
    };
    let fluent_bit = "/aws/service/aws-for-fluent-bit/stable";
    assert_eq!(value(fluent_bit).await, "public.ecr.aws/aws-observability/aws-for-fluent-bit:stable");
    for path in
        ["amazon-linux", "amazon-linux-2/gpu", "amazon-linux-2/kernel-5.10/arm64", "amazon-linux-2023/neuron"]
    {
        value(&format!("/aws/service/ecs/optimized-ami/{path}/recommended/image_id")).await;
    }

    let put = json!({"Name": fluent_bit, "Type": "String", "Value": "mirror/fluent-bit"});
    let user = master.user("ann", &[allow("ssm:*")]).await;
    assert_eq!(
        master.call_as(&user, "ssm:PutParameter", put.clone()).await.unwrap_err().code,
        Code::AccessDenied
    );
    master.ok("ssm:PutParameter", put).await;
    master.call_as(&user, "ssm:DeleteParameter", json!({"Name": fluent_bit})).await.unwrap_err();
    master.call_as(&user, "ssm:DeleteParameters", json!({"Names": [fluent_bit]})).await.unwrap_err();
    assert_eq!(value(fluent_bit).await, "mirror/fluent-bit");
}

#[tokio::test]
async fn parameters_keep_the_requested_name_and_stand_for_secrets() {
    let master = Master::start().await;
    master.ok("ssm:PutParameter", json!({"Name": "db_host", "Type": "String", "Value": "db"})).await;
    master.ok("secretsmanager:CreateSecret", json!({"Name": "db+1", "SecretString": "hunter2"})).await;

    let names = ["/aws/reference/secretsmanager/db+1", "/aws/reference/secretsmanager/none", "/db_host"];
    let input = json!({"Names": names, "WithDecryption": true});
    let found = master.ok("ssm:GetParameters", input.clone()).await;
    assert_eq!(found["Parameters"][0]["Value"], "hunter2");
    assert_eq!(found["Parameters"][1]["Name"], "/db_host");
    assert_eq!(found["InvalidParameters"], json!([names[1]]));

    let deny = json!({"Effect": "Deny", "Action": "ssm:*", "Resource": format!("arn:aws:ssm:*:*:parameter{}", names[0])});
    let denied = master.user("bob", &[allow("*"), deny]).await;
    let selected = json!({"Name": format!("{}:AWSCURRENT", names[0]), "WithDecryption": true});
    assert_eq!(
        master.call_as(&denied, "ssm:GetParameter", selected).await.unwrap_err().code,
        Code::AccessDenied
    );

    master.rejected("ssm:GetParameter", json!({"Name": names[0]})).await;
    let user = master.user("ann", &[allow("ssm:*")]).await;
    assert_eq!(master.call_as(&user, "ssm:GetParameters", input).await.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn outdated_secret_version_is_no_longer_pending() {
    let master = Master::start().await;
    let first = master.ok("secretsmanager:CreateSecret", json!({"Name": "db", "SecretString": "1"})).await;
    let pending = json!({"SecretId": "db", "SecretString": "2", "VersionStages": ["AWSPENDING"]});
    let second = master.ok("secretsmanager:PutSecretValue", pending).await["VersionId"].clone();
    let promote = json!({"SecretId": "db", "VersionStage": "AWSCURRENT", "MoveToVersionId": second, "RemoveFromVersionId": first["VersionId"]});
    master.ok("secretsmanager:UpdateSecretVersionStage", promote).await;
    master.ok("secretsmanager:PutSecretValue", json!({"SecretId": "db", "SecretString": "3"})).await;

    let outdated =
        master.ok("secretsmanager:GetSecretValue", json!({"SecretId": "db", "VersionId": second})).await;
    assert_eq!(outdated["VersionStages"], json!(["AWSPREVIOUS"]));

    let deleted = master
        .ok("secretsmanager:DeleteSecret", json!({"SecretId": "none", "ForceDeleteWithoutRecovery": true}))
        .await;
    assert!(deleted["Name"] == "none" && deleted["ARN"].is_string(), "{deleted}");
}

#[tokio::test]
async fn event_patterns_and_templates_follow_aws() {
    let master = Master::start().await;
    let test = |detail: Value, pattern: Value| {
        let event = json!({"id": "1", "account": "000000000000", "source": "shop", "time": "2026-01-01T00:00:00Z",
            "region": "us-east-1", "resources": [], "detail-type": "order", "detail": detail});
        json!({"Event": event.to_string(), "EventPattern": json!({"detail": pattern}).to_string()})
    };

    for (detail, pattern, is_match) in [
        (json!({"order.paid": true}), json!({"order": {"paid": [true]}}), true),
        (json!({"a": {"b.c": 1}}), json!({"a.b": {"c": [1]}}), true),
        (json!({"order.paid": true}), json!({"order": {"paid": [{"exists": false}]}}), false),
    ] {
        assert_eq!(master.ok("events:TestEventPattern", test(detail, pattern)).await["Result"], is_match);
    }
    for operator in ["prefix", "suffix"] {
        let error = master
            .rejected(
                "events:TestEventPattern",
                test(json!({}), json!({"a": [{"anything-but": {operator: ""}}]})),
            )
            .await;
        assert_eq!(error.code.json_name(), "InvalidEventPatternException");
    }

    master.ok("events:PutRule", json!({"Name": "orders", "EventPattern": r#"{"source": ["shop"]}"#})).await;
    let transformer =
        json!({"InputPathsMap": {"order": "$.detail.id"}, "InputTemplate": r#"{"message": "order <ordr>"}"#});
    let target = json!({"Id": "1", "Arn": "arn:aws:lambda:us-east-1:000000000000:function:f", "InputTransformer": transformer});
    let error = master.rejected("events:PutTargets", json!({"Rule": "orders", "Targets": [target]})).await;
    assert!(error.message.contains("<ordr>"), "{error}");
}

#[tokio::test]
async fn default_labels_distinguish_the_queries() {
    let master = Master::start().await;
    let metric = json!({"Namespace": "shop", "MetricName": "latency"});
    let query = |id: &str, stat: &str| json!({"Id": id, "MetricStat": {"Metric": metric, "Period": 60, "Stat": stat}});
    let now_s = master.operations.replica().now().0 / 1000;

    let queries = [query("a", "Average"), query("b", "Maximum")];
    let data = master
        .ok(
            "cloudwatch:GetMetricData",
            json!({"MetricDataQueries": queries, "StartTime": now_s - 60, "EndTime": now_s}),
        )
        .await;
    assert_eq!(data["MetricDataResults"][0]["Label"], "latency Average");
    assert_eq!(data["MetricDataResults"][1]["Label"], "latency Maximum");
}

#[tokio::test]
async fn accepts_zone_ids_and_namespaces_with_colons() {
    let master = Master::start().await;
    let zones = master.ok("ec2:DescribeAvailabilityZones", json!({"ZoneIds": ["use1-az2"]})).await;
    assert_eq!(zones["AvailabilityZones"][0]["ZoneName"], "us-east-1b");

    master.ok("logs:CreateLogGroup", json!({"logGroupName": "/ecs/shop"})).await;
    let metric = json!({"metricName": "errors", "metricNamespace": "shop:prod", "metricValue": "1"});
    let filter = json!({"logGroupName": "/ecs/shop", "filterName": "errors", "filterPattern": "ERROR", "metricTransformations": [metric]});
    master.ok("logs:PutMetricFilter", filter).await;

    for (pattern, count) in [("^/ecs|none", 1), ("shop", 1), ("^shop", 0)] {
        let listed = master.ok("logs:ListLogGroups", json!({"logGroupNamePattern": pattern})).await;
        assert_eq!(listed["logGroups"].as_array().unwrap().len(), count, "{pattern}");
    }
}

#[tokio::test]
async fn cluster_creates_its_default_namespace_only_if_it_is_created() {
    let master = Master::start().await;
    let requester = barque_operations::access::Requester {
        principal: master.user("ann", &[allow("ecs:*")]).await,
        access_key_id: None,
        source: None,
        is_tls: false,
    };
    let services = barque_services::build();
    let create = async |cluster: Value| {
        services.invoke(&master.operations, &requester, "ecs:CreateCluster", cluster).await
    };
    let namespaces =
        async || master.ok("servicediscovery:ListNamespaces", json!({})).await["Namespaces"].clone();

    let defaults = json!({"namespace": "shop"});
    create(
        json!({"clusterName": "shop", "serviceConnectDefaults": defaults, "capacityProviders": ["missing"]}),
    )
    .await
    .unwrap_err();
    assert_eq!(namespaces().await, json!([]));

    let created = create(json!({"clusterName": "shop", "serviceConnectDefaults": defaults})).await.unwrap();
    assert_eq!(created["cluster"]["serviceConnectDefaults"]["namespace"], namespaces().await[0]["Arn"]);
}
