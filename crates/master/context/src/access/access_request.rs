//! Derives access requests (action, resource and condition keys) from a call.

use super::resource::{NameResolver, Resource};
use super::role;
use super::rule::{Conversion, Effect, Field, ResourceType};
use super::{Attempt, Requester};
use crate::error::OperationError;
use crate::{MasterContext, resolve};
use barque_model::id::ServiceKey;
use barque_model::{AccountSettingName, Scope, Timestamp, limits};
use barque_policy::{ConditionValue, RequestContext};
use barque_state::{Command, State};
use serde_json::Value;

/// One action on one resource, to be evaluated against policies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AccessRequest {
    pub(crate) action: String,
    /// The resource ARN, or `None` if the action has no resource.
    pub(crate) resource: Option<String>,
    /// An alternative ARN of the same resource. A deny for either ARN denies the request; otherwise an allow
    /// for either is sufficient.
    pub(crate) alias: Option<String>,
    pub(crate) facts: RequestContext,
}

const PASS_ROLE: &str = "iam:PassRole";
const TAG_RESOURCE: &str = "ecs:TagResource";
/// Maximum size of a call's condition keys, and of the names in one field; larger than any valid input. Every
/// access request holds a copy, and requests are built even for callers with no permissions.
const FACTS_BYTES_MAX: usize = 128 * 1024;
/// Maximum access requests per call. Valid calls (100 resources, or tasks on 10 instances with all their
/// roles) need far fewer.
const REQUESTS_MAX: usize = 1000;
/// The service principals that roles are passed to.
const TASKS_SERVICE_PRINCIPAL: &str = "ecs-tasks.amazonaws.com";
const ECS_SERVICE_PRINCIPAL: &str = "ecs.amazonaws.com";
const INSTANCES_SERVICE_PRINCIPAL: &str = "ec2.amazonaws.com";

/// Returns all access requests that must be allowed for the call to proceed. `now` is the time of the call.
///
/// # Errors
///
/// Returns `InvalidParameterException` if the input exceeds the limits of every operation.
pub(crate) fn access_requests(
    master: &MasterContext,
    state: &State,
    attempt: &Attempt<'_>,
    now: Timestamp,
) -> Result<Vec<AccessRequest>, OperationError> {
    let rule = attempt.rule;
    let names = names(master, state, attempt);
    let facts = facts(&names, attempt, now)?;
    let mut questions = Vec::new();
    for (noun, path) in rule.resources {
        let is_service_role = *noun == ResourceType::ServiceRole;
        let service = if is_service_role { ECS_SERVICE_PRINCIPAL } else { TASKS_SERVICE_PRINCIPAL };
        for resource in find(&names, *noun, &texts(attempt.input, path))? {
            let mut facts = facts.clone();
            add_resource_facts(&mut facts, &names, attempt, &resource);
            questions.push(if noun.is_role() {
                pass_role_request(resource, service, facts)
            } else {
                let action = rule.action.to_owned();
                let resource = Some(resource.arn);
                AccessRequest { action, resource, alias: None, facts }
            });
        }
    }
    if rule.resources.is_empty() {
        let mut facts = facts;
        let cluster = names.cluster.as_ref().filter(|_| rule.is_in_cluster);
        facts.extend(
            cluster.map(|name| ("ecs:cluster".to_owned(), ConditionValue::One(names.scope.cluster(name)))),
        );
        questions.push(AccessRequest { action: rule.action.to_owned(), resource: None, alias: None, facts });
    }
    if has_tags(attempt) && requires_tag_authorization(master, state, attempt) {
        questions.extend(questions.first().map(|created| tag_request(&names, created.clone())));
    }
    if rule.action == "iam:CreateUser" && has_tags(attempt) {
        let tag_user = |created| AccessRequest { action: "iam:TagUser".to_owned(), ..created };
        questions.extend(questions.first().cloned().map(tag_user));
    }
    expand_per_value(&names, attempt, questions)
}

/// Builds the `iam:PassRole` request for a role.
fn pass_role_request(role: Resource, service: &str, mut facts: RequestContext) -> AccessRequest {
    add_tag_facts(&mut facts, &role);
    facts.insert("iam:PassedToService".to_owned(), ConditionValue::One(service.to_owned()));
    let action = PASS_ROLE.to_owned();
    let Resource { arn, alias, .. } = role;
    AccessRequest { action, resource: Some(arn), alias, facts }
}

