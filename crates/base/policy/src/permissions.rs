//! Combines the policies that apply to a request into a decision.

use crate::document::{Document, Statement, evaluator, mask_asterisks, mask_aws_account};
use crate::principal::{Grantee, Principal, PrincipalKind};
use crate::variable;
use iam_rs::{Arn, Context, ContextValue, IAMRequest, PolicyEvaluator, PrincipalId};
use serde_json::Value;
use std::collections::BTreeMap;

/// Placeholder for actions that have no resource. Only `*` matches it.
const NO_RESOURCE: &str = "arn:aws:-:::-";
/// Placeholder that matches no value or pattern.
const UNMATCHABLE: &str = "arn:aws:-:::\u{1}";
/// `iam-rs` requires a principal, but never sees a `Principal` element.
const ANY_PRINCIPAL: &str = "arn:aws:iam::000000000000:root";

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

/// The result of evaluating policies. Of two results, the greater prevails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Decision {
    /// No policy allows the call (implicit deny).
    NotAllowed,
    /// A policy allows the call and none denies it.
    Allowed,
    /// A policy explicitly denies the call.
    Denied,
}

/// One action on one resource.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The action, such as `ecs:RunTask`.
    pub action: &'a str,
    /// The resource's ARN, or `None` for an action without a resource.
    pub resource: Option<&'a str>,
    /// Another ARN of the same resource. A policy may allow either ARN, and must deny neither.
    pub alias: Option<&'a str>,
    /// The condition keys other than those that describe the principal.
    pub context: &'a RequestContext,
    /// The resource's own policy.
    pub resource_policy: Option<ResourcePolicy<'a>>,
}

/// The policy of the resource in a [`Request`].
#[derive(Debug, Clone, Copy)]
pub struct ResourcePolicy<'a> {
    /// The document.
    pub document: &'a Document,
    /// Set for a role's trust policy, which must always allow the request: the unique IDs of the users and roles
    /// that the document named when it was written, by ARN.
    pub trusted_ids: Option<&'a BTreeMap<String, String>>,
}

/// The reason a request is denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Denial {
    /// AWS's name for the type of policy that is responsible, such as `permissions boundary`.
    pub policy_type: &'static str,
    /// Whether a `Deny` matched, as opposed to no `Allow`.
    pub is_explicit: bool,
}

/// A principal and the policies that limit it.
#[derive(Debug, Clone)]
pub struct Permissions {
    /// The sender of requests.
    pub principal: Principal,
    /// The identity-based policies, or `None` if the principal needs none.
    pub identity: Option<Vec<Document>>,
    /// The permissions boundary.
    pub boundary: Option<Document>,
    /// The session policies, or `None` if the session was created without any.
    pub session: Option<Vec<Document>>,
}

impl Permissions {
    /// Creates the permissions that identity-based policies grant.
    #[must_use]
    pub fn new(principal: Principal, documents: Vec<Document>) -> Self {
        Self { identity: Some(documents), ..Self::unrestricted(principal) }
    }

    /// Creates permissions that only a resource's own policy can limit.
    #[must_use]
    pub const fn unrestricted(principal: Principal) -> Self {
        Self { principal, identity: None, boundary: None, session: None }
    }

    /// Decides whether `action` is allowed on `resource`, which has no policy of its own.
    #[must_use]
    pub fn decide(&self, action: &str, resource: Option<&str>, context: &RequestContext) -> Decision {
        match self.evaluate(Request { action, resource, alias: None, context, resource_policy: None }) {
            Ok(()) => Decision::Allowed,
            Err(Denial { is_explicit: true, .. }) => Decision::Denied,
            Err(Denial { is_explicit: false, .. }) => Decision::NotAllowed,
        }
    }

    /// Evaluates a request against all policies.
    ///
    /// # Errors
    ///
    /// Returns the reason if the request is denied.
    pub fn evaluate(&self, request: Request<'_>) -> Result<(), Denial> {
        let evaluation = Evaluation::new(&self.principal, request);
        let all = |documents: Option<&[Document]>| {
            let Some(documents) = documents else { return Decision::Allowed };
            let decisions = documents.iter().map(|document| evaluation.identity_policy(document));
            decisions.max().unwrap_or(Decision::NotAllowed)
        };
        let mut identity = all(self.identity.as_deref());
        let mut resource = ("resource-based policy", Decision::Allowed);
        if let Some(policy) = request.resource_policy {
            let direct = evaluation.resource_policy(policy, false);
            if direct == Decision::Allowed {
                identity = identity.max(direct);
            } else if policy.trusted_ids.is_some() {
                resource = ("role trust policy", evaluation.resource_policy(policy, true));
            } else if direct == Decision::Denied {
                resource.1 = direct;
            }
        }
        let decisions = [
            resource,
            ("identity-based policy", identity),
            ("permissions boundary", all(self.boundary.as_ref().map(std::slice::from_ref))),
            ("session policy", all(self.session.as_deref())),
        ];
        let first = |wanted: Decision| decisions.iter().find(|(_, decision)| *decision == wanted);
        match first(Decision::Denied).or_else(|| first(Decision::NotAllowed)) {
            Some((policy_type, decision)) => {
                Err(Denial { policy_type, is_explicit: *decision == Decision::Denied })
            }
            None => Ok(()),
        }
    }
}

