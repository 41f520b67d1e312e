//! Collects the policies of a principal from the directory, and caches parsed documents.

use super::directory::{Documents, Identity};
use super::{Principal, Requester};
use crate::MasterContext;
use crate::error::{ErrorKind, OperationError};
use crate::role_session::RoleSession;
use barque_policy::{Document, Permissions, PolicyKind, PrincipalKind};
use barque_state::State;
use parking_lot::Mutex;
use std::collections::HashMap;

/// Total length of the cached documents at which the cache is cleared.
const CACHE_BYTES_MAX: usize = 4 << 20;

/// A principal and the documents of its policies. They are read while the state is locked, and parsed afterwards.
pub(crate) struct Policies {
    principal: barque_policy::Principal,
    /// `None` for an unrestricted principal.
    identity: Option<Vec<String>>,
    boundary: Option<String>,
    session: Option<Vec<String>>,
}

/// Parsed documents by their text.
#[derive(Default)]
pub(super) struct DocumentCache(Mutex<CacheEntries>);

#[derive(Default)]
struct CacheEntries {
    documents: HashMap<(PolicyKind, String), Document>,
    bytes: usize,
}

impl MasterContext {
    /// Returns the policies of a requester whose credentials are valid.
    pub(crate) fn policies(&self, state: &State, requester: &Requester) -> Result<Policies, OperationError> {
        let principal = &requester.principal;
        if let Some(session) = principal.session() {
            return self.session_policies(state, session)?.ok_or_else(|| self.revoked(principal));
        }
        if !self.has_valid_credentials(state, requester) {
            return Err(self.revoked(principal));
        }
        let name = principal.user_name().unwrap_or_default();
        let user = if name.is_empty() { None } else { self.directory().user(self.snapshot(state), name)? };
        let is_limited = principal.is_limited_in(state);
        let kind = match principal {
            Principal::Root => PrincipalKind::Root,
            Principal::Service { .. } => PrincipalKind::Service,
            Principal::Operator(..) | Principal::User(_) | Principal::Role(_) | Principal::Anonymous(_) => {
                PrincipalKind::User
            }
        };
        let unknown = || Identity { arn: principal.arn(self.scope()), ..Identity::default() };
        let documents = if is_limited && user.is_some() {
            self.directory().user_policies(self.snapshot(state), name)?
        } else {
            None
        };
        let identity = user.unwrap_or_else(unknown);
        let policies = self.identity_policies(kind, name, identity, documents);
        Ok(if is_limited { policies } else { Policies { identity: None, ..policies } })
    }

    /// Returns `None` if the session has ended.
    fn session_policies(
        &self,
        state: &State,
        session: &RoleSession,
    ) -> Result<Option<Policies>, OperationError> {
        let Some(role) = self.role_of(state, session) else { return Ok(None) };
        let directory = self.directory();
        let snapshot = self.snapshot(state);
        let documents = match session.pull_repositories() {
            Some(repositories) => {
                let policies = repositories.iter().map(|repository| pull_policy(self.scope(), repository));
                Some(Documents { policies: policies.collect(), boundary: None })
            }
            None => {
                directory.role_policies(snapshot, role.identity.arn.rsplit('/').next().unwrap_or_default())?
            }
        };
        let mut policies =
            self.identity_policies(PrincipalKind::Role, &session.name, role.identity, documents);
        for (key, value) in &session.tags {
            policies.principal.tags.retain(|own, _| !own.eq_ignore_ascii_case(key));
            policies.principal.tags.insert(key.clone(), value.clone());
        }
        if session.policy.is_some() || !session.policy_arns.is_empty() {
            let mut documents = Vec::from_iter(session.policy.clone());
            for arn in &session.policy_arns {
                // The deleted policy may have contained a `Deny`.
                let Some(document) = directory.managed_policy(snapshot, arn)? else { return Ok(None) };
                documents.push(document);
            }
            policies.session = Some(documents);
        }
        Ok(Some(policies))
    }

    /// Without `documents`, the principal has no permissions.
    fn identity_policies(
        &self,
        kind: PrincipalKind,
        name: &str,
        Identity { id, arn, tags }: Identity,
        documents: Option<Documents>,
    ) -> Policies {
        let Documents { policies, boundary } = documents.unwrap_or_default();
        let account = self.scope().account.clone();
        let name = name.to_owned();
        let tags = tags.into_iter().map(|tag| (tag.key, tag.value)).collect();
        let principal = barque_policy::Principal { kind, arn, account, name, id, tags };
        Policies { principal, identity: Some(policies), boundary, session: None }
    }

    /// Parses a principal's policies.
    pub(crate) fn compile(&self, policies: Policies) -> Result<Permissions, OperationError> {
        let parse = |text| self.document(PolicyKind::Stored, text);
        let parse_all = |texts: Vec<String>| texts.into_iter().map(parse).collect::<Result<Vec<_>, _>>();
        Ok(Permissions {
            principal: policies.principal,
            identity: policies.identity.map(parse_all).transpose()?,
            boundary: policies.boundary.map(parse).transpose()?,
            session: policies.session.map(parse_all).transpose()?,
        })
    }

    /// Parses a stored document, or returns it from the cache. If a later release accepted a document that this
    /// one cannot parse, every call to which it applies is denied.
    pub(crate) fn document(&self, kind: PolicyKind, text: String) -> Result<Document, OperationError> {
        let cache = &self.access.documents.0;
        let key = (kind, text);
        if let Some(document) = cache.lock().documents.get(&key) {
            return Ok(document.clone());
        }
        let document = Document::parse_as(kind, &key.1).map_err(|error| {
            let message = format!("This master cannot evaluate a policy that applies to the call. {error}");
            OperationError::new(ErrorKind::AccessDenied, message)
        })?;
        let mut entries = cache.lock();
        if entries.bytes >= CACHE_BYTES_MAX {
            *entries = CacheEntries::default();
        }
        entries.bytes += key.1.len();
        entries.documents.insert(key, document.clone());
        Ok(document)
    }

    fn revoked(&self, principal: &Principal) -> OperationError {
        let message = format!("The credentials of {} have been revoked.", principal.arn(self.scope()));
        OperationError::new(ErrorKind::AccessDenied, message)
    }
}

/// Returns a policy that allows pulling images from one repository.
fn pull_policy(scope: &barque_model::Scope, repository: &str) -> String {
    let arn = scope.arn("ecr", format_args!("repository/{repository}"));
    let actions = ["ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer", "ecr:BatchCheckLayerAvailability"];
    let statements = serde_json::json!([
        {"Effect": "Allow", "Action": "ecr:GetAuthorizationToken", "Resource": "*"},
        {"Effect": "Allow", "Action": actions, "Resource": arn},
    ]);
    serde_json::json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}