/// Returns the condition keys for the call's `iam:PassRole` checks.
///
/// # Errors
///
/// Same as [`access_requests`].
pub(super) fn pass_role_facts(
    master: &MasterContext,
    state: &State,
    attempt: &Attempt<'_>,
    now: Timestamp,
) -> Result<RequestContext, OperationError> {
    let names = names(master, state, attempt);
    let mut facts = facts(&names, attempt, now)?;
    add_resource_facts(&mut facts, &names, attempt, &Resource::new(String::new()));
    Ok(facts)
}

/// Builds an `iam:PassRole` request for each role that `command` assigns to tasks, instances or hooks.
pub(super) fn pass_role_requests(
    master: &MasterContext,
    state: &State,
    command: &Command,
    facts: &RequestContext,
) -> Vec<AccessRequest> {
    let roles = role::assigned_by(state, command.inner());
    let request =
        |role: &str, service| pass_role_request(Resource::role(master, state, role), service, facts.clone());
    let to_instance = |profile: &String| {
        // If the profile has lost its role since the command was built, only a wildcard allows the request.
        let role = master.instance_profile_role_arn(state, profile).unwrap_or_default();
        request(&role, INSTANCES_SERVICE_PRINCIPAL)
    };
    let profiles = crate::instance_profile::assigned_by(command);
    let to_tasks = roles.iter().map(|role| request(role, TASKS_SERVICE_PRINCIPAL));
    let to_hooks =
        command.inner().hook_functions().map(|hook| request(&hook.role_arn, ECS_SERVICE_PRINCIPAL));
    to_tasks.chain(profiles.iter().map(to_instance)).chain(to_hooks).collect()
}

/// Returns the ARNs of the resources that a call targets or changes, in order, excluding passed roles.
pub(super) fn target_arns(master: &MasterContext, state: &State, attempt: &Attempt<'_>) -> Vec<String> {
    let names = names(master, state, attempt);
    let rule = attempt.rule;
    let field_target = |field: &Field| match field.conversion {
        Conversion::Each(noun) => Some((noun, field.path)),
        Conversion::Text
        | Conversion::List
        | Conversion::Arn(_)
        | Conversion::Arns(_)
        | Conversion::ContainerOf(_)
        | Conversion::With(_) => None,
    };
    let targets = rule
        .resources
        .iter()
        .chain(rule.audit_resources)
        .copied()
        .chain(rule.fields.iter().filter_map(field_target));
    let mut subjects: Vec<String> = Vec::new();
    for (noun, path) in targets.filter(|(noun, _)| !noun.is_role()) {
        let found = find(&names, noun, &texts(attempt.input, path)).unwrap_or_default();
        let new = found.into_iter().map(|resource| resource.arn).filter(|arn| !subjects.contains(arn));
        let new: Vec<String> = new.collect();
        subjects.extend(new);
    }
    subjects
}

fn names<'s>(master: &'s MasterContext, state: &'s State, attempt: &Attempt<'_>) -> NameResolver<'s> {
    let scope = master.scope();
    let named = attempt.vocabulary.clusters.iter().flat_map(|path| texts(attempt.input, path)).next();
    let cluster = scope.parse_cluster(named.as_deref()).ok();
    let service = texts(attempt.input, "service").into_iter().next().and_then(|text| {
        let cluster = cluster.clone()?;
        let found = resolve::service(state, scope, &cluster, &text).map(|service| service.key.clone());
        found.ok().or_else(|| Some(ServiceKey { name: scope.parse_service(&cluster, &text).ok()?, cluster }))
    });
    NameResolver { master, state, scope, cluster, service }
}

/// Resolves names to resources, rejecting more names than any operation accepts.
fn find(
    names: &NameResolver<'_>,
    noun: ResourceType,
    texts: &[String],
) -> Result<Vec<Resource>, OperationError> {
    if texts.len() > limits::DESCRIBE_MAX {
        let message = format!("A request cannot specify more than {} resources.", limits::DESCRIBE_MAX);
        return Err(OperationError::invalid(message));
    }
    check_size(texts.iter().map(String::len).sum(), FACTS_BYTES_MAX)?;
    if texts.is_empty() && !noun.is_role() {
        return Ok(names.find(noun, None));
    }
    Ok(texts.iter().flat_map(|text| names.find(noun, Some(text))).collect())
}

