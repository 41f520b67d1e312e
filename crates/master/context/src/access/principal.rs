//! The senders of calls.

use crate::role_session::{Certificate, RoleSession};
use crate::{MasterContext, managed};
use barque_identity::Identity;
use barque_model::{AccountSettingName, Scope, Timestamp, UserName};
use barque_state::State;
use sha2::{Digest, Sha256};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

/// The identity whose permissions apply to a call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// The account's root user, which needs no permissions.
    Root,
    /// A user, authenticated by access key. It has only the permissions that its policies grant.
    User(UserName),
    /// An operator, authenticated by certificate. It has the permissions of the user of the same name, except that
    /// `root:NAME` needs none. The time is when its certificate was issued.
    Operator(String, Timestamp),
    /// A session of a role.
    Role(Arc<RoleSession>),
    /// An AWS service that acts for one of its resources. Only the policy of the resource that it calls can grant
    /// it a permission.
    Service {
        /// The service principal, such as `events.amazonaws.com`.
        name: Arc<str>,
        /// The value of `aws:SourceArn`.
        source_arn: Arc<str>,
    },
    /// The sender of an unsigned request, which has no permissions. It is throttled by its source address.
    Anonymous(Option<IpAddr>),
}

/// The long-term access key with which a session or a token was obtained, and with which it ends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) enum SourceKey {
    /// The root key, by a digest of its ID and secret.
    Root(String),
    /// The key of a user, by its ID and the number of its deactivations so far.
    User(String, u32),
}

/// An authenticated principal and the properties of its connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The principal.
    pub principal: Principal,
    /// The access key that authenticated the principal, if any.
    pub access_key_id: Option<String>,
    /// The source address, if known.
    pub source: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
}

impl Requester {
    /// Returns the requester for calls that the service principal `name` makes for the resource `source_arn`.
    #[must_use]
    pub fn service(name: &str, source_arn: &str) -> Self {
        let principal = Principal::Service { name: name.into(), source_arn: source_arn.into() };
        Self { principal, access_key_id: None, source: None, is_tls: true }
    }
}

impl From<RoleSession> for Requester {
    /// Returns the requester for calls that a master makes itself on behalf of a session.
    fn from(session: RoleSession) -> Self {
        Self {
            principal: Principal::Role(Arc::new(session)),
            access_key_id: None,
            source: None,
            is_tls: true,
        }
    }
}

impl Principal {
    /// Returns the principal's ARN without a user's path, which [`MasterContext::identify`] adds.
    #[must_use]
    pub fn arn(&self, scope: &Scope) -> String {
        match self {
            Self::Root => scope.global_arn("iam", "root"),
            Self::User(name) => scope.global_arn("iam", format_args!("user/{name}")),
            Self::Operator(name, _) => scope.global_arn("iam", format_args!("user/{name}")),
            Self::Role(session) => session.arn(scope),
            Self::Service { name, .. } => name.to_string(),
            Self::Anonymous(_) => String::new(),
        }
    }

    /// Returns when the principal's credentials expire, if they are temporary.
    #[must_use]
    pub fn expires_at(&self) -> Option<Timestamp> {
        self.session().map(RoleSession::expires_at)
    }

    /// Returns the name under which the principal's use of shared resources is counted. Sessions count as their role,
    /// so running more tasks gains nothing. Neither does using more addresses of one IPv6 /64 network.
    #[must_use]
    pub fn payer(&self) -> String {
        match self {
            Self::Root => "root".to_owned(),
            Self::User(name) => format!("user/{name}"),
            Self::Operator(name, _) => format!("user/{name}"),
            Self::Role(session) => format!("role/{}", session.role_name()),
            Self::Service { name, source_arn } => format!("{name}/{source_arn}"),
            Self::Anonymous(source) => match source.map(|source| source.to_canonical()) {
                Some(IpAddr::V6(address)) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).to_string(),
                Some(IpAddr::V4(address)) => address.to_string(),
                None => String::new(),
            },
        }
    }

    /// Returns whether the principal needs policies.
    pub(crate) fn is_limited_in(&self, state: &State) -> bool {
        match self {
            // The listener closes the connections of a revoked certificate only later.
            Self::Operator(name, issued_at) => {
                Identity::root_holder(name).is_none()
                    || Certificate::of_operator(name, *issued_at).is_revoked(state)
            }
            Self::Root => false,
            Self::User(_) | Self::Role(_) | Self::Service { .. } | Self::Anonymous(_) => {
                !managed::is_owner(self)
            }
        }
    }

    pub(crate) fn session(&self) -> Option<&RoleSession> {
        if let Self::Role(session) = self { Some(session) } else { None }
    }

    pub(super) fn user_name(&self) -> Option<&str> {
        match self {
            Self::User(name) => Some(name.as_str()),
            Self::Operator(name, _) => Some(name),
            Self::Root | Self::Role(_) | Self::Service { .. } | Self::Anonymous(_) => None,
        }
    }
}

