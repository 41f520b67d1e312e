//! Sessions of IAM roles, and their temporary credentials. The session token is encrypted and self-contained, so
//! any master can verify it and none has to store it.
//!
//! **Invariants**
//! - A session has the current policies of its role, and ends when the role is deleted, even if a role of the same
//!   name is created.
//! - A task's session ends when the task stops.
//! - A session ends when the certificate from which it derives is revoked: that of the operator who assumed the
//!   role, or of the task's agent. It also ends with the access key that assumed the role. Role chaining preserves
//!   both.

mod assume;
mod instance;
mod managed;
mod service;
mod token;

pub use assume::{SessionRequest, WebIdentity};
pub use service::ServiceRole;
pub use token::SessionCredentials;

use crate::MasterContext;
use crate::access::SourceKey;
use crate::access::directory::{Directory, Lookup, Role, Snapshot};
use crate::access::role::role_name;
use barque_model::{Scope, Task, Timestamp};
use barque_policy::{ConditionValue, RequestContext};
use barque_state::State;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The duration of a task's session, the default for other sessions, and the maximum for role chaining.
const DEFAULT_DURATION_S: u32 = 3600;

/// A session of a role. Its serialized form is part of session tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct RoleSession {
    #[serde(rename = "role")]
    pub(crate) role_arn: String,
    #[serde(rename = "session")]
    pub(crate) name: String,
    #[serde(rename = "until")]
    expires_at_ms: u64,
    #[serde(rename = "issued")]
    issued_at_ms: u64,
    /// The index of the last log entry that the issuer had applied.
    #[serde(rename = "index")]
    issued_at_index: u64,
    #[serde(rename = "id")]
    role_id: String,
    /// Whether the session outlives the task whose ID is its name, if there is one.
    #[serde(rename = "detached")]
    is_detached: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<Certificate>,
    #[serde(rename = "key", skip_serializing_if = "Option::is_none")]
    pub(crate) source_key: Option<SourceKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) policy_arns: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tags: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    transitive_tag_keys: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_identity: Option<String>,
    /// If set, permission to pull from this repository replaces the role's policies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) repository: Option<String>,
    /// If not empty, the session is that of a managed task. It has no role in IAM, and can only pull from these
    /// repositories.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    managed_repositories: Vec<String>,
    /// The condition keys that describe a web identity.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    keys: BTreeMap<String, Vec<String>>,
}

/// The certificate from which a token derives.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Certificate {
    /// `operator/NAME` or `agent/INSTANCE_ID`.
    identity: String,
    /// Revocations before this time do not apply. It is 0 for an agent, whose name is never reused.
    issued_at_ms: u64,
}

impl Certificate {
    /// Describes the certificate with which an operator is connected.
    pub(crate) fn of_operator(name: &str, issued_at: Timestamp) -> Self {
        let identity = format!("{}/{name}", barque_identity::Role::Operator.as_str());
        Self { identity, issued_at_ms: issued_at.0 }
    }

    fn of_agent(task: &Task) -> Option<Self> {
        let identity = format!("{}/{}", barque_identity::Role::Agent.as_str(), task.instance?);
        Some(Self { identity, issued_at_ms: 0 })
    }

    pub(crate) fn is_revoked(&self, state: &State) -> bool {
        state
            .revocations()
            .get(&self.identity)
            .is_some_and(|revocation| revocation.revoked_at.0 >= self.issued_at_ms)
    }
}

impl RoleSession {
    fn new(state: &State, role: &Role, name: String, now: Timestamp, duration_s: u32) -> Self {
        Self {
            role_arn: role.identity.arn.clone(),
            name,
            expires_at_ms: now.plus_ms(u64::from(duration_s) * 1000).0,
            issued_at_ms: now.0,
            issued_at_index: state.last_applied(),
            role_id: role.identity.id.clone(),
            ..Self::default()
        }
    }

    /// Returns `arn:aws:sts::ACCOUNT:assumed-role/ROLE/SESSION`.
    #[must_use]
    pub fn arn(&self, scope: &Scope) -> String {
        scope.global_arn("sts", format_args!("assumed-role/{}/{}", self.role_name(), self.name))
    }

