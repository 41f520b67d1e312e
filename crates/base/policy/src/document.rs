//! Parses and validates policy documents, so that evaluation ignores no part of them.

use crate::action::Actions;
use crate::condition::{check_variables, conditions};
use crate::cost::Patterns;
use crate::json::Unique;
use crate::principal::{Grantee, NamedPrincipal};
use barque_model::limits::{POLICY_BYTES_MAX, POLICY_LENGTH_MAX};
use iam_rs::{IAMPolicy, PolicyEvaluator, Validate};
use serde_json::{Map, Value};
use std::sync::Arc;

/// The policy language version that introduced variables.
const VERSION: &str = "2012-10-17";
const VERSION_WITHOUT_VARIABLES: &str = "2008-10-17";

/// The reason a policy document is invalid or unsupported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Malformed policy document: {reason}.")]
pub struct Malformed {
    reason: String,
    is_too_large: bool,
}

impl Malformed {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), is_too_large: false }
    }

    /// Returns whether the document exceeds the size limit of its kind.
    #[must_use]
    pub const fn is_too_large(&self) -> bool {
        self.is_too_large
    }
}

/// The use of a policy, which determines its elements and its size limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PolicyKind {
    /// A managed identity-based policy.
    Managed,
    /// An inline identity-based policy.
    Inline,
    /// Any identity-based policy that is in force. AWS's managed policies exceed the limits of the other kinds.
    Stored,
    /// A policy that limits a role session.
    Session,
    /// A role's trust policy, which names principals and no resources.
    Trust,
    /// The policy of a secret or repository, which names principals.
    Resource,
}

impl PolicyKind {
    /// Returns the maximum [`document_length`].
    const fn length_max(self) -> usize {
        match self {
            Self::Managed => POLICY_LENGTH_MAX,
            Self::Inline => 10_240,
            Self::Stored => POLICY_BYTES_MAX,
            Self::Session => 2048,
            Self::Trust => 4096,
            Self::Resource => 20_480,
        }
    }
}

/// Returns the length of a document as IAM counts it: in characters other than white space.
#[must_use]
pub fn document_length(text: &str) -> usize {
    text.chars().filter(|character| !character.is_whitespace()).count()
}

/// A validated policy document. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Document(Arc<[Statement]>);

#[derive(Debug)]
pub(crate) struct Statement {
    /// The `Principal` element, which identity-based policies lack.
    pub(crate) grantees: Vec<Grantee>,
    /// The other elements in the form that `iam-rs` reads, with variables not yet substituted.
    pub(crate) body: Value,
    /// The statement as its author wrote it, without white space.
    pub(crate) text: Arc<str>,
    pub(crate) actions: Actions,
    /// Absent if the statement has variables.
    pub(crate) compiled: Option<PolicyEvaluator>,
    pub(crate) resource_cost: Patterns,
    /// The cost of each condition, with its key.
    pub(crate) condition_costs: Vec<(String, Patterns)>,
}

impl Document {
    /// Parses a managed policy.
    ///
    /// # Errors
    ///
    /// Same as [`Document::parse_as`].
    pub fn parse(text: &str) -> Result<Self, Malformed> {
        Self::parse_as(PolicyKind::Managed, text)
    }

    /// Parses the policy of a secret or repository.
    ///
    /// # Errors
    ///
    /// Same as [`Document::parse_as`].
    pub fn parse_resource_policy(text: &str) -> Result<Self, Malformed> {
        Self::parse_as(PolicyKind::Resource, text)
    }

