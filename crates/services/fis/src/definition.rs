//! What a template defines. The types have the JSON form of the API's requests and responses.

use crate::action::{Action, Effect};
use crate::catalog::RESOURCE_TYPES;
use barque_model::Scope;
use barque_service_kit::{Code, Error};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// AWS's quotas per template.
const ACTIONS_MAX: usize = 20;
const STOP_CONDITIONS_MAX: usize = 5;
/// Maximum size as JSON, which leaves room in an experiment's row for its targets.
const BYTES_MAX: usize = 32 << 10;

const ALARM_SOURCE: &str = "aws:cloudwatch:alarm";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Definition {
    pub(crate) description: String,
    pub(crate) role_arn: String,
    pub(crate) targets: BTreeMap<String, Target>,
    pub(crate) actions: BTreeMap<String, Step>,
    stop_conditions: Vec<StopCondition>,
    pub(crate) experiment_options: Options,
    /// Only recorded.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) log_configuration: Value,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Target {
    pub(crate) resource_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) resource_arns: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) resource_tags: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) filters: Vec<Filter>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) parameters: BTreeMap<String, String>,
    selection_mode: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Filter {
    path: String,
    values: Vec<String>,
}

/// An action as a template uses it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Step {
    pub(crate) action_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    parameters: BTreeMap<String, String>,
    /// At most one entry, from the action's key to the name of a target.
    pub(crate) targets: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) start_after: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct StopCondition {
    source: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Options {
    account_targeting: String,
    pub(crate) empty_target_resolution_mode: String,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            account_targeting: "single-account".to_owned(),
            empty_target_resolution_mode: "fail".to_owned(),
        }
    }
}

fn internal(error: serde_json::Error) -> Error {
    Error::new(Code::Internal, format!("The definition of an experiment cannot be converted: {error}."))
}

impl Definition {
    pub(crate) fn from_json(json: &str) -> Result<Self, Error> {
        serde_json::from_str(json).map_err(internal)
    }

    /// Returns the members of a stored definition, for a response.
    pub(crate) fn members(json: &str) -> Result<Value, Error> {
        serde_json::from_str(json).map_err(internal)
    }

    /// Validates the members of a request, and returns their stored form.
    pub(crate) fn accept(scope: &Scope, members: &Value) -> Result<String, Error> {
        let definition = Self::deserialize(members).map_err(|error| Error::invalid(error.to_string()))?;
        let json = serde_json::to_string(&definition).map_err(internal)?;
        if json.len() > BYTES_MAX {
            return Err(Error::invalid(format!("A template can have at most {BYTES_MAX} bytes as JSON.")));
        }

        if !definition.role_arn.starts_with(&scope.global_arn("iam", "role/")) {
            return Err(Error::invalid("roleArn must be the ARN of a role in this account."));
        }
        if !(1..=ACTIONS_MAX).contains(&definition.actions.len()) {
            return Err(Error::invalid(format!("A template must have 1 to {ACTIONS_MAX} actions.")));
        }

        let within = |part: String| move |error: Error| Error::invalid(format!("{part}: {}", error.message));
        for (name, target) in &definition.targets {
            target.validate(scope).map_err(within(format!("Target {name}")))?;
        }
        for (name, step) in &definition.actions {
            definition.validate_step(step).map_err(within(format!("Action {name}")))?;
        }

        definition.validate_order()?;
        definition.alarms(scope)?;
        Ok(json)
    }

    /// Returns the names of the alarms that stop an experiment.
    pub(crate) fn alarms(&self, scope: &Scope) -> Result<Vec<&str>, Error> {
        if !(1..=STOP_CONDITIONS_MAX).contains(&self.stop_conditions.len()) {
            return Err(Error::invalid(format!(
                "A template must have 1 to {STOP_CONDITIONS_MAX} stop conditions."
            )));
        }

        let prefix = scope.arn("cloudwatch", "alarm:");
        let conditions = self.stop_conditions.iter().filter(|condition| condition.source != "none");
        let names = conditions.map(|it| it.value.strip_prefix(&prefix).filter(|_| it.source == ALARM_SOURCE));

        names.collect::<Option<_>>().ok_or_else(|| {
            Error::invalid(format!(
                "A stop condition must have the source none, or {ALARM_SOURCE} and a value that starts with {prefix}."
            ))
        })
    }

