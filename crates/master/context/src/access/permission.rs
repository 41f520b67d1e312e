//! The permission that an operation of ECS or of administration requires, and the access requests that follow from it.

use super::access_request::{AccessRequest, Requirement, check_size};
use super::resource::{NameResolver, Resource, ResourceType};
use super::{Authorizer, role};
use crate::error::OperationError;
use crate::{MasterContext, resolve};
use barque_model::id::ServiceKey;
use barque_model::{AccountSettingName, Tag, limits};
use barque_policy::{ConditionValue, RequestContext};
use barque_state::{Command, State};
use std::collections::BTreeSet;

const TAG_RESOURCE: &str = "ecs:TagResource";
/// The service principals that roles are passed to.
const TASKS_SERVICE_PRINCIPAL: &str = "ecs-tasks.amazonaws.com";
const ECS_SERVICE_PRINCIPAL: &str = "ecs.amazonaws.com";
const INSTANCES_SERVICE_PRINCIPAL: &str = "ec2.amazonaws.com";

/// Names as the caller gave them, with the type of resource that they denote.
type Names = (ResourceType, Vec<String>);

/// An action on resources, with its condition keys. Names are resolved when the permission is checked, by the same
/// rules as in the operations. An empty name counts as absent.
#[derive(Debug, Clone, Default)]
pub struct Permission {
    action: &'static str,
    requirement: Requirement,
    cluster: Option<String>,
    is_in_cluster: bool,
    service: Option<String>,
    resources: Vec<Names>,
    resource_tags: Option<Vec<Tag>>,
    audited: Vec<Names>,
    keys: RequestContext,
    /// A single-valued condition key, each of whose values is authorized separately.
    each: Option<(&'static str, Names)>,
    references: BTreeSet<String>,
    has_tags: bool,
}

impl Permission {
    /// Requires `action`, such as `ecs:RunTask`. Without [`Self::on`], the resource is `*`.
    #[must_use]
    pub fn new(action: &'static str) -> Self {
        Self { action, ..Self::default() }
    }

    /// Returns the action.
    #[must_use]
    pub const fn action(&self) -> &'static str {
        self.action
    }

    /// Requires only that no policy denies the action.
    #[must_use]
    pub fn unless_denied(self) -> Self {
        Self { requirement: Requirement::NoDeny, ..self }
    }

    /// Adds resources. Without any name, the resource is the wildcard of its type. Roles require `iam:PassRole`
    /// instead of the action.
    #[must_use]
    pub fn on(mut self, kind: ResourceType, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.resources.push(collect(kind, names));
        self
    }

    /// Adds the cluster as the resource. `None` is the default cluster.
    #[must_use]
    pub fn on_cluster(self, cluster: Option<&str>) -> Self {
        Self { cluster: cluster.map(str::to_owned), ..self }.on(ResourceType::Cluster, cluster)
    }

    /// Resolves names in a cluster, which also becomes the key `ecs:cluster`. `None` is the default cluster.
    #[must_use]
    pub fn in_cluster(self, cluster: Option<&str>) -> Self {
        Self { cluster: cluster.map(str::to_owned), is_in_cluster: true, ..self }
    }

    /// Resolves the names of task sets in a service.
    #[must_use]
    pub fn of_service(self, service: &str) -> Self {
        Self { service: Some(service.to_owned()), ..self }
    }

    /// Sets the tags of a resource that may have left the state.
    #[must_use]
    pub fn with_resource_tags(self, tags: &[Tag]) -> Self {
        Self { resource_tags: Some(tags.to_vec()), ..self }
    }

    /// Adds resources to the audit record. For those that have an ARN, a `Deny` that lists them refuses the call.
    #[must_use]
    pub fn affects(mut self, kind: ResourceType, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.audited.push(collect(kind, names));
        self
    }

    /// Adds a single-valued condition key, if it has a value.
    #[must_use]
    pub fn key(mut self, key: &str, value: Option<impl ToString>) -> Self {
        self.keys.extend(value.map(|value| (key.to_owned(), ConditionValue::One(value.to_string()))));
        self
    }

