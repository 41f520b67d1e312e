//! What policies are asked about a call: an action, a resource, and what is known besides.

use super::Attempt;
use super::resource::{Names, Resource};
use super::role;
use super::rule::{Effect, Field, Noun, Reading};
use crate::error::OperationError;
use crate::{Operations, resolve};
use barque_model::id::ServiceKey;
use barque_model::{AccountSettingName, Scope, Timestamp, limits};
use barque_policy::{Fact, Facts};
use barque_state::{Command, State};
use serde_json::Value;

/// One question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Question {
    pub(crate) action: String,
    /// An ARN. None: the action is about nothing in particular.
    pub(crate) resource: Option<String>,
    /// Another ARN of the same. Who denies either denies it, and to allow one is enough.
    pub(crate) alias: Option<String>,
    pub(crate) facts: Facts,
}

const PASS_ROLE: &str = "iam:PassRole";
const TAG_RESOURCE: &str = "ecs:TagResource";
/// Bytes of what is known of a call, and of the names in a field: more than any operation takes. Each question has a copy, and whoever
/// may do nothing is asked about, too.
const FACTS_BYTES_MAX: usize = 128 * 1024;
/// Questions about one call: a hundred things, or ten machines for tasks with all their roles, are far fewer.
const QUESTIONS_MAX: usize = 1000;
/// To whom roles are passed.
const TASKS: &str = "ecs-tasks.amazonaws.com";

/// Everything that must be allowed for a call to be. `now` is the time of the call.
///
/// # Errors
/// `InvalidParameterException` for a call that names more than any operation takes.
pub(crate) fn questions(
    operations: &Operations,
    state: &State,
    attempt: &Attempt<'_>,
    now: Timestamp,
) -> Result<Vec<Question>, OperationError> {
    let rule = attempt.rule;
    let names = names(operations, state, attempt);
    let facts = facts(&names, attempt, now)?;
    let mut questions = Vec::new();
    for (noun, path) in rule.resources {
        let is_role = matches!(noun, Noun::Role | Noun::RolesOf);
        for resource in find(&names, *noun, &texts(attempt.input, path))? {
            let mut facts = facts.clone();
            describe(&mut facts, &names, attempt, &resource);
            questions.push(if is_role {
                to_pass(resource, facts)
            } else {
                let (action, resource) = (rule.action.to_owned(), Some(resource.arn));
                Question { action, resource, alias: None, facts }
            });
        }
    }
    if rule.resources.is_empty() {
        let mut facts = facts;
        let cluster = names.cluster.as_ref().filter(|_| rule.is_in_cluster);
        facts.extend(cluster.map(|name| ("ecs:cluster".to_owned(), Fact::One(names.scope.cluster(name)))));
        questions.push(Question { action: rule.action.to_owned(), resource: None, alias: None, facts });
    }
    if has_tags(attempt) && must_ask_for_tags(operations, state, attempt) {
        questions.extend(questions.first().map(|created| to_tag(&names, created.clone())));
    }
    multiply(&names, attempt, questions)
}

/// The question whether a role may be given to tasks.
fn to_pass(role: Resource, mut facts: Facts) -> Question {
    facts.insert("iam:PassedToService".to_owned(), Fact::One(TASKS.to_owned()));
    let (action, Resource { arn, alias, .. }) = (PASS_ROLE.to_owned(), role);
    Question { action, resource: Some(arn), alias, facts }
}

/// What is known of a call wherever it passes a role.
///
/// # Errors
/// As [`questions`].
pub(super) fn facts_of_passing(
    operations: &Operations,
    state: &State,
    attempt: &Attempt<'_>,
    now: Timestamp,
) -> Result<Facts, OperationError> {
    let names = names(operations, state, attempt);
    let mut facts = facts(&names, attempt, now)?;
    describe(&mut facts, &names, attempt, &Resource::role(names.scope, ""));
    Ok(facts)
}

/// The questions whether all roles may be passed that a command gives to tasks, by a call of which this is known.
pub(super) fn of_roles_given(
    scope: &Scope,
    state: &State,
    command: &Command,
    facts: &Facts,
) -> Vec<Question> {
    let roles = role::given_by(state, command);
    roles.iter().map(|role| to_pass(Resource::role(scope, role), facts.clone())).collect()
}

