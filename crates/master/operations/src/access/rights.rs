//! Rights of users, made ready once for each change.

use barque_model::{Policy, Scope, User, UserName, limits};
use barque_policy::{Document, Principal, Rights};
use barque_state::State;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A user with the policies that he has now.
#[derive(Debug, Clone)]
pub(super) struct Policies {
    user: Arc<User>,
    policies: Vec<Arc<Policy>>,
}

/// The policies of a user, if there is one of this name.
pub(super) fn policies_of(state: &State, name: &UserName) -> Option<Policies> {
    let user = Arc::clone(state.user(name)?);
    let policies = user.policies.iter().filter_map(|name| state.policy(name).cloned()).collect();
    Some(Policies { user, policies })
}

impl Policies {
    /// Whether they are the very same. The state replaces what changes.
    fn are(&self, others: &Self) -> bool {
        Arc::ptr_eq(&self.user, &others.user)
            && self.policies.len() == others.policies.len()
            && self.policies.iter().zip(&others.policies).all(|(one, other)| Arc::ptr_eq(one, other))
    }

    /// `None` if one of them cannot be read: a later release may have taken it.
    fn rights(&self, scope: &Scope) -> Option<Rights> {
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
        let rights = documents.and_then(|documents| Rights::new(&principal, &documents));
        rights
            .inspect_err(|error| tracing::error!(user = %user.name, %error, "a policy cannot be read: nothing is allowed"))
            .ok()
    }
}

/// Rights that were asked for. They hold as long as their user and his policies are those of the state.
#[derive(Default)]
pub(super) struct KnownRights(Mutex<BTreeMap<UserName, Known>>);

struct Known {
    policies: Policies,
    rights: Option<Arc<Rights>>,
}

impl KnownRights {
    /// The rights that these policies give; none if one of them cannot be read.
    pub(super) fn of(&self, scope: &Scope, policies: Policies) -> Option<Arc<Rights>> {
        let name = policies.user.name.clone();
        if let Some(known) = self.0.lock().get(&name).filter(|known| known.policies.are(&policies)) {
            return known.rights.clone();
        }
        let rights = policies.rights(scope).map(Arc::new);
        let mut known = self.0.lock();
        if known.len() >= limits::USERS_MAX {
            // Most of them are of users who are gone.
            known.clear();
        }
        known.insert(name, Known { policies, rights: rights.clone() });
        rights
    }
}