    /// Adds a multivalued condition key, if it has values.
    #[must_use]
    pub fn key_values(mut self, key: &str, values: impl IntoIterator<Item = impl ToString>) -> Self {
        let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
        if !values.is_empty() {
            self.keys.insert(key.to_owned(), ConditionValue::Many(values));
        }
        self
    }

    /// Requires the permission once for each of `names`, with its ARN as the condition key `key`.
    #[must_use]
    pub fn for_each(self, key: &'static str, kind: ResourceType, names: &[impl AsRef<str>]) -> Self {
        Self { each: Some((key, collect(kind, names))), ..self }
    }

    /// Adds the tags that the call sets.
    #[must_use]
    pub fn tags(self, tags: &[Tag]) -> Self {
        let with_tag = |permission: Self, tag: &Tag| {
            permission.key(&format!("aws:RequestTag/{}", tag.key), Some(&tag.value))
        };
        let permission = tags.iter().fold(Self { has_tags: !tags.is_empty(), ..self }, with_tag);
        permission.key_values("aws:TagKeys", tags.iter().map(|tag| &tag.key))
    }

    /// Adds the ARNs of resources that the call only refers to. A `Deny` on one of them refuses the call.
    #[must_use]
    pub fn refers_to(mut self, arns: impl IntoIterator<Item = String>) -> Self {
        self.references.extend(arns);
        self
    }

    /// Returns whether the permission is one for which an audited call has a record.
    pub(crate) fn is_recorded(&self) -> bool {
        self.requirement == Requirement::Allow
    }

    /// Returns all access requests that the call must pass.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the input exceeds the limits of every operation.
    pub fn requests(&self, authorizer: &Authorizer<'_>) -> Result<Vec<AccessRequest>, OperationError> {
        let mut requests = self.direct_requests(authorizer)?;
        if !authorizer.has_deny() {
            return Ok(requests);
        }

        let master = authorizer.master;
        let mut references = self.references.clone();
        references.extend(master.replica().with_state(|state| self.affected_arns(master, state)));
        references.extend(
            requests.iter().filter_map(|request| request.keys.get("ecs:cluster")?.texts().first().cloned()),
        );
        references.retain(|arn| requests.iter().all(|request| request.resource.as_ref() != Some(arn)));
        check_size(references.iter().map(String::len).sum())?;

        requests.extend(authorizer.reference_requests(self.action, requests.first(), &references));
        Ok(requests)
    }

    /// Returns the requests for the call's own resources and the roles that it passes.
    pub(super) fn direct_requests(
        &self,
        authorizer: &Authorizer<'_>,
    ) -> Result<Vec<AccessRequest>, OperationError> {
        let master = authorizer.master;
        master.replica().with_state(|state| {
            let names = self.names(master, state);
            let mut requests = Vec::new();
            for given @ (kind, _) in &self.resources {
                requests.extend(
                    find(&names, given)?.into_iter().map(|resource| self.request(&names, *kind, resource)),
                );
            }
            if self.resources.is_empty() {
                let keys = self.keys_of(&names, &Resource::new(String::new()));
                requests.push(AccessRequest {
                    keys,
                    requirement: self.requirement.clone(),
                    ..AccessRequest::new(self.action, None)
                });
            }

            requests
                .extend(requests.first().and_then(|created| self.tag_request(authorizer, &names, created)));
            self.expand_per_value(&names, requests)
        })
    }

    /// Returns the ARNs of the resources that the call targets or changes, in order, excluding passed roles.
    pub(crate) fn target_arns(&self, master: &MasterContext, state: &State) -> Vec<String> {
        let names = self.names(master, state);
        let targets =
            self.resources.iter().chain(&self.audited).chain(self.each.iter().map(|(_, names)| names));

        let mut arns = Vec::new();
        for given in targets.filter(|(kind, _)| !kind.is_role()) {
            for Resource { arn, .. } in find(&names, given).unwrap_or_default() {
                if !arns.contains(&arn) {
                    arns.push(arn);
                }
            }
        }
        arns
    }

