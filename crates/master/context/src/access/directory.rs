//! The source of the users, roles and identity providers that authentication and authorization read.

use crate::error::OperationError;
use barque_identity::Sealer;
use barque_model::{Scope, Tag, UserName};
use barque_state::State;
use std::collections::BTreeMap;

/// The result of a lookup. An error, such as an undecodable resource, denies the call.
pub type Lookup<T> = Result<Option<T>, OperationError>;

/// The state that a lookup reads.
#[derive(Clone, Copy)]
pub struct Snapshot<'a> {
    /// The replicated state.
    pub state: &'a State,
    /// The region and account for ARNs.
    pub scope: &'a Scope,
    /// Decrypts secret access keys.
    pub sealer: Option<&'a Sealer>,
}

/// What users and roles have in common.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identity {
    /// The unique ID, `AIDA...` or `AROA...`, which is never reused.
    pub id: String,
    /// The ARN, including the path.
    pub arn: String,
    /// The values of `aws:PrincipalTag/KEY`.
    pub tags: Vec<Tag>,
}

/// The JSON documents of the policies of a user or role. Only authorization needs them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Documents {
    /// All inline and attached policies, including those of a user's groups.
    pub policies: Vec<String>,
    /// The permissions boundary.
    pub boundary: Option<String>,
}

/// A long-term access key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// The owner.
    pub user: UserName,
    /// Whether the key may sign requests.
    pub is_active: bool,
    /// How often the key has been deactivated.
    pub deactivations: u32,
}

/// An IAM role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Role {
    /// The role's ID, ARN and tags.
    pub identity: Identity,
    /// The JSON document of the trust policy.
    pub trust_policy: String,
    /// The unique ID of each user or role that the trust policy named when it was written, by the ARN in the
    /// policy. An ARN without an entry is not trusted.
    pub trusted_ids: BTreeMap<String, String>,
    /// The maximum duration of a session.
    pub max_session_duration_s: u32,
}

/// An OpenID Connect identity provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcProvider {
    /// The accepted audiences.
    pub client_ids: Vec<String>,
    /// SHA-1 fingerprints, in hexadecimal, of certificates that are trusted in addition to the system's CAs.
    pub thumbprints: Vec<String>,
}

/// Looks up principals. Lookups run while the state is locked, so they must not block.
pub trait Directory: Send + Sync {
    /// Returns a user by name.
    fn user(&self, _snapshot: Snapshot<'_>, _name: &str) -> Lookup<Identity> {
        Ok(None)
    }

    /// Returns the policies of a user.
    fn user_policies(&self, _snapshot: Snapshot<'_>, _name: &str) -> Lookup<Documents> {
        Ok(None)
    }

    /// Returns an access key by ID.
    fn access_key(&self, _snapshot: Snapshot<'_>, _id: &str) -> Lookup<AccessKey> {
        Ok(None)
    }

    /// Returns the decrypted secret of an access key.
    fn secret_access_key(&self, _snapshot: Snapshot<'_>, _id: &str) -> Lookup<String> {
        Ok(None)
    }

    /// Returns a role by its name without the path.
    fn role(&self, _snapshot: Snapshot<'_>, _name: &str) -> Lookup<Role> {
        Ok(None)
    }

    /// Returns the policies of a role, by its name without the path.
    fn role_policies(&self, _snapshot: Snapshot<'_>, _name: &str) -> Lookup<Documents> {
        Ok(None)
    }

    /// Returns the role in the instance profile with this name.
    fn instance_profile_role(&self, _snapshot: Snapshot<'_>, _name: &str) -> Lookup<Role> {
        Ok(None)
    }

    /// Returns the JSON document of the default version of a managed policy, for use as a session policy.
    fn managed_policy(&self, _snapshot: Snapshot<'_>, _arn: &str) -> Lookup<String> {
        Ok(None)
    }

    /// Returns the provider whose ARN ends in `oidc-provider/ISSUER`. `issuer` is its URL without `https://`.
    fn oidc_provider(&self, _snapshot: Snapshot<'_>, _issuer: &str) -> Lookup<OidcProvider> {
        Ok(None)
    }
}

/// The directory of a master without the IAM service.
pub(super) struct EmptyDirectory;

impl Directory for EmptyDirectory {}
