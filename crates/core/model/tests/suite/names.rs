//! Parsing, formatting and error messages of names, IDs and ARNs.

use barque_model::id::{ServiceKey, is_name};
use barque_model::{
    ClusterName, DeploymentId, Family, InstanceId, Invalid, Scope, ServiceName, TaskDefinitionId, TaskId,
};
use expect_test::{Expect, expect};
use proptest::prelude::*;
use std::fmt::Display;

fn scope() -> Scope {
    Scope { region: "us-east-1".into(), account: "000000000000".into() }
}

fn cluster() -> ClusterName {
    ClusterName::new("blue").unwrap()
}

/// Prints one line per input with its parse result.
fn check<T: Display>(parse: impl Fn(&str) -> Result<T, Invalid>, inputs: &[&str], expected: Expect) {
    let line = |input: &&str| match parse(input) {
        Ok(value) => format!("{input:?} is {value}\n"),
        Err(Invalid::Parameter(message)) => format!("{input:?} InvalidParameterException: {message}\n"),
        Err(Invalid::Client(message)) => format!("{input:?} ClientException: {message}\n"),
    };
    expected.assert_eq(&inputs.iter().map(line).collect::<String>());
}

#[test]
fn validates_name_characters_and_length() {
    let longest = "x".repeat(255);
    let too_long = "x".repeat(256);
    assert!(is_name(&longest) && !is_name(&too_long));
    check(
        ClusterName::new,
        &["default", "A-b_9", "", "a b", "a/b", "ä"],
        expect![[r#"
        "default" is default
        "A-b_9" is A-b_9
        "" InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores.
        "a b" InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores.
        "a/b" InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores.
        "ä" InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores.
    "#]],
    );
    check(
        ServiceName::new,
        &["web", "web:1"],
        expect![[r#"
        "web" is web
        "web:1" InvalidParameterException: Service name should be 1 to 255 letters, digits, hyphens and underscores.
    "#]],
    );
    check(
        Family::new,
        &["job", "job:1"],
        expect![[r#"
        "job" is job
        "job:1" InvalidParameterException: Family should be 1 to 255 letters, digits, hyphens and underscores.
    "#]],
    );
}

#[test]
fn ids_require_32_lowercase_hex_digits() {
    let parse = |text: &str| text.parse::<TaskId>();
    check(
        parse,
        &[
            "0123456789abcdef0123456789abcdef",
            "00000000000000000000000000000001",
            "0123456789ABCDEF0123456789ABCDEF",
            "0123456789abcdef",
            "0123456789abcdef0123456789abcdeg",
            "+123456789abcdef0123456789abcdef",
            "-",
        ],
        expect![[r#"
            "0123456789abcdef0123456789abcdef" is 0123456789abcdef0123456789abcdef
            "00000000000000000000000000000001" is 00000000000000000000000000000001
            "0123456789ABCDEF0123456789ABCDEF" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: 0123456789ABCDEF0123456789ABCDEF
            "0123456789abcdef" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: 0123456789abcdef
            "0123456789abcdef0123456789abcdeg" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: 0123456789abcdef0123456789abcdeg
            "+123456789abcdef0123456789abcdef" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: +123456789abcdef0123456789abcdef
            "-" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: -
        "#]],
    );
}

#[test]
fn deployment_ids_use_ecs_format() {
    let parse = |text: &str| text.parse::<DeploymentId>();
    check(
        parse,
        &[
            "ecs-svc/1234567890123456789",
            "ecs-svc/",
            "ecs-svc/+1",
            "1234567890123456789",
            "ecs-svc/99999999999999999999",
        ],
        expect![[r#"
            "ecs-svc/1234567890123456789" is ecs-svc/1234567890123456789
            "ecs-svc/" InvalidParameterException: Invalid deployment id: ecs-svc/
            "ecs-svc/+1" InvalidParameterException: Invalid deployment id: ecs-svc/+1
            "1234567890123456789" InvalidParameterException: Invalid deployment id: 1234567890123456789
            "ecs-svc/99999999999999999999" InvalidParameterException: Invalid deployment id: ecs-svc/99999999999999999999
        "#]],
    );
}

#[test]
fn arns_use_long_format() {
    let scope = scope();
    let cluster = cluster();
    let key = ServiceKey { cluster: cluster.clone(), name: ServiceName::new("web").unwrap() };
    let definition = TaskDefinitionId { family: Family::new("web").unwrap(), revision: 3 };
    let deployment = DeploymentId::from_entropy(5);
    let arns = [
        scope.cluster(&cluster),
        scope.service(&key),
        scope.task(&cluster, TaskId(1)),
        scope.instance(&cluster, InstanceId(2)),
        scope.container(&cluster, TaskId(1), 0),
        scope.task_definition(&definition),
        scope.service_deployment(&key, deployment),
        scope.service_revision(&key, deployment),
    ];
    expect![[r#"
        arn:aws:ecs:us-east-1:000000000000:cluster/blue
        arn:aws:ecs:us-east-1:000000000000:service/blue/web
        arn:aws:ecs:us-east-1:000000000000:task/blue/00000000000000000000000000000001
        arn:aws:ecs:us-east-1:000000000000:container-instance/blue/00000000000000000000000000000002
        arn:aws:ecs:us-east-1:000000000000:container/blue/00000000000000000000000000000001/9e3779b9-7f4a-7c15-f39c-c0605cedc834
        arn:aws:ecs:us-east-1:000000000000:task-definition/web:3
        arn:aws:ecs:us-east-1:000000000000:service-deployment/blue/web/1000000000000000005
        arn:aws:ecs:us-east-1:000000000000:service-revision/blue/web/1000000000000000005"#]]
    .assert_eq(&arns.join("\n"));
}

#[test]
fn container_ids_are_unique_across_tasks() {
    let arns = (0..1000_usize).map(|n| scope().container(&cluster(), TaskId((n as u128 / 10) << 64), n % 10));
    let ids: std::collections::BTreeSet<_> = arns.map(|arn| arn[arn.len() - 36..].to_owned()).collect();
    assert_eq!(ids.len(), 1000);
}

#[test]
fn parses_cluster_name_or_arn() {
    check(
        |text| scope().parse_cluster(Some(text)),
        &[
            "blue",
            "arn:aws:ecs:us-east-1:000000000000:cluster/blue",
            "arn:aws:ecs:eu-west-1:000000000000:cluster/blue",
            "arn:aws:ecs:us-east-1:111111111111:cluster/blue",
            "arn:aws:ecs:us-east-1:000000000000:service/blue",
            "arn:aws:ecs:us-east-1:000000000000:cluster/",
            "arn:aws:sns:us-east-1:000000000000:cluster/blue",
            "arn:",
            "blue/green",
        ],
        expect![[r#"
            "blue" is blue
            "arn:aws:ecs:us-east-1:000000000000:cluster/blue" is blue
            "arn:aws:ecs:eu-west-1:000000000000:cluster/blue" InvalidParameterException: Invalid identifier: arn:aws:ecs:eu-west-1:000000000000:cluster/blue is not a cluster ARN of this region and account
            "arn:aws:ecs:us-east-1:111111111111:cluster/blue" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:111111111111:cluster/blue is not a cluster ARN of this region and account
            "arn:aws:ecs:us-east-1:000000000000:service/blue" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:000000000000:service/blue is not a cluster ARN of this region and account
            "arn:aws:ecs:us-east-1:000000000000:cluster/" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:000000000000:cluster/ is not a cluster ARN of this region and account
            "arn:aws:sns:us-east-1:000000000000:cluster/blue" InvalidParameterException: Invalid identifier: arn:aws:sns:us-east-1:000000000000:cluster/blue is not a cluster ARN of this region and account
            "arn:" InvalidParameterException: Invalid identifier: arn: is not a cluster ARN of this region and account
            "blue/green" InvalidParameterException: Cluster name should be 1 to 255 letters, digits, hyphens and underscores.
        "#]],
    );
    assert_eq!(scope().parse_cluster(None).unwrap().as_str(), "default");
}

#[test]
fn parses_service_name_or_arn() {
    check(
        |text| scope().parse_service(&cluster(), text),
        &[
            "web",
            "arn:aws:ecs:us-east-1:000000000000:service/blue/web",
            // The format before 2018.
            "arn:aws:ecs:us-east-1:000000000000:service/web",
            "arn:aws:ecs:us-east-1:000000000000:service/red/web",
            "web!",
        ],
        expect![[r#"
            "web" is web
            "arn:aws:ecs:us-east-1:000000000000:service/blue/web" is web
            "arn:aws:ecs:us-east-1:000000000000:service/web" is web
            "arn:aws:ecs:us-east-1:000000000000:service/red/web" InvalidParameterException: Identifier is for red. Cluster is blue.
            "web!" InvalidParameterException: Service name should be 1 to 255 letters, digits, hyphens and underscores.
        "#]],
    );
}

#[test]
fn parses_task_and_instance_id_or_arn() {
    let id = "0123456789abcdef0123456789abcdef";
    let arn = |kind: &str, cluster: &str| format!("arn:aws:ecs:us-east-1:000000000000:{kind}/{cluster}/{id}");
    check(
        |text| scope().parse_task(&cluster(), text),
        &[id, &arn("task", "blue"), &arn("task", "red"), &arn("container-instance", "blue"), "nonsense"],
        expect![[r#"
            "0123456789abcdef0123456789abcdef" is 0123456789abcdef0123456789abcdef
            "arn:aws:ecs:us-east-1:000000000000:task/blue/0123456789abcdef0123456789abcdef" is 0123456789abcdef0123456789abcdef
            "arn:aws:ecs:us-east-1:000000000000:task/red/0123456789abcdef0123456789abcdef" InvalidParameterException: Identifier is for red. Cluster is blue.
            "arn:aws:ecs:us-east-1:000000000000:container-instance/blue/0123456789abcdef0123456789abcdef" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:000000000000:container-instance/blue/0123456789abcdef0123456789abcdef is not a task ARN of this region and account
            "nonsense" InvalidParameterException: task longArn, shortId or id should be 32 hexadecimal digits: nonsense
        "#]],
    );
    check(
        |text| scope().parse_instance(&cluster(), text),
        &[id, &arn("container-instance", "blue"), &arn("task", "blue"), "nonsense"],
        expect![[r#"
            "0123456789abcdef0123456789abcdef" is 0123456789abcdef0123456789abcdef
            "arn:aws:ecs:us-east-1:000000000000:container-instance/blue/0123456789abcdef0123456789abcdef" is 0123456789abcdef0123456789abcdef
            "arn:aws:ecs:us-east-1:000000000000:task/blue/0123456789abcdef0123456789abcdef" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:000000000000:task/blue/0123456789abcdef0123456789abcdef is not a container-instance ARN of this region and account
            "nonsense" InvalidParameterException: container instance longArn, shortId or id should be 32 hexadecimal digits: nonsense
        "#]],
    );
}

#[test]
fn parses_task_definition_references() {
    let parse = |text: &str| {
        let (family, revision) = scope().parse_task_definition(text)?;
        Ok(format!("{family} {revision:?}"))
    };
    check(
        parse,
        &[
            "web",
            "web:3",
            "arn:aws:ecs:us-east-1:000000000000:task-definition/web:3",
            "web:0",
            "web:-1",
            "web:x",
            "web:4294967296",
            "web:3:4",
            "we b",
            "arn:aws:ecs:us-east-1:000000000000:task/web:3",
        ],
        expect![[r#"
            "web" is web None
            "web:3" is web Some(3)
            "arn:aws:ecs:us-east-1:000000000000:task-definition/web:3" is web Some(3)
            "web:0" ClientException: Invalid revision number. Number: 0
            "web:-1" ClientException: Invalid revision number. Number: -1
            "web:x" ClientException: Invalid revision number. Number: x
            "web:4294967296" ClientException: Invalid revision number. Number: 4294967296
            "web:3:4" ClientException: Invalid revision number. Number: 3:4
            "we b" InvalidParameterException: Family should be 1 to 255 letters, digits, hyphens and underscores.
            "arn:aws:ecs:us-east-1:000000000000:task/web:3" InvalidParameterException: Invalid identifier: arn:aws:ecs:us-east-1:000000000000:task/web:3 is not a task-definition ARN of this region and account
        "#]],
    );
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn ids_round_trip(number in any::<u128>(), entropy in any::<u64>()) {
        prop_assert_eq!(TaskId(number).to_string().parse(), Ok(TaskId(number)));
        prop_assert_eq!(InstanceId(number).to_string().parse(), Ok(InstanceId(number)));
        let deployment = DeploymentId::from_entropy(entropy);
        prop_assert_eq!(deployment.to_string().len(), "ecs-svc/".len() + 19);
        prop_assert!(i64::try_from(deployment.0).is_ok());
        prop_assert_eq!(deployment.to_string().parse(), Ok(deployment));
    }

    #[test]
    fn arns_round_trip(number in any::<u128>(), name in "[A-Za-z0-9_-]{1,255}", revision in 1..=u32::MAX) {
        let scope = scope();
        let cluster = cluster();
        let service = ServiceName::new(&name).unwrap();
        let key = ServiceKey { cluster: cluster.clone(), name: service.clone() };
        prop_assert_eq!(scope.parse_task(&cluster, &scope.task(&cluster, TaskId(number))), Ok(TaskId(number)));
        prop_assert_eq!(scope.parse_service(&cluster, &scope.service(&key)), Ok(service));
        let definition = TaskDefinitionId { family: Family::new(&name).unwrap(), revision };
        let parse = scope.parse_task_definition(&scope.task_definition(&definition));
        prop_assert_eq!(parse, Ok((definition.family, Some(revision))));
    }

    #[test]
    fn parsers_never_panic(text in ".{0,80}") {
        let scope = scope();
        let cluster = cluster();
        let _ = scope.parse_cluster(Some(&text));
        let _ = scope.parse_service(&cluster, &text);
        let _ = scope.parse_task(&cluster, &text);
        let _ = scope.parse_instance(&cluster, &text);
        let _ = scope.parse_task_definition(&text);
        let _ = text.parse::<DeploymentId>();
    }
}
