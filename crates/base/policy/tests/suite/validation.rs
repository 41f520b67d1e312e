use crate::statement;
use barque_policy::{Document, Malformed};
use expect_test::expect;
use std::fmt::Write;

/// Silently ignoring any of these elements would change the policy's meaning.
#[test]
fn rejects_unsupported_documents_with_reason() {
    let with =
        |more: &str| statement(&format!(r#""Effect": "Deny", "Action": "ecs:*", "Resource": "*"{more}"#));
    let condition = |text: &str| with(&format!(r#", "Condition": {{{text}}}"#));
    let documents = [
        String::new(),
        "[]".into(),
        r#"{"Version": "2012-10-17"}"#.into(),
        r#"{"Version": "2099-01-01", "Statement": []}"#.into(),
        with(r#", "Condtion": {}"#),
        with(r#", "Principal": "*""#),
        with(r#", "Effect": "Allow""#),
        with(r#", "NotAction": "ecs:RunTask""#),
        statement(r#""Effect": "Allow", "Action": "RunTask", "Resource": "*""#),
        statement(r#""Effect": "Allow", "Action": "ecs:RunTask", "Resource": "prod""#),
        statement(r#""Effect": "Deny", "Action": "ecs:RunTask", "Resource": "arn:aws:*:*:*:cluster/prod""#),
        statement(
            r#""Effect": "Deny", "Action": "ecs:RunTask", "Resource": "arn:aws:ecs:*:*:cluster/${aws:Referer}""#,
        ),
        condition(r#""StringEquals": {"aws:UserAgent": "curl"}"#),
        condition(r#""StringSounds": {"aws:username": "ann"}"#),
        condition(r#""StringEquals": {"aws:SourceIp": "10.0.0.1"}"#),
        condition(r#""IpAddress": {"aws:SourceIp": "10.0.0.300"}"#),
        condition(r#""StringEquals": {"aws:TagKeys": "team"}"#),
        condition(r#""ArnEquals": {"ecs:cluster": "prod"}"#),
        condition(r#""Bool": {"ecs:privileged": "no"}"#),
        condition(r#""NumericEquals": {"ecs:task-cpu": "many"}"#),
        condition(r#""Null": {"ecs:cluster": "yes"}"#),
        condition(r#""StringEquals": {"aws:username": "ann", "aws:username": "bob"}"#),
        condition(
            r#""ArnLike": {"ecs:cluster": "*"}, "ArnEquals": {"ecs:cluster": "arn:aws:ecs:a:b:cluster/c"}"#,
        ),
        with(&format!(r#", "Sid": "{}""#, "x".repeat(6200))),
    ];
    let mut text = String::new();
    for document in documents {
        writeln!(text, "{}", Document::parse(&document).unwrap_err()).unwrap();
    }
    expect![[r#"
        Malformed policy document: EOF while parsing a value at line 1 column 0.
        Malformed policy document: the document must be an object.
        Malformed policy document: Missing required field 'Statement' in Policy.
        Malformed policy document: Version must be 2012-10-17.
        Malformed policy document: an identity-based policy statement cannot contain 'Condtion'.
        Malformed policy document: an identity-based policy statement cannot contain 'Principal'.
        Malformed policy document: duplicate key 'Effect' at line 1 column 113.
        Malformed policy document: Logical error: Statement cannot have both Action and NotAction.
        Malformed policy document: Invalid action 'RunTask': Action must contain a colon separator or be '*'.
        Malformed policy document: Invalid resource 'prod': Resource must be an ARN or '*'.
        Malformed policy document: arn:aws:*:*:*:cluster/prod: the service of an ARN cannot have wildcards.
        Malformed policy document: arn:aws:ecs:*:*:cluster/${aws:Referer}: the condition key aws:Referer is not supported, so a Deny that depends on it would not take effect.
        Malformed policy document: the condition key aws:UserAgent is not supported, so a Deny that depends on it would not take effect.
        Malformed policy document: the operator StringSounds is not supported.
        Malformed policy document: condition StringEquals on aws:SourceIp: operator StringEquals does not apply to the type of this key.
        Malformed policy document: condition IpAddress on aws:SourceIp: '10.0.0.300' is not a valid value for this key.
        Malformed policy document: condition StringEquals on aws:TagKeys: the key is multivalued; use ForAnyValue:StringEquals or ForAllValues:StringEquals.
        Malformed policy document: condition ArnEquals on ecs:cluster: 'prod' is not a valid value for this key.
        Malformed policy document: condition Bool on ecs:privileged: 'no' is not a valid value for this key.
        Malformed policy document: Invalid condition 'NumericEquals' for key 'ecs:task-cpu': Numeric operator requires numeric value, found non-numeric string: many.
        Malformed policy document: condition Null on ecs:cluster: the value of Null must be true or false.
        Malformed policy document: duplicate key 'aws:username' at line 1 column 171.
        Malformed policy document: condition ArnLike on ecs:cluster: the statement has an equivalent operator for this key; use only one of them.
        Malformed policy document: A policy has at most 6144 characters without white space: 6297.
    "#]].assert_eq(&text);
}

fn conditional(effect: &str, action: &str, condition: &str) -> Result<Document, Malformed> {
    let members = format!(r#""Effect": "{effect}", "Action": "{action}", "Resource": "*""#);
    Document::parse(&statement(&format!(r#"{members}, "Condition": {condition}"#)))
}

#[test]
fn deny_needs_a_supplied_key_only_for_served_actions() {
    for key in
        ["ec2:InstanceType", "logs:LogGeneratingResourceArns", "lambda:VpcIds", "iam:AssociatedResourceArn"]
    {
        let condition = format!(r#"{{"StringEquals": {{"{key}": "x"}}}}"#);

        assert!(conditional("Deny", "*", &condition).is_err(), "{key}");
        assert!(conditional("Deny", "ec2:Create*", &condition).is_err(), "{key}");
        assert!(conditional("Deny", "ec2:CreateVolume", &condition).is_ok(), "{key}");
        assert!(conditional("Deny", "s3:*", &condition).is_ok(), "{key}");
        assert!(conditional("Allow", "*", &condition).is_ok(), "{key}");
    }

    let principal = r#"{"StringEquals": {"lambda:Principal": "x"}}"#;
    assert!(conditional("Deny", "lambda:AddPermission", principal).is_ok());
    assert!(conditional("Deny", "lambda:*", principal).is_err());
}

#[test]
fn accepts_what_aws_accepts() {
    for condition in [
        r#"{"StringLike": {"aws:SourceArn": "*:cluster/shop"}}"#,
        r#"{"StringEquals": {"aws:PrincipalAccount": "${aws:ResourceAccount}"}}"#,
        r#"{"ForAnyValue:StringLikeIfExists": {"aws:TagKeys": "team*"}}"#,
        r#"{"ForAllValues:StringNotEqualsIfExists": {"aws:TagKeys": "team"}}"#,
    ] {
        for effect in ["Allow", "Deny"] {
            assert!(conditional(effect, "ecs:*", condition).is_ok(), "{effect} {condition}");
        }
    }
    assert!(conditional("Deny", "s3:*", r#"{"ForAnyValue:NumericLessThan": {"s3:max-keys": 1}}"#).is_ok());
}