    fn validate_step(&self, step: &Step) -> Result<(), Error> {
        step.parse()?;

        let expected = step.action()?.target;
        let given = step.targets.iter().map(|(key, name)| {
            (key.as_str(), self.targets.get(name).map_or("", |target| target.resource_type.as_str()))
        });
        if given.eq(expected) {
            return Ok(());
        }

        Err(Error::invalid(match expected {
            Some((key, kind)) => format!("Its targets must map only {key} to a target of the type {kind}."),
            None => format!("{} takes no target.", step.action_id),
        }))
    }

    /// Checks that every action can start.
    fn validate_order(&self) -> Result<(), Error> {
        let mut started = BTreeSet::new();
        for _ in 0..self.actions.len() {
            for (name, step) in &self.actions {
                if step.start_after.iter().all(|other| started.contains(other)) {
                    started.insert(name);
                }
            }
        }

        let Some(name) = self.actions.keys().find(|name| !started.contains(name)) else { return Ok(()) };
        Err(Error::invalid(format!(
            "Action {name} can never start: startAfter has a cycle or an unknown action."
        )))
    }
}

impl Step {
    fn action(&self) -> Result<&'static Action, Error> {
        let unknown = || {
            Error::invalid(format!(
                "The action '{}' is not supported. ListActions lists those that are.",
                self.action_id
            ))
        };
        Action::find(&self.action_id).ok_or_else(unknown)
    }

    /// Returns the effect, and its duration unless it is instantaneous.
    pub(crate) fn parse(&self) -> Result<(Effect, Option<Duration>), Error> {
        self.action()?.parse(&self.parameters)
    }
}

impl Target {
    /// Returns how many of `count` matching resources are selected. A percentage is rounded down, as on AWS.
    pub(crate) fn selected_count(&self, count: usize) -> Result<usize, Error> {
        let argument = |function: &str| {
            let number = self.selection_mode.strip_prefix(function)?.strip_suffix(')')?;
            number.parse::<usize>().ok().filter(|number| *number > 0)
        };

        match (argument("COUNT("), argument("PERCENT(")) {
            _ if self.selection_mode == "ALL" => Ok(count),
            (Some(limit), _) => Ok(limit.min(count)),
            (_, Some(percent @ ..=100)) => Ok(count * percent / 100),
            _ => Err(Error::invalid("selectionMode must be ALL, COUNT(n) or PERCENT(n).")),
        }
    }

    fn validate(&self, scope: &Scope) -> Result<(), Error> {
        self.selected_count(0)?;

        let Some((kind, _, parameters)) =
            RESOURCE_TYPES.iter().find(|(kind, ..)| *kind == self.resource_type)
        else {
            let kinds = RESOURCE_TYPES.map(|(kind, ..)| kind).join(" or ");
            return Err(Error::invalid(format!("resourceType must be {kinds}.")));
        };
        if let Some(name) = self.parameters.keys().find(|name| !parameters.contains(&name.as_str())) {
            return Err(Error::invalid(format!("{kind} has no parameter {name}.")));
        }

        let has_selector = !self.resource_tags.is_empty() || !self.parameters.is_empty();
        if self.resource_arns.is_empty() != has_selector {
            return Err(Error::invalid("Specify either resourceArns, or resourceTags or parameters."));
        }

        let prefix = scope.arn("ecs", format_args!("{}/", kind.trim_start_matches("aws:ecs:")));
        if !self.resource_arns.iter().all(|arn| arn.starts_with(&prefix)) {
            return Err(Error::invalid(format!("Each of resourceArns must start with {prefix}.")));
        }
        Ok(())
    }
}

impl Filter {
    /// Returns whether any value at the path of a described resource is one of the filter's. The path names members in
    /// Pascal case, and descends into lists.
    pub(crate) fn matches(&self, resource: &Value) -> bool {
        let mut found = vec![resource];

        for name in self.path.split('.') {
            let members = found.iter().filter_map(|value| value.as_object()).flatten();
            let values = members.filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
            found = values
                .flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
                .collect();
        }

        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        found.into_iter().any(|value| self.values.contains(&text(value)))
    }
}
