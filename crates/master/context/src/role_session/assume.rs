//! The sessions that STS creates.

use super::{Certificate, DEFAULT_DURATION_S, RoleSession, condition_value};
use crate::access::directory::Role;
use crate::access::{AccessRequest, Evaluation, Principal, Requester, global_facts};
use crate::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::Tag;
use barque_policy::{ConditionValue, Permissions, PolicyKind, PrincipalKind, RequestContext};
use barque_state::State;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The claims of a web identity that remain condition keys during its session, as on AWS.
const SESSION_CLAIMS: [&str; 3] = ["amr", "aud", "sub"];

/// The parameters of a new session. The caller has validated their syntax.
#[derive(Debug, Clone, Default)]
pub struct SessionRequest {
    /// The role's ARN.
    pub role_arn: String,
    /// The session's name.
    pub name: String,
    /// The duration; one hour by default.
    pub duration_s: Option<u32>,
    /// The JSON document of an inline session policy.
    pub policy: Option<String>,
    /// The ARNs of managed session policies.
    pub policy_arns: Vec<String>,
    /// The session tags.
    pub tags: Vec<Tag>,
    /// The keys of the tags that role chaining preserves.
    pub transitive_tag_keys: Vec<String>,
    /// The value of `sts:ExternalId`.
    pub external_id: Option<String>,
    /// The value of `aws:SourceIdentity`.
    pub source_identity: Option<String>,
    /// The identity that assumes the role in place of the requester.
    pub web_identity: Option<WebIdentity>,
}

/// The subject of a verified OpenID Connect token.
#[derive(Debug, Clone)]
pub struct WebIdentity {
    /// The provider's URL without `https://`.
    pub issuer: String,
    /// The values of the token's claims.
    pub claims: BTreeMap<String, Vec<String>>,
}

impl MasterContext {
    /// Creates a session if the role's trust policy and the requester's own policies allow it.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if they do not or the role does not exist, and `InvalidParameterException`
    /// for an excessive duration, a missing session policy, or a conflict with the requester's own session.
    pub async fn assume_role(
        &self,
        requester: &Requester,
        request: SessionRequest,
    ) -> Result<RoleSession, OperationError> {
        self.ready(Consistency::Linearizable).await?;
        let (policies, found) = self.replica().with_state(|state| {
            let role = self
                .find_role(state, &request.role_arn)?
                .filter(|role| role.identity.arn == request.role_arn);
            let found = role.map(|role| (self.new_session(state, requester, &role, &request), role));
            Ok::<_, OperationError>((self.policies(state, requester)?, found))
        })?;
        let own = self.compile(policies)?;
        let (permissions, action) = match &request.web_identity {
            None => (own, "sts:AssumeRole"),
            Some(WebIdentity { issuer, .. }) => {
                let arn = self.provider_arn(issuer);
                let principal =
                    barque_policy::Principal { kind: PrincipalKind::Federated, arn, ..Default::default() };
                (Permissions::new(principal, Vec::new()), "sts:AssumeRoleWithWebIdentity")
            }
        };
        let permissions = Arc::new(permissions);
        // The message does not reveal whether the role exists.
        let denied = |action: &str| {
            let message = if request.web_identity.is_some() {
                format!("Not authorized to perform {action}")
            } else {
                let caller = permissions.principal.caller_arn();
                let role = &request.role_arn;
                format!("User: {caller} is not authorized to perform: {action} on resource: {role}")
            };
            OperationError::new(ErrorKind::AccessDenied, message)
        };
        let (session, role) = found.ok_or_else(|| denied(action))?;
        let document = self.document(PolicyKind::Trust, role.trust_policy.clone())?;
        let mut context = global_facts(self.scope(), requester, self.replica().wall_clock());
        add_request_facts(&mut context, &request, &session);
        add_role_tags(&mut context, &role);
        let tag_session = (!session.tags.is_empty()).then_some("sts:TagSession");
        let set_source = session.source_identity.is_some().then_some("sts:SetSourceIdentity");
        let evaluation = |action| Evaluation {
            request: AccessRequest {
                keys: context.clone(),
                ..AccessRequest::new(action, Some(role.identity.arn.clone()))
            },
            document: Some(document.clone()),
            trusted_ids: Some(role.trusted_ids.clone()),
        };
        let evaluations = [action].into_iter().chain(tag_session).chain(set_source).map(evaluation).collect();
        for (access, result) in self.evaluate(&requester.principal, &permissions, evaluations).await? {
            result.map_err(|_| denied(&access.action))?;
        }

        check_limits(requester.principal.session(), &role, &request)?;
        self.replica().with_state(|state| self.check_policy_arns(state, &request))?;
        Ok(session)
    }

