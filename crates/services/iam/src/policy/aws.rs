//! AWS's managed policies.
//!
//! `aws.json` maps the path and name of each policy to those of its statements that concern the served services. A
//! statement without `Effect` or `Resource` allows its actions on all resources. `barque-shapegen managed-policies`
//! generates the file, and must run again when a service is added.

use barque_policy::{Document, PolicyKind};
use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use serde_json::{Map, Value, json};

use crate::entity::{self, Entity};
use crate::stored::{Policy, PolicyVersion};

pub(super) const ARN_PREFIX: &str = "arn:aws:iam::aws:policy";
/// 2015-02-06, when AWS introduced managed policies.
const CREATED_AT_MS: u64 = 1_423_180_800_000;

/// A line of the table, which is parsed on first use because an installation attaches few of the policies.
struct Entry {
    resource: &'static str,
    statements_json: &'static str,
    policy: OnceLock<Policy>,
}

impl Entry {
    fn policy(&self) -> &Policy {
        let statements = || serde_json::from_str(self.statements_json).expect("the embedded table is valid");
        self.policy.get_or_init(|| policy(self.resource, statements()))
    }
}

/// The policies by ID.
static POLICIES: LazyLock<BTreeMap<String, Entry>> = LazyLock::new(|| {
    let entry = |line: &'static str| {
        let (resource, statements_json) = line.strip_prefix('"')?.trim_end_matches(',').split_once("\":")?;
        Some((
            entity::id(Policy::name_in(resource)),
            Entry { resource, statements_json, policy: OnceLock::new() },
        ))
    };
    include_str!("aws.json").lines().filter_map(entry).collect()
});

fn policy(resource: &str, mut statements: Vec<Map<String, Value>>) -> Policy {
    // A document needs a statement, and AWS's own empty policies name this action.
    if statements.is_empty() {
        statements.push(Map::from_iter([("Action".to_owned(), "none:null".into())]));
    }
    for statement in &mut statements {
        statement.entry("Effect").or_insert("Allow".into());
        if !statement.contains_key("NotResource") {
            statement.entry("Resource").or_insert("*".into());
        }

        // A `Deny` whose condition Barque cannot evaluate applies always, so that it is never weaker than on AWS.
        let alone = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        if statement["Effect"] == "Deny" && Document::parse_as(PolicyKind::Stored, &alone).is_err() {
            statement.remove("Condition");
        }
    }
    let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let name = Policy::name_in(resource);
    Policy {
        name: name.to_owned(),
        path: resource.trim_end_matches(name).to_owned(),
        unique_id: format!(
            "ANPA{:A<17.124}",
            name.to_ascii_uppercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
        ),
        created_at_ms: CREATED_AT_MS,
        versions: [(1, PolicyVersion { document, created_at_ms: CREATED_AT_MS })].into(),
        default_version: 1,
        latest_version: 1,
        is_aws_managed: true,
        ..Policy::default()
    }
}

/// Returns the policy with this ARN. Case is ignored in its path and name.
pub(super) fn get(arn: &str) -> Option<&'static Policy> {
    let resource = arn.strip_prefix(ARN_PREFIX)?;
    let entry = POLICIES.get(&entity::id(Policy::name_in(resource)))?;
    resource.eq_ignore_ascii_case(entry.resource).then(|| entry.policy())
}

/// Returns all policies, sorted by ID.
pub(super) fn all() -> impl Iterator<Item = &'static Policy> {
    POLICIES.values().map(Entry::policy)
}
