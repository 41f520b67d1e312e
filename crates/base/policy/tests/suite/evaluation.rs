use crate::{arn, context, decide, permissions, statement};
use barque_policy::ConditionValue;
use barque_policy::Decision::{self, Allowed, Denied, NotAllowed};
use proptest::prelude::*;

const ALL: &str = r#""Effect": "Allow", "Action": "*", "Resource": "*""#;

#[test]
fn denies_by_default() {
    assert_eq!(decide(&[], "ecs:ListClusters", "cluster/a", &[]), NotAllowed);
    assert_eq!(permissions(&[]).decide("ecs:ListClusters", None, &context(&[])), NotAllowed);
}

#[test]
fn deny_overrides_allow_in_any_order() {
    let deny = r#""Effect": "Deny", "Action": "ecs:Delete*", "Resource": "*""#;
    for statements in [[ALL, deny], [deny, ALL]] {
        assert_eq!(decide(&statements, "ecs:DeleteCluster", "cluster/a", &[]), Denied);
        assert_eq!(decide(&statements, "ecs:CreateCluster", "cluster/a", &[]), Allowed);
    }
}

#[test]
fn actions_and_resources_match_as_on_aws() {
    let check = |text: &str, action: &str, resource: &str, expected: Decision| {
        assert_eq!(decide(&[text], action, resource, &[]), expected, "{text}: {action} on {resource}");
    };
    let run = r#""Effect": "Allow", "Action": ["ecs:run*", "ecs:StopTask"], "Resource": "arn:aws:ecs:*:*:task-definition/web:*""#;
    check(run, "ecs:RunTask", "task-definition/web:7", Allowed);
    check(run, "ecs:RunTask", "task-definition/webb:7", NotAllowed);
    check(run, "ecs:StartTask", "task-definition/web:7", NotAllowed);
    let others =
        r#""Effect": "Allow", "NotAction": "ecs:Delete*", "NotResource": "arn:aws:ecs:*:*:cluster/prod""#;
    check(others, "ecs:UpdateCluster", "cluster/test", Allowed);
    check(others, "ecs:UpdateCluster", "cluster/prod", NotAllowed);
    check(others, "ecs:DeleteCluster", "cluster/test", NotAllowed);
    let other_service = r#""Effect": "Allow", "Action": "s3:*", "Resource": "*""#;
    check(other_service, "ecs:RunTask", "cluster/test", NotAllowed);
}

