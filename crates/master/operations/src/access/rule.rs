//! What surfaces say of their calls.

use super::question;
use barque_policy::Fact;
use serde_json::Value;

/// What a call does, as policies name it, and where its input says to what.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// `ecs:RunTask`.
    pub action: &'static str,
    /// Whether it changes anything.
    pub effect: Effect,
    /// Fields with the names of what it is about. None: the action is about no resource.
    pub resources: &'static [(Noun, &'static str)],
    /// Fields that name what it changes where policies do not ask for that: for the audit trail.
    pub also: &'static [(Noun, &'static str)],
    /// Fields whose value conditions can ask for, besides those of the [`Vocabulary`].
    pub fields: &'static [Field],
    /// Whether policies can ask for the cluster (`ecs:cluster`) that the call is for.
    pub is_in_cluster: bool,
    /// The field that the action is about, where a call can be more than one; empty if it always is this one.
    pub given: &'static str,
}

/// What is different after a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Nothing.
    Reads,
    /// Something, if it succeeds.
    Changes,
}

/// What a field names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Noun {
    /// A cluster; no name means `default`.
    Cluster,
    /// A service of the call's cluster.
    Service,
    /// A task of the call's cluster.
    Task,
    /// A container instance of the call's cluster.
    Instance,
    /// A capacity provider.
    CapacityProvider,
    /// A revision of a task definition; without a number the latest.
    TaskDefinition,
    /// All revisions of a family.
    Family,
    /// A task set of the call's service.
    TaskSet,
    /// A deployment of a service, by its ARN.
    ServiceDeployment,
    /// A revision of a service, by its ARN.
    ServiceRevision,
    /// Whatever has this ARN.
    Tagged,
    /// A role that tasks get: the question is `iam:PassRole`.
    Role,
    /// The roles that tasks of this definition get, likewise.
    RolesOf,
    /// A user.
    User,
    /// The user who has this access key.
    UserOfKey,
    /// A policy.
    Policy,
    /// Something that has no ARN, by its name.
    Named,
}

/// How a surface's inputs say what conditions of policies ask for.
#[derive(Debug, Clone, Copy)]
pub struct Vocabulary {
    /// Fields with the cluster of the call.
    pub clusters: &'static [&'static str],
    /// Fields with the value of a condition key.
    pub fields: &'static [Field],
    /// Fields with tags: lists of `key` and `value`.
    pub tags: &'static [&'static str],
    /// Fields with keys of tags.
    pub tag_keys: &'static [&'static str],
}

/// A field whose value conditions can ask for.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    /// `ecs:subnet`.
    pub key: &'static str,
    /// Where it is: names with dots between; lists on the way are gone through.
    pub path: &'static str,
    /// How its value is to be read.
    pub reading: Reading,
}

/// How the value of a field becomes the value of a condition key.
#[derive(Debug, Clone, Copy)]
pub enum Reading {
    /// As it is.
    Text,
    /// Each value, as a list.
    List,
    /// The ARN of what it names.
    Arn(Noun),
    /// The ARNs of what it names, as a list.
    Arns(Noun),
    /// The ARNs of what it names: one question for each.
    Each(Noun),
    /// The container that it names; if it names none, the only one of the task that is named here.
    ContainerOf(&'static str),
    /// As this says, of all values that are there.
    With(fn(&[&Value]) -> Option<Fact>),
}

impl Field {
    /// A field with the value of a condition key.
    #[must_use]
    pub const fn new(key: &'static str, path: &'static str, reading: Reading) -> Self {
        Self { key, path, reading }
    }
}

impl Rule {
    /// A call that changes nothing.
    #[must_use]
    pub const fn reads(action: &'static str, resources: &'static [(Noun, &'static str)]) -> Self {
        Self { effect: Effect::Reads, ..Self::changes(action, resources) }
    }

    /// A call that changes something.
    #[must_use]
    pub const fn changes(action: &'static str, resources: &'static [(Noun, &'static str)]) -> Self {
        Self {
            action,
            effect: Effect::Changes,
            resources,
            also: &[],
            fields: &[],
            is_in_cluster: false,
            given: "",
        }
    }

    /// The same where policies can ask for the call's cluster.
    #[must_use]
    pub const fn in_cluster(self) -> Self {
        Self { is_in_cluster: true, ..self }
    }

    /// The same with more fields that name what it changes.
    #[must_use]
    pub const fn naming(self, also: &'static [(Noun, &'static str)]) -> Self {
        Self { also, ..self }
    }

    /// The same for calls that have this field.
    #[must_use]
    pub const fn if_given(self, given: &'static str) -> Self {
        Self { given, ..self }
    }

    /// The rules that hold for a call with this input; the first if it has none of their fields.
    pub fn holding<'r>(rules: &'r [Self], input: &Value) -> impl Iterator<Item = &'r Self> {
        let holds = |rule: &&Self| rule.given.is_empty() || !question::items(input, rule.given).is_empty();
        let holding: Vec<&Self> = rules.iter().filter(holds).collect();
        let first = rules.first().filter(|_| holding.is_empty());
        holding.into_iter().chain(first)
    }

    /// The same with fields of its own that conditions can ask for.
    #[must_use]
    pub const fn with(self, fields: &'static [Field]) -> Self {
        Self { fields, ..self }
    }
}