/// Returns the condition keys that every call has.
pub(crate) fn global_facts(scope: &Scope, requester: &Requester, now: Timestamp) -> RequestContext {
    let mut facts = RequestContext::new();
    let mut insert = |key: &str, value: String| facts.insert(key.to_owned(), ConditionValue::One(value));
    insert("aws:RequestedRegion", scope.region.clone());
    insert("aws:ResourceAccount", scope.account.clone());
    insert("aws:SecureTransport", requester.is_tls.to_string());
    insert("aws:ViaAWSService", false.to_string());
    insert("aws:EpochTime", (now.0 / 1000).to_string());
    if let Ok(now) = jiff::Timestamp::from_second(i64::try_from(now.0 / 1000).unwrap_or(i64::MAX)) {
        insert("aws:CurrentTime", now.to_string());
    }
    if let Some(source) = requester.source {
        insert("aws:SourceIp", source.to_canonical().to_string());
    }
    if let super::Principal::Service { source_arn, .. } = &requester.principal {
        insert("aws:SourceAccount", scope.account.clone());
        insert("aws:SourceArn", source_arn.to_string());
    }
    if let Some(session) = requester.principal.session() {
        session.add_facts(&mut facts);
    }
    facts
}

/// Returns the condition keys that do not depend on the resource.
fn facts(
    names: &NameResolver<'_>,
    attempt: &Attempt<'_>,
    now: Timestamp,
) -> Result<RequestContext, OperationError> {
    let mut facts = global_facts(names.scope, attempt.requester, now);
    let mut tag_keys = Vec::new();
    for path in attempt.vocabulary.tags {
        for tag in items(attempt.input, path) {
            let Some(key) = tag["key"].as_str() else { continue };
            let value = tag["value"].as_str().unwrap_or_default().to_owned();
            facts.insert(format!("aws:RequestTag/{key}"), ConditionValue::One(value));
            tag_keys.push(key.to_owned());
        }
    }
    tag_keys.extend(attempt.vocabulary.tag_keys.iter().flat_map(|path| texts(attempt.input, path)));
    if !tag_keys.is_empty() {
        facts.insert("aws:TagKeys".to_owned(), ConditionValue::Many(tag_keys));
    }
    for field in attempt.vocabulary.fields.iter().chain(attempt.rule.fields) {
        let items = items(attempt.input, field.path);
        let mut texts = texts(attempt.input, field.path);
        if let (Conversion::ContainerOf(task), []) = (field.conversion, texts.as_slice()) {
            texts
                .extend(self::texts(attempt.input, task).first().and_then(|task| names.only_container(task)));
        }
        if items.is_empty() && texts.is_empty() {
            continue;
        }
        let arns = |noun| -> Result<Vec<String>, OperationError> {
            let found = if texts.is_empty() { Vec::new() } else { find(names, noun, &texts)? };
            Ok(found.into_iter().map(|resource| resource.arn).collect())
        };
        let fact = match field.conversion {
            Conversion::Text | Conversion::ContainerOf(_) => {
                texts.into_iter().next().map(ConditionValue::One)
            }
            Conversion::List => Some(texts).filter(|texts| !texts.is_empty()).map(ConditionValue::Many),
            Conversion::Arn(noun) => arns(noun)?.into_iter().next().map(ConditionValue::One),
            Conversion::Arns(noun) => {
                Some(arns(noun)?).filter(|arns| !arns.is_empty()).map(ConditionValue::Many)
            }
            Conversion::With(read) => read(&items),
            // `expand_per_value` creates one request per value.
            Conversion::Each(_) => None,
        };
        facts.extend(fact.map(|fact| (field.key.to_owned(), fact)));
    }
    check_facts_size(&facts, 0)?;
    Ok(facts)
}

/// Bounds the input of a policy evaluation, which consists of `facts` and `other_bytes`.
pub(super) fn check_facts_size(facts: &RequestContext, other_bytes: usize) -> Result<(), OperationError> {
    let length = |fact: &ConditionValue| match fact {
        ConditionValue::One(text) => text.len(),
        ConditionValue::Many(texts) => texts.iter().map(String::len).sum(),
    };
    let facts_bytes: usize = facts.iter().map(|(key, fact)| key.len() + length(fact)).sum();
    check_size(facts_bytes + other_bytes, FACTS_BYTES_MAX)
}

fn check_size(size: usize, size_max: usize) -> Result<(), OperationError> {
    if size <= size_max {
        return Ok(());
    }
    Err(OperationError::invalid("The request is larger than any operation accepts."))
}

