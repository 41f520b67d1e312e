//! Tests of validation against the ECS schema.

use std::sync::LazyLock;

use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::validate::{constraints, supported, types};
use expect_test::{Expect, expect};
use proptest::prelude::*;
use serde_json::{Value, json};

static ECS: LazyLock<Schema> = LazyLock::new(super::schema);

fn check(operation: &str, document: Value, expected: Expect) {
    let input = ECS.operation(operation).unwrap().input.unwrap();
    let outcome = match types::check(&ECS, input, &document) {
        Err(mismatch) => mismatch.to_string(),
        Ok(()) => constraints::check(&ECS, input, &document).unwrap_or_else(|| "fine".to_owned()),
    };
    expected.assert_eq(&outcome);
}

#[test]
fn type_mismatch_names_field() {
    check(
        "ListClusters",
        json!({"maxResults": "2"}),
        expect!["STRING_VALUE cannot be converted to Integer (at 'maxResults')"],
    );
    check(
        "ListClusters",
        json!({"maxResults": 2.5}),
        expect!["NUMBER_VALUE cannot be converted to Integer (at 'maxResults')"],
    );
    check(
        "ListClusters",
        json!({"maxResults": 2_147_483_648_u64}),
        expect!["NUMBER_VALUE cannot be converted to Integer (at 'maxResults')"],
    );
    check(
        "ListClusters",
        json!({"nextToken": 5}),
        expect!["NUMBER_VALUE cannot be converted to String (at 'nextToken')"],
    );
    check(
        "DescribeTasks",
        json!({"tasks": "a"}),
        expect!["STRING_VALUE cannot be converted to List (at 'tasks')"],
    );
    check(
        "DescribeTasks",
        json!({"tasks": ["a", {}]}),
        expect!["START_OBJECT cannot be converted to String (at 'tasks.2.member')"],
    );
    check(
        "RunTask",
        json!({"taskDefinition": "a", "overrides": []}),
        expect!["START_ARRAY cannot be converted to Structure (at 'overrides')"],
    );
    check(
        "RunTask",
        json!({"taskDefinition": "a", "enableExecuteCommand": "true"}),
        expect!["STRING_VALUE cannot be converted to Boolean (at 'enableExecuteCommand')"],
    );
    let container = json!({"name": "a", "dockerLabels": {"k": 1}});
    let definition = json!({"family": "a", "containerDefinitions": [{}, container]});
    check(
        "RegisterTaskDefinition",
        definition,
        expect![[
            r#"NUMBER_VALUE cannot be converted to String (at 'containerDefinitions.2.member.dockerLabels.k')"#
        ]],
    );
}

#[test]
fn unknown_members_and_nulls_are_ignored() {
    check("ListClusters", json!({"maxResults": null, "unheardOf": {"a": [1]}}), expect![["fine"]]);
}

#[test]
fn reports_constraint_violations_together() {
    check(
        "RegisterTaskDefinition",
        json!({}),
        expect![[
            r#"2 validation errors detected: Value null at 'containerDefinitions' failed to satisfy constraint: Member must not be null; Value null at 'family' failed to satisfy constraint: Member must not be null"#
        ]],
    );
    check(
        "DescribeTasks",
        json!({"tasks": [null]}),
        expect![[
            r#"1 validation error detected: Value null at 'tasks.1.member' failed to satisfy constraint: Member must not be null"#
        ]],
    );
    check(
        "StopTask",
        json!({"task": null}),
        expect![[
            r#"1 validation error detected: Value null at 'task' failed to satisfy constraint: Member must not be null"#
        ]],
    );
    check(
        "CreateCluster",
        json!({"tags": [{"key": "", "value": "a#"}]}),
        expect![[
            r#"2 validation errors detected: Value '' at 'tags.1.member.key' failed to satisfy constraint: Member must have length greater than or equal to 1; Value 'a#' at 'tags.1.member.value' failed to satisfy constraint: Member must satisfy regular expression pattern: ([\p{L}\p{Z}\p{N}_.:/=+\-@]*)"#
        ]],
    );
    check(
        "CreateCluster",
        json!({"tags": vec![json!({"key": "größe", "value": ""}); 51]}),
        expect![[
            r#"1 validation error detected: Value '[...]' at 'tags' failed to satisfy constraint: Member must have length less than or equal to 50"#
        ]],
    );
    let strategy = json!([{"capacityProvider": "a", "weight": 1001, "base": -1}]);
    check(
        "CreateCluster",
        json!({"defaultCapacityProviderStrategy": strategy}),
        expect![[
            r#"2 validation errors detected: Value '-1' at 'defaultCapacityProviderStrategy.1.member.base' failed to satisfy constraint: Member must have value greater than or equal to 0; Value '1001' at 'defaultCapacityProviderStrategy.1.member.weight' failed to satisfy constraint: Member must have value less than or equal to 1000"#
        ]],
    );
    check(
        "UpdateContainerInstancesState",
        json!({"containerInstances": [], "status": "GONE"}),
        expect![[
            r#"1 validation error detected: Value 'GONE' at 'status' failed to satisfy constraint: Member must satisfy enum value set: [ACTIVE, DRAINING, REGISTERING, DEREGISTERING, REGISTRATION_FAILED]"#
        ]],
    );
}