    /// Returns the ARNs of the resources that the call changes besides its own.
    fn affected_arns(&self, master: &MasterContext, state: &State) -> Vec<String> {
        let names = self.names(master, state);
        let affected = self.audited.iter().chain(self.each.iter().map(|(_, names)| names));
        let affected = affected.filter(|(kind, _)| *kind != ResourceType::Named);
        affected
            .flat_map(|given| find(&names, given).unwrap_or_default())
            .map(|resource| resource.arn)
            .collect()
    }

    /// Returns the condition keys for the call's `iam:PassRole` checks.
    pub(crate) fn pass_role_keys(&self, master: &MasterContext, state: &State) -> RequestContext {
        self.keys_of(&self.names(master, state), &Resource::new(String::new()))
    }

    fn names<'s>(&self, master: &'s MasterContext, state: &'s State) -> NameResolver<'s> {
        let scope = master.scope();
        let cluster = scope.parse_cluster(self.cluster.as_deref().filter(|name| !name.is_empty())).ok();
        let service = self.service.as_ref().and_then(|text| {
            let cluster = cluster.clone()?;
            let found = resolve::service(state, scope, &cluster, text).map(|service| service.key.clone());
            found
                .ok()
                .or_else(|| Some(ServiceKey { name: scope.parse_service(&cluster, text).ok()?, cluster }))
        });
        NameResolver { master, state, scope, cluster, service }
    }

    fn request(&self, names: &NameResolver<'_>, kind: ResourceType, mut resource: Resource) -> AccessRequest {
        if let Some(tags) = self.resource_tags.as_ref().filter(|_| !kind.is_role()) {
            resource.tags.clone_from(tags);
        }
        let keys = self.keys_of(names, &resource);

        if kind.is_role() {
            let service = if kind == ResourceType::ServiceRole {
                ECS_SERVICE_PRINCIPAL
            } else {
                TASKS_SERVICE_PRINCIPAL
            };
            return pass_role_request(resource, service, keys);
        }
        AccessRequest {
            keys,
            requirement: self.requirement.clone(),
            ..AccessRequest::new(self.action, Some(resource.arn))
        }
    }

    /// Returns the call's condition keys together with those that derive from `resource`.
    fn keys_of(&self, names: &NameResolver<'_>, resource: &Resource) -> RequestContext {
        let mut keys = self.keys.clone();
        add_tag_keys(&mut keys, resource);

        let cluster = resource.cluster.as_ref().or(names.cluster.as_ref()).filter(|_| self.is_in_cluster);
        let cluster = cluster.map(|name| ("ecs:cluster", names.scope.cluster(name)));
        let service = resource.service.as_ref().map(|key| ("ecs:service", names.scope.service(key)));
        let derived = resource.keys.iter().cloned().chain(cluster).chain(service);
        keys.extend(derived.map(|(key, value)| (key.to_owned(), ConditionValue::One(value))));
        keys
    }

    /// Returns the request for tagging the resource that the call creates, if that needs a permission of its own.
    fn tag_request(
        &self,
        authorizer: &Authorizer<'_>,
        names: &NameResolver<'_>,
        created: &AccessRequest,
    ) -> Option<AccessRequest> {
        if self.has_tags && self.action == "iam:CreateUser" {
            return Some(AccessRequest { action: "iam:TagUser".to_owned(), ..created.clone() });
        }
        let name =
            self.action.strip_prefix("ecs:").filter(|_| self.has_tags && self.action != TAG_RESOURCE)?;
        let (principal, _) = names.master.identify_in(names.state, &authorizer.requester.principal);
        if names.master.effective_setting(
            names.state,
            AccountSettingName::TagResourceAuthorization,
            &principal,
        ) != "on"
        {
            return None;
        }

        let kind = match name {
            "RunTask" | "StartTask" => Some(ResourceType::Task),
            "RegisterContainerInstance" => Some(ResourceType::Instance),
            _ => None,
        };
        let tagged = kind.and_then(|kind| names.find(kind, None).pop()).map(|resource| resource.arn);
        let mut keys = created.keys.clone();
        keys.insert("ecs:CreateAction".to_owned(), ConditionValue::One(name.to_owned()));
        Some(AccessRequest {
            keys,
            ..AccessRequest::new(TAG_RESOURCE, tagged.or_else(|| created.resource.clone()))
        })
    }

