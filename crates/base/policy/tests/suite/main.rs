//! Tests for policy validation and evaluation.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod evaluation;
mod policy_types;
mod validation;
mod variables;

use barque_policy::{ConditionValue, Decision, Document, Permissions, Principal, RequestContext};

/// Returns the user `ann` of team `sea`.
fn ann() -> Principal {
    Principal {
        kind: barque_policy::PrincipalKind::User,
        arn: "arn:aws:iam::000000000000:user/ann".into(),
        account: "000000000000".into(),
        name: "ann".into(),
        id: "AIDAEXAMPLE".into(),
        tags: [("team".to_owned(), "sea".to_owned())].into(),
    }
}

/// Wraps one statement in a document.
fn statement(text: &str) -> String {
    format!(r#"{{"Version": "2012-10-17", "Statement": [{{{text}}}]}}"#)
}

fn permissions(documents: &[&str]) -> Permissions {
    let documents: Vec<Document> = documents.iter().map(|text| Document::parse(text).unwrap()).collect();
    Permissions::new(ann(), documents)
}

fn context(keys: &[(&str, &str)]) -> RequestContext {
    keys.iter().map(|(name, value)| ((*name).to_owned(), ConditionValue::One((*value).to_owned()))).collect()
}

/// Expands `TYPE/NAME` to a full ARN.
fn arn(resource: &str) -> String {
    format!("arn:aws:ecs:us-east-1:000000000000:{resource}")
}

/// Evaluates a request by `ann` against `statements`, each in its own document.
fn decide(statements: &[&str], action: &str, resource: &str, keys: &[(&str, &str)]) -> Decision {
    let documents: Vec<String> = statements.iter().map(|text| statement(text)).collect();
    let documents: Vec<&str> = documents.iter().map(String::as_str).collect();
    permissions(&documents).decide(action, Some(&arn(resource)), &context(keys))
}
