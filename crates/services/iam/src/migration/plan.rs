//! The rows that the migration creates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use barque_model::{PolicyName, Scope, Tag, UserName};
use barque_service_kit::{Resource, StoreError, StoreRejection, Transaction};
use barque_state::State;

use crate::entity;
use crate::stored::{AccessKey, Policies, Policy, PolicyVersion, Role, User};

const TRUST_POLICY: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ecs-tasks.amazonaws.com"},"Action":"sts:AssumeRole"}]}"#;

/// Creates one resource unless it exists. Unique IDs and missing times are assigned when the step runs.
pub(super) enum Step {
    /// A policy and its name in IAM.
    Policy(Arc<barque_model::Policy>, String),
    /// A user, and the source of its tags and keys.
    User(User, Arc<barque_model::User>),
    Role(Role, Vec<Tag>),
}

impl Step {
    pub(super) fn run(&self, tx: &mut Transaction<'_>) -> Result<(), StoreError> {
        match self {
            Self::Policy(source, name) if tx.get::<Policy>(&entity::id(name))?.is_none() => {
                let version =
                    PolicyVersion { document: source.document.clone(), created_at_ms: source.updated_at.0 };
                let is_renamed = name != source.name.as_str();
                let policy = Policy {
                    created_at_ms: source.created_at.0,
                    description: if is_renamed {
                        format!("Migrated from {}", source.name)
                    } else {
                        String::new()
                    },
                    versions: [(1, version)].into(),
                    default_version: 1,
                    latest_version: 1,
                    ..Policy::new(tx, name, None)
                };
                tx.put(&policy)
            }
            Self::User(user, source) if tx.get::<User>(&user.id())?.is_none() => {
                tx.put(user)?;
                tx.set_tags::<User>(&user.id(), source.tags.clone())?;
                source.access_keys.iter().try_for_each(|key| {
                    tx.put(&AccessKey {
                        is_active: key.is_active,
                        ..AccessKey::new(user, &key.id, key.created_at.0)
                    })?;
                    tx.import_secret::<AccessKey>(&key.id, key.sealed_secret.clone())
                })
            }
            Self::Role(role, tags) if tx.get::<Role>(&role.id())?.is_none() => {
                let role = Role {
                    unique_id: entity::unique_id(tx, "AROA"),
                    created_at_ms: tx.now().0,
                    ..role.clone()
                };
                match tx.put(&role) {
                    // Task definitions can name any number of roles, which must not block the migration.
                    Err(StoreError::Rejected(StoreRejection::QuotaExceeded { .. })) => {
                        tracing::warn!(
                            role = role.name,
                            "skipped a task role: the quota of roles is exhausted"
                        );
                        Ok(())
                    }
                    result => result.and_then(|()| tx.set_tags::<Role>(&role.id(), tags.clone())),
                }
            }
            Self::Policy(..) | Self::User(..) | Self::Role(..) => Ok(()),
        }
    }
}

/// Returns the steps for all policies, followed by those for all users.
pub(super) fn users_and_policies(state: &State, scope: &Scope) -> Vec<Step> {
    let names = policy_names(state);
    let ambiguous = ambiguous(state.users().map(|user| user.name.as_str()));
    let policies =
        state.policies().map(|policy| Step::Policy(Arc::clone(policy), names[&policy.name].clone()));
    let users = state.users().map(|source| {
        let user = User {
            name: source.name.to_string(),
            path: entity::path(None),
            unique_id: source.id.clone(),
            created_at_ms: source.created_at.0,
            policies: Some(attachments(scope, &names, source)),
            groups: Vec::new(),
            is_limited: source.is_limited,
            is_case_sensitive: ambiguous.contains(&entity::id(source.name.as_str())),
        };
        Step::User(user, Arc::clone(source))
    });
    policies.chain(users).collect()
}