#[test]
fn messages_are_bounded_and_hide_sensitive_values() {
    let tags = vec![json!({"key": "#".repeat(1000)}); 40];
    let input = ECS.operation("CreateCluster").unwrap().input.unwrap();
    let message = constraints::check(&ECS, input, &json!({"tags": tags})).unwrap();
    assert!(message.starts_with("80 validation errors detected: "));
    assert!(message.len() < 10_000, "{} bytes", message.len());

    let table = r#"{"signingName": "toy", "version": "1", "protocols": ["json"], "targetPrefix": "T", "operations": {"Op": {"input": "In", "errors": []}}, "shapes": {
        "In": {"type": "structure", "members": {"open": "Open", "secret": "Secret", "secrets": "Secrets"}},
        "Secrets": {"type": "map", "key": "Open", "value": "Open", "sensitive": true},
        "Open": {"type": "string", "max": 3}, "Secret": {"type": "string", "max": 3, "sensitive": true}}}"#;
    let schema = Schema::from_table(table).unwrap();
    let input = schema.operation("Op").unwrap().input.unwrap();
    expect!["2 validation errors detected: Value 'hunter1' at 'open' failed to satisfy constraint: Member must have length less than or equal to 3; Value at 'secret' failed to satisfy constraint: Member must have length less than or equal to 3"].assert_eq(
        &constraints::check(&schema, input, &json!({"open": "hunter1", "secret": "hunter2"})).unwrap(),
    );
    let message = constraints::check(&schema, input, &json!({"secrets": {"hunter3": "hunter4"}})).unwrap();
    assert!(message.starts_with("2 validation errors") && !message.contains("hunter"), "{message}");
}

#[test]
fn rejects_unsupported_fields_by_name() {
    let check = |document: Value, expected: Expect| {
        let input = ECS.operation("RegisterTaskDefinition").unwrap().input.unwrap();
        let supported = ["family", "containerDefinitions.name", "containerDefinitions.portMappings", "tags"];
        let outcome = supported::check(&ECS, input, &document, &supported);
        expected.assert_eq(&outcome.map_or_else(|error| error.to_string(), |()| "fine".to_owned()));
    };
    check(json!({"family": "a", "tags": [{"key": "a"}], "volumes": [], "pidMode": null}), expect![["fine"]]);
    check(
        json!({"family": "a", "pidMode": "host"}),
        expect!["The field 'pidMode' is not supported by this server yet. Omit it."],
    );
    check(
        json!({"containerDefinitions": [{"name": "a", "portMappings": [{"hostPort": 1}]}]}),
        expect![["fine"]],
    );
    check(
        json!({"containerDefinitions": [{"name": "a"}, {"name": "b", "user": "0"}]}),
        expect![
            "The field 'containerDefinitions.2.member.user' is not supported by this server yet. Omit it."
        ],
    );
    check(
        json!({"containerDefinitions": [{"privileged": false, "linuxParameters": {"swappiness": null}}]}),
        expect![["fine"]],
    );
    check(
        json!({"containerDefinitions": [{"linuxParameters": {"initProcessEnabled": true}}]}),
        expect![
            "The field 'containerDefinitions.1.member.linuxParameters' is not supported by this server yet. Omit it."
        ],
    );
    check(json!({"unheardOf": true}), expect![["fine"]]);

    let input = ECS.operation("CreateService").unwrap().input.unwrap();
    let one_value =
        |document: Value| supported::check(&ECS, input, &document, &["propagateTags=NONE", "desiredCount=0"]);
    assert!(one_value(json!({"propagateTags": "NONE", "desiredCount": 0})).is_ok());
    assert!(one_value(json!({"propagateTags": "SERVICE"})).is_err());
    assert!(one_value(json!({"desiredCount": 1})).is_err());
}

fn any_json() -> impl Strategy<Value = Value> {
    let names = || {
        prop_oneof![Just("tags"), Just("key"), Just("value"), Just("cluster"), Just("tasks"), Just("name")]
    };
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        ".{0,8}".prop_map(Value::from),
    ];
    leaf.prop_recursive(5, 40, 5, move |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            proptest::collection::btree_map(names().prop_map(str::to_owned), inner, 0..5)
                .prop_map(|members| Value::Object(members.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn validation_never_panics_and_valid_documents_decode(document in any_json()) {
        for name in ["CreateCluster", "DescribeTasks", "RegisterTaskDefinition"] {
            let input = ECS.operation(name).unwrap().input.unwrap();
            let typed = types::check(&ECS, input, &document).is_ok();
            let _ = constraints::check(&ECS, input, &document);
            let _ = supported::check(&ECS, input, &document, &["tags"]);
            if typed && document.is_object() && name == "CreateCluster" && !has_null_elements(&document) {
                let decoded =
                    serde_json::from_value::<crate::shapes::CreateClusterRequest>(document.clone());
                prop_assert!(decoded.is_ok(), "{:?}", decoded.err());
            }
        }
    }
}

/// Null elements pass the type check and are rejected by the constraint check.
fn has_null_elements(document: &Value) -> bool {
    match document {
        Value::Array(elements) => elements.iter().any(|e| e.is_null() || has_null_elements(e)),
        Value::Object(members) => members.values().any(has_null_elements),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