/// A request in the form that `iam-rs` evaluates.
struct Evaluation<'a> {
    principal: &'a Principal,
    action: &'a str,
    principal_keys: Vec<(String, String)>,
    /// One request for each ARN of the resource, or `None` if an ARN is malformed.
    requests: Option<Vec<IAMRequest>>,
}

impl<'a> Evaluation<'a> {
    fn new(principal: &'a Principal, request: Request<'a>) -> Self {
        let principal_keys = principal.context_keys();
        let to_request = |arn: &str| {
            let request_keys = request.context.iter().map(|(name, value)| match value {
                ConditionValue::One(value) => (name.clone(), ContextValue::String(mask_asterisks(value))),
                ConditionValue::Many(values) => (
                    name.clone(),
                    ContextValue::StringList(values.iter().map(|value| mask_asterisks(value)).collect()),
                ),
            });
            let own_keys = principal_keys
                .iter()
                .map(|(name, value)| (name.clone(), ContextValue::String(mask_asterisks(value))));
            let context = Context::with_data(request_keys.chain(own_keys).collect());
            let sender = iam_rs::Principal::Aws(PrincipalId::String(ANY_PRINCIPAL.to_owned()));
            let resource = Arn::parse(&mask_aws_account(&mask_asterisks(arn))).ok()?;
            Some(IAMRequest::new_with_context(sender, request.action, resource, context))
        };
        let arns = std::iter::once(request.resource.unwrap_or(NO_RESOURCE)).chain(request.alias);
        let requests = arns.map(to_request).collect();
        Self { principal, action: request.action, principal_keys, requests }
    }

    fn identity_policy(&self, document: &Document) -> Decision {
        match document.compiled() {
            _ if !document.statements().iter().any(|statement| statement.may_apply_to(self.action)) => {
                Decision::NotAllowed
            }
            Some(compiled) => self.run(compiled),
            None => self.run_statements(document.statements().iter()),
        }
    }

    /// Evaluates the statements that apply to the principal. An `Allow` for its whole account counts only if
    /// `includes_account` is set.
    fn resource_policy(&self, policy: ResourcePolicy<'_>, includes_account: bool) -> Decision {
        let can_allow = |grantee: &Grantee| match grantee {
            Grantee::Account(_) => includes_account,
            Grantee::Arn(arn) => {
                policy.trusted_ids.is_none_or(|ids| ids.get(arn) == Some(&self.principal.id))
            }
            // A web identity is trusted only through its provider, whose conditions are validated.
            Grantee::Anyone => self.principal.kind != PrincipalKind::Federated,
            Grantee::Service(_) | Grantee::Federated(_) => true,
        };
        self.run_statements(policy.document.statements().iter().filter(|statement| {
            let applies = |grantee: &Grantee| !statement.is_allow() || can_allow(grantee);
            statement.grantees.iter().any(|grantee| grantee.covers(self.principal) && applies(grantee))
        }))
    }

    fn run_statements<'s>(&self, statements: impl Iterator<Item = &'s Statement>) -> Decision {
        let candidates = statements.filter(|statement| statement.may_apply_to(self.action));
        let resolved = candidates.filter_map(|statement| self.resolve(statement)).collect();
        evaluator(resolved).map_or(Decision::Denied, |compiled| self.run(&compiled))
    }

    fn run(&self, compiled: &PolicyEvaluator) -> Decision {
        let decide = |request| match compiled.evaluate(request).map(|result| result.decision) {
            Ok(iam_rs::Decision::Allow) => Decision::Allowed,
            Ok(iam_rs::Decision::NotApplicable) => Decision::NotAllowed,
            // Fail closed if evaluation fails.
            Ok(iam_rs::Decision::Deny) | Err(_) => Decision::Denied,
        };
        self.requests.iter().flatten().map(decide).max().unwrap_or(Decision::Denied)
    }

    /// Substitutes the variables in a statement. An unset variable takes its default. Without one, an `Allow` is
    /// dropped, and in a `Deny` the variable matches nothing. A value that would become a pattern counts as unset.
    fn resolve(&self, statement: &Statement) -> Option<Value> {
        let mut body = statement.body.clone();
        let is_allow = statement.is_allow();
        let value = |name: &str, default: Option<&str>| {
            let found = self.principal_keys.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            let value =
                found.map(|(_, value)| value.clone()).filter(|value| !value.contains(['*', '?', '$']));
            value.or_else(|| default.or((!is_allow).then_some(UNMATCHABLE)).map(str::to_owned))
        };
        let mut is_resolved = true;
        for name in ["Resource", "NotResource", "Condition"] {
            if let Some(part) = body.get_mut(name) {
                is_resolved &= variable::resolve(part, &value);
            }
        }
        (is_resolved || !is_allow).then_some(body)
    }
}
