//! Caches each user's compiled permissions until the user or its policies change.

use barque_model::{Policy, Scope, User, UserName, limits};
use barque_policy::{Document, Permissions, Principal};
use barque_state::State;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A user and its currently attached policies.
#[derive(Debug, Clone)]
pub(super) struct Policies {
    user: Arc<User>,
    policies: Vec<Arc<Policy>>,
}

/// Returns a user's policies, or `None` if the user does not exist.
pub(super) fn policies_of(state: &State, name: &UserName) -> Option<Policies> {
    let user = Arc::clone(state.user(name)?);
    let policies = user.policies.iter().filter_map(|name| state.policy(name).cloned()).collect();
    Some(Policies { user, policies })
}

impl Policies {
    /// Compares by pointer, which is sufficient because the state replaces values when they change.
    fn ptr_eq(&self, others: &Self) -> bool {
        Arc::ptr_eq(&self.user, &others.user)
            && self.policies.len() == others.policies.len()
            && self.policies.iter().zip(&others.policies).all(|(one, other)| Arc::ptr_eq(one, other))
    }

    /// Compiles the policies. Returns `None` if one cannot be parsed, which can happen if a newer release
    /// accepted it.
    fn compile(&self, scope: &Scope) -> Option<Permissions> {
        let user = &self.user;
        let principal = Principal {
            arn: super::Principal::User(user.name.clone()).arn(scope),
            account: scope.account.clone(),
            name: user.name.to_string(),
            id: user.id.clone(),
            tags: user.tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect(),
        };
        let documents: Result<Vec<Document>, _> =
            self.policies.iter().map(|policy| Document::parse(&policy.document)).collect();
        let rights = documents.and_then(|documents| Permissions::new(&principal, &documents));
        rights
            .inspect_err(|error| tracing::error!(user = %user.name, %error, "failed to parse a policy; denying all of the user's requests"))
            .ok()
    }
}

/// Compiled permissions by user. An entry is valid while its user and policies match the state.
#[derive(Default)]
pub(super) struct PermissionCache(Mutex<BTreeMap<UserName, CacheEntry>>);

struct CacheEntry {
    policies: Policies,
    permissions: Option<Arc<Permissions>>,
}

impl PermissionCache {
    /// Returns the permissions that the policies grant, or `None` if one cannot be parsed.
    pub(super) fn get_or_compile(&self, scope: &Scope, policies: Policies) -> Option<Arc<Permissions>> {
        let name = policies.user.name.clone();
        if let Some(cached) = self.0.lock().get(&name).filter(|cached| cached.policies.ptr_eq(&policies)) {
            return cached.permissions.clone();
        }
        let permissions = policies.compile(scope).map(Arc::new);
        let mut cached = self.0.lock();
        if cached.len() >= limits::USERS_MAX {
            // Most entries belong to deleted users.
            cached.clear();
        }
        cached.insert(name, CacheEntry { policies, permissions: permissions.clone() });
        permissions
    }
}
