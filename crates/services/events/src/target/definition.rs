//! The `Target` shape, which rules and schedules share apart from a few members.

use barque_context::MasterContext;
use barque_model::Scope;
use barque_outbox::Retry;
use barque_service_kit::Error;
use serde_json::Value;

use super::ecs;
use crate::resource::parse_arn;
use crate::transformer::{Path, TransformError, Transformer};

/// AWS's default retry policy.
const RETRY_ATTEMPTS_DEFAULT: u32 = 185;
const EVENT_AGE_DEFAULT_S: u64 = 86_400;
/// Maximum size of the members that every delivery repeats.
const PARAMETERS_BYTES_MAX: usize = 16 << 10;

/// What a target belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    Rule,
    Schedule,
}

/// The type of a target's resource, with its name where a call needs it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TargetKind<'a> {
    Cluster,
    Function,
    LogGroup(&'a str),
    ApiDestination(&'a str),
    EventBus,
    Topic,
    Subscription(&'a str),
}

impl<'a> TargetKind<'a> {
    pub(crate) fn of(scope: &Scope, arn: &'a str) -> Option<Self> {
        let name = |service, prefix| {
            parse_arn(scope, service, arn)?.strip_prefix(prefix).filter(|name| !name.is_empty())
        };
        let log_group = |name: &'a str| Self::LogGroup(name.strip_suffix(":*").unwrap_or(name));
        let destination = |name: &'a str| Self::ApiDestination(name.split('/').next().unwrap_or(name));
        None.or_else(|| name("ecs", "cluster/").map(|_| Self::Cluster))
            .or_else(|| name("lambda", "function:").map(|_| Self::Function))
            .or_else(|| name("logs", "log-group:").map(log_group))
            .or_else(|| name("events", "api-destination/").map(destination))
            .or_else(|| name("events", "event-bus/").map(|_| Self::EventBus))
            .or_else(|| {
                name("sns", "").map(|id| if id.contains(':') { Self::Subscription(id) } else { Self::Topic })
            })
    }
}

/// A `Target` that has been validated against the model.
#[derive(Debug, Clone)]
pub(crate) struct Definition(pub(crate) Value);

impl Definition {
    pub(crate) fn parse(stored: &str) -> Self {
        Self(serde_json::from_str(stored).unwrap_or_default())
    }

    /// Returns a member, which is empty if it is not set.
    pub(crate) fn text(&self, member: &str) -> &str {
        self.0[member].as_str().unwrap_or_default()
    }

    pub(crate) fn has(&self, member: &str) -> bool {
        let value = &self.0[member];
        !value.is_null() && value != "" && value.as_object().is_none_or(|members| !members.is_empty())
    }

    pub(crate) fn dead_letter_arn(&self) -> Option<&str> {
        self.0["DeadLetterConfig"]["Arn"].as_str()
    }

    pub(crate) fn retry(&self) -> Retry {
        let policy = &self.0["RetryPolicy"];
        let attempts_max =
            policy["MaximumRetryAttempts"].as_u64().and_then(|attempts| attempts.try_into().ok());
        Retry {
            attempts_max: attempts_max.unwrap_or(RETRY_ATTEMPTS_DEFAULT),
            age_ms_max: policy["MaximumEventAgeInSeconds"].as_u64().unwrap_or(EVENT_AGE_DEFAULT_S) * 1000,
            ..Retry::default()
        }
    }

    /// Returns the input for an event that a rule matched, or `None` if the input is the event itself.
    pub(crate) fn input(
        &self,
        event: &Value,
        rule_arn: &str,
        now_ms: u64,
    ) -> Result<Option<String>, TransformError> {
        Ok(if self.has("InputTransformer") {
            Some(Transformer::parse(&self.0["InputTransformer"])?.render(event, rule_arn, now_ms)?)
        } else if self.has("InputPath") {
            Some(Path::parse(self.text("InputPath"))?.select(event).unwrap_or_default().to_string())
        } else {
            self.has("Input").then(|| self.text("Input").to_owned())
        })
    }

    /// Rejects a target that no call could be made to. Whether its resource exists is checked at each call.
    pub(crate) fn validate(&self, master: &MasterContext, owner: Owner) -> Result<(), Error> {
        let kind = self.supported_kind(master.scope(), owner)?;
        let is_destination = matches!(kind, TargetKind::ApiDestination(_));
        let members = [
            ("EcsParameters", kind == TargetKind::Cluster, true),
            ("EventBridgeParameters", kind == TargetKind::EventBus, true),
            ("HttpParameters", is_destination, false),
        ];
        for (member, applies, is_required) in members {
            if self.has(member) != applies && (is_required || !applies) {
                let verb = if applies { "is required" } else { "is not supported" };
                return Err(Error::invalid(format!("{member} {verb} for the target {}.", self.text("Arn"))));
            }
            if self.0[member].to_string().len() > PARAMETERS_BYTES_MAX {
                return Err(Error::invalid(format!(
                    "{member} must not exceed {PARAMETERS_BYTES_MAX} bytes."
                )));
            }
        }
        if (kind == TargetKind::Cluster || is_destination) && !self.has("RoleArn") {
            return Err(Error::invalid(format!("RoleArn is required for the target {}.", self.text("Arn"))));
        }
        if self
            .dead_letter_arn()
            .is_some_and(|arn| TargetKind::of(master.scope(), arn) != Some(TargetKind::Topic))
        {
            return Err(Error::invalid(
                "There is no SQS, so the DeadLetterConfig must name an SNS topic of this account and region.",
            ));
        }
        self.validate_input(kind)?;
        if kind == TargetKind::Cluster { ecs::validate(master, self) } else { Ok(()) }
    }

    fn supported_kind(&self, scope: &Scope, owner: Owner) -> Result<TargetKind<'_>, Error> {
        let kind = TargetKind::of(scope, self.text("Arn")).filter(|kind| match kind {
            TargetKind::Cluster | TargetKind::Function | TargetKind::Topic => true,
            TargetKind::Subscription(_) => false,
            TargetKind::LogGroup(_) | TargetKind::ApiDestination(_) => owner == Owner::Rule,
            TargetKind::EventBus => owner == Owner::Schedule,
        });
        let others = if owner == Owner::Rule { ", log group or API destination" } else { " or event bus" };
        kind.ok_or_else(|| {
            Error::invalid(format!(
                "The target {} is not supported by this server. Specify an ECS cluster, Lambda function, SNS \
                 topic{others} of this account and region.",
                self.text("Arn")
            ))
        })
    }

    fn validate_input(&self, kind: TargetKind<'_>) -> Result<(), Error> {
        if ["Input", "InputPath", "InputTransformer"].into_iter().filter(|member| self.has(member)).count()
            > 1
        {
            return Err(Error::invalid(
                "Only one of Input, InputPath and InputTransformer can be specified.",
            ));
        }
        // The attempt number of a schedule may stand for a JSON number.
        let constant = self.text("Input").replace(crate::scheduler::ATTEMPT_NUMBER, "1");
        if self.has("Input") && kind != TargetKind::Topic && serde_json::from_str::<Value>(&constant).is_err()
        {
            return Err(Error::invalid("The Input of the target is not valid JSON."));
        }
        let sample = self.input(&Value::Null, "", 0).map_err(|error| Error::invalid(error.to_string()))?;
        let is_log_event = |input: &str| {
            serde_json::from_str::<Value>(input)
                .is_ok_and(|input| input.get("timestamp").and(input.get("message")).is_some())
        };
        if matches!(kind, TargetKind::LogGroup(_)) && sample.is_some_and(|input| !is_log_event(&input)) {
            return Err(Error::invalid(
                "The input of a log group must be an object with a timestamp and a message.",
            ));
        }
        Ok(())
    }
}
