//! Rules.

use barque_aws_protocol::shape::Empty;
use barque_model::Scope;
use barque_outbox::stored::Subscription;
use barque_schedule::{Dialect, Schedule};
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Resource, Transaction, View, tags};
use barque_state::State;
use serde_json::Value;

use crate::pattern::Pattern;
use crate::resource::{self, BUS_INDEX, DEFAULT, LISTENS_INDEX, optional};
use crate::shapes::{self, RuleState, code, op};
use crate::stored::{Cursor, Rule, Timer};
use crate::{bus, tagging, target, timer};

/// The service principal of rules.
pub(crate) const SERVICE: &str = "events.amazonaws.com";
const RULES_PER_BUS_MAX: usize = 300;

pub(crate) fn id(scope: &Scope, bus: Option<&str>, name: &str) -> String {
    format!("{}/{name}", bus::name(scope, bus))
}

/// Returns the ARN of the rule with this ID, which omits the default bus.
pub(crate) fn arn(scope: &Scope, id: &str) -> String {
    resource::arn(scope, "events", &format!("rule/{}", id.strip_prefix("default/").unwrap_or(id)))
}

pub(crate) fn access(view: &View<'_>, bus: Option<&str>, name: &str) -> Result<Access, Error> {
    let id = id(view.scope(), bus, name);
    let access = Access::on(arn(view.scope(), &id)).key("events:creatorAccount", &view.scope().account);
    Ok(access.resource_tags(tags::of::<Rule>(view, &id)?))
}

pub(crate) fn find(view: &View<'_>, bus: Option<&str>, name: &str) -> Result<Rule, Error> {
    let missing = || {
        let message = format!("Rule {name} does not exist on EventBus {}.", bus::name(view.scope(), bus));
        Error::new(code::RESOURCE_NOT_FOUND, message)
    };
    Ok(view.get::<Rule>(&id(view.scope(), bus, name))?.ok_or_else(missing)?.value)
}

fn parse_pattern(text: &str) -> Result<Pattern, Error> {
    Pattern::parse(text).map_err(|error| Error::new(code::INVALID_EVENT_PATTERN, error.to_string()))
}

/// Stores a rule with its timer.
fn save(tx: &mut Transaction<'_>, rule: &Rule) -> Result<(), Error> {
    let old = tx.get::<Rule>(&rule.id())?;
    let generation = old.map_or(0, |old| old.generation + u64::from(rule.is_enabled && !old.is_enabled));
    tx.put(&Rule { generation, ..rule.clone() })?;

    let owner = Rule::key(&rule.id()).to_string();
    if rule.schedule_expression.is_empty() {
        tx.delete::<Timer>(&owner)?;
    } else {
        let expression = rule.schedule_expression.clone();
        let time_zone = "UTC".to_owned();
        timer::set(
            tx,
            Timer { owner, expression, time_zone, is_enabled: rule.is_enabled, ..Timer::default() },
        )?;
    }
    update_subscription(tx)
}

/// Makes services publish their events exactly while a rule could match them.
fn update_subscription(tx: &mut Transaction<'_>) -> Result<(), Error> {
    if tx.find::<Rule>(LISTENS_INDEX, DEFAULT, None).next().is_none() {
        tx.delete::<Subscription>(DEFAULT)?;
    } else if tx.get::<Subscription>(DEFAULT)?.is_none() {
        tx.put(&Subscription {})?;
        let index = tx.with_state(State::last_applied).unwrap_or_default();
        tx.put(&Cursor { index, ordinal: u32::MAX, at_ms: tx.now().0 })?;
    }
    Ok(())
}

const fn state(rule: &Rule) -> RuleState {
    if rule.is_enabled { RuleState::Enabled } else { RuleState::Disabled }
}

fn validate(rule: &Rule) -> Result<(), Error> {
    if rule.event_pattern.is_empty() && rule.schedule_expression.is_empty() {
        return Err(Error::invalid("Parameter(s) EventPattern or ScheduleExpression must be specified."));
    }
    if !rule.event_pattern.is_empty() {
        parse_pattern(&rule.event_pattern)?;
    }
    if rule.schedule_expression.is_empty() {
        return Ok(());
    }
    if rule.bus != DEFAULT {
        return Err(Error::invalid("ScheduleExpression is supported only on the default event bus."));
    }
    Schedule::parse(&rule.schedule_expression, Dialect::Rule, None)
        .map(drop)
        .map_err(|error| Error::invalid(format!("Parameter ScheduleExpression is not valid: {error}.")))
}

/// Adds the values that a pattern lists, as the condition keys that AWS derives from it.
fn add_pattern_keys(access: Access, pattern: Option<&str>) -> Access {
    let pattern: Value = pattern.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let keys = [
        "source",
        "detail-type",
        "detail.service",
        "detail.eventTypeCode",
        "detail.userIdentity.principalId",
    ];
    keys.into_iter().fold(access, |access, key| {
        access.key_values(&format!("events:{key}"), pattern_values(&pattern, key))
    })
}

/// Returns the values that a pattern lists for a dotted path, in any of its alternatives.
fn pattern_values(pattern: &Value, path: &str) -> Vec<String> {
    let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);

    let mut values = Vec::new();
    for (name, value) in pattern.as_object().into_iter().flatten() {
        let items = value.as_array().into_iter().flatten();
        if name == "$or" {
            values.extend(items.flat_map(|alternative| pattern_values(alternative, path)));
        } else if name == path {
            values.extend(items.map(text));
        } else if let Some(rest) = path.strip_prefix(name).and_then(|rest| rest.strip_prefix('.')) {
            values.extend(pattern_values(value, rest));
        }
    }
    values
}