    /// Returns `ROLE_ID:SESSION`.
    #[must_use]
    pub fn user_id(&self) -> String {
        format!("{}:{}", self.role_id, self.name)
    }

    /// Returns the expiry time.
    #[must_use]
    pub const fn expires_at(&self) -> Timestamp {
        Timestamp(self.expires_at_ms)
    }

    /// Returns the source identity, which role chaining preserves.
    #[must_use]
    pub fn source_identity(&self) -> Option<&str> {
        self.source_identity.as_deref()
    }

    pub(crate) fn role_name(&self) -> &str {
        self.role_arn.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the repositories from which the session may pull, if that replaces the role's policies.
    pub(crate) fn pull_repositories(&self) -> Option<&[String]> {
        let repositories = [self.repository.as_slice(), &self.managed_repositories];
        repositories.into_iter().find(|repositories| !repositories.is_empty())
    }

    /// Adds the condition keys that describe the session.
    pub(crate) fn add_facts(&self, facts: &mut RequestContext) {
        let mut insert = |key: &str, value: String| facts.insert(key.to_owned(), ConditionValue::One(value));
        let issued_at_ms = i64::try_from(self.issued_at_ms).unwrap_or_default();
        insert(
            "aws:TokenIssueTime",
            jiff::Timestamp::from_millisecond(issued_at_ms).unwrap_or_default().to_string(),
        );
        insert("aws:MultiFactorAuthPresent", false.to_string());
        if let Some(source_identity) = &self.source_identity {
            insert("aws:SourceIdentity", source_identity.clone());
        }
        facts.extend(self.keys.iter().map(|(key, values)| (key.clone(), condition_value(values))));
    }

    fn task<'s>(&self, state: &'s State) -> Option<&'s Task> {
        state.task(self.name.parse().ok().filter(|_| !self.is_detached)?).map(|task| &**task)
    }

    fn certificate(&self, state: &State) -> Option<Certificate> {
        self.certificate.clone().or_else(|| Certificate::of_agent(self.task(state)?))
    }
}

fn condition_value(values: &[String]) -> ConditionValue {
    if let [value] = values {
        ConditionValue::One(value.clone())
    } else {
        ConditionValue::Many(values.to_vec())
    }
}

/// The path must match, because `iam:PassRole` is checked on the reference: permission to pass `web/*` must not
/// reach other roles.
fn find_role(directory: &dyn Directory, snapshot: Snapshot<'_>, reference: &str) -> Lookup<Role> {
    let path = role_name(reference);
    let role = directory.role(snapshot, path.rsplit('/').next().unwrap_or_default())?;
    Ok(role.filter(|role| role_name(&role.identity.arn) == path))
}

impl MasterContext {
    /// Returns the role for a name, or for an ARN of any account. The reference must include the role's path.
    ///
    /// # Errors
    ///
    /// Returns the error of the directory.
    pub fn find_role(&self, state: &State, reference: &str) -> Lookup<Role> {
        find_role(self.directory(), self.snapshot(state), reference)
    }

    /// Returns the role of a session, or `None` if the session has ended for a reason other than expiry.
    pub(crate) fn role_of(&self, state: &State, session: &RoleSession) -> Option<Role> {
        let is_live = session.is_detached || session.task(state).is_some_and(|task| !task.is_stopped());
        if !is_live || session.certificate(state).is_some_and(|certificate| certificate.is_revoked(state)) {
            return None;
        }
        if session.source_key.as_ref().is_some_and(|key| self.is_key_revoked(state, key)) {
            return None;
        }
        if !session.managed_repositories.is_empty() {
            return Some(managed::role(self.scope()));
        }
        let role = self.find_role(state, &session.role_arn).ok()??;
        (session.role_id == role.identity.id).then_some(role)
    }

    /// Returns whether the local state proves that a session has ended. A master that lags behind the issuer may
    /// not know the role or task yet, and leaves the check to authorization, which follows a read barrier.
    pub(crate) fn has_ended(&self, state: &State, session: &RoleSession) -> bool {
        state.last_applied() >= session.issued_at_index && self.role_of(state, session).is_none()
    }
}