/// What a call is about and what it changes, in order, but for the roles that it passes.
pub(super) fn subjects(operations: &Operations, state: &State, attempt: &Attempt<'_>) -> Vec<String> {
    let names = names(operations, state, attempt);
    let rule = attempt.rule;
    let of_field = |field: &Field| match field.reading {
        Reading::Each(noun) => Some((noun, field.path)),
        Reading::Text
        | Reading::List
        | Reading::Arn(_)
        | Reading::Arns(_)
        | Reading::ContainerOf(_)
        | Reading::With(_) => None,
    };
    let things =
        rule.resources.iter().chain(rule.also).copied().chain(rule.fields.iter().filter_map(of_field));
    let mut subjects: Vec<String> = Vec::new();
    for (noun, path) in things.filter(|(noun, _)| !matches!(noun, Noun::Role | Noun::RolesOf)) {
        let found = find(&names, noun, &texts(attempt.input, path)).unwrap_or_default();
        let new = found.into_iter().map(|resource| resource.arn).filter(|arn| !subjects.contains(arn));
        let new: Vec<String> = new.collect();
        subjects.extend(new);
    }
    subjects
}

fn names<'s>(operations: &'s Operations, state: &'s State, attempt: &Attempt<'_>) -> Names<'s> {
    let scope = operations.scope();
    let named = attempt.vocabulary.clusters.iter().flat_map(|path| texts(attempt.input, path)).next();
    let cluster = scope.parse_cluster(named.as_deref()).ok();
    let service = texts(attempt.input, "service").into_iter().next().and_then(|text| {
        let cluster = cluster.clone()?;
        let found = resolve::service(state, scope, &cluster, &text).map(|service| service.key.clone());
        found.ok().or_else(|| Some(ServiceKey { name: scope.parse_service(&cluster, &text).ok()?, cluster }))
    });
    Names { state, scope, cluster, service }
}

/// What names mean, for as many names as an operation takes at most.
fn find(names: &Names<'_>, noun: Noun, texts: &[String]) -> Result<Vec<Resource>, OperationError> {
    if texts.len() > limits::DESCRIBE_MAX {
        let message = format!("A call cannot name more than {} things at once.", limits::DESCRIBE_MAX);
        return Err(OperationError::invalid(message));
    }
    bounded(texts.iter().map(String::len).sum(), FACTS_BYTES_MAX)?;
    if texts.is_empty() && !matches!(noun, Noun::Role | Noun::RolesOf) {
        return Ok(names.find(noun, None));
    }
    Ok(texts.iter().flat_map(|text| names.find(noun, Some(text))).collect())
}