    /// Parses and validates a policy document.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is too large, is not a valid policy of this kind, or uses an unsupported element.
    pub fn parse_as(kind: PolicyKind, text: &str) -> Result<Self, Malformed> {
        let length = document_length(text);
        let length_max = kind.length_max();
        if length > length_max || text.len() > POLICY_BYTES_MAX {
            let reason =
                format!("A policy has at most {length_max} characters without white space: {length}");
            return Err(Malformed { reason, is_too_large: true });
        }
        let Unique(value) = serde_json::from_str(text).map_err(|error| Malformed::new(error.to_string()))?;
        let mut document = object(value, "the document", &["Version", "Id", "Statement"])?;
        let version = document.remove("Version");
        let version = version.as_ref().map_or(Some(VERSION_WITHOUT_VARIABLES), Value::as_str);
        if !matches!(version, Some(VERSION | VERSION_WITHOUT_VARIABLES)) {
            return Err(Malformed::new(format!("Version must be {VERSION}")));
        }
        let statements = match document.remove("Statement") {
            Some(Value::Array(statements)) => statements,
            Some(statement) => vec![statement],
            None => Vec::new(),
        };
        if version == Some(VERSION_WITHOUT_VARIABLES) && text.contains("${") {
            return Err(Malformed::new(format!("variables require Version {VERSION}")));
        }
        let statements: Vec<Statement> =
            statements.into_iter().map(|value| Statement::parse(kind, value)).collect::<Result<_, _>>()?;
        let policy = policy(statements.iter().map(|statement| statement.body.clone()).collect())?;
        policy.validate_result().map_err(|error| Malformed::new(error.to_string().trim()))?;
        Ok(Self(statements.into()))
    }

    /// Returns the users, roles and role sessions that the statements name.
    pub fn named_principals(&self) -> impl Iterator<Item = NamedPrincipal<'_>> {
        self.statements().iter().flat_map(|statement| &statement.grantees).filter_map(|grantee| match grantee
        {
            Grantee::Arn(arn) => NamedPrincipal::parse(arn),
            Grantee::Anyone | Grantee::Account(_) | Grantee::Service(_) | Grantee::Federated(_) => None,
        })
    }

    pub(crate) fn statements(&self) -> &[Statement] {
        &self.0
    }
}

impl Statement {
    fn parse(kind: PolicyKind, value: Value) -> Result<Self, Malformed> {
        let text = value.to_string();
        let (element, own): (_, &[&str]) = match kind {
            PolicyKind::Trust => ("a trust policy statement", &["Principal"]),
            PolicyKind::Resource => {
                ("a resource policy statement", &["Principal", "Resource", "NotResource"])
            }
            PolicyKind::Managed | PolicyKind::Inline | PolicyKind::Stored | PolicyKind::Session => {
                ("an identity-based policy statement", &["Resource", "NotResource"])
            }
        };
        let mut body =
            object(value, element, &[&["Sid", "Effect", "Action", "NotAction", "Condition"], own].concat())?;
        // Resource policies allow any text as the `Sid`, which has no effect.
        body.retain(|name, value| match name.as_str() {
            "Sid" => value.as_str().is_none_or(|sid| !sid.is_empty() && kind != PolicyKind::Resource),
            "Condition" => !value.as_object().is_some_and(Map::is_empty),
            _ => true,
        });
        let mut grantees = Vec::new();
        if own.contains(&"Principal") {
            grantees = Grantee::parse_all(&body.remove("Principal").unwrap_or_default())?;
            if !body.contains_key("NotResource") {
                body.entry("Resource").or_insert_with(|| "*".into());
            }
        }

        let actions = Actions::of(&body);
        let denied = Some(&actions).filter(|_| body.get("Effect").is_some_and(|effect| effect == "Deny"));
        match normalize(body.clone(), denied) {
            Ok(normalized) => body = normalized,
            Err(error) if actions.are_served() => return Err(error),
            // No request can match the statement, so what Barque cannot evaluate makes no difference.
            Err(_) => {
                body.retain(|name, _| !["Resource", "NotResource", "Condition"].contains(&name.as_str()));
                body.insert("NotResource".to_owned(), "*".into());
            }
        }

        let body = Value::from(body);
        let compiled = (!text.contains("${")).then(|| evaluator(body.clone())).transpose()?;
        let resource_cost =
            Patterns::of([&body["Resource"], &body["NotResource"]].into_iter().flat_map(strings));
        let text = text.into();
        let mut statement =
            Self { grantees, body, text, actions, compiled, resource_cost, condition_costs: Vec::new() };
        let costs =
            statement.conditions().map(|(_, key, values)| (key.to_owned(), Patterns::of(strings(values))));
        statement.condition_costs = costs.collect();

        if kind == PolicyKind::Trust {
            statement.check_shared_issuer()?;
        }
        Ok(statement)
    }

