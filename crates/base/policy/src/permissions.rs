//! Combines the policies that apply to a request into a decision.

use crate::cost;
use crate::document::{Document, Statement, evaluator, mask_asterisks, mask_aws_account};
use crate::principal::{Grantee, Principal, PrincipalKind};
use crate::variable::{self, VALUE_BYTES_MAX};
use iam_rs::{Arn, Context, ContextValue, IAMRequest, PolicyEvaluator, PrincipalId};
use serde_json::Value;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Placeholder for actions that have no resource. Only `*` matches it.
const NO_RESOURCE: &str = "arn:aws:-:::-";
/// Placeholder that matches no value or pattern.
const UNMATCHABLE: &str = "arn:aws:-:::\u{1}";
/// `iam-rs` requires a principal, but never sees a `Principal` element.
const ANY_PRINCIPAL: &str = "arn:aws:iam::000000000000:root";

const IDENTITY_POLICY: &str = "identity-based policy";
const TRUST_POLICY: &str = "role trust policy";

/// The request context: values by condition key.
pub type RequestContext = BTreeMap<String, ConditionValue>;

/// The value of a condition key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConditionValue {
    /// A single value.
    One(String),
    /// A list of values.
    Many(Vec<String>),
}

impl ConditionValue {
    /// Returns all values.
    #[must_use]
    pub fn texts(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Many(texts) => texts,
        }
    }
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
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    /// AWS's name for the type of policy that is responsible, such as `permissions boundary`.
    pub policy_type: &'static str,
    /// The JSON text of the `Deny` that matched, or `None` if the request lacks an `Allow`.
    pub statement: Option<Arc<str>>,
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
            Err(Denial { statement: Some(_), .. }) => Decision::Denied,
            Err(Denial { statement: None, .. }) => Decision::NotAllowed,
        }
    }

    /// Evaluates a request against all policies.
    ///
    /// # Errors
    ///
    /// Returns the reason if the request is denied.
    pub fn evaluate(&self, request: Request<'_>) -> Result<(), Denial> {
        let evaluation = Evaluation::new(&self.principal, request);
        let mut is_granted_directly = false;
        let mut missing = None;

        if let Some(policy) = request.resource_policy {
            is_granted_directly = evaluation.resource_policy(policy, false)?;
            let needs_trust = policy.trusted_ids.is_some() && !is_granted_directly;
            if needs_trust && !evaluation.resource_policy(policy, true)? {
                missing = Some(TRUST_POLICY);
            }
        }

        for (policy_type, statements) in self.layers() {
            let is_allowed = evaluation.run(policy_type, statements)?;
            let is_replaced = is_granted_directly && policy_type == IDENTITY_POLICY;
            if !is_allowed && !is_replaced {
                missing = missing.or(Some(policy_type));
            }
        }
        missing.map_or(Ok(()), |policy_type| Err(Denial { policy_type, statement: None }))
    }

    /// Evaluates the `Deny` statements of the principal's own policies for a resource that a call only refers to or
    /// lists. A statement does not count if it tests a key that only a real call of the action would have.
    ///
    /// `own` is the resource of the call, if `request` has the call's action. A statement then counts only if it lists
    /// its resources and `own` is not among them, because it has otherwise been evaluated for that one.
    ///
    /// # Errors
    ///
    /// Returns the first statement that matches.
    pub fn find_deny(&self, request: Request<'_>, own: Option<&str>) -> Result<(), Denial> {
        let is_known = |key: &str| {
            !crate::key::describes_request(key)
                || request.context.keys().any(|known| known.eq_ignore_ascii_case(key))
        };
        let counts = |statement: &&Statement| {
            !statement.is_allow()
                && statement.actions.covers(request.action)
                && statement.conditions().all(|(_, key, _)| is_known(key))
                && own.is_none_or(|own| statement.lists_resources_other_than(own))
        };

        let evaluation = Evaluation::new(&self.principal, request);
        self.layers().try_for_each(|(policy_type, statements)| {
            evaluation.run(policy_type, statements.filter(counts)).map(drop)
        })
    }

    /// Returns an upper estimate of the work of evaluating `request`. One unit takes about a nanosecond.
    #[must_use]
    pub fn cost(&self, request: Request<'_>) -> u64 {
        let own = self.layers().flat_map(|(_, statements)| statements);
        let of_resource = request.resource_policy.iter().flat_map(|policy| policy.document.statements());
        let statements = own.chain(of_resource).filter(|statement| statement.actions.covers(request.action));
        let arns = || std::iter::once(request.resource.unwrap_or(NO_RESOURCE)).chain(request.alias);

        let matching = |statement| arns().map(move |arn| cost::of_statement(statement, arn, request.context));
        cost::of_context(request.context) + statements.flat_map(matching).sum::<u64>()
    }

    /// Returns the type of policy that has no `Allow` for `action` on any resource, if there is one.
    #[must_use]
    pub fn lacks_allow(&self, action: &str) -> Option<&'static str> {
        let allows = |statement: &Statement| statement.is_allow() && statement.actions.covers(action);
        self.layers()
            .find_map(|(policy_type, mut statements)| (!statements.any(allows)).then_some(policy_type))
    }

    /// Returns whether the principal's own policies allow `action` whatever the resource and the conditions.
    #[must_use]
    pub fn allows_everywhere(&self, action: &str) -> bool {
        let covers = |statement: &Statement| statement.actions.covers(action);
        self.has_unconditional_allow(covers) && !self.denials().any(covers)
    }

    /// Returns whether the principal's own policies allow every request.
    #[must_use]
    pub fn allows_everything(&self) -> bool {
        self.has_unconditional_allow(|statement| statement.actions.are_all()) && !self.has_deny()
    }

    /// Returns whether any of the principal's own policies has a `Deny`.
    #[must_use]
    pub fn has_deny(&self) -> bool {
        self.denials().next().is_some()
    }

    fn has_unconditional_allow(&self, covers: impl Fn(&Statement) -> bool) -> bool {
        let allows =
            |statement: &Statement| covers(statement) && statement.is_allow() && statement.is_unconditional();
        self.layers().all(|(_, mut statements)| statements.any(allows))
    }

    fn denials(&self) -> impl Iterator<Item = &Statement> {
        self.layers().flat_map(|(_, statements)| statements).filter(|statement| !statement.is_allow())
    }

    /// Returns the statements of each type of policy that must allow a request.
    fn layers(&self) -> impl Iterator<Item = (&'static str, impl Iterator<Item = &Statement>)> {
        let layers = [
            (IDENTITY_POLICY, self.identity.as_deref()),
            ("permissions boundary", self.boundary.as_ref().map(std::slice::from_ref)),
            ("session policy", self.session.as_deref()),
        ];
        layers
            .into_iter()
            .filter_map(|(name, documents)| Some((name, documents?.iter().flat_map(Document::statements))))
    }
}

