//! Settings that are only recorded: they read back, are listed while in use, and end with their resource.

use crate::master::Master;
use expect_test::expect;
use serde_json::{Value, json};

async fn listed(master: &Master) -> String {
    let output = master.ok("barque:ListRecordedSettings", json!({})).await;
    let line =
        |setting: &Value| format!("{} {}: {}\n", setting["kind"], setting["setting"], setting["consequence"]);
    output["settings"].as_array().unwrap().iter().map(line).collect::<String>().replace('"', "")
}

#[tokio::test]
async fn field_reads_back_until_it_is_reset_or_its_resource_is_deleted() {
    let master = Master::start().await;
    let scanning =
        |scans: bool| json!({"repositoryName": "web", "imageScanningConfiguration": {"scanOnPush": scans}});
    let scans = async || {
        let described = master.ok("ecr:DescribeRepositories", json!({})).await;
        described["repositories"][0]["imageScanningConfiguration"]["scanOnPush"].as_bool().unwrap()
    };

    master.ok("ecr:CreateRepository", scanning(true)).await;
    assert!(scans().await);
    assert_eq!(
        listed(&master).await,
        "ecr:repository imageScanningConfiguration.scanOnPush: No image is scanned.\n"
    );

    master.ok("ecr:PutImageScanningConfiguration", scanning(false)).await;
    assert!(!scans().await);
    assert_eq!(listed(&master).await, "");

    // A refused call records nothing.
    master.rejected("ecr:CreateRepository", scanning(true)).await;
    assert!(!scans().await);

    master.ok("ecr:PutImageScanningConfiguration", scanning(true)).await;
    master.ok("ecr:DeleteRepository", json!({"repositoryName": "web"})).await;
    master.ok("ecr:CreateRepository", json!({"repositoryName": "web"})).await;
    assert!(!scans().await);
}

#[tokio::test]
async fn update_replaces_only_the_structures_that_it_has() {
    let master = crate::lambda::start(&std::sync::Arc::default()).await;
    let update = async |mut input: Value| {
        input["FunctionName"] = "f".into();
        master.ok("lambda:UpdateFunctionConfiguration", input).await
    };

    update(json!({"TracingConfig": {"Mode": "Active"}, "LoggingConfig": {"LogFormat": "JSON", "SystemLogLevel": "WARN"}})).await;
    let function = update(json!({"LoggingConfig": {"LogFormat": "JSON"}})).await;

    assert_eq!(function["TracingConfig"], json!({"Mode": "Active"}));
    assert_eq!(function["LoggingConfig"], json!({"LogFormat": "JSON", "LogGroup": "/aws/lambda/f"}));
}

#[tokio::test]
async fn network_lists_what_it_records_and_refuses_what_would_not_protect() {
    let master = Master::start().await;
    let vpc = master
        .ok("ec2:CreateVpc", json!({"CidrBlock": "10.9.0.0/16", "AmazonProvidedIpv6CidrBlock": true}))
        .await;
    let vpc = &vpc["Vpc"]["VpcId"];
    let acl =
        master.ok("ec2:CreateNetworkAcl", json!({"VpcId": vpc})).await["NetworkAcl"]["NetworkAclId"].clone();
    let endpoint = json!({"VpcId": vpc, "ServiceName": "com.amazonaws.us-east-1.s3", "ClientToken": "once"});
    let first = master.ok("ec2:CreateVpcEndpoint", endpoint.clone()).await;
    assert_eq!(master.ok("ec2:CreateVpcEndpoint", endpoint).await, first);

    let statement = json!({"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*"});
    let policy = json!({"Statement": [statement]}).to_string();
    let entry = json!({"NetworkAclId": acl, "RuleNumber": 1, "Egress": false, "Protocol": "-1", "RuleAction": "deny", "CidrBlock": "0.0.0.0/0"});
    for (action, input, cause) in [
        ("ec2:CreateNetworkAclEntry", entry, "RuleAction"),
        (
            "ec2:CreateVpcEndpoint",
            json!({"VpcId": vpc, "ServiceName": "s3", "PolicyDocument": policy}),
            "does not enforce",
        ),
        (
            "ec2:CreateSubnet",
            json!({"VpcId": vpc, "CidrBlock": "10.9.1.0/24", "Ipv6CidrBlock": "fd00::/64"}),
            "not within",
        ),
        ("ec2:DeleteVpc", json!({"VpcId": vpc}), "has dependencies"),
    ] {
        let error = master.rejected(action, input).await;
        assert!(error.message.contains(cause), "{action}: {error}");
    }

    expect![[r#"
        ec2:ipv6-cidr-block : Tasks have no IPv6 address, and no IPv6 traffic is routed.
        ec2:network-acl : The ACL allows all traffic, even if it has no entries.
        ec2:vpc-endpoint : No traffic uses the endpoint. A task reaches AWS only through a gateway of its subnet.
    "#]].assert_eq(&listed(&master).await);
}

/// Returns the cells of the rows of a page's tables, each row with the heading of its section.
fn rows(page: &str) -> Vec<(&str, Vec<&str>)> {
    let mut section = "ecs";
    let row = |line: &'_ str| {
        line.starts_with("| ") && !line.starts_with("| Operation") && !line.starts_with("| Refused")
    };

    let mut rows = Vec::new();
    for line in page.lines() {
        section = line.strip_prefix("## ").and_then(|heading| heading.split(' ').next()).unwrap_or(section);
        rows.extend(row(line).then(|| (section, line.split('|').skip(1).map(str::trim).collect())));
    }
    rows
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, rest)) => {
            name.strip_prefix(start).is_some_and(|name| (0..=name.len()).any(|at| matches(rest, &name[at..])))
        }
        None => pattern == name,
    }
}

/// An operation or a field that a newer model adds is refused until it is classified.
#[test]
fn every_refusal_has_a_reason() {
    let reasons = rows(include_str!("../../../../../deploy/docs/reference/refusals.md"));
    let tables = [
        include_str!("../../../../../deploy/docs/reference/aws-operations.md"),
        include_str!("../../../../../deploy/docs/reference/aws-services.md"),
    ];

    let mut refused = std::collections::BTreeSet::new();
    for (service, cells) in tables.into_iter().flat_map(rows) {
        refused.extend((cells[1] == "refused").then(|| (service, format!("{}()", cells[0]))));
        let fields = cells[2].split('`').skip(1).step_by(2);
        refused.extend(fields.map(|field| (service, field.split('=').next().unwrap().to_owned())));
    }

    let patterns = reasons
        .iter()
        .flat_map(|(service, cells)| cells[0].split('`').skip(1).step_by(2).map(|it| (*service, it)));
    // A pattern for operations ends with parentheses, and does not apply to fields.
    let covers = |(of, pattern): (&str, &str), (service, name): &(&str, String)| {
        of == *service && pattern.ends_with("()") == name.ends_with("()") && matches(pattern, name)
    };
    let unexplained = refused.iter().filter(|each| !patterns.clone().any(|pattern| covers(pattern, each)));
    let obsolete = patterns.clone().filter(|pattern| !refused.iter().any(|each| covers(*pattern, each)));

    assert_eq!(Vec::from_iter(unexplained), Vec::<&(&str, String)>::new(), "add reasons to refusals.md");
    assert_eq!(Vec::from_iter(obsolete), [], "remove these patterns from refusals.md");
}
