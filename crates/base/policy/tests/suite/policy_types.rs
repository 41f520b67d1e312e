//! Tests of how boundaries, session policies, resource policies and trust policies combine.

use crate::{ann, context, statement};
use barque_policy::{Document, Permissions, PolicyKind, Principal, PrincipalKind, Request, ResourcePolicy};
use std::collections::BTreeMap;

const ANN: &str = r#"{"AWS": "arn:aws:iam::000000000000:user/ann"}"#;
const ACCOUNT: &str = r#"{"AWS": "arn:aws:iam::000000000000:root"}"#;
const GITHUB: &str = "arn:aws:iam::000000000000:oidc-provider/token.actions.githubusercontent.com";

fn identity(effect: &str, action: &str) -> Document {
    Document::parse(&statement(&format!(r#""Effect": "{effect}", "Action": "{action}", "Resource": "*""#)))
        .unwrap()
}

fn grant(effect: &str, principal: &str, condition: &str) -> String {
    statement(&format!(
        r#""Effect": "{effect}", "Action": "sts:*", "Principal": {principal}, "Condition": {{{condition}}}"#
    ))
}

/// Returns `allowed`, or the denial as `no POLICY` or `deny in POLICY`.
fn outcome(
    permissions: &Permissions,
    resource_policy: Option<ResourcePolicy<'_>>,
    keys: &[(&str, &str)],
) -> String {
    let resource = Some("arn:aws:iam::000000000000:role/web");
    let context = &context(keys);
    match permissions.evaluate(Request {
        action: "sts:AssumeRole",
        resource,
        alias: None,
        context,
        resource_policy,
    }) {
        Ok(()) => "allowed".to_owned(),
        Err(denial) => {
            format!("{} {}", if denial.statement.is_some() { "deny in" } else { "no" }, denial.policy_type)
        }
    }
}

fn trust(permissions: &Permissions, policy: &str, keys: &[(&str, &str)]) -> String {
    let document = &Document::parse_as(PolicyKind::Trust, policy).unwrap();
    let ids = BTreeMap::from([(ann().arn, ann().id)]);
    outcome(permissions, Some(ResourcePolicy { document, trusted_ids: Some(&ids) }), keys)
}

#[test]
fn identity_boundary_and_session_must_each_allow() {
    let allow = identity("Allow", "*");
    let other = identity("Allow", "ecs:*");
    let deny = identity("Deny", "sts:*");
    for (own, boundary, session, expected) in [
        (&allow, &allow, &allow, "allowed"),
        (&other, &allow, &allow, "no identity-based policy"),
        (&allow, &other, &allow, "no permissions boundary"),
        (&allow, &allow, &other, "no session policy"),
        (&other, &deny, &allow, "deny in permissions boundary"),
        (&allow, &allow, &deny, "deny in session policy"),
    ] {
        let boundary = Some(boundary.clone());
        let session = Some(vec![session.clone()]);
        let permissions = Permissions { boundary, session, ..Permissions::new(ann(), vec![own.clone()]) };
        assert_eq!(outcome(&permissions, None, &[]), expected);
    }
}

#[test]
fn resource_policy_replaces_only_the_identity_policy() {
    let without = Permissions::new(ann(), Vec::new());
    let bounded = Permissions { boundary: Some(identity("Allow", "ecs:*")), ..without.clone() };
    let denied = Permissions::new(ann(), vec![identity("Deny", "*")]);
    let unrestricted = Permissions::unrestricted(ann());
    for (permissions, effect, principal, expected) in [
        (&without, "Allow", ANN, "allowed"),
        (&without, "Allow", r#""*""#, "allowed"),
        (&without, "Allow", ACCOUNT, "no identity-based policy"),
        (&without, "Allow", r#"{"AWS": "arn:aws:iam::000000000000:user/bob"}"#, "no identity-based policy"),
        (&bounded, "Allow", ANN, "no permissions boundary"),
        (&denied, "Allow", ANN, "deny in identity-based policy"),
        (&unrestricted, "Deny", ACCOUNT, "deny in resource-based policy"),
        (&unrestricted, "Deny", r#"{"AWS": "111111111111"}"#, "allowed"),
    ] {
        let document = &Document::parse_resource_policy(&grant(effect, principal, "")).unwrap();
        let policy = Some(ResourcePolicy { document, trusted_ids: None });
        assert_eq!(outcome(permissions, policy, &[]), expected, "{effect} {principal}");
    }
}

#[test]
fn trust_policy_must_always_allow() {
    let without = Permissions::new(ann(), Vec::new());
    let administrator = Permissions::new(ann(), vec![identity("Allow", "*")]);
    let namesake = Permissions::unrestricted(Principal { id: "AIDAOTHER".into(), ..ann() });
    let federated = Principal { kind: PrincipalKind::Federated, arn: GITHUB.into(), ..Principal::default() };
    for (permissions, principal, expected) in [
        (&without, ANN, "allowed"),
        (&without, ACCOUNT, "no identity-based policy"),
        (&administrator, ACCOUNT, "allowed"),
        (&administrator, r#"{"Service": "ecs-tasks.amazonaws.com"}"#, "no role trust policy"),
        (&namesake, ANN, "no role trust policy"),
        (&Permissions::new(federated, Vec::new()), r#""*""#, "no role trust policy"),
    ] {
        assert_eq!(trust(permissions, &grant("Allow", principal, ""), &[]), expected, "{principal}");
    }
}

#[test]
fn trust_policy_limits_a_service_by_source_arn() {
    let ecs = Principal {
        kind: PrincipalKind::Service,
        arn: "ecs-tasks.amazonaws.com".into(),
        ..Principal::default()
    };
    let condition = r#""ArnLike": {"aws:SourceArn": "arn:aws:ecs:us-east-1:000000000000:*"}"#;
    let policy = grant("Allow", r#"{"Service": "ecs-tasks.amazonaws.com"}"#, condition);
    let from =
        |arn: &str| trust(&Permissions::new(ecs.clone(), Vec::new()), &policy, &[("aws:SourceArn", arn)]);
    assert_eq!(from("arn:aws:ecs:us-east-1:000000000000:task/default/0a"), "allowed");
    assert_eq!(from("arn:aws:ecs:us-east-1:111111111111:task/default/0a"), "no role trust policy");
}

#[test]
fn github_trust_policy_must_limit_the_subject() {
    for (operator, claim, value, is_valid) in [
        ("StringEquals", "aud", "sts.amazonaws.com", false),
        ("StringLike", "sub", "*", false),
        ("StringNotEquals", "sub", "repo:acme/shop", false),
        ("StringLikeIfExists", "job_workflow_ref", "acme/*", false),
        ("StringLike", "sub", "repo:acme/shop:*", true),
        ("StringLike", "job_workflow_ref", "acme/*", true),
    ] {
        let condition =
            format!(r#""{operator}": {{"token.actions.githubusercontent.com:{claim}": "{value}"}}"#);
        let policy = grant("Allow", &format!(r#"{{"Federated": "{GITHUB}"}}"#), &condition);
        assert_eq!(Document::parse_as(PolicyKind::Trust, &policy).is_ok(), is_valid, "{condition}");
    }
}

#[test]
fn detects_public_resource_policies() {
    for (effect, principal, condition, is_public) in [
        ("Allow", r#""*""#, "", true),
        ("Allow", r#"{"AWS": "*"}"#, r#""IpAddress": {"aws:SourceIp": "0.0.0.0/0"}"#, true),
        ("Allow", r#""*""#, r#""StringLike": {"aws:PrincipalAccount": "*"}"#, true),
        ("Allow", r#""*""#, r#""StringEquals": {"aws:PrincipalAccount": "000000000000"}"#, false),
        ("Allow", ACCOUNT, "", false),
        ("Deny", r#""*""#, "", false),
    ] {
        let policy = grant(effect, principal, condition);
        assert_eq!(Document::parse_resource_policy(&policy).unwrap().is_public(), is_public, "{policy}");
    }
}

#[test]
fn keys_of_other_services_are_absent() {
    for (operator, expected) in [
        ("StringEquals", "no identity-based policy"),
        ("StringNotEquals", "allowed"),
        ("StringEqualsIfExists", "allowed"),
    ] {
        let text = format!(
            r#""Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {{"{operator}": {{"ec2:Region": "a"}}}}"#
        );
        let permissions = Permissions::new(ann(), vec![Document::parse(&statement(&text)).unwrap()]);
        assert_eq!(outcome(&permissions, None, &[]), expected, "{operator}");
    }
}