    /// Repeats the requests for each value of [`Self::for_each`].
    fn expand_per_value(
        &self,
        names: &NameResolver<'_>,
        requests: Vec<AccessRequest>,
    ) -> Result<Vec<AccessRequest>, OperationError> {
        let Some((key, given)) = self.each.as_ref().filter(|(_, (_, texts))| !texts.is_empty()) else {
            return Ok(requests);
        };

        let mut expanded = Vec::new();
        for value in find(names, given)? {
            for mut request in requests.iter().cloned() {
                request.keys.insert((*key).to_owned(), ConditionValue::One(value.arn.clone()));
                expanded.push(request);
            }
        }
        Ok(expanded)
    }
}

/// Copies names. One more than any operation accepts suffices to reject the call.
fn collect(kind: ResourceType, names: impl IntoIterator<Item = impl AsRef<str>>) -> Names {
    let names = names.into_iter().filter(|name| !name.as_ref().is_empty()).take(limits::DESCRIBE_MAX + 1);
    (kind, names.map(|name| name.as_ref().to_owned()).collect())
}

/// Resolves names to resources, rejecting more names than any operation accepts.
fn find(names: &NameResolver<'_>, (kind, texts): &Names) -> Result<Vec<Resource>, OperationError> {
    if texts.len() > limits::DESCRIBE_MAX {
        let message = format!("A request cannot specify more than {} resources.", limits::DESCRIBE_MAX);
        return Err(OperationError::invalid(message));
    }
    check_size(texts.iter().map(String::len).sum())?;

    if texts.is_empty() && !kind.is_role() {
        return Ok(names.find(*kind, None));
    }
    Ok(texts.iter().flat_map(|text| names.find(*kind, Some(text))).collect())
}

fn add_tag_keys(keys: &mut RequestContext, resource: &Resource) {
    let service = resource.arn.split(':').nth(2).unwrap_or_default();
    for (Tag { key, value }, prefix) in resource.tags.iter().flat_map(|tag| [(tag, "aws"), (tag, service)]) {
        keys.insert(format!("{prefix}:ResourceTag/{key}"), ConditionValue::One(value.clone()));
    }
}

fn pass_role_request(role: Resource, service: &str, mut keys: RequestContext) -> AccessRequest {
    add_tag_keys(&mut keys, &role);
    keys.insert("iam:PassedToService".to_owned(), ConditionValue::One(service.to_owned()));
    AccessRequest { alias: role.alias, keys, ..AccessRequest::new("iam:PassRole", Some(role.arn)) }
}

impl MasterContext {
    /// Builds an `iam:PassRole` request for each role that `command` assigns to tasks, instances or hooks.
    pub(crate) fn pass_role_requests(
        &self,
        state: &State,
        command: &Command,
        keys: &RequestContext,
    ) -> Vec<AccessRequest> {
        let request =
            |role: &str, service| pass_role_request(Resource::role(self, state, role), service, keys.clone());
        let to_instance = |profile: &String| {
            // If the profile has lost its role since the command was built, only a wildcard allows the request.
            let role = self.instance_profile_role_arn(state, profile).unwrap_or_default();
            request(&role, INSTANCES_SERVICE_PRINCIPAL)
        };

        let roles = role::assigned_by(state, command.inner());
        let profiles = crate::instance_profile::assigned_by(command);
        let to_tasks = roles.iter().map(|role| request(role, TASKS_SERVICE_PRINCIPAL));
        let to_hooks =
            command.inner().hook_functions().map(|hook| request(&hook.role_arn, ECS_SERVICE_PRINCIPAL));
        to_tasks.chain(profiles.iter().map(to_instance)).chain(to_hooks).collect()
    }
}
