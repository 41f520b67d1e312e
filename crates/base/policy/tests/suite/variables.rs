use crate::{arn, decide, one, rights, statement};
use barque_policy::Decision::{Allowed, Denied, NotAllowed};

fn on(effect: &str, resource: &str) -> String {
    format!(r#""Effect": "{effect}", "Action": "*", "Resource": "arn:aws:ecs:*:*:cluster/{resource}""#)
}

#[test]
fn variables_stand_for_the_user() {
    for (pattern, cluster, expected) in [
        ("${aws:username}-*", "cluster/ann-test", Allowed),
        ("${aws:username}-*", "cluster/bob-test", NotAllowed),
        ("${aws:PrincipalTag/team}", "cluster/sea", Allowed),
        ("${aws:PrincipalTag/stage, 'test'}", "cluster/test", Allowed),
    ] {
        assert_eq!(
            decide(&[&on("Allow", pattern)], "ecs:UpdateCluster", cluster, &[]),
            expected,
            "{pattern}"
        );
    }
    let own = r#""Effect": "Allow", "Action": "*", "Resource": "*",
        "Condition": {"StringEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}}"#;
    assert_eq!(decide(&[own], "ecs:StopTask", "task/a/b", &[("aws:ResourceTag/team", "sea")]), Allowed);
    assert_eq!(decide(&[own], "ecs:StopTask", "task/a/b", &[("aws:ResourceTag/team", "sky")]), NotAllowed);
}

/// `cluster/${aws:PrincipalTag/stage}*` must not become `cluster/*` for somebody without that tag.
#[test]
fn a_variable_without_a_value_allows_nothing_and_denies_no_other() {
    let open = on("Allow", "${aws:PrincipalTag/stage}*");
    assert_eq!(decide(&[&open], "ecs:UpdateCluster", "cluster/prod", &[]), NotAllowed);
    let all = on("Allow", "*");
    let deny = on("Deny", "${aws:PrincipalTag/stage}");
    assert_eq!(decide(&[&all, &deny], "ecs:UpdateCluster", "cluster/prod", &[]), Allowed);
    let but_own = r#""Effect": "Deny", "Action": "*", "Resource": "*",
        "Condition": {"StringNotEquals": {"aws:ResourceTag/stage": "${aws:PrincipalTag/stage}"}}"#;
    assert_eq!(decide(&[&all, but_own], "ecs:UpdateCluster", "cluster/prod", &[]), Denied);
}

#[test]
fn without_a_version_a_variable_would_be_text_and_is_refused() {
    let text = statement(&on("Allow", "a")).replace(r#""Version": "2012-10-17", "#, "");
    assert_eq!(rights(&[&text]).decide("ecs:X", Some(&arn("cluster/a")), &one(&[])), Allowed);
    let text = text.replace("cluster/a", "cluster/${aws:username}");
    assert!(barque_policy::Document::parse(&text).is_err());
}
