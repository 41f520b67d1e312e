//! The IAM principals that access entries name, and their names in Kubernetes.

use crate::stored::AccessEntry;
use barque_aws_protocol::protocol::shorten;
use barque_context::access::Principal;
use barque_model::{Arn, Scope};
use barque_service_kit::{Caller, StoreError, View};

/// Replaced by the name of the role session, with `-` for each `@`.
const SESSION_NAME: &str = "{{SessionName}}";
/// Replaced by the name of the role session.
const SESSION_NAME_RAW: &str = "{{SessionNameRaw}}";
/// The names of Kubernetes' and AWS's own users and groups begin with these.
const RESERVED_PREFIXES: [&str; 5] = ["system:", "eks:", "aws:", "amazon:", "iam:"];
const NAME_LENGTH_MAX: usize = 1024;
const GROUPS_MAX: usize = 100;

/// A user, a role or the account's root user.
pub(crate) struct Identity {
    /// The ARN, including the path.
    pub(crate) arn: String,
    /// The unique ID.
    pub(crate) id: String,
}

/// A Kubernetes user name or group is not allowed in an access entry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NameError {
    #[error(
        "A username or Kubernetes group must have 1 to {NAME_LENGTH_MAX} characters, and no control characters."
    )]
    Malformed,
    #[error("The {noun} '{name}' is invalid: it cannot start with {prefix}")]
    Reserved { noun: &'static str, name: String, prefix: &'static str },
    #[error(
        "The username is invalid. Only that of a role can contain a placeholder, which must be {SESSION_NAME} or \
         {SESSION_NAME_RAW}, and must come after a colon."
    )]
    Placeholder,
    #[error("An access entry can have at most {GROUPS_MAX} kubernetesGroups.")]
    TooManyGroups,
}

/// Returns the last component of an ARN.
pub(crate) fn name(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or_default()
}

fn is_role(arn: &str) -> bool {
    Arn::parse(arn).is_some_and(|arn| arn.resource.starts_with("role/"))
}

fn lookup(view: &View<'_>, is_role: bool, name: &str) -> Result<Option<Identity>, StoreError> {
    let Some(master) = view.master() else { return Ok(None) };
    let found = master.replica().with_state(|state| {
        let directory = master.directory();
        let snapshot = master.snapshot(state);
        if is_role {
            directory.role(snapshot, name).map(|role| Some(role?.identity))
        } else {
            directory.user(snapshot, name)
        }
    })?;
    Ok(found.filter(|found| !found.id.is_empty()).map(|found| Identity { arn: found.arn, id: found.id }))
}

/// Returns the principal that has exactly this ARN.
pub(crate) fn find(view: &View<'_>, arn: &str) -> Result<Option<Identity>, StoreError> {
    if arn == Principal::Root.arn(view.scope()) {
        return Ok(Some(Identity { arn: arn.to_owned(), id: view.scope().account.clone() }));
    }
    Ok(lookup(view, is_role(arn), name(arn))?.filter(|found| found.arn == arn))
}

/// Returns the caller or, for a session, its role.
pub(crate) fn of_caller(view: &View<'_>, caller: &Caller) -> Result<Option<Identity>, StoreError> {
    if !matches!(caller.principal, Principal::Role(_)) {
        return find(view, &caller.arn);
    }
    // The session's ARN ends in `assumed-role/ROLE/SESSION`, and its ID is `ROLE_ID:SESSION`.
    let role = lookup(view, true, caller.arn.rsplit('/').nth(1).unwrap_or_default())?;
    Ok(role.filter(|role| caller.user_id.split_once(':').is_some_and(|(id, _)| id == role.id)))
}

/// Returns the user name of an entry that specifies none.
pub(crate) fn default_username(scope: &Scope, arn: &str) -> String {
    if is_role(arn) {
        scope.global_arn("sts", format_args!("assumed-role/{}/{SESSION_NAME}", name(arn)))
    } else {
        arn.to_owned()
    }
}

/// Replaces the placeholders in the user name of an entry.
pub(super) fn username(template: &str, session: &str) -> String {
    template.replace(SESSION_NAME, &session.replace('@', "-")).replace(SESSION_NAME_RAW, session)
}

/// Checks that an entry cannot yield a reserved name, whatever a session is called.
pub(crate) fn check_names(entry: &AccessEntry) -> Result<(), NameError> {
    if entry.groups.len() > GROUPS_MAX {
        return Err(NameError::TooManyGroups);
    }
    let groups = entry.groups.iter().map(|group| ("Kubernetes group", group));
    for (noun, name) in groups.chain([("username", &entry.username)]) {
        if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || name.contains(char::is_control) {
            return Err(NameError::Malformed);
        }
        if let Some(prefix) = RESERVED_PREFIXES.into_iter().find(|prefix| name.starts_with(prefix)) {
            return Err(NameError::Reserved { noun, name: shorten(name).to_string(), prefix });
        }
    }
    // The caller chooses the name of its session, so that name must not determine the prefix.
    let is_valid = entry.username.split_once("{{").is_none_or(|(start, _)| {
        is_role(&entry.principal_arn) && start.contains(':') && !username(&entry.username, "-").contains("{{")
    });
    is_valid.then_some(()).ok_or(NameError::Placeholder)
}