/// Adds the condition keys that derive from `resource`.
fn add_resource_facts(
    facts: &mut RequestContext,
    names: &NameResolver<'_>,
    attempt: &Attempt<'_>,
    resource: &Resource,
) {
    add_tag_facts(facts, resource);
    let keys = resource.keys.iter().cloned();
    facts.extend(keys.map(|(key, value)| (key.to_owned(), ConditionValue::One(value))));
    let cluster = resource.cluster.as_ref().or(names.cluster.as_ref()).filter(|_| attempt.rule.is_in_cluster);
    facts.extend(
        cluster.map(|name| ("ecs:cluster".to_owned(), ConditionValue::One(names.scope.cluster(name)))),
    );
    let service = resource.service.as_ref().map(|key| names.scope.service(key));
    facts.extend(service.map(|arn| ("ecs:service".to_owned(), ConditionValue::One(arn))));
}

fn add_tag_facts(facts: &mut RequestContext, resource: &Resource) {
    for tag in &resource.tags {
        for service in ["aws", "ec2", "ecs", "iam"] {
            facts
                .insert(format!("{service}:ResourceTag/{}", tag.key), ConditionValue::One(tag.value.clone()));
        }
    }
}

fn has_tags(attempt: &Attempt<'_>) -> bool {
    let tags = attempt.vocabulary.tags.iter().flat_map(|path| items(attempt.input, path));
    tags.into_iter().any(|tag| tag["key"].is_string())
}

/// Returns whether tagging on creation requires `ecs:TagResource` (the `tagResourceAuthorization` setting).
fn requires_tag_authorization(master: &MasterContext, state: &State, attempt: &Attempt<'_>) -> bool {
    let action = attempt.rule.action;
    let creates =
        attempt.rule.effect == Effect::Changes && action.starts_with("ecs:") && action != TAG_RESOURCE;
    let (principal, _) = master.identify_in(state, &attempt.requester.principal);
    let name = AccountSettingName::TagResourceAuthorization;
    creates && master.effective_setting(state, name, &principal) == "on"
}

/// Builds the `ecs:TagResource` request for a resource that is being created.
fn tag_request(names: &NameResolver<'_>, created: AccessRequest) -> AccessRequest {
    let noun = match created.action.as_str() {
        "ecs:RunTask" | "ecs:StartTask" => Some(ResourceType::Task),
        "ecs:RegisterContainerInstance" => Some(ResourceType::Instance),
        _ => None,
    };
    let tagged = noun.and_then(|noun| names.find(noun, None).pop()).map(|resource| resource.arn);
    let name = created.action.split(':').next_back().unwrap_or_default().to_owned();
    let mut facts = created.facts;
    facts.insert("ecs:CreateAction".to_owned(), ConditionValue::One(name));
    AccessRequest {
        action: TAG_RESOURCE.to_owned(),
        resource: tagged.or(created.resource),
        alias: None,
        facts,
    }
}

/// Duplicates the requests for each value of a single-valued condition key that has several values in the
/// call.
fn expand_per_value(
    names: &NameResolver<'_>,
    attempt: &Attempt<'_>,
    mut requests: Vec<AccessRequest>,
) -> Result<Vec<AccessRequest>, OperationError> {
    for field in attempt.vocabulary.fields.iter().chain(attempt.rule.fields) {
        let Conversion::Each(noun) = field.conversion else { continue };
        let texts = texts(attempt.input, field.path);
        let values = if texts.is_empty() { Vec::new() } else { find(names, noun, &texts)? };
        if values.is_empty() {
            continue;
        }
        check_size(values.len() * requests.len(), REQUESTS_MAX)?;
        let with_value = |request: &AccessRequest, value: &Resource| {
            let mut request = request.clone();
            request.facts.insert(field.key.to_owned(), ConditionValue::One(value.arn.clone()));
            request
        };
        let all =
            values.iter().flat_map(|value| requests.iter().map(move |request| with_value(request, value)));
        requests = all.collect();
    }
    Ok(requests)
}

/// Returns the values at a dotted path, flattening arrays.
pub(super) fn items<'v>(value: &'v Value, path: &str) -> Vec<&'v Value> {
    if let Value::Array(items) = value {
        return items.iter().flat_map(|item| self::items(item, path)).collect();
    }
    if path.is_empty() {
        return if value.is_null() { Vec::new() } else { vec![value] };
    }
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    value.get(name).map(|value| items(value, rest)).unwrap_or_default()
}

/// Returns the scalars at a path as strings. Empty strings are treated as absent.
fn texts(value: &Value, path: &str) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::String(text) if text.is_empty() => None,
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    items(value, path).into_iter().filter_map(text).collect()
}
