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
