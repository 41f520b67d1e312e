//! The AWS managed policies that ECS stacks attach.
//!
//! `aws.json` maps the path and name of each policy to its statements. A statement without `Effect` or `Resource`
//! allows its actions on all resources. The broad policies omit most actions of services that Barque does not
//! serve.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::entity::{self, Entity};
use crate::stored::{Policy, PolicyVersion};

pub(super) const ARN_PREFIX: &str = "arn:aws:iam::aws:policy";
/// 2015-02-06, when AWS introduced managed policies.
const CREATED_AT_MS: u64 = 1_423_180_800_000;

/// The policies by ID.
static POLICIES: LazyLock<BTreeMap<String, Policy>> = LazyLock::new(|| {
    let table: BTreeMap<String, Vec<Map<String, Value>>> =
        serde_json::from_str(include_str!("aws.json")).expect("the embedded table is valid");
    let policies = table.into_iter().map(|(resource, statements)| policy(&resource, statements));
    policies.map(|policy| (entity::id(&policy.name), policy)).collect()
});

fn policy(resource: &str, mut statements: Vec<Map<String, Value>>) -> Policy {
    for statement in &mut statements {
        statement.entry("Effect").or_insert("Allow".into());
        statement.entry("Resource").or_insert("*".into());
    }
    let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let name = Policy::name_in(resource);
    Policy {
        name: name.to_owned(),
        path: resource.trim_end_matches(name).to_owned(),
        unique_id: format!("ANPA{:A<17}", name.to_ascii_uppercase()),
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
    let policy = POLICIES.get(&entity::id(Policy::name_in(resource)))?;
    resource.eq_ignore_ascii_case(&format!("{}{}", policy.path, policy.name)).then_some(policy)
}

/// Returns all policies, sorted by ID.
pub(super) fn all() -> impl Iterator<Item = &'static Policy> {
    POLICIES.values()
}
