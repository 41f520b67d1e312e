//! What a user may do: his policies, ready to be asked.

use crate::document::{Document, Malformed};
use crate::variable;
use iam_rs::{Arn, Context, ContextValue, IAMRequest, PolicyEvaluator, PrincipalId};
use serde_json::Value;
use std::collections::BTreeMap;

/// What only `*` as a resource stands for: actions that are about no resource.
const NO_RESOURCE: &str = "arn:aws:-:::-";
/// A text that no value and no pattern is.
const NOTHING: &str = "arn:aws:-:::\u{1}";

/// Whose policies they are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// `arn:aws:iam::ACCOUNT:user/NAME`.
    pub arn: String,
    /// His account.
    pub account: String,
    /// His name.
    pub name: String,
    /// `AIDA...`.
    pub id: String,
    /// His tags.
    pub tags: BTreeMap<String, String>,
}

/// What is known of a call, by condition keys.
pub type Facts = BTreeMap<String, Fact>;

/// The value of a condition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// One value.
    One(String),
    /// A list.
    Many(Vec<String>),
}

/// Whether a call may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// A policy allows it, and none denies it.
    Allowed,
    /// No policy allows it.
    NotAllowed,
    /// A policy denies it.
    Denied,
}

/// The policies of one user.
#[derive(Debug, Clone)]
pub struct Rights {
    arn: String,
    policies: PolicyEvaluator,
    /// What is so in all his calls.
    own: Vec<(String, ContextValue)>,
}

impl Rights {
    /// Makes them ready. Not cheap: once for each change.
    ///
    /// # Errors
    /// If a document is not one that [`Document::parse`] gave.
    pub fn new(principal: &Principal, documents: &[Document]) -> Result<Self, Malformed> {
        let own = principal.facts();
        let value = |name: &str| {
            let found = own.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found.map(|(_, value)| value.clone())
        };
        let mut policies = PolicyEvaluator::new();
        for document in documents {
            let statements = document.statements.iter().filter_map(|statement| resolved(statement, &value));
            policies.add_policy(document.policy(statements.collect())?);
        }
        let own = own.into_iter().map(|(name, value)| (name, ContextValue::String(value))).collect();
        Ok(Self { arn: principal.arn.clone(), policies, own })
    }

    /// Whether an action may be done to a resource, or to none in particular.
    #[must_use]
    pub fn decide(&self, action: &str, resource: Option<&str>, facts: &Facts) -> Decision {
        let Ok(resource) = Arn::parse(resource.unwrap_or(NO_RESOURCE)) else { return Decision::Denied };
        let given = facts.iter().map(|(name, fact)| {
            let value = match fact {
                Fact::One(value) => ContextValue::String(value.clone()),
                Fact::Many(values) => ContextValue::StringList(values.clone()),
            };
            (name.clone(), value)
        });
        let context = Context::with_data(self.own.iter().cloned().chain(given).collect());
        let principal = iam_rs::Principal::Aws(PrincipalId::String(self.arn.clone()));
        let request = IAMRequest::new_with_context(principal, action, resource, context);
        match self.policies.evaluate(&request).map(|result| result.decision) {
            Ok(iam_rs::Decision::Allow) => Decision::Allowed,
            Ok(iam_rs::Decision::NotApplicable) => Decision::NotAllowed,
            // What cannot be judged is not let through.
            Ok(iam_rs::Decision::Deny) | Err(_) => Decision::Denied,
        }
    }
}

impl Principal {
    fn facts(&self) -> Vec<(String, String)> {
        let own = [
            ("aws:PrincipalArn", &self.arn),
            ("aws:PrincipalAccount", &self.account),
            ("aws:username", &self.name),
            ("aws:userid", &self.id),
        ];
        let own = own.into_iter().map(|(name, value)| (name.to_owned(), value.clone()));
        let tags = self.tags.iter().map(|(key, value)| (format!("aws:PrincipalTag/{key}"), value.clone()));
        own.chain([("aws:PrincipalType".to_owned(), "User".to_owned())]).chain(tags).collect()
    }
}

/// The statement with values for its variables. An `Allow` that lacks one is no statement; in a `Deny` what lacks one matches
/// nothing.
fn resolved(statement: &Value, values: &impl Fn(&str) -> Option<String>) -> Option<Value> {
    let mut statement = statement.clone();
    let is_allow = statement["Effect"] == "Allow";
    let mut is_whole = true;
    for name in ["Resource", "NotResource", "Condition"] {
        if let Some(part) = statement.get_mut(name) {
            is_whole &= variable::resolve(part, &|name| {
                values(name).or_else(|| (!is_allow).then(|| NOTHING.to_owned()))
            });
        }
    }
    (is_whole || !is_allow).then_some(statement)
}
