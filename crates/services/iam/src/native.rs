//! The native API's users and policies (`barque user`, `barque key` and `barque policy`) on IAM's rows.

mod command;

use std::str::FromStr;
use std::sync::Arc;

use barque_context::user_store::{UserCommand, UserDetails, UserStore};
use barque_context::{Caller, MasterContext, OperationError};
use barque_model::{PolicyName, Scope, Tag, Timestamp, UserName};
use barque_service_kit::{Resource, StoreError, Stored, View, transact};
use barque_state::State;
use barque_state::iam::{POLICY_INDEX, USER_INDEX};
use barque_state::store::Selector;

use crate::directory::{Iam, server_error};
use crate::entity::{self, Entity};
use crate::holder::Holder;
use crate::shapes::PolicyUsageType;
use crate::stored::{AccessKey, Group, Policy, User};

#[async_trait::async_trait]
impl UserStore for Iam {
    async fn apply(
        &self,
        master: &MasterContext,
        caller: &Caller,
        command: &UserCommand,
    ) -> Result<(), OperationError> {
        transact(master, caller, |tx| command::apply(tx, command)).await
    }

    fn user(
        &self,
        state: &State,
        scope: &Scope,
        name: &UserName,
    ) -> Result<Option<UserDetails>, OperationError> {
        let view = view(state, scope);
        User::get_exact(&view, name.as_str())?.map(|user| details(&view, name, user)).transpose()
    }

    fn policy(
        &self,
        state: &State,
        scope: &Scope,
        name: &PolicyName,
    ) -> Result<Option<barque_model::Policy>, OperationError> {
        let view = view(state, scope);
        Ok(get_policy(&view, name)?.map(|policy| {
            let version = policy.versions.get(&policy.default_version);
            barque_model::Policy {
                name: name.clone(),
                document: policy.document().to_owned(),
                created_at: Timestamp(policy.created_at_ms),
                updated_at: Timestamp(version.map_or(policy.created_at_ms, |version| version.created_at_ms)),
                version: view.version::<Policy>(&policy.id()),
            }
        }))
    }

    fn policy_resource(&self, state: &State, scope: &Scope, name: &PolicyName) -> Option<(String, Vec<Tag>)> {
        // A call fails on an undecodable policy, however it was authorized.
        let policy = get_policy(&view(state, scope), name).ok()??;
        Some((policy.arn(scope), policy.tags))
    }

    fn user_names(&self, state: &State, scope: &Scope, policy: Option<&PolicyName>) -> Vec<UserName> {
        let selector = match policy.map(|name| self.policy_resource(state, scope, name)) {
            None => Selector::Prefix(User::key("")),
            Some(None) => return Vec::new(),
            Some(Some((arn, _))) => {
                let name = PolicyUsageType::PermissionsPolicy.as_str().to_owned();
                Selector::Index { kind: User::KIND.to_owned(), name, value: arn }
            }
        };
        names(state, &selector, USER_INDEX)
    }

    fn policy_names(&self, state: &State) -> Vec<PolicyName> {
        names(state, &Selector::Prefix(Policy::key("")), POLICY_INDEX)
    }
}

fn view<'a>(state: &State, scope: &'a Scope) -> View<'a> {
    View::new(state, state.now(), scope, None)
}

/// Returns the sorted names of the selected rows. They are read from an index, which avoids decoding the rows.
fn names<N: FromStr + Ord>(state: &State, selector: &Selector, index: &str) -> Vec<N> {
    let entries = state.store().select(selector, None).flat_map(|stored| &stored.row.indexes);
    let mut names: Vec<N> =
        entries.filter(|entry| entry.name == index).filter_map(|entry| entry.value.parse().ok()).collect();
    names.sort();
    names
}

/// Returns the customer managed policy with exactly this name.
fn get_policy(view: &View<'_>, name: &PolicyName) -> Result<Option<Stored<Policy>>, StoreError> {
    Ok(view.get::<Policy>(&entity::id(name.as_str()))?.filter(|policy| policy.name == name.as_str()))
}

fn details(
    view: &View<'_>,
    name: &UserName,
    Stored { value: user, tags, .. }: Stored<User>,
) -> Result<UserDetails, OperationError> {
    let policies = user.policies();
    let (customer_managed, aws_managed_policies): (Vec<String>, _) =
        policies.attached.iter().cloned().partition(|arn| Policy::stored_id(arn).is_some());
    let keys = AccessKey::of(view, &user)?.into_iter().map(|key| barque_model::AccessKey {
        version: view.version::<AccessKey>(&key.id),
        id: key.id,
        is_active: key.is_active,
        created_at: Timestamp(key.created_at_ms),
    });
    Ok(UserDetails {
        user: Arc::new(barque_model::User {
            name: name.clone(),
            id: user.unique_id.clone(),
            created_at: Timestamp(user.created_at_ms),
            tags,
            policies: customer_managed.iter().filter_map(|arn| Policy::name_in(arn).parse().ok()).collect(),
            is_limited: user.is_limited,
            access_keys: keys.collect(),
        }),
        arn: user.arn(view.scope()),
        aws_managed_policies,
        inline_policies: policies.inline.values().map(|policy| policy.name.clone()).collect(),
        groups: Group::of(view, &user).map_err(server_error)?.into_iter().map(|group| group.name).collect(),
        permissions_boundary: policies.boundary.clone(),
        version: view.version::<User>(&user.id()),
    })
}