    fn new_session(
        &self,
        state: &State,
        requester: &Requester,
        role: &Role,
        request: &SessionRequest,
    ) -> RoleSession {
        let duration_s = request.duration_s.unwrap_or(DEFAULT_DURATION_S);
        let mut session = RoleSession {
            is_detached: true,
            source_key: self.source_key(state, requester).filter(|_| request.web_identity.is_none()),
            policy: request.policy.clone(),
            policy_arns: request.policy_arns.clone(),
            source_identity: request.source_identity.clone(),
            ..RoleSession::new(state, role, request.name.clone(), self.replica().wall_clock(), duration_s)
        };
        for Tag { key, value } in &request.tags {
            session.tags.insert(key.clone(), value.clone());
            if request.transitive_tag_keys.iter().any(|transitive| transitive.eq_ignore_ascii_case(key)) {
                session.transitive_tag_keys.insert(key.clone());
            }
        }
        if let Principal::Operator(name, issued_at) = &requester.principal {
            session.certificate = Some(Certificate::of_operator(name, *issued_at));
        }
        if let Some(WebIdentity { issuer, claims }) = &request.web_identity {
            let kept = claims.iter().filter(|(claim, _)| SESSION_CLAIMS.contains(&claim.as_str()));
            session.keys.extend(kept.map(|(claim, values)| (format!("{issuer}:{claim}"), values.clone())));
            session.keys.insert("aws:FederatedProvider".to_owned(), vec![self.provider_arn(issuer)]);
        }
        if let Some(parent) = requester.principal.session() {
            session.certificate = parent.certificate(state);
            session.source_identity = parent.source_identity.clone().or(session.source_identity);
            let inherited = parent.tags.iter().filter(|(key, _)| parent.transitive_tag_keys.contains(*key));
            session.tags.extend(inherited.map(|(key, value)| (key.clone(), value.clone())));
            session.transitive_tag_keys.extend(parent.transitive_tag_keys.iter().cloned());
        }
        session
    }

    fn provider_arn(&self, issuer: &str) -> String {
        self.scope().global_arn("iam", format_args!("oidc-provider/{issuer}"))
    }

    fn check_policy_arns(&self, state: &State, request: &SessionRequest) -> Result<(), OperationError> {
        for arn in &request.policy_arns {
            if self.directory().managed_policy(self.snapshot(state), arn)?.is_none() {
                return Err(OperationError::invalid(format!("The session policy {arn} does not exist.")));
            }
        }
        Ok(())
    }
}

/// Checks the limits that depend on the role and on the requester's own session.
fn check_limits(
    parent: Option<&RoleSession>,
    role: &Role,
    request: &SessionRequest,
) -> Result<(), OperationError> {
    let invalid = |message: &str| Err(OperationError::invalid(message));
    let duration_s = request.duration_s.unwrap_or(DEFAULT_DURATION_S);
    if duration_s > role.max_session_duration_s {
        return invalid("The requested DurationSeconds exceeds the MaxSessionDuration set for this role.");
    }
    let Some(parent) = parent else { return Ok(()) };
    if duration_s > DEFAULT_DURATION_S {
        return invalid(
            "The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.",
        );
    }
    if parent.source_identity().zip(request.source_identity.as_deref()).is_some_and(|(old, new)| old != new) {
        return invalid("The source identity is already set for this session and cannot be changed.");
    }
    let is_inherited =
        |tag: &Tag| parent.transitive_tag_keys.iter().any(|key| key.eq_ignore_ascii_case(&tag.key));
    if request.tags.iter().any(is_inherited) {
        return invalid("A session tag cannot have the key of a transitive tag of the calling session.");
    }
    Ok(())
}

fn add_request_facts(context: &mut RequestContext, request: &SessionRequest, session: &RoleSession) {
    if let Some(WebIdentity { issuer, claims }) = &request.web_identity {
        context.extend(
            claims.iter().map(|(claim, values)| (format!("{issuer}:{claim}"), condition_value(values))),
        );
    }
    let texts = [
        ("sts:RoleSessionName", Some(request.name.clone())),
        ("sts:DurationSeconds", Some(request.duration_s.unwrap_or(DEFAULT_DURATION_S).to_string())),
        ("sts:ExternalId", request.external_id.clone()),
        ("sts:SourceIdentity", session.source_identity.clone()),
    ];
    context.extend(
        texts.into_iter().filter_map(|(key, text)| Some((key.to_owned(), ConditionValue::One(text?)))),
    );
    for (key, value) in &session.tags {
        context.insert(format!("aws:RequestTag/{key}"), ConditionValue::One(value.clone()));
    }
    let lists: [(&str, Vec<String>); 2] = [
        ("aws:TagKeys", session.tags.keys().cloned().collect()),
        ("sts:TransitiveTagKeys", session.transitive_tag_keys.iter().cloned().collect()),
    ];
    let lists = lists.into_iter().filter(|(_, keys)| !keys.is_empty());
    context.extend(lists.map(|(key, keys)| (key.to_owned(), ConditionValue::Many(keys))));
}

pub(super) fn add_role_tags(context: &mut RequestContext, role: &Role) {
    for (Tag { key, value }, prefix) in role.identity.tags.iter().flat_map(|tag| [(tag, "aws"), (tag, "iam")])
    {
        context.insert(format!("{prefix}:ResourceTag/{key}"), ConditionValue::One(value.clone()));
    }
}
