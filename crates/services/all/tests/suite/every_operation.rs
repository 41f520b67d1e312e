//! Checks authorization, audit, validation and throttling for every operation of every service.

use std::fmt::Write as _;

use barque_aws_protocol::schema::{Kind, Schema, ShapeId};
use barque_aws_protocol::validate::supported::missing_paths;
use barque_operations::access::Principal;
use barque_operations::rate::RateLimits;
use barque_service_kit::Code;
use expect_test::expect_file;
use serde_json::{Value, json};

use crate::master::Master;

/// The fuzzer's seeds: calls that succeed when they are made in order.
const EXAMPLES: &str = include_str!("../../../../dev/fuzz/corpus/services.txt");

fn examples() -> impl Iterator<Item = (&'static str, Value)> {
    EXAMPLES.lines().map(|line| {
        let (action, input) = line.split_once("\\n").expect("a line is ACTION\\nJSON");
        (action, serde_json::from_str(input).expect("the input is JSON"))
    })
}

#[test]
fn every_operation_has_example() {
    for service in barque_services::all() {
        let schema = service.schema();
        assert_eq!(schema.invalid_patterns(), [""; 0]);
        for operation in schema.operation_names().filter(|name| service.support(name).is_some()) {
            let action = format!("{}:{operation}", schema.signing_name());
            assert!(examples().any(|(name, _)| name == action), "add {action} to the fuzzer's services.txt");
        }
    }
}

/// The snapshot shows the resource of each denial, and the audit record of each successful call.
#[tokio::test]
async fn authorization_matrix_matches_snapshot() {
    let master = Master::start().await;
    let statement =
        |effect: &str, actions: Value| json!({"Effect": effect, "Action": actions, "Resource": "*"});
    let without_policy = master.user("new", &[]).await;
    let ecs_only = master.user("ecs", &[statement("Allow", json!("ecs:*"))]).await;
    let administrator = master.user("administrator", &[statement("Allow", json!("*"))]).await;
    let mut table = String::new();
    for (number, (action, input)) in examples().enumerate() {
        let statements = [statement("Allow", json!("*")), statement("Deny", json!(action))];
        let denied = master.user(&format!("denied-{number}"), &statements).await;
        let (before, mut message) = (master.rows(), String::new());
        for principal in [&without_policy, &ecs_only, &denied] {
            let error = master.call_as(principal, action, input.clone()).await.unwrap_err();
            assert_eq!(error.code, Code::AccessDenied, "{action} by {principal:?}: {error}");
            message = error.message;
        }
        assert_eq!(master.rows(), before, "{action} was denied but changed the store");
        let recorded = master.audit_trail().await.len();
        master
            .call_as(&administrator, action, input)
            .await
            .unwrap_or_else(|error| panic!("{action}: {error}"));
        let trail = master.audit_trail().await;
        assert!(
            trail.len() > recorded || master.rows() == before,
            "{action} changed the store without a record"
        );
        let resource = message.split("on resource: ").nth(1).and_then(|rest| rest.split(' ').next()).unwrap();
        writeln!(table, "{action} on {resource}").unwrap();
        for record in &trail[recorded..] {
            writeln!(table, "    audited: {} {} {}", record.action, record.outcome, record.resources)
                .unwrap();
        }
    }
    expect_file!["matrix.txt"].assert_eq(&table);
}