/// Returns a step for every role that a task definition or a task names, because tasks no longer start with a role
/// that does not exist. A role without a path gets the policies and tags of the user of the same name. Other roles
/// had no permissions, and get none.
pub(super) fn roles(state: &State, scope: &Scope) -> Vec<Step> {
    let definitions = state.task_definitions(None).map(|definition| &definition.spec);
    let overrides = state.tasks().map(|task| &task.overrides);
    let references: BTreeSet<&String> = definitions
        .flat_map(|spec| [&spec.task_role_arn, &spec.execution_role_arn])
        .chain(overrides.flat_map(|overrides| [&overrides.task_role_arn, &overrides.execution_role_arn]))
        .collect();
    // A name has one path. `/` sorts first, so it wins.
    let mut paths: BTreeMap<UserName, String> = BTreeMap::new();
    for (path, name) in references.iter().filter_map(|role| parse_role(role)).collect::<BTreeSet<_>>() {
        paths.entry(name).or_insert(path);
    }
    let (names, ambiguous) = (policy_names(state), ambiguous(paths.keys().map(UserName::as_str)));
    let role = |(name, path): (UserName, String)| {
        let user = state.user(&name).filter(|_| path == "/");
        let role = Role {
            name: name.to_string(),
            path,
            policies: user.map(|user| attachments(scope, &names, user)),
            description: "Created by the migration to IAM, because tasks use it.".to_owned(),
            trust_policy: TRUST_POLICY.to_owned(),
            max_session_duration_s: 3600,
            is_case_sensitive: ambiguous.contains(&entity::id(name.as_str())),
            ..Role::default()
        };
        (role, user.map(|user| user.tags.clone()).unwrap_or_default())
    };
    let mut roles: Vec<_> = paths.into_iter().map(role).collect();
    // If the quota is exceeded, the roles of users must not be the ones that are skipped.
    roles.sort_by_key(|(role, _)| role.policies.is_none());
    roles.into_iter().map(|(role, tags)| Step::Role(role, tags)).collect()
}

/// Splits a role's name or ARN into its path and name. Returns `None` if IAM does not allow either.
fn parse_role(reference: &str) -> Option<(String, UserName)> {
    let resource = format!("/{}", reference.split_once(":role/").map_or(reference, |(_, resource)| resource));
    let (path, name) = resource.split_at(resource.rfind('/')? + 1);
    let is_valid = path != "//" && path.len() <= 512 && path.bytes().all(|byte| byte.is_ascii_graphic());
    Some((path.to_owned(), UserName::new(name).ok().filter(|_| is_valid)?))
}

/// Returns the IDs that several of the distinct `names` map to.
fn ambiguous<'a>(names: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    names.map(entity::id).filter(|id| !seen.insert(id.clone())).collect()
}

/// Returns the name in IAM of each policy. Of names that differ only in case, all but the first get a suffix such
/// as `-2`. Users and roles keep such names instead, because certificates and task definitions refer to them.
fn policy_names(state: &State) -> BTreeMap<&PolicyName, String> {
    const STEM_LENGTH_MAX: usize = 120;
    let mut taken: BTreeSet<String> =
        state.policies().map(|policy| entity::id(policy.name.as_str())).collect();
    let (mut kept, mut names) = (BTreeSet::new(), BTreeMap::new());
    for name in state.policies().map(|policy| &policy.name) {
        let (mut new, mut number) = (name.to_string(), 1);
        let mut is_free = kept.insert(entity::id(&new));
        while !is_free {
            number += 1;
            new = format!("{:.STEM_LENGTH_MAX$}-{number}", name.as_str());
            is_free = taken.insert(entity::id(&new));
        }
        names.insert(name, new);
    }
    names
}

fn attachments(scope: &Scope, names: &BTreeMap<&PolicyName, String>, user: &barque_model::User) -> Policies {
    let names = user.policies.iter().filter_map(|name| names.get(name));
    Policies {
        attached: names.map(|name| entity::arn::<Policy>(scope, "/", name)).collect(),
        ..Policies::default()
    }
}
