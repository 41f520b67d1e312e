//! Types with which a surface describes its calls for authorization.

use super::access_request;
use barque_policy::ConditionValue;
use serde_json::Value;

/// The IAM action of a call, and the input fields that name its resources.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// The IAM action, such as `ecs:RunTask`.
    pub action: &'static str,
    /// Whether the call is a mutation.
    pub effect: Effect,
    /// The input fields that name the resources. Empty if the action has no resource.
    pub resources: &'static [(ResourceType, &'static str)],
    /// Input fields that name changed resources for the audit trail only. Policies are not evaluated against
    /// them.
    pub audit_resources: &'static [(ResourceType, &'static str)],
    /// Input fields that supply condition keys, in addition to those of the [`Vocabulary`].
    pub fields: &'static [Field],
    /// Whether the `ecs:cluster` condition key is available.
    pub is_in_cluster: bool,
    /// For calls that map to several actions, the field whose presence selects this rule. Empty if the rule
    /// always applies.
    pub trigger_field: &'static str,
    /// The test that one value of `trigger_field` must pass.
    pub trigger_test: fn(&Value) -> bool,
}

/// Whether a call reads or mutates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The call is read-only.
    Reads,
    /// The call changes something if it succeeds.
    Changes,
}

/// The type of resource that a field names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceType {
    /// A cluster. Defaults to `default`.
    Cluster,
    /// A service of the call's cluster.
    Service,
    /// A task of the call's cluster.
    Task,
    /// A container instance of the call's cluster.
    Instance,
    /// A capacity provider.
    CapacityProvider,
    /// A task definition revision. Defaults to the latest revision.
    TaskDefinition,
    /// All revisions of a family.
    Family,
    /// A task set of the call's service.
    TaskSet,
    /// A service deployment, by ARN.
    ServiceDeployment,
    /// A service revision, by ARN.
    ServiceRevision,
    /// Any taggable resource, by ARN.
    Tagged,
    /// A role assigned to tasks. Checked with `iam:PassRole`.
    Role,
    /// The roles of a task definition. Checked with `iam:PassRole`.
    RolesOf,
    /// A role that ECS itself assumes for a service. Checked with `iam:PassRole`.
    ServiceRole,
    /// A security group, by ID or name.
    SecurityGroup,
    /// The default VPC, which no field names.
    DefaultVpc,
    /// A user.
    User,
    /// The user that owns this access key.
    UserOfKey,
    /// A policy.
    Policy,
    /// A resource without an ARN, by name.
    Named,
}

impl ResourceType {
    /// Returns whether the resource is passed to a service, instead of being the object of the call's action.
    pub(super) const fn is_role(self) -> bool {
        matches!(self, Self::Role | Self::RolesOf | Self::ServiceRole)
    }
}

/// The input fields from which a surface supplies condition keys for all its calls.
#[derive(Debug, Clone, Copy)]
pub struct Vocabulary {
    /// Fields that name the call's cluster.
    pub clusters: &'static [&'static str],
    /// Fields that supply a condition key.
    pub fields: &'static [Field],
    /// Fields that hold tags, as lists of `key` and `value`.
    pub tags: &'static [&'static str],
    /// Fields that hold tag keys.
    pub tag_keys: &'static [&'static str],
}

/// An input field that supplies a condition key.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    /// The condition key, such as `ecs:subnet`.
    pub key: &'static str,
    /// The dotted path of the field. Arrays along the path are flattened.
    pub path: &'static str,
    /// The conversion applied to the value.
    pub conversion: Conversion,
}

/// The conversion from a field's value to a condition key's value.
#[derive(Debug, Clone, Copy)]
pub enum Conversion {
    /// The value, unchanged.
    Text,
    /// All values, as a list.
    List,
    /// The ARN of the named resource.
    Arn(ResourceType),
    /// The ARNs of the named resources, as a list.
    Arns(ResourceType),
    /// The ARNs of the named resources, each authorized separately.
    Each(ResourceType),
    /// The named container. Defaults to the only container of the task named by the given field.
    ContainerOf(&'static str),
    /// A custom function of all values at the path.
    With(fn(&[&Value]) -> Option<ConditionValue>),
}

impl Field {
    /// Creates a field that supplies the condition key `key`.
    #[must_use]
    pub const fn new(key: &'static str, path: &'static str, conversion: Conversion) -> Self {
        Self { key, path, conversion }
    }
}

impl Rule {
    /// Creates the rule for a read-only call.
    #[must_use]
    pub const fn reads(action: &'static str, resources: &'static [(ResourceType, &'static str)]) -> Self {
        Self { effect: Effect::Reads, ..Self::changes(action, resources) }
    }

    /// Creates the rule for a mutating call.
    #[must_use]
    pub const fn changes(action: &'static str, resources: &'static [(ResourceType, &'static str)]) -> Self {
        Self {
            action,
            effect: Effect::Changes,
            resources,
            audit_resources: &[],
            fields: &[],
            is_in_cluster: false,
            trigger_field: "",
            trigger_test: |_| true,
        }
    }

    /// Makes the `ecs:cluster` condition key available.
    #[must_use]
    pub const fn in_cluster(self) -> Self {
        Self { is_in_cluster: true, ..self }
    }

    /// Sets additional fields that name changed resources for the audit trail.
    #[must_use]
    pub const fn with_audit_resources(
        self,
        audit_resources: &'static [(ResourceType, &'static str)],
    ) -> Self {
        Self { audit_resources, ..self }
    }

    /// Restricts the rule to calls in which this field is present.
    #[must_use]
    pub const fn if_present(self, trigger_field: &'static str) -> Self {
        Self { trigger_field, ..self }
    }

    /// Restricts the rule to calls in which a value of this field passes a test.
    #[must_use]
    pub const fn if_any(self, trigger_field: &'static str, trigger_test: fn(&Value) -> bool) -> Self {
        Self { trigger_field, trigger_test, ..self }
    }

    /// Returns the rules that apply to `input`, or the first rule if none does.
    pub fn applicable<'r>(rules: &'r [Self], input: &Value) -> impl Iterator<Item = &'r Self> {
        let applies = |rule: &&Self| {
            rule.trigger_field.is_empty()
                || access_request::items(input, rule.trigger_field).into_iter().any(rule.trigger_test)
        };
        let holding: Vec<&Self> = rules.iter().filter(applies).collect();
        let first = rules.first().filter(|_| holding.is_empty());
        holding.into_iter().chain(first)
    }

    /// Sets the fields that supply condition keys specific to this rule.
    #[must_use]
    pub const fn with_fields(self, fields: &'static [Field]) -> Self {
        Self { fields, ..self }
    }
}
