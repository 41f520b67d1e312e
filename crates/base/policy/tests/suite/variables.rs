use crate::{arn, context, decide, permissions, statement};
use barque_policy::Decision::{Allowed, Denied, NotAllowed};

fn cluster_statement(effect: &str, resource: &str) -> String {
    format!(r#""Effect": "{effect}", "Action": "*", "Resource": "arn:aws:ecs:*:*:cluster/{resource}""#)
}

#[test]
fn variables_resolve_to_user_attributes() {
    for (pattern, cluster, expected) in [
        ("${aws:username}-*", "cluster/ann-test", Allowed),
        ("${aws:username}-*", "cluster/bob-test", NotAllowed),
        ("${aws:PrincipalTag/team}", "cluster/sea", Allowed),
        ("${aws:PrincipalTag/stage, 'test'}", "cluster/test", Allowed),
    ] {
        assert_eq!(
            decide(&[&cluster_statement("Allow", pattern)], "ecs:UpdateCluster", cluster, &[]),
            expected,
            "{pattern}"
        );
    }
    let own = r#""Effect": "Allow", "Action": "*", "Resource": "*",
        "Condition": {"StringEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}}"#;
    assert_eq!(decide(&[own], "ecs:StopTask", "task/a/b", &[("aws:ResourceTag/team", "sea")]), Allowed);
    assert_eq!(decide(&[own], "ecs:StopTask", "task/a/b", &[("aws:ResourceTag/team", "sky")]), NotAllowed);
}

/// `cluster/${aws:PrincipalTag/stage}*` must not become `cluster/*` for a user without that tag.
#[test]
fn unset_variable_matches_nothing() {
    let open = cluster_statement("Allow", "${aws:PrincipalTag/stage}*");
    assert_eq!(decide(&[&open], "ecs:UpdateCluster", "cluster/prod", &[]), NotAllowed);
    let all = cluster_statement("Allow", "*");
    let deny = cluster_statement("Deny", "${aws:PrincipalTag/stage}");
    assert_eq!(decide(&[&all, &deny], "ecs:UpdateCluster", "cluster/prod", &[]), Allowed);
    let deny_other_stages = r#""Effect": "Deny", "Action": "*", "Resource": "*",
        "Condition": {"StringNotEquals": {"aws:ResourceTag/stage": "${aws:PrincipalTag/stage}"}}"#;
    assert_eq!(decide(&[&all, deny_other_stages], "ecs:UpdateCluster", "cluster/prod", &[]), Denied);
}

#[test]
fn rejects_variable_without_version() {
    let text = statement(&cluster_statement("Allow", "a")).replace(r#""Version": "2012-10-17", "#, "");
    assert_eq!(permissions(&[&text]).decide("ecs:X", Some(&arn("cluster/a")), &context(&[])), Allowed);
    let text = text.replace("cluster/a", "cluster/${aws:username}");
    assert!(barque_policy::Document::parse(&text).is_err());
}

#[test]
fn variables_resolve_to_keys_of_the_request() {
    let condition = r#""Condition": {"StringEquals": {"aws:PrincipalAccount": "${aws:ResourceAccount}"}}"#;
    let allow = format!(r#"{}, {condition}"#, cluster_statement("Allow", "*"));
    let decide = |account| decide(&[&allow], "ecs:X", "cluster/a", &[("aws:ResourceAccount", account)]);

    assert_eq!(decide("000000000000"), Allowed);
    assert_eq!(decide("111111111111"), NotAllowed);
}

#[test]
fn caller_cannot_evade_a_deny_with_a_wildcard_in_a_variable() {
    let statements = [cluster_statement("Allow", "*"), cluster_statement("Deny", "${aws:RequestTag/name}")];
    let statements = statements.each_ref().map(String::as_str);
    let decide = |name| decide(&statements, "ecs:X", "cluster/a", &[("aws:RequestTag/name", name)]);

    assert_eq!(["a", "b", "?"].map(decide), [Denied, Allowed, Denied]);
}