    /// Returns whether the statement applies to every resource under all conditions.
    pub(crate) fn is_unconditional(&self) -> bool {
        self.body.get("Condition").is_none() && strings(&self.body["Resource"]).contains(&"*")
    }

    /// Returns whether the statement lists the resources to which it applies, and none of them matches `arn`.
    pub(crate) fn lists_resources_other_than(&self, arn: &str) -> bool {
        let matches = |pattern: &&str| iam_rs::Arn::wildcard_match(arn, pattern);
        self.body.get("Resource").is_some_and(|resources| !strings(resources).iter().any(matches))
    }

    pub(crate) fn is_allow(&self) -> bool {
        self.body["Effect"] == "Allow"
    }

    /// Returns the operator, key and values of each condition.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (&str, &str, &Value)> {
        self.body["Condition"].as_object().into_iter().flatten().flat_map(|(operator, keys)| {
            keys.as_object()
                .into_iter()
                .flatten()
                .map(|(key, values)| (operator.as_str(), key.as_str(), values))
        })
    }
}

fn policy(statements: Vec<Value>) -> Result<IAMPolicy, Malformed> {
    let document = serde_json::json!({"Version": VERSION, "Statement": statements});
    serde_json::from_value(document).map_err(|error| Malformed::new(error.to_string()))
}

/// Compiles a statement whose variables are substituted.
pub(crate) fn evaluator(statement: Value) -> Result<PolicyEvaluator, Malformed> {
    Ok(PolicyEvaluator::with_policies(vec![policy(vec![statement])?]))
}

/// Validates and rewrites the resources and conditions of a statement. `denied` are its actions, if it is a `Deny`.
fn normalize(
    mut body: Map<String, Value>,
    denied: Option<&Actions>,
) -> Result<Map<String, Value>, Malformed> {
    for (name, value) in &mut body {
        match name.as_str() {
            "Resource" | "NotResource" => normalize_resources(value, denied)?,
            "Condition" => *value = conditions(value.take(), denied)?,
            _ => {}
        }
    }

    let policy = policy(vec![body.clone().into()])?;
    policy.validate_result().map_err(|error| Malformed::new(error.to_string().trim()))?;
    Ok(body)
}

/// Rewrites the account `aws` of AWS managed policies, in a pattern or a resource. `iam-rs` accepts only accounts
/// that have 12 digits or a wildcard, and `aws?` matches no account but itself.
pub(crate) fn mask_aws_account(arn: &str) -> String {
    arn.replacen(":iam::aws:", ":iam::aws?:", 1)
}

/// Replaces the asterisks of text that is not a pattern with a noncharacter. `iam-rs` matches a pattern's `*` literally
/// if the text has one at that position, so `role/*/web` would otherwise evade a `Deny` on `role/*`.
pub(crate) fn mask_asterisks(text: &str) -> String {
    text.replace('*', "\u{fdd0}")
}

fn normalize_resources(value: &mut Value, denied: Option<&Actions>) -> Result<(), Malformed> {
    let resources =
        if let Value::Array(values) = value { values.as_mut_slice() } else { std::slice::from_mut(value) };
    for resource in resources {
        let Value::String(resource) = resource else { continue };
        check_variables(resource, denied).map_err(|error| Malformed::new(format!("{resource}: {error}")))?;
        if resource.split(':').nth(2).is_some_and(|service| service.contains(['*', '?'])) {
            return Err(Malformed::new(format!("{resource}: the service of an ARN cannot have wildcards")));
        }
        *resource = mask_aws_account(resource);
    }
    Ok(())
}

/// Returns the members of a JSON object, rejecting any that are not in `known`.
fn object(value: Value, element: &str, known: &[&str]) -> Result<Map<String, Value>, Malformed> {
    let Value::Object(members) = value else {
        return Err(Malformed::new(format!("{element} must be an object")));
    };
    match members.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(members),
        Some(name) => Err(Malformed::new(format!("{element} cannot contain '{name}'"))),
    }
}

/// Returns the strings in a value that is a string or a list of strings.
pub(crate) fn strings(value: &Value) -> Vec<&str> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}