/// Statements are preselected by the text before an action's first wildcard, which must not skip a `Deny`.
#[test]
fn deny_applies_for_every_form_of_action_pattern() {
    let with_default = "arn:aws:ecs:*:*:cluster/${aws:PrincipalTag/unset, 'ann'}";
    for resource in ["*", "arn:aws:ecs:*:*:cluster/${aws:username}", with_default] {
        let decision = |actions: &str| {
            let deny = format!(r#""Effect": "Deny", {actions}, "Resource": "{resource}""#);
            decide(&[ALL, &deny], "ecs:DeleteCluster", "cluster/ann", &[])
        };
        for pattern in
            ["*", "ecs:*", "ecs:dELETEcLUSTER", "ecs:De?ete*", "ecs:*Cluster", "ecs:DeleteCluster*"]
        {
            assert_eq!(decision(&format!(r#""Action": ["s3:*", "{pattern}"]"#)), Denied, "{pattern}");
        }
        assert_eq!(decision(r#""NotAction": "s3:*""#), Denied);
        assert_eq!(decision(r#""Action": ["ecs:Delete", "ecs:DeleteClusters", "ecs:Del*Service"]"#), Allowed);
    }
}

/// As on AWS, `ListClusters` and similar actions require `"Resource": "*"`.
#[test]
fn only_wildcard_matches_action_without_resource() {
    let decision_for = |resource: &str| {
        let text = format!(r#""Effect": "Allow", "Action": "ecs:*", "Resource": "{resource}""#);
        permissions(&[&statement(&text)]).decide("ecs:ListClusters", None, &context(&[]))
    };
    assert_eq!(
        (decision_for("*"), decision_for(&arn("*")), decision_for("arn:aws:ecs:*:*:*")),
        (Allowed, NotAllowed, NotAllowed)
    );
}

#[test]
fn conditions_evaluate_as_on_aws() {
    let check = |condition: &str, keys: &[(&str, &str)], expected: Decision| {
        let text = format!(r#"{ALL}, "Condition": {condition}"#);
        assert_eq!(decide(&[&text], "ecs:RunTask", "x/y", keys), expected, "{condition} with {keys:?}");
    };
    let prod = arn("cluster/prod");
    let cluster = &[("ecs:cluster", prod.as_str())][..];
    // `ArnEquals` accepts wildcards, like `ArnLike`.
    for operator in ["ArnEquals", "ArnLike"] {
        check(
            &format!(r#"{{"{operator}": {{"ecs:cluster": "arn:aws:ecs:*:*:cluster/pr*"}}}}"#),
            cluster,
            Allowed,
        );
        check(
            &format!(r#"{{"{operator}": {{"ecs:cluster": "arn:aws:ecs:*:*:cluster/te*"}}}}"#),
            cluster,
            NotAllowed,
        );
        check(
            &format!(r#"{{"{operator}": {{"ecs:cluster": "arn:aws:ecs:*:*:cluster/pr*"}}}}"#),
            &[],
            NotAllowed,
        );
    }
    check(r#"{"ArnNotEquals": {"ecs:cluster": "arn:aws:ecs:*:*:cluster/pr*"}}"#, cluster, NotAllowed);
    // Real policies write booleans in all of these forms.
    for condition in [
        r#"{"Bool": {"ecs:enable-execute-command": "false"}}"#,
        r#"{"Bool": {"ecs:enable-execute-command": false}}"#,
        r#"{"StringEquals": {"ecs:enable-execute-command": "false"}}"#,
    ] {
        check(condition, &[("ecs:enable-execute-command", "false")], Allowed);
        check(condition, &[("ecs:enable-execute-command", "true")], NotAllowed);
    }
    check(r#"{"NumericLessThanEquals": {"ecs:task-cpu": 1024}}"#, &[("ecs:task-cpu", "1024")], Allowed);
    check(r#"{"NumericLessThanEquals": {"ecs:task-cpu": "1024"}}"#, &[("ecs:task-cpu", "1025")], NotAllowed);
    check(
        r#"{"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "::1"]}}"#,
        &[("aws:SourceIp", "10.1.2.3")],
        Allowed,
    );
    check(r#"{"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}"#, &[("aws:SourceIp", "11.1.2.3")], NotAllowed);
    check(
        r#"{"DateLessThan": {"aws:CurrentTime": "2027-01-01T00:00:00Z"}}"#,
        &[("aws:CurrentTime", "2026-12-31T23:59:59Z")],
        Allowed,
    );
    check(r#"{"StringEquals": {"aws:username": "ann"}}"#, &[], Allowed);
    check(r#"{"StringEquals": {"aws:username": "ann"}, "Null": {"ecs:cluster": "false"}}"#, &[], NotAllowed);
}

#[test]
fn multivalued_keys_support_for_all_and_for_any() {
    let decide = |operator: &str, given: &[&str]| {
        let condition = format!(r#"{{"{operator}:StringEquals": {{"aws:TagKeys": ["team", "stage"]}}}}"#);
        let document = statement(&format!(r#"{ALL}, "Condition": {condition}"#));
        let values = given.iter().map(|key| (*key).to_owned()).collect();
        permissions(&[&document]).decide(
            "ecs:TagResource",
            None,
            &[("aws:TagKeys".into(), ConditionValue::Many(values))].into(),
        )
    };
    assert_eq!(decide("ForAllValues", &["team"]), Allowed);
    assert_eq!(decide("ForAllValues", &["team", "cost"]), NotAllowed);
    assert_eq!(decide("ForAnyValue", &["team", "cost"]), Allowed);
    assert_eq!(decide("ForAnyValue", &["cost"]), NotAllowed);
}

proptest! {
    /// An empty or absent policy must never grant access (see Nomad's CVE-2023-1296, 1299 and 1782).
    #[test]
    fn no_policy_allows_nothing(action in "[a-z]{1,5}:[A-Za-z]{1,20}", resource in "[ -~]{0,60}") {
        prop_assert_ne!(permissions(&[]).decide(&action, Some(&resource), &context(&[])), Allowed);
    }

    #[test]
    fn parser_never_panics(text in ".{0,80}|\\{(\"(Version|Statement|Effect|Condition)\":[\\[\\]{}\",:a-z*$]{0,20}){0,4}\\}") {
        let _ = barque_policy::Document::parse(&text);
    }
}

#[test]
fn asterisk_in_a_request_does_not_evade_a_deny() {
    let allow = r#""Effect": "Allow", "Action": "*", "Resource": "*""#;
    let deny = format!(r#""Effect": "Deny", "Action": "*", "Resource": "{}""#, arn("service/*"));
    assert_eq!(decide(&[allow, &deny], "ecs:CreateService", "service/*/web", &[]), Denied);
    for (operator, pattern, value, expected) in [
        ("StringLike", "prod*", "prod*x", Denied),
        ("StringEquals", "prod*", "prod*", Denied),
        ("StringEquals", "prod*", "prod*x", Allowed),
    ] {
        let deny = format!(
            r#""Effect": "Deny", "Action": "*", "Resource": "*",
            "Condition": {{"{operator}": {{"aws:RequestTag/stage": "{pattern}"}}}}"#
        );
        let keys = [("aws:RequestTag/stage", value)];
        assert_eq!(
            decide(&[allow, &deny], "ecs:CreateService", "service/web", &keys),
            expected,
            "{operator} {value}"
        );
    }
}
