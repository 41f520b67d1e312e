use crate::{arn, decide, one, rights, statement};
use barque_policy::Decision::{self, Allowed, Denied, NotAllowed};
use barque_policy::Fact;
use proptest::prelude::*;

const ALL: &str = r#""Effect": "Allow", "Action": "*", "Resource": "*""#;

#[test]
fn what_nobody_allows_is_not_allowed() {
    assert_eq!(decide(&[], "ecs:ListClusters", "cluster/a", &[]), NotAllowed);
    assert_eq!(rights(&[]).decide("ecs:ListClusters", None, &one(&[])), NotAllowed);
}

#[test]
fn a_deny_counts_more_than_any_allow_wherever_it_stands() {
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

/// On AWS too, `ListClusters` and its like need `"Resource": "*"`.
#[test]
fn only_a_star_stands_for_no_resource() {
    let of = |resource: &str| {
        let text = format!(r#""Effect": "Allow", "Action": "ecs:*", "Resource": "{resource}""#);
        rights(&[&statement(&text)]).decide("ecs:ListClusters", None, &one(&[]))
    };
    assert_eq!((of("*"), of(&arn("*")), of("arn:aws:ecs:*:*:*")), (Allowed, NotAllowed, NotAllowed));
}

#[test]
fn conditions_of_ecs_are_judged_as_aws_judges_them() {
    let check = |condition: &str, facts: &[(&str, &str)], expected: Decision| {
        let text = format!(r#"{ALL}, "Condition": {condition}"#);
        assert_eq!(decide(&[&text], "ecs:RunTask", "x/y", facts), expected, "{condition} with {facts:?}");
    };
    let prod = arn("cluster/prod");
    let cluster = &[("ecs:cluster", prod.as_str())][..];
    // `ArnEquals` takes wildcards, as `ArnLike` does.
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
    // Policies in the wild write flags in all these ways.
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
fn lists_are_asked_for_all_or_any_of_their_values() {
    let decide = |operator: &str, given: &[&str]| {
        let condition = format!(r#"{{"{operator}:StringEquals": {{"aws:TagKeys": ["team", "stage"]}}}}"#);
        let document = statement(&format!(r#"{ALL}, "Condition": {condition}"#));
        let values = given.iter().map(|key| (*key).to_owned()).collect();
        rights(&[&document]).decide(
            "ecs:TagResource",
            None,
            &[("aws:TagKeys".into(), Fact::Many(values))].into(),
        )
    };
    assert_eq!(decide("ForAllValues", &["team"]), Allowed);
    assert_eq!(decide("ForAllValues", &["team", "cost"]), NotAllowed);
    assert_eq!(decide("ForAnyValue", &["team", "cost"]), Allowed);
    assert_eq!(decide("ForAnyValue", &["cost"]), NotAllowed);
}

proptest! {
    /// Empty or absent policies must never mean everything (Nomad's CVE-2023-1296, 1299 and 1782 were of this kind).
    #[test]
    fn without_a_policy_nothing_is_allowed(action in "[a-z]{1,5}:[A-Za-z]{1,20}", resource in "[ -~]{0,60}") {
        prop_assert_ne!(rights(&[]).decide(&action, Some(&resource), &one(&[])), Allowed);
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in ".{0,80}|\\{(\"(Version|Statement|Effect|Condition)\":[\\[\\]{}\",:a-z*$]{0,20}){0,4}\\}") {
        let _ = barque_policy::Document::parse(&text);
    }
}
