//! Who may sign requests.

use std::net::IpAddr;

use async_trait::async_trait;
use barque_operations::Operations;
use barque_operations::access::{Asker, Principal};

/// The length of every AWS secret access key. The signature library takes no other.
pub const SECRET_ACCESS_KEY_LENGTH: usize = 40;

/// Finds the secret that belongs to an access key.
#[async_trait]
pub trait Credentials: Send + Sync + 'static {
    /// The key of this id, or `None` when nobody has it.
    ///
    /// # Errors
    /// [`Unavailable`] when it cannot be told now; the caller is asked to try again.
    async fn find(&self, access_key_id: &str) -> Result<Option<AccessKey>, Unavailable>;

    /// The key of a session, if this token proves that it was given out here and is not over.
    fn find_session(&self, _access_key_id: &str, _session_token: &str) -> Option<AccessKey> {
        None
    }
}

/// An access key and whom it stands for.
#[derive(Clone)]
pub struct AccessKey {
    /// Exactly [`SECRET_ACCESS_KEY_LENGTH`] bytes.
    pub secret: String,
    /// Whom a request signed with it comes from.
    pub caller: Caller,
}

/// The author of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// Twelve digits.
    pub account: String,
    /// `arn:aws:iam::ACCOUNT:user/NAME`.
    pub arn: String,
    /// The unique id of the user or role session.
    pub user_id: String,
    /// Whose rights count.
    pub principal: Principal,
}

/// Who signed a request, and how.
#[derive(Debug, Clone)]
pub(crate) struct Signer {
    /// Whom the key stands for.
    pub(crate) caller: Caller,
    /// The key.
    pub(crate) access_key_id: String,
    /// What came with it, if it is that of a session.
    pub(crate) session_token: Option<String>,
    /// The host that the request was signed for: this endpoint as the caller knows it, whatever is between.
    pub(crate) host: String,
    /// Whether the caller speaks TLS: with this endpoint, or with somebody who passes it on in the clear.
    pub(crate) is_tls: bool,
    /// Where the connection comes from, if that is known.
    pub(crate) source: Option<IpAddr>,
    /// Whether the connection with this endpoint is encrypted: the caller's word does not count here.
    pub(crate) is_encrypted: bool,
}

impl Signer {
    /// For those who judge what he may do.
    pub(crate) fn asker(&self) -> Asker {
        Asker {
            principal: self.caller.principal.clone(),
            access_key_id: Some(self.access_key_id.clone()),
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
#[error("credentials cannot be looked up now: {0}")]
pub struct Unavailable(pub String);

/// A secret of the wrong length.
#[derive(Debug, thiserror::Error)]
#[error("a secret access key has {SECRET_ACCESS_KEY_LENGTH} bytes, this one has {0}")]
pub struct BadSecret(usize);

/// One key, fixed at start: the administrator's, which no policy binds and nobody can delete.
pub struct StaticKey {
    access_key_id: String,
    key: AccessKey,
}

impl StaticKey {
    /// The key of the account's root user.
    ///
    /// # Errors
    /// [`BadSecret`] when the secret cannot be a secret access key.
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

/// The keys of users, and the administrator's if there is one.
pub struct UserKeys {
    operations: Operations,
    administrator: Option<StaticKey>,
}

impl UserKeys {
    /// The keys in the state behind `operations`.
    #[must_use]
    pub fn new(operations: Operations, administrator: Option<StaticKey>) -> Self {
        Self { operations, administrator }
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
        let found = self.operations.access_key_secret(access_key_id);
        Ok(found.map(|(user, secret)| {
            let (principal, scope) = (Principal::User(user.name.clone()), self.operations.scope());
            let (account, arn) = (scope.account.clone(), principal.arn(scope));
            AccessKey { secret, caller: Caller { account, arn, user_id: user.id.clone(), principal } }
        }))
    }

    fn find_session(&self, access_key_id: &str, session_token: &str) -> Option<AccessKey> {
        let (principal, secret) = self.operations.role_session(access_key_id, session_token)?;
        let scope = self.operations.scope();
        let (account, arn) = (scope.account.clone(), principal.arn(scope));
        let session = arn.rsplit('/').next().unwrap_or_default();
        let user_id = format!("{access_key_id}:{session}");
        Some(AccessKey { secret, caller: Caller { account, arn, user_id, principal } })
    }
}