impl Mutation for op::PutRule {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "EventBusName",
        "Description",
        "EventPattern",
        "ScheduleExpression",
        "State=ENABLED",
        "State=DISABLED",
        "RoleArn",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let access = access(view, input.event_bus_name.as_deref(), &input.name)?;
        let mut required = tagging::on_create(
            add_pattern_keys(access, input.event_pattern.as_deref()),
            input.tags.as_deref(),
        );
        required.extend(input.role_arn.iter().map(|role| Access::pass_role(view, role, SERVICE)));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let rule = Rule {
            bus: bus::find(tx, bus::name(tx.scope(), input.event_bus_name.as_deref()))?.name,
            name: input.name.clone(),
            description: input.description.clone().unwrap_or_default(),
            event_pattern: input.event_pattern.clone().unwrap_or_default(),
            schedule_expression: input.schedule_expression.clone().unwrap_or_default(),
            is_enabled: input.state != Some(RuleState::Disabled),
            role_arn: input.role_arn.clone().unwrap_or_default(),
            ..Rule::default()
        };
        validate(&rule)?;
        let is_new = tx.get::<Rule>(&rule.id())?.is_none();
        if is_new && tx.count::<Rule>(BUS_INDEX, &rule.bus, RULES_PER_BUS_MAX) == RULES_PER_BUS_MAX {
            return Err(Error::new(
                code::LIMIT_EXCEEDED,
                format!("An event bus can have at most {RULES_PER_BUS_MAX} rules."),
            ));
        }
        save(tx, &rule)?;
        // As on AWS, only TagResource changes the tags of an existing rule.
        if is_new {
            tags::add::<Rule>(tx, &rule.id(), tagging::from_shapes(input.tags.as_deref()))?;
        }
        Ok(shapes::PutRuleResponse { rule_arn: Some(arn(tx.scope(), &rule.id())) })
    }
}

impl Mutation for op::EnableRule {
    const FIELDS: &'static [&'static str] = &["Name", "EventBusName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.event_bus_name.as_deref(), &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let rule = find(tx, input.event_bus_name.as_deref(), &input.name)?;
        save(tx, &Rule { is_enabled: true, ..rule })?;
        Ok(Empty {})
    }
}

impl Mutation for op::DisableRule {
    const FIELDS: &'static [&'static str] = &["Name", "EventBusName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.event_bus_name.as_deref(), &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let rule = find(tx, input.event_bus_name.as_deref(), &input.name)?;
        save(tx, &Rule { is_enabled: false, ..rule })?;
        Ok(Empty {})
    }
}

impl Mutation for op::DeleteRule {
    const FIELDS: &'static [&'static str] = &["Name", "EventBusName", "Force"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.event_bus_name.as_deref(), &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = id(tx.scope(), input.event_bus_name.as_deref(), &input.name);
        if !target::of_rule(tx, &id)?.is_empty() {
            return Err(Error::invalid("Rule can't be deleted since it has targets."));
        }
        tx.delete::<Rule>(&id)?;
        update_subscription(tx)?;
        Ok(Empty {})
    }
}

impl Query for op::DescribeRule {
    const FIELDS: &'static [&'static str] = &["Name", "EventBusName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, input.event_bus_name.as_deref(), &input.name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let rule = find(view, input.event_bus_name.as_deref(), &input.name)?;
        Ok(shapes::DescribeRuleResponse {
            arn: Some(arn(view.scope(), &rule.id())),
            created_by: Some(view.scope().account.clone()),
            description: optional(&rule.description),
            event_pattern: optional(&rule.event_pattern),
            role_arn: optional(&rule.role_arn),
            schedule_expression: optional(&rule.schedule_expression),
            state: Some(state(&rule)),
            event_bus_name: Some(rule.bus),
            name: Some(rule.name),
            managed_by: None,
        })
    }
}

impl Query for op::ListRules {
    const FIELDS: &'static [&'static str] = &["NamePrefix", "EventBusName", "NextToken", "Limit"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let bus = bus::find(view, bus::name(view.scope(), input.event_bus_name.as_deref()))?;
        let prefix = format!("{}/{}", bus.name, input.name_prefix.as_deref().unwrap_or_default());
        let page = Page::new("rules", input.next_token.as_deref(), input.limit.unwrap_or(100))?;
        let (rules, next_token) = page.collect(view.list::<Rule>(&prefix, page.after()), |rule| {
            Ok(Some(shapes::Rule {
                arn: Some(arn(view.scope(), &rule.id())),
                description: optional(&rule.description),
                event_pattern: optional(&rule.event_pattern),
                role_arn: optional(&rule.role_arn),
                schedule_expression: optional(&rule.schedule_expression),
                state: Some(state(rule)),
                event_bus_name: Some(rule.bus.clone()),
                name: Some(rule.name.clone()),
                managed_by: None,
            }))
        })?;
        Ok(shapes::ListRulesResponse { rules: Some(rules), next_token })
    }
}

impl Query for op::TestEventPattern {
    const FIELDS: &'static [&'static str] = &["EventPattern", "Event"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let pattern = parse_pattern(&input.event_pattern)?;
        let event: Value = serde_json::from_str(&input.event).unwrap_or_default();
        if ["id", "account", "source", "time", "region", "detail-type"]
            .iter()
            .any(|name| !event[name].is_string())
        {
            return Err(Error::invalid(
                "Parameter Event is not valid: it must be a JSON object with id, account, source, time, region and detail-type.",
            ));
        }
        let result = pattern.matches(&event).map_err(|error| Error::invalid(error.to_string()))?;
        Ok(shapes::TestEventPatternResponse { result: Some(result) })
    }
}
