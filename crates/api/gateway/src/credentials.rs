//! Access keys, and the callers that they authenticate.

use std::net::IpAddr;

use async_trait::async_trait;
use barque_context::MasterContext;
use barque_context::access::{Principal, Requester};
pub(crate) use barque_service_kit::Caller;
use barque_service_kit::Origin;

/// The length of every AWS secret access key. The signature library accepts no other.
pub const SECRET_ACCESS_KEY_LENGTH: usize = 40;

/// Looks up the secret of an access key.
#[async_trait]
pub trait Credentials: Send + Sync + 'static {
    /// Returns the key with this ID, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns [`Unavailable`] if the lookup cannot be performed now. The client receives a retryable error.
    async fn find(&self, access_key_id: &str) -> Result<Option<AccessKey>, Unavailable>;

    /// Returns a session's key if the token was issued by this installation and is still valid.
    fn find_session(&self, _access_key_id: &str, _session_token: &str) -> Option<AccessKey> {
        None
    }
}

/// An access key and the caller that it authenticates.
#[derive(Clone)]
pub struct AccessKey {
    /// Exactly [`SECRET_ACCESS_KEY_LENGTH`] bytes.
    pub secret: String,
    /// The caller of requests signed with this key.
    pub caller: Caller,
}

/// The signer of a request and the properties of its connection.
#[derive(Debug, Clone)]
pub struct Signer {
    /// The caller that the key authenticates.
    pub caller: Caller,
    /// The access key ID, which is empty for an unsigned request.
    pub access_key_id: String,
    /// The session token, for temporary credentials.
    pub session_token: Option<String>,
    /// The host that the request was signed for, which is this endpoint's name as the client sees it through
    /// any proxy.
    pub host: String,
    /// Whether the client uses TLS, either to this endpoint or to a TLS-terminating proxy.
    pub is_tls: bool,
    /// The source address of the connection, if known.
    pub source: Option<IpAddr>,
    /// Whether the connection to this endpoint itself is encrypted. Client-supplied headers do not affect
    /// this.
    pub is_encrypted: bool,
}

impl Signer {
    /// Describes the sender of an unsigned request.
    pub(crate) fn anonymous(Origin { source, is_tls }: Origin) -> Self {
        let principal = Principal::Anonymous(source);
        let caller = Caller { account: String::new(), arn: String::new(), user_id: String::new(), principal };
        let access_key_id = String::new();
        let host = String::new();
        Self { caller, access_key_id, session_token: None, host, is_tls, source, is_encrypted: is_tls }
    }

    /// Returns the identity used for authorization.
    pub fn requester(&self) -> Requester {
        Requester {
            principal: self.caller.principal.clone(),
            access_key_id: Some(self.access_key_id.clone()).filter(|id| !id.is_empty()),
            source: self.source,
            is_tls: self.is_encrypted,
        }
    }
}

impl From<Signer> for Caller {
    fn from(signer: Signer) -> Self {
        signer.caller
    }
}

/// The credentials could not be looked up.
#[derive(Debug, thiserror::Error)]
#[error("credentials are temporarily unavailable: {0}")]
pub struct Unavailable(pub String);

/// A secret of the wrong length.
#[derive(Debug, thiserror::Error)]
#[error("a secret access key must have {SECRET_ACCESS_KEY_LENGTH} bytes, but this one has {0}")]
pub struct BadSecret(usize);

/// The administrator's key, which is fixed at startup, is unrestricted and cannot be deleted.
pub struct StaticKey {
    access_key_id: String,
    key: AccessKey,
}

impl StaticKey {
    /// Creates the key of the account's root user.
    ///
    /// # Errors
    ///
    /// Returns [`BadSecret`] if the secret has the wrong length.
    pub fn new(
        access_key_id: impl Into<String>,
        secret: impl Into<String>,
        account: &str,
    ) -> Result<Self, BadSecret> {
        let secret = secret.into();
        if secret.len() != SECRET_ACCESS_KEY_LENGTH {
            return Err(BadSecret(secret.len()));
        }
        let caller = Caller {
            account: account.to_owned(),
            arn: format!("arn:aws:iam::{account}:root"),
            user_id: account.to_owned(),
            principal: Principal::Root,
        };
        Ok(Self { access_key_id: access_key_id.into(), key: AccessKey { secret, caller } })
    }
}

#[async_trait]
impl Credentials for StaticKey {
    async fn find(&self, access_key_id: &str) -> Result<Option<AccessKey>, Unavailable> {
        Ok((access_key_id == self.access_key_id).then(|| self.key.clone()))
    }
}

/// The users' access keys, plus the optional administrator key.
pub struct UserKeys {
    master: MasterContext,
    administrator: Option<StaticKey>,
}

impl UserKeys {
    /// Creates a lookup backed by the state of `master`.
    #[must_use]
    pub fn new(master: MasterContext, administrator: Option<StaticKey>) -> Self {
        Self { master, administrator }
    }
}

#[async_trait]
impl Credentials for UserKeys {
    async fn find(&self, access_key_id: &str) -> Result<Option<AccessKey>, Unavailable> {
        if let Some(administrator) = &self.administrator
            && let Some(key) = administrator.find(access_key_id).await?
        {
            return Ok(Some(key));
        }
        let found = self.master.access_key_secret(access_key_id);
        Ok(found.map(|(user, secret)| AccessKey {
            secret,
            caller: Caller::new(&self.master, Principal::User(user)),
        }))
    }

    fn find_session(&self, access_key_id: &str, session_token: &str) -> Option<AccessKey> {
        let (principal, secret) = self.master.role_session(access_key_id, session_token)?;
        Some(AccessKey { secret, caller: Caller::new(&self.master, principal) })
    }
}