/// A request in the form that `iam-rs` evaluates.
struct Evaluation<'a> {
    principal: &'a Principal,
    action: &'a str,
    context: &'a RequestContext,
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
        Self { principal, action: request.action, context: request.context, principal_keys, requests }
    }

    /// Evaluates the statements that apply to the principal. An `Allow` for its whole account counts only if
    /// `includes_account` is set.
    fn resource_policy(&self, policy: ResourcePolicy<'_>, includes_account: bool) -> Result<bool, Denial> {
        let can_allow = |grantee: &Grantee| match grantee {
            Grantee::Account(_) => includes_account,
            Grantee::Arn(arn) => {
                policy.trusted_ids.is_none_or(|ids| ids.get(arn) == Some(&self.principal.id))
            }
            // A web identity is trusted only through its provider, whose conditions are validated.
            Grantee::Anyone => self.principal.kind != PrincipalKind::Federated,
            Grantee::Service(_) | Grantee::Federated(_) => true,
        };
        let policy_type = if policy.trusted_ids.is_some() { TRUST_POLICY } else { "resource-based policy" };
        self.run(
            policy_type,
            policy.document.statements().iter().filter(|statement| {
                let applies = |grantee: &Grantee| !statement.is_allow() || can_allow(grantee);
                statement.grantees.iter().any(|grantee| grantee.covers(self.principal) && applies(grantee))
            }),
        )
    }

    /// Returns whether one of `statements` allows the request, or the first that denies it.
    fn run<'s>(
        &self,
        policy_type: &'static str,
        statements: impl Iterator<Item = &'s Statement>,
    ) -> Result<bool, Denial> {
        let mut is_allowed = false;
        for statement in statements.filter(|statement| statement.actions.covers(self.action)) {
            // If a statement cannot be evaluated, it denies but does not allow.
            if statement.is_allow() {
                is_allowed = is_allowed || self.matches(statement) == Some(true);
            } else if self.matches(statement) != Some(false) {
                return Err(Denial { policy_type, statement: Some(Arc::clone(&statement.text)) });
            }
        }
        Ok(is_allowed)
    }

    /// Returns whether a statement applies to the request, or `None` if that cannot be determined.
    fn matches(&self, statement: &Statement) -> Option<bool> {
        let applies = |compiled: &PolicyEvaluator| {
            let mut applies = false;
            for request in self.requests.as_ref()? {
                applies |= compiled.evaluate(request).ok()?.decision != iam_rs::Decision::NotApplicable;
            }
            Some(applies)
        };
        match &statement.compiled {
            Some(compiled) => applies(compiled),
            None => applies(&evaluator(self.resolve(statement)?).ok()?),
        }
    }

    /// Substitutes the variables in a statement. An unset variable takes its default. Without one, an `Allow` cannot
    /// be evaluated, and in a `Deny` the variable matches nothing. A value that would become a pattern counts as
    /// unset, but if the caller chose it for this request, the statement cannot be evaluated.
    fn resolve(&self, statement: &Statement) -> Option<Value> {
        let is_literal = |value: &&String| value.len() <= VALUE_BYTES_MAX && !value.contains(['*', '?', '$']);
        let is_evasive = Cell::new(false);
        let value = |name: &str, default: Option<&str>| {
            let own = self.principal_keys.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
            let requested = self.context.iter().find_map(|(key, value)| match value {
                ConditionValue::One(value) if key.eq_ignore_ascii_case(name) => Some(value),
                ConditionValue::One(_) | ConditionValue::Many(_) => None,
            });
            is_evasive.set(is_evasive.get() || requested.is_some_and(|value| !is_literal(&value)));

            let value = own.map(|(_, value)| value).or(requested).filter(is_literal).map(String::as_str);
            value.or(default).or((!statement.is_allow()).then_some(UNMATCHABLE)).map(str::to_owned)
        };

        let mut body = statement.body.clone();
        let mut is_resolved = true;
        for name in ["Resource", "NotResource", "Condition"] {
            if let Some(part) = body.get_mut(name) {
                is_resolved &= variable::resolve(part, &value);
            }
        }
        (is_resolved && !is_evasive.get()).then_some(body)
    }
}
