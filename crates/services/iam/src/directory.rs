//! The principals that authentication and authorization read.

use barque_context::access::directory::{self, Directory, Documents, Identity, Lookup, Snapshot};
use barque_context::{ErrorKind, OperationError};
use barque_model::UserName;
use barque_service_kit::{Error, View};

use crate::entity::Entity;
use crate::holder::Holder;
use crate::role::lookup;
use crate::stored::{AccessKey, Group, User};

/// Reads IAM's rows.
pub(crate) struct Iam;

fn look_up<T>(
    snapshot: Snapshot<'_>,
    name: &str,
    rows: fn(&View<'_>, &str) -> Result<Option<T>, Error>,
) -> Lookup<T> {
    let Snapshot { state, scope, sealer } = snapshot;
    rows(&View::new(state, state.now(), scope, sealer), name).map_err(server_error)
}

pub(crate) fn server_error(error: Error) -> OperationError {
    OperationError::new(ErrorKind::Server, error.message)
}

impl Directory for Iam {
    fn user(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Identity> {
        look_up(snapshot, name, user)
    }

    fn user_policies(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Documents> {
        look_up(snapshot, name, user_policies)
    }

    fn access_key(&self, snapshot: Snapshot<'_>, id: &str) -> Lookup<directory::AccessKey> {
        look_up(snapshot, id, |view, id| {
            Ok(view.get::<AccessKey>(id)?.and_then(|key| {
                Some(directory::AccessKey {
                    user: UserName::new(&key.user_name).ok()?,
                    is_active: key.is_active,
                    deactivations: key.deactivations,
                })
            }))
        })
    }

    fn secret_access_key(&self, snapshot: Snapshot<'_>, id: &str) -> Lookup<String> {
        look_up(snapshot, id, |view, id| {
            let Some(sealed) = view.get::<AccessKey>(id)?.and_then(|key| key.secret) else { return Ok(None) };
            Ok(String::from_utf8(view.open(&sealed)?).ok())
        })
    }

    fn role(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<directory::Role> {
        look_up(snapshot, name, lookup::role)
    }

    fn role_policies(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Documents> {
        look_up(snapshot, name, lookup::role_policies)
    }

    fn instance_profile_role(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<directory::Role> {
        look_up(snapshot, name, lookup::instance_profile_role)
    }

    fn managed_policy(&self, snapshot: Snapshot<'_>, arn: &str) -> Lookup<String> {
        look_up(snapshot, arn, lookup::managed_policy)
    }

    fn oidc_provider(&self, snapshot: Snapshot<'_>, issuer: &str) -> Lookup<directory::OidcProvider> {
        look_up(snapshot, issuer, lookup::oidc_provider)
    }
}

fn user(view: &View<'_>, name: &str) -> Result<Option<Identity>, Error> {
    let Some(user) = User::get_exact(view, name)? else { return Ok(None) };
    Ok(Some(Identity { id: user.unique_id.clone(), arn: user.arn(view.scope()), tags: user.tags }))
}

fn user_policies(view: &View<'_>, name: &str) -> Result<Option<Documents>, Error> {
    let Some(user) = User::get_exact(view, name)? else { return Ok(None) };
    let mut policies = user.policies().documents(view)?;
    for group in Group::of(view, &user)? {
        policies.extend(group.policies().documents(view)?);
    }
    Ok(Some(Documents { policies, boundary: user.policies().boundary_document(view)? }))
}