/// Returns variants of `value` with one defect each, and the member that the error must name. Structures and
/// lists are entered as far as `value` has them.
fn defects(schema: &Schema, shape: ShapeId, name: &str, value: &Value) -> Vec<(Value, String)> {
    let size = |limit: u64| usize::try_from(limit).expect("limits are small");
    let mut nested = Vec::new();
    let mut own =
        vec![if matches!(schema.shape(shape).kind, Kind::String { .. }) { json!(5) } else { json!("?") }];
    match &schema.shape(shape).kind {
        Kind::Structure { members } if value.is_object() => {
            let with = |member: &str, defect: Value| {
                let mut value = value.clone();
                value[member] = defect;
                value
            };
            nested.push((with("FromNewerModel", json!("a")), "FromNewerModel".to_owned()));
            for (member, target) in members {
                nested.extend(target.required.then(|| (with(member, Value::Null), member.clone())));
                let inner = defects(schema, target.shape, member, &value[member]).into_iter();
                nested.extend(inner.map(|(defect, name)| (with(member, defect), name)));
            }
        }
        Kind::List { member, length, .. } => {
            own.push(json!([null]));
            own.extend(length.min.filter(|min| *min > 0).map(|_| json!([])));
            own.extend(length.max.map(|max| vec![value[0].clone(); size(max) + 1].into()));
            let inner = defects(schema, *member, name, &value[0]).into_iter();
            nested.extend(inner.map(|(defect, name)| (json!([defect]), name)));
        }
        Kind::String { length, pattern, values } => {
            own.extend((pattern.is_some() || !values.is_empty()).then(|| json!("\u{1}")));
            own.extend(length.min.filter(|min| *min > 0).map(|_| json!("")));
            own.extend(length.max.map(|max| "x".repeat(size(max) + 1).into()));
        }
        Kind::Integer { range } | Kind::Long { range } => {
            own.push(json!(1.5));
            own.extend(range.min.map(|min| json!(i128::from(min) - 1)));
            own.extend(range.max.map(|max| json!(i128::from(max) + 1)));
        }
        Kind::Document => own.clear(),
        Kind::Structure { .. }
        | Kind::Map { .. }
        | Kind::Blob { .. }
        | Kind::Double { .. }
        | Kind::Boolean
        | Kind::Timestamp => {}
    }
    own.into_iter().map(|defect| (defect, name.to_owned())).chain(nested).collect()
}

/// Returns variants of `input` that each set one refused top-level member of a simple type.
fn refused(schema: &Schema, shape: ShapeId, fields: &[&str], input: &Value) -> Vec<(Value, String)> {
    let Kind::Structure { members } = &schema.shape(shape).kind else { return Vec::new() };
    let set = |path: &String| {
        let (name, accepted) = path.split_once('=').unwrap_or((path, ""));
        let (mut input, kind) = (input.clone(), &schema.shape(members.get(name)?.shape).kind);
        input[name] = if let Kind::String { values, .. } = kind {
            json!(values.iter().find(|value| !accepted.contains(*value)).map_or("other", String::as_str))
        } else {
            matches!(kind, Kind::Boolean).then_some(json!(true))?
        };
        Some((input, name.to_owned()))
    };
    missing_paths(schema, shape, fields).iter().filter_map(set).collect()
}

#[tokio::test]
async fn rejects_invalid_and_refused_members_by_name() {
    let master = Master::start().await;
    for (action, input) in examples() {
        let (service, operation) = master.find(action);
        let (schema, fields) = (service.schema(), service.support(operation).unwrap().fields);
        if let Some(shape) = schema.operation(operation).unwrap().input {
            let invalid = defects(schema, shape, "the request", &input);
            for (input, member) in invalid.into_iter().chain(refused(schema, shape, fields, &input)) {
                let error = master.rejected(action, input.clone()).await;
                let is_expected = !error.code.is_fault() && error.message.contains(&member);
                assert!(is_expected && error.message.len() < 4096, "{action} {input:.300}: {error}");
            }
        }
        master.ok(action, input).await;
    }
}

#[tokio::test]
async fn throttles_users_separately_from_ecs() {
    let mut master = Master::start().await;
    master.operations = master.operations.with_rate_limits(RateLimits { users: 1, administrators: 0 });
    let user = master.user("ann", &[]).await;
    for (action, _) in examples() {
        // The input is invalid, so the calls are much faster than the bucket refills.
        let mut calls = 0;
        while master.call_as(&user, action, json!(0)).await.unwrap_err().code != Code::Throttled {
            calls += 1;
            assert!(calls < 5000, "{action} is not throttled");
        }
        assert_ne!(
            master.call_as(&Principal::Root, action, json!(0)).await.unwrap_err().code,
            Code::Throttled
        );
    }
    master.operations.check_rate_limit(&user, "ecs:RunTask").unwrap();
}