/// What is known of the call whatever it is about.
fn facts(names: &Names<'_>, attempt: &Attempt<'_>, now: Timestamp) -> Result<Facts, OperationError> {
    let mut facts = Facts::new();
    let mut know = |key: &str, value: String| facts.insert(key.to_owned(), Fact::One(value));
    know("aws:RequestedRegion", names.scope.region.clone());
    know("aws:ResourceAccount", names.scope.account.clone());
    know("aws:SecureTransport", attempt.asker.is_tls.to_string());
    know("aws:EpochTime", (now.0 / 1000).to_string());
    if let Ok(now) = jiff::Timestamp::from_second(i64::try_from(now.0 / 1000).unwrap_or(i64::MAX)) {
        know("aws:CurrentTime", now.to_string());
    }
    if let Some(source) = attempt.asker.source {
        know("aws:SourceIp", source.to_canonical().to_string());
    }
    let mut tag_keys = Vec::new();
    for path in attempt.vocabulary.tags {
        for tag in items(attempt.input, path) {
            let Some(key) = tag["key"].as_str() else { continue };
            let value = tag["value"].as_str().unwrap_or_default().to_owned();
            facts.insert(format!("aws:RequestTag/{key}"), Fact::One(value));
            tag_keys.push(key.to_owned());
        }
    }
    tag_keys.extend(attempt.vocabulary.tag_keys.iter().flat_map(|path| texts(attempt.input, path)));
    if !tag_keys.is_empty() {
        facts.insert("aws:TagKeys".to_owned(), Fact::Many(tag_keys));
    }
    for field in attempt.vocabulary.fields.iter().chain(attempt.rule.fields) {
        let (items, mut texts) = (items(attempt.input, field.path), texts(attempt.input, field.path));
        if let (Reading::ContainerOf(task), []) = (field.reading, texts.as_slice()) {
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
        let fact = match field.reading {
            Reading::Text | Reading::ContainerOf(_) => texts.into_iter().next().map(Fact::One),
            Reading::List => Some(texts).filter(|texts| !texts.is_empty()).map(Fact::Many),
            Reading::Arn(noun) => arns(noun)?.into_iter().next().map(Fact::One),
            Reading::Arns(noun) => Some(arns(noun)?).filter(|arns| !arns.is_empty()).map(Fact::Many),
            Reading::With(read) => read(&items),
            // One question each: see `multiply`.
            Reading::Each(_) => None,
        };
        facts.extend(fact.map(|fact| (field.key.to_owned(), fact)));
    }
    let length = |fact: &Fact| match fact {
        Fact::One(text) => text.len(),
        Fact::Many(texts) => texts.iter().map(String::len).sum(),
    };
    bounded(facts.iter().map(|(key, fact)| key.len() + length(fact)).sum(), FACTS_BYTES_MAX)?;
    Ok(facts)
}

fn bounded(size: usize, size_max: usize) -> Result<(), OperationError> {
    if size <= size_max {
        return Ok(());
    }
    Err(OperationError::invalid("The call says more than any operation takes."))
}

/// What is known because the call is about this resource.
fn describe(facts: &mut Facts, names: &Names<'_>, attempt: &Attempt<'_>, resource: &Resource) {
    for tag in &resource.tags {
        for service in ["aws", "ecs", "iam"] {
            facts.insert(format!("{service}:ResourceTag/{}", tag.key), Fact::One(tag.value.clone()));
        }
    }
    let cluster = resource.cluster.as_ref().or(names.cluster.as_ref()).filter(|_| attempt.rule.is_in_cluster);
    facts.extend(cluster.map(|name| ("ecs:cluster".to_owned(), Fact::One(names.scope.cluster(name)))));
    let service = resource.service.as_ref().map(|key| names.scope.service(key));
    facts.extend(service.map(|arn| ("ecs:service".to_owned(), Fact::One(arn))));
}

fn has_tags(attempt: &Attempt<'_>) -> bool {
    let tags = attempt.vocabulary.tags.iter().flat_map(|path| items(attempt.input, path));
    tags.into_iter().any(|tag| tag["key"].is_string())
}

/// Whether the account wants a right of its own for tags that something is created with.
fn must_ask_for_tags(operations: &Operations, state: &State, attempt: &Attempt<'_>) -> bool {
    let action = attempt.rule.action;
    let creates =
        attempt.rule.effect == Effect::Changes && action.starts_with("ecs:") && action != TAG_RESOURCE;
    let principal = attempt.asker.principal.arn(operations.scope());
    let name = AccountSettingName::TagResourceAuthorization;
    creates && operations.in_force(state, name, &principal) == "on"
}

/// The question whether what is created may be tagged.
fn to_tag(names: &Names<'_>, created: Question) -> Question {
    let noun = match created.action.as_str() {
        "ecs:RunTask" | "ecs:StartTask" => Some(Noun::Task),
        "ecs:RegisterContainerInstance" => Some(Noun::Instance),
        _ => None,
    };
    let tagged = noun.and_then(|noun| names.find(noun, None).pop()).map(|resource| resource.arn);
    let name = created.action.split(':').next_back().unwrap_or_default().to_owned();
    let mut facts = created.facts;
    facts.insert("ecs:CreateAction".to_owned(), Fact::One(name));
    Question { action: TAG_RESOURCE.to_owned(), resource: tagged.or(created.resource), alias: None, facts }
}

/// Asks again for each value of a key that has one value in conditions and several in the call.
fn multiply(
    names: &Names<'_>,
    attempt: &Attempt<'_>,
    mut questions: Vec<Question>,
) -> Result<Vec<Question>, OperationError> {
    for field in attempt.vocabulary.fields.iter().chain(attempt.rule.fields) {
        let Reading::Each(noun) = field.reading else { continue };
        let texts = texts(attempt.input, field.path);
        let values = if texts.is_empty() { Vec::new() } else { find(names, noun, &texts)? };
        if values.is_empty() {
            continue;
        }
        bounded(values.len() * questions.len(), QUESTIONS_MAX)?;
        let with = |question: &Question, value: &Resource| {
            let mut question = question.clone();
            question.facts.insert(field.key.to_owned(), Fact::One(value.arn.clone()));
            question
        };
        let all = values.iter().flat_map(|value| questions.iter().map(move |question| with(question, value)));
        questions = all.collect();
    }
    Ok(questions)
}

/// The values at a path; lists are gone through.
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

/// The texts at a path, and what can be written as one; empty ones are absent ones.
fn texts(value: &Value, path: &str) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::String(text) if text.is_empty() => None,
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    items(value, path).into_iter().filter_map(text).collect()
}
