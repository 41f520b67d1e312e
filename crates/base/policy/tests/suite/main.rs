//! Documents and the calls that they are asked about.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod refused;
mod rights;
mod variables;

use barque_policy::{Decision, Document, Fact, Facts, Principal, Rights};

/// Ann of the team `sea`.
fn ann() -> Principal {
    Principal {
        arn: "arn:aws:iam::000000000000:user/ann".into(),
        account: "000000000000".into(),
        name: "ann".into(),
        id: "AIDAEXAMPLE".into(),
        tags: [("team".to_owned(), "sea".to_owned())].into(),
    }
}

/// One statement as a document.
fn statement(text: &str) -> String {
    format!(r#"{{"Version": "2012-10-17", "Statement": [{{{text}}}]}}"#)
}

fn rights(documents: &[&str]) -> Rights {
    let documents: Vec<Document> = documents.iter().map(|text| Document::parse(text).unwrap()).collect();
    Rights::new(&ann(), &documents).unwrap()
}

fn one(facts: &[(&str, &str)]) -> Facts {
    facts.iter().map(|(name, value)| ((*name).to_owned(), Fact::One((*value).to_owned()))).collect()
}

/// `TYPE/NAME` in full.
fn arn(resource: &str) -> String {
    format!("arn:aws:ecs:us-east-1:000000000000:{resource}")
}

/// Whether these statements, a document each, let Ann do something under these circumstances.
fn decide(statements: &[&str], action: &str, resource: &str, facts: &[(&str, &str)]) -> Decision {
    let documents: Vec<String> = statements.iter().map(|text| statement(text)).collect();
    let documents: Vec<&str> = documents.iter().map(String::as_str).collect();
    rights(&documents).decide(action, Some(&arn(resource)), &one(facts))
}
