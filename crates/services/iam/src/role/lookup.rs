//! The lookups of roles, managed policies and identity providers for authentication and authorization.

use barque_context::access::directory::{self, Documents, Identity};
use barque_service_kit::{Error, Stored, View};

use crate::entity::{self, Entity};
use crate::holder::Holder;
use crate::stored::{InstanceProfile, OidcProvider, Policy, Role};

pub(crate) fn role(view: &View<'_>, name: &str) -> Result<Option<directory::Role>, Error> {
    Ok(entity::get::<Role>(view, name)?.map(|role| resolve(view, role)))
}

pub(crate) fn role_policies(view: &View<'_>, name: &str) -> Result<Option<Documents>, Error> {
    let Some(role) = entity::get::<Role>(view, name)? else { return Ok(None) };
    let policies = role.policies();
    Ok(Some(Documents { policies: policies.documents(view)?, boundary: policies.boundary_document(view)? }))
}

pub(crate) fn instance_profile_role(view: &View<'_>, name: &str) -> Result<Option<directory::Role>, Error> {
    let Some(profile) = entity::get::<InstanceProfile>(view, name)? else { return Ok(None) };
    Ok(profile.find_role(view)?.map(|role| resolve(view, role)))
}

pub(crate) fn managed_policy(view: &View<'_>, arn: &str) -> Result<Option<String>, Error> {
    Ok(entity::get::<Policy>(view, arn)?.map(|policy| policy.document().to_owned()))
}

/// Unlike a name, an issuer must match exactly.
pub(crate) fn oidc_provider(view: &View<'_>, issuer: &str) -> Result<Option<directory::OidcProvider>, Error> {
    let provider = view.get::<OidcProvider>(&entity::id(issuer))?.filter(|provider| provider.name == issuer);
    Ok(provider.map(|Stored { value, .. }| directory::OidcProvider {
        client_ids: value.client_ids,
        thumbprints: value.thumbprints,
    }))
}

fn resolve(view: &View<'_>, Stored { value: role, tags, .. }: Stored<Role>) -> directory::Role {
    let identity = Identity { id: role.unique_id.clone(), arn: role.arn(view.scope()), tags };
    let Role { trust_policy, trusted_ids, max_session_duration_s, .. } = role;
    directory::Role { identity, trust_policy, trusted_ids, max_session_duration_s }
}
