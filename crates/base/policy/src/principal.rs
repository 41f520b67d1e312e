//! The sender of a request, and the `Principal` element that names senders in resource and trust policies.

use crate::document::{Malformed, strings};
use serde_json::Value;
use std::collections::BTreeMap;

/// The sender of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Principal {
    /// The kind of sender.
    pub kind: PrincipalKind,
    /// The ARN of the user, role or identity provider, including its path. For a service, its name.
    pub arn: String,
    /// The account ID.
    pub account: String,
    /// The name of the user or of the role session.
    pub name: String,
    /// The unique ID of the user or role.
    pub id: String,
    /// The tags of the user or role session.
    pub tags: BTreeMap<String, String>,
}

/// The kind of a [`Principal`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PrincipalKind {
    /// The account's root user.
    Root,
    /// An IAM user.
    #[default]
    User,
    /// A role session.
    Role,
    /// An AWS service, such as `ecs-tasks.amazonaws.com`.
    Service,
    /// A user of an OpenID Connect provider.
    Federated,
}

impl Principal {
    /// Returns the ARN by which errors name the principal, which for a role is that of its session.
    #[must_use]
    pub fn caller_arn(&self) -> String {
        if self.kind != PrincipalKind::Role {
            return self.arn.clone();
        }
        let role = self.arn.rsplit('/').next().unwrap_or_default();
        format!("arn:aws:sts::{}:assumed-role/{role}/{}", self.account, self.name)
    }

    /// Returns the condition keys that describe the principal.
    pub(crate) fn context_keys(&self) -> Vec<(String, String)> {
        let is_service = self.kind == PrincipalKind::Service;
        let mut keys = vec![("aws:PrincipalIsAWSService", is_service.to_string())];
        let mut describe = |kind: &str, id: String| {
            keys.extend([("aws:PrincipalType", kind.to_owned()), ("aws:userid", id)]);
            keys.extend([
                ("aws:PrincipalArn", self.arn.clone()),
                ("aws:PrincipalAccount", self.account.clone()),
            ]);
        };
        match self.kind {
            PrincipalKind::Root => describe("Account", self.account.clone()),
            PrincipalKind::User => {
                describe("User", self.id.clone());
                keys.push(("aws:username", self.name.clone()));
            }
            PrincipalKind::Role => describe("AssumedRole", format!("{}:{}", self.id, self.name)),
            PrincipalKind::Service => keys.push(("aws:PrincipalServiceName", self.arn.clone())),
            PrincipalKind::Federated => keys.push(("aws:FederatedProvider", self.arn.clone())),
        }
        let tags = self.tags.iter().map(|(key, value)| (format!("aws:PrincipalTag/{key}"), value.clone()));
        keys.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(tags).collect()
    }
}

/// A user, role or role session that a policy names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedPrincipal<'a> {
    /// The ARN, as the policy gives it.
    pub arn: &'a str,
    /// The account ID in the ARN.
    pub account: &'a str,
    /// The name of the user or role, without its path.
    pub name: &'a str,
    /// Whether `name` is that of a role.
    pub is_role: bool,
    /// Whether the ARN is that of one session of the role.
    pub is_session: bool,
}

impl<'a> NamedPrincipal<'a> {
    pub(crate) fn parse(arn: &'a str) -> Option<Self> {
        let (service, rest) = arn.strip_prefix("arn:aws:")?.split_once("::")?;
        let (account, resource) = rest.split_once(':')?;
        let (kind, path) = resource.split_once('/')?;
        let name = match (service, kind) {
            ("iam", "user" | "role") => path.rsplit('/').next()?,
            ("sts", "assumed-role") => path.split_once('/').filter(|(_, session)| !session.is_empty())?.0,
            _ => return None,
        };
        let named = Self { arn, account, name, is_role: kind != "user", is_session: service == "sts" };
        (is_account(account) && !name.is_empty()).then_some(named)
    }
}

/// One entry of a `Principal` element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Grantee {
    Anyone,
    /// Every principal of the account with this ID. An `Allow` leaves the decision to identity-based policies.
    Account(String),
    /// The ARN of a [`NamedPrincipal`].
    Arn(String),
    Service(String),
    Federated(String),
}

impl Grantee {
    /// Parses a `Principal` element.
    pub(crate) fn parse_all(element: &Value) -> Result<Vec<Self>, Malformed> {
        if element == "*" {
            return Ok(vec![Self::Anyone]);
        }
        let mut grantees = Vec::new();
        for (kind, values) in element.as_object().into_iter().flatten() {
            let texts = strings(values);
            if texts.len() != values.as_array().map_or(1, Vec::len) {
                return Err(Malformed::new(format!(
                    "the principal {kind} must be a string or a list of strings"
                )));
            }
            for text in texts {
                let invalid =
                    || Malformed::new(format!("Invalid principal in policy: \"{kind}\":\"{text}\""));
                grantees.push(Self::parse(kind, text).ok_or_else(invalid)?);
            }
        }
        if grantees.is_empty() {
            return Err(Malformed::new(
                "Principal must be \"*\" or name an AWS, Service or Federated principal",
            ));
        }
        Ok(grantees)
    }

    fn parse(kind: &str, text: &str) -> Option<Self> {
        let root = text.strip_prefix("arn:aws:iam::").and_then(|rest| rest.strip_suffix(":root"));
        let account = root.unwrap_or(text);
        match kind {
            "AWS" if text == "*" => Some(Self::Anyone),
            // Principals are compared literally, so a pattern in a `Deny` would have no effect.
            _ if text.is_empty() || text.contains(['*', '?', '$']) => None,
            "AWS" if is_account(account) => Some(Self::Account(account.to_owned())),
            "AWS" => NamedPrincipal::parse(text).map(|_| Self::Arn(text.to_owned())),
            "Service" => text.contains('.').then(|| Self::Service(text.to_owned())),
            "Federated" => (text.starts_with("arn:aws:iam::") && text.contains(":oidc-provider/"))
                .then(|| Self::Federated(text.to_owned())),
            _ => None,
        }
    }

    /// Returns whether the entry covers `principal`.
    pub(crate) fn covers(&self, principal: &Principal) -> bool {
        let is_in_account = !matches!(principal.kind, PrincipalKind::Service | PrincipalKind::Federated);
        match self {
            Self::Anyone => true,
            Self::Account(account) => is_in_account && *account == principal.account,
            Self::Arn(arn) => is_in_account && (*arn == principal.arn || *arn == principal.caller_arn()),
            Self::Service(name) => principal.kind == PrincipalKind::Service && *name == principal.arn,
            Self::Federated(arn) => principal.kind == PrincipalKind::Federated && *arn == principal.arn,
        }
    }
}

fn is_account(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit())
}