impl MasterContext {
    /// Returns the ARN and the user ID that `GetCallerIdentity` reports, from the local state.
    #[must_use]
    pub fn identify(&self, principal: &Principal) -> (String, String) {
        self.replica().with_state(|state| self.identify_in(state, principal))
    }

    pub(crate) fn identify_in(&self, state: &State, principal: &Principal) -> (String, String) {
        let user =
            principal.user_name().and_then(|name| self.directory().user(self.snapshot(state), name).ok()?);
        let id = match (user, principal.session()) {
            (Some(user), _) => return (user.arn, user.id),
            (None, Some(session)) => session.user_id(),
            (None, None) => principal.user_name().unwrap_or(&self.scope().account).to_owned(),
        };
        (principal.arn(self.scope()), id)
    }

    /// Returns the user and secret of an active access key, from the local state.
    #[must_use]
    pub fn access_key_secret(&self, id: &str) -> Option<(UserName, String)> {
        let found = self.replica().with_state(|state| {
            let directory = self.directory();
            let snapshot = self.snapshot(state);
            let Some(key) = directory.access_key(snapshot, id)?.filter(|key| key.is_active) else {
                return Ok(None);
            };
            directory.secret_access_key(snapshot, id).map(|secret| Some((key.user, secret?)))
        });
        found.inspect_err(|error| tracing::warn!(id, %error, "failed to read an access key")).ok()?
    }

    /// Sets the root key of this master's configuration. Sessions and tokens that were obtained with another root key
    /// are then invalid.
    #[must_use]
    pub fn with_root_key(self, access_key_id: &str, secret: &str) -> Self {
        let digest = hex::encode(&Sha256::digest(format!("{access_key_id}:{secret}"))[..16]);
        self.with_access(|access| access.root_key_digest = Some(digest))
    }

    /// Returns the long-term key from which the requester's credentials derive, if there is one.
    pub(crate) fn source_key(&self, state: &State, requester: &Requester) -> Option<SourceKey> {
        match (&requester.principal, &requester.access_key_id) {
            (Principal::Root, Some(_)) => self.access.root_key_digest.clone().map(SourceKey::Root),
            (Principal::User(_), Some(id)) => {
                let key = self.directory().access_key(self.snapshot(state), id);
                Some(SourceKey::User(id.clone(), key.ok().flatten().map_or(0, |key| key.deactivations)))
            }
            (Principal::Role(session), _) => session.source_key.clone(),
            _ => None,
        }
    }

    /// Returns whether a key has been replaced, deleted or deactivated.
    pub(crate) fn is_key_revoked(&self, state: &State, key: &SourceKey) -> bool {
        match key {
            SourceKey::Root(digest) => self.access.root_key_digest.as_ref() != Some(digest),
            SourceKey::User(id, deactivations) => {
                let key = self.directory().access_key(self.snapshot(state), id);
                !key.is_ok_and(|key| {
                    key.is_some_and(|key| key.is_active && key.deactivations <= *deactivations)
                })
            }
        }
    }

    /// Returns whether the credentials are still valid.
    pub(crate) fn has_valid_credentials(&self, state: &State, requester: &Requester) -> bool {
        match &requester.principal {
            Principal::Root | Principal::Service { .. } | Principal::Anonymous(_) => true,
            Principal::Operator(name, issued_at) => {
                !Certificate::of_operator(name, *issued_at).is_revoked(state)
            }
            Principal::User(name) => requester.access_key_id.as_ref().is_none_or(|id| {
                let key = self.directory().access_key(self.snapshot(state), id);
                key.is_ok_and(|key| key.is_some_and(|key| key.is_active && key.user == *name))
            }),
            Principal::Role(session) => self.role_of(state, session).is_some(),
        }
    }

    /// Returns the ARN of the root user, whose settings are the account defaults.
    #[must_use]
    pub fn root_principal(&self) -> String {
        self.scope().global_arn("iam", "root")
    }

    /// Returns the principal's own setting, falling back to the account default and then to ECS's default.
    pub fn effective_setting(&self, state: &State, name: AccountSettingName, principal: &str) -> String {
        let set = state
            .account_setting(name, principal)
            .or_else(|| state.account_setting(name, &self.root_principal()));
        set.unwrap_or(name.default_value()).to_owned()
    }
}
