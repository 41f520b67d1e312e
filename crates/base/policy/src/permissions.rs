//! A user's permissions: its policies, compiled for evaluation.

use crate::document::{Document, Malformed};
use crate::variable;
use iam_rs::{Arn, Context, ContextValue, IAMRequest, PolicyEvaluator, PrincipalId};
use serde_json::Value;
use std::collections::BTreeMap;

/// Placeholder for actions that have no resource. Only `*` matches it.
const NO_RESOURCE: &str = "arn:aws:-:::-";
/// Placeholder that matches no value or pattern.
const UNMATCHABLE: &str = "arn:aws:-:::\u{1}";

/// The user that the policies are attached to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// `arn:aws:iam::ACCOUNT:user/NAME`.
    pub arn: String,
    /// The account ID.
    pub account: String,
    /// The user name.
    pub name: String,
    /// `AIDA...`.
    pub id: String,
    /// The user's tags.
    pub tags: BTreeMap<String, String>,
}

/// The request context: values by condition key.
pub type RequestContext = BTreeMap<String, ConditionValue>;

/// The value of a condition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConditionValue {
    /// A single value.
    One(String),
    /// A list of values.
    Many(Vec<String>),
}

/// The authorization decision for a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// A policy allows the call and none denies it.
    Allowed,
    /// No policy allows the call (implicit deny).
    NotAllowed,
    /// A policy explicitly denies the call.
    Denied,
}

/// The compiled policies of one user.
#[derive(Debug, Clone)]
pub struct Permissions {
    arn: String,
    policies: PolicyEvaluator,
    /// Context keys that are the same for all of the user's calls.
    principal_keys: Vec<(String, ContextValue)>,
}

impl Permissions {
    /// Compiles the policies for `principal`. This is expensive, so call it once per change.
    ///
    /// # Errors
    ///
    /// Returns an error if `iam-rs` rejects a document, which does not happen for one returned by
    /// [`Document::parse`].
    pub fn new(principal: &Principal, documents: &[Document]) -> Result<Self, Malformed> {
        let principal_keys = principal.context_keys();
        let value = |name: &str| {
            let found = principal_keys.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        let mut policies = PolicyEvaluator::new();
        for document in documents {
            let statements =
                document.statements.iter().filter_map(|statement| resolve_statement(statement, &value));
            policies.add_policy(document.policy(statements.collect())?);
        }
        let principal_keys =
            principal_keys.into_iter().map(|(name, value)| (name, ContextValue::String(value))).collect();
        Ok(Self { arn: principal.arn.clone(), policies, principal_keys })
    }

    /// Decides whether `action` is allowed on `resource`, which is `None` for actions without a resource.
    #[must_use]
    pub fn decide(&self, action: &str, resource: Option<&str>, request_context: &RequestContext) -> Decision {
        let Ok(resource) = Arn::parse(resource.unwrap_or(NO_RESOURCE)) else { return Decision::Denied };
        let request_keys = request_context.iter().map(|(name, entry)| {
            let value = match entry {
                ConditionValue::One(value) => ContextValue::String(value.clone()),
                ConditionValue::Many(values) => ContextValue::StringList(values.clone()),
            };
            (name.clone(), value)
        });
        let context = Context::with_data(self.principal_keys.iter().cloned().chain(request_keys).collect());
        let principal = iam_rs::Principal::Aws(PrincipalId::String(self.arn.clone()));
        let request = IAMRequest::new_with_context(principal, action, resource, context);
        match self.policies.evaluate(&request).map(|result| result.decision) {
            Ok(iam_rs::Decision::Allow) => Decision::Allowed,
            Ok(iam_rs::Decision::NotApplicable) => Decision::NotAllowed,
            // Fail closed if evaluation fails.
            Ok(iam_rs::Decision::Deny) | Err(_) => Decision::Denied,
        }
    }
}

impl Principal {
    fn context_keys(&self) -> Vec<(String, String)> {
        let principal_keys = [
            ("aws:PrincipalArn", &self.arn),
            ("aws:PrincipalAccount", &self.account),
            ("aws:username", &self.name),
            ("aws:userid", &self.id),
        ];
        let principal_keys = principal_keys.into_iter().map(|(name, value)| (name.to_owned(), value.clone()));
        let tags = self.tags.iter().map(|(key, value)| (format!("aws:PrincipalTag/{key}"), value.clone()));
        principal_keys.chain([("aws:PrincipalType".to_owned(), "User".to_owned())]).chain(tags).collect()
    }
}

/// Substitutes the variables in a statement. An `Allow` with an unset variable is dropped; in a `Deny`, an
/// unset variable matches nothing.
fn resolve_statement(statement: &Value, values: &impl Fn(&str) -> Option<String>) -> Option<Value> {
    let mut statement = statement.clone();
    let is_allow = statement["Effect"] == "Allow";
    let mut is_resolved = true;
    for name in ["Resource", "NotResource", "Condition"] {
        if let Some(part) = statement.get_mut(name) {
            is_resolved &= variable::resolve(part, &|name| {
                values(name).or_else(|| (!is_allow).then(|| UNMATCHABLE.to_owned()))
            });
        }
    }
    (is_resolved || !is_allow).then_some(statement)
}
