//! IAM-style authorization. Every call is authorized here before it reads or changes anything.
//!
//! ```text
//! an operation of ECS:     Permission, built from its typed input     [`permission`], ARNs from [`resource`]
//! any other service:       its own list of resources
//!     '--> access requests: action, resource, condition keys          [`access_request`], [`reference`]
//!             '--> Authorizer: the principal's policies               [`directory`], [`permissions`]
//! ```
//!
//! The [`Principal`] alone determines which policies apply, and one without policies has no access. Only the root
//! user and the operators named `root:NAME` need none.

mod access_request;
mod authorizer;
pub mod directory;
mod evaluation;
mod permission;
mod permissions;
mod principal;
mod reference;
mod resource;
pub(crate) mod role;

pub(crate) use access_request::global_facts;
pub use access_request::{AccessRequest, Requirement};
pub use authorizer::Authorizer;
pub use barque_policy::{ConditionValue, Decision, served_actions};
pub(crate) use evaluation::Evaluation;
pub use permission::Permission;
pub(crate) use principal::SourceKey;
pub use principal::{Principal, Requester};
pub use reference::ReferenceResolver;
pub use resource::ResourceType;

use crate::MasterContext;
use barque_identity::Sealer;
use barque_policy::{Permissions, RequestContext};
use barque_state::State;
use directory::{Directory, EmptyDirectory, Snapshot};
use evaluation::Lanes;
use permissions::DocumentCache;
use std::sync::Arc;

/// The size of an input above which a caller without any `Allow` for the action is refused before the resources are
/// derived. Below it, deriving them is cheap, and lets the refusal name one.
pub const EARLY_REFUSAL_BYTES: usize = 16 << 10;

/// A principal with this permission can grant itself any other.
const WRITE_POLICY_ACTION: &str = "iam:CreatePolicyVersion";

/// State used for authorization.
#[derive(Clone, Default)]
pub(crate) struct Access {
    documents: Arc<DocumentCache>,
    lanes: Arc<Lanes>,
    directory: Option<Arc<dyn Directory>>,
    references: Option<Arc<dyn ReferenceResolver>>,
    pub(crate) sealer: Option<Arc<Sealer>>,
    /// Identifies the root key of this master's configuration, without revealing it.
    root_key_digest: Option<String>,
}

impl MasterContext {
    /// Sets the source of users and roles. Without one, none exist.
    #[must_use]
    pub fn with_directory(self, directory: Arc<dyn Directory>) -> Self {
        self.with_access(|access| access.directory = Some(directory))
    }

    /// Sets the source of the tags of resources that requests refer to. Without one, they have none.
    #[must_use]
    pub fn with_reference_resolver(self, resolver: Arc<dyn ReferenceResolver>) -> Self {
        self.with_access(|access| access.references = Some(resolver))
    }

    pub(crate) fn with_access(self, change: impl FnOnce(&mut Access)) -> Self {
        let mut access = Access::clone(&self.access);
        change(&mut access);
        Self { access: Arc::new(access), ..self }
    }

    /// Returns the source of users and roles.
    #[must_use]
    pub fn directory(&self) -> &dyn Directory {
        self.access.directory.as_deref().unwrap_or(&EmptyDirectory)
    }

    /// Returns the argument for lookups of the [`Directory`] in `state`.
    #[must_use]
    pub fn snapshot<'a>(&'a self, state: &'a State) -> Snapshot<'a> {
        Snapshot { state, scope: self.scope(), sealer: self.access.sealer.as_deref() }
    }

    /// Returns whether this principal needs policies.
    #[must_use]
    pub fn is_limited(&self, principal: &Principal) -> bool {
        self.replica().with_state(|state| principal.is_limited_in(state))
    }

    /// Returns whether this principal needs no policies or can grant itself any permission.
    #[must_use]
    pub fn is_administrator(&self, principal: &Principal) -> bool {
        let requester =
            Requester { principal: principal.clone(), access_key_id: None, source: None, is_tls: false };
        Authorizer::local(self, &requester).is_ok_and(|authorizer| authorizer.is_administrator())
    }
}

fn is_administrator(permissions: &Permissions) -> bool {
    permissions.decide(WRITE_POLICY_ACTION, None, &RequestContext::new()) == Decision::Allowed
}
