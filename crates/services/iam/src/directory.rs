//! The principals that authentication and authorization read.

use barque_model::UserName;
use barque_operations::access::directory::{
    self, Directory, Documents, Identity, Lookup, Snapshot, TableDirectory,
};
use barque_operations::{ErrorKind, OperationError};
use barque_service_kit::{Error, View};
use barque_state::iam::is_migrated;

use crate::entity::Entity;
use crate::holder::Holder;
use crate::role::lookup;
use crate::stored::{AccessKey, Group, User};

/// Reads IAM's rows after the migration, and the tables of feature level 5 before it.
pub(crate) struct Iam;

/// Runs `rows` after the migration and `tables` before it.
fn look_up<T>(
    snapshot: Snapshot<'_>,
    name: &str,
    tables: fn(&TableDirectory, Snapshot<'_>, &str) -> Lookup<T>,
    rows: fn(&View<'_>, &str) -> Result<Option<T>, Error>,
) -> Lookup<T> {
    let Snapshot { state, scope, sealer } = snapshot;
    if !is_migrated(state) {
        return tables(&TableDirectory, snapshot, name);
    }
    rows(&View::new(state, state.now(), scope, sealer), name).map_err(server_error)
}

pub(crate) fn server_error(error: Error) -> OperationError {
    OperationError::new(ErrorKind::Server, error.message)
}

impl Directory for Iam {
    fn user(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<directory::User> {
        look_up(snapshot, name, TableDirectory::user, user)
    }

    fn user_policies(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Documents> {
        look_up(snapshot, name, TableDirectory::user_policies, user_policies)
    }

    fn access_key(&self, snapshot: Snapshot<'_>, id: &str) -> Lookup<directory::AccessKey> {
        look_up(snapshot, id, TableDirectory::access_key, |view, id| {
            Ok(view.get::<AccessKey>(id)?.and_then(|key| {
                Some(directory::AccessKey {
                    user: UserName::new(&key.user_name).ok()?,
                    is_active: key.is_active,
                })
            }))
        })
    }

    fn secret_access_key(&self, snapshot: Snapshot<'_>, id: &str) -> Lookup<String> {
        look_up(snapshot, id, TableDirectory::secret_access_key, |view, id| {
            let Some(sealed) = view.get::<AccessKey>(id)?.and_then(|key| key.secret) else { return Ok(None) };
            Ok(String::from_utf8(view.open(&sealed)?).ok())
        })
    }

    fn role(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<directory::Role> {
        look_up(snapshot, name, TableDirectory::role, lookup::role)
    }

    fn role_policies(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Documents> {
        look_up(snapshot, name, TableDirectory::role_policies, lookup::role_policies)
    }

    fn instance_profile_role(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<directory::Role> {
        look_up(snapshot, name, TableDirectory::instance_profile_role, lookup::instance_profile_role)
    }

    fn managed_policy(&self, snapshot: Snapshot<'_>, arn: &str) -> Lookup<String> {
        look_up(snapshot, arn, TableDirectory::managed_policy, lookup::managed_policy)
    }

    fn oidc_provider(&self, snapshot: Snapshot<'_>, issuer: &str) -> Lookup<directory::OidcProvider> {
        look_up(snapshot, issuer, TableDirectory::oidc_provider, lookup::oidc_provider)
    }
}

fn user(view: &View<'_>, name: &str) -> Result<Option<directory::User>, Error> {
    let Some(user) = User::get_exact(view, name)? else { return Ok(None) };
    let identity = Identity { id: user.unique_id.clone(), arn: user.arn(view.scope()), tags: user.tags };
    Ok(Some(directory::User { identity, is_limited: user.value.is_limited }))
}

fn user_policies(view: &View<'_>, name: &str) -> Result<Option<Documents>, Error> {
    let Some(user) = User::get_exact(view, name)? else { return Ok(None) };
    let mut policies = user.policies().documents(view)?;
    for group in Group::of(view, &user)? {
        policies.extend(group.policies().documents(view)?);
    }
    Ok(Some(Documents { policies, boundary: user.policies().boundary_document(view)? }))
}
