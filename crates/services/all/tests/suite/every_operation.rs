//! Checks authorization, audit, validation and throttling for every operation of every service.

use std::fmt::Write as _;

use barque_aws_protocol::schema::{Kind, Schema, ShapeId};
use barque_aws_protocol::validate::supported::missing_paths;
use barque_operations::access::Principal;
use barque_operations::rate::RateLimits;
use barque_service_kit::Code;
use expect_test::expect_file;
use serde_json::{Value, json};

use crate::examples::{self, Replay, WITHOUT_PERMISSION};
use crate::master::Master;

/// The writes that are too frequent for the audit trail. CloudTrail also omits them by default.
const DATA_EVENTS: &[&str] =
    &["cloudwatch:PutMetricData", "events:PutEvents", "logs:PutLogEvents", "sns:Publish"];

#[test]
fn every_operation_has_example() {
    let mut missing = Vec::new();
    let services = barque_services::all();
    for service in &services {
        let schema = service.schema();
        assert_eq!(schema.invalid_patterns(), [""; 0]);
        let operations = schema.operation_names().filter(|name| service.support(name).is_some());
        missing.extend(operations.map(|operation| {
            // Without a version, an action denotes the first API that has the operation.
            let name = schema.action_prefix();
            let first = services.iter().find(|each| each.implements(name, operation)).unwrap();
            let version =
                if std::ptr::eq(first, service) { String::new() } else { format!("@{}", schema.version()) };
            format!("{name}{version}:{operation}")
        }));
    }
    missing.retain(|action| !examples::all().any(|(name, _)| name == action));
    assert!(missing.is_empty(), "add {missing:?} to the fuzzer's services.txt");
}

/// Checks that every principal is denied and changes nothing. Returns the resource that the last denial names.
async fn denied_resource(master: &Master, principals: &[Principal], action: &str, input: &Value) -> String {
    let before = master.rows();
    let mut message = String::new();
    for principal in principals {
        let result = master.call_as(principal, action, input.clone()).await;
        let error = result.err().unwrap_or_else(|| panic!("{action} by {principal:?} succeeded"));
        assert_eq!(error.code, Code::AccessDenied, "{action} by {principal:?}: {error}");
        message = error.message;
    }
    assert!(master.rows() == before, "{action} was denied but changed the store");
    let resource = message.split("on resource: ").nth(1).and_then(|rest| rest.split(' ').next());
    resource.unwrap_or_else(|| panic!("{action}: no resource in {message}")).to_owned()
}

/// The snapshot shows the resource of each denial, and the audit record of each allowed call.
#[tokio::test]
async fn authorization_matrix_matches_snapshot() {
    let mut replay = Replay::start().await;
    let statement = |effect: &str, action: &str| json!({"Effect": effect, "Action": action, "Resource": "*"});
    let principals = [
        replay.master.user("without-policy", &[]).await,
        replay.master.user("ecs-only", &[statement("Allow", "ecs:*")]).await,
        replay.master.user("denied", &[statement("Allow", "*")]).await,
    ];
    let mut table = String::new();
    let mut recorded = 0;
    for (action, template) in examples::all() {
        let master = &replay.master;
        let input = replay.input(template);
        let mut entry = if WITHOUT_PERMISSION.contains(&action) {
            format!("{action} needs no permission\n")
        } else {
            let (service, operation) = master.find(action);
            let operation = if action == "lambda:Invoke" { "InvokeFunction" } else { operation };
            let permission = format!("{}:{operation}", service.schema().action_prefix());
            let deny =
                json!({"Version": "2012-10-17", "Statement": statement("Deny", &permission)}).to_string();
            let policy = json!({"UserName": "denied", "PolicyName": "deny", "PolicyDocument": deny});
            master.ok("iam:PutUserPolicy", policy).await;
            format!("{action} on {}\n", denied_resource(master, &principals, action, &input).await)
        };
        recorded += master.audit_trail_after(recorded).await.len();
        let before = master.rows();
        replay.run(action, input).await;
        let records = replay.master.audit_trail_after(recorded).await;
        assert!(
            !records.is_empty() || replay.master.rows() == before || DATA_EVENTS.contains(&action),
            "{action} changed the store without a record"
        );
        for record in records {
            writeln!(entry, "    audited: {} {} {}", record.action, record.outcome, record.resources)
                .unwrap();
        }
        table.push_str(&replay.mask(&entry));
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
            let violates =
                |text: &&str| !values.is_empty() || pattern.as_ref().is_some_and(|it| !it.is_match(text));
            own.extend(["\u{1}:", ":", "\n"].into_iter().find(violates).map(|text| json!(text)));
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
        let mut input = input.clone();
        let kind = &schema.shape(members.get(name)?.shape).kind;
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
    let mut failures = Vec::new();
    let mut replay = Replay::start().await;
    for (action, template) in examples::all() {
        let master = &replay.master;
        let input = replay.input(template);
        let (service, operation) = master.find(action);
        let schema = service.schema();
        let fields = service.support(operation).unwrap().fields;
        if let Some(shape) = schema.operation(operation).unwrap().input {
            let invalid = defects(schema, shape, "the request", &input);
            // A defect within a refused structure is reported as that structure.
            let mut enclosing = missing_paths(schema, shape, fields);
            enclosing.retain(|path| input[path].is_object());
            for (input, member) in invalid.into_iter().chain(refused(schema, shape, fields, &input)) {
                let error = master.rejected(action, input.clone()).await;
                let is_named = enclosing.iter().chain([&member]).any(|name| error.message.contains(name));
                let is_expected = !error.code.is_fault() && is_named;
                if !is_expected || error.message.len() >= 4096 {
                    failures.push(format!("{action} {member}: {:.300}", error.to_string()));
                }
            }
        }
        replay.run(action, input).await;
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn throttles_users_separately_from_ecs() {
    let mut master = Master::start().await;
    master.operations = master
        .operations
        .configure(|master| master.with_rate_limits(RateLimits { users: 1, administrators: 0 }));
    let user = master.user("ann", &[]).await;
    // Barque's own actions share the buckets of ECS.
    for (action, _) in examples::all().filter(|(action, _)| !action.starts_with("barque:")) {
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
