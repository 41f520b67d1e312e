//! Listener rules.

use barque_routing::elb::{Arn, Listener, ListenerChange, Rule};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use super::shapes::{
    self, CreateRuleInput, CreateRuleOutput, DeleteRuleInput, DeleteRuleOutput, DescribeRulesInput,
    DescribeRulesOutput, ModifyRuleInput, ModifyRuleOutput, SetRulePrioritiesInput, SetRulePrioritiesOutput,
    code, op,
};
use super::{Addressed, action, condition, list, paginate, tags};
use crate::{access, balancer};

/// The maximum number of rules of a load balancer, besides the default rules.
pub(super) const RULES_MAX: usize = 500;

/// Lists `$other` and the supported members of the rule's conditions and actions.
macro_rules! rule_fields {
    ($($other:literal),*) => {
        &[
            $($other,)*
            "Conditions.Field",
            "Conditions.Values",
            "Conditions.RegexValues",
            "Conditions.HostHeaderConfig",
            "Conditions.PathPatternConfig",
            "Conditions.HttpHeaderConfig",
            "Conditions.HttpRequestMethodConfig",
            "Conditions.QueryStringConfig",
            "Conditions.SourceIpConfig.Values",
            "Actions.Type=forward",
            "Actions.Type=redirect",
            "Actions.Type=fixed-response",
            "Actions.Order",
            "Actions.TargetGroupArn",
            "Actions.ForwardConfig",
            "Actions.RedirectConfig",
            "Actions.FixedResponseConfig",
        ]
    };
}

fn describe(view: &View<'_>, rule: &Rule) -> shapes::Rule {
    shapes::Rule {
        actions: Some(action::describe(view, rule)),
        conditions: Some(rule.conditions.iter().map(condition::describe).collect()),
        is_default: Some(rule.is_default()),
        priority: Some(if rule.is_default() { "default".to_owned() } else { rule.priority.to_string() }),
        rule_arn: Some(rule.arn(view.scope())),
        transforms: Some(Vec::new()),
    }
}

/// Returns a rule that is not a default rule. `verb` completes the error.
fn find_changeable(view: &View<'_>, arn: &str, verb: &str) -> Result<Rule, Error> {
    let rule = Rule::find(view, arn)?.value;
    if rule.is_default() {
        return Err(Error::new(
            code::OPERATION_NOT_PERMITTED,
            format!("Default rule '{arn}' cannot be {verb}"),
        ));
    }
    Ok(rule)
}

/// Stores a rule, unless it would serve the requests of another load balancer.
fn put(tx: &mut Transaction<'_>, listener: &Listener, rule: &Rule) -> Result<(), Error> {
    let change = ListenerChange::begin(tx, listener)?;
    tx.put(rule)?;
    balancer::settle(tx, &change, &listener.id())
}

fn check_priorities(view: &View<'_>, listener: &Listener) -> Result<(), Error> {
    let rules = listener.rules(view)?;
    rules.windows(2).find(|pair| pair[0].priority == pair[1].priority).map_or(Ok(()), |pair| {
        Err(Error::new(code::PRIORITY_IN_USE, format!("Priority '{}' is currently in use", pair[0].priority)))
    })
}

impl Mutation for op::CreateRule {
    const FIELDS: &'static [&'static str] = rule_fields!("ListenerArn", "Priority", "Tags");

    fn access(view: &View<'_>, input: &CreateRuleInput) -> Result<Vec<Access>, Error> {
        let arn = Rule::arn_of(view.scope(), &format!("{}/*", Listener::parse(view, &input.listener_arn)?));
        let access = Listener::access(view, &input.listener_arn)?;
        Ok(access::to_create(access, "CreateRule", arn, &tags::parse(list(&input.tags))))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &CreateRuleInput) -> Result<CreateRuleOutput, Error> {
        let listener = Listener::find(tx, &input.listener_arn)?;
        if !listener.protocol().is_http() {
            let message = "Rules are supported only by the listeners of application load balancers";
            return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
        }
        let siblings = tx.list::<Rule>(&format!("{}/", listener.load_balancer), None);
        if siblings.filter(|rule| !rule.as_ref().is_ok_and(|rule| rule.is_default())).count() >= RULES_MAX {
            let message = format!("A load balancer can have at most {RULES_MAX} rules");
            return Err(Error::new(code::TOO_MANY_RULES, message));
        }
        let mut rule = Rule {
            listener: listener.id(),
            suffix: balancer::suffix(tx),
            priority: input.priority.unsigned_abs(),
            conditions: condition::parse(&input.conditions)?,
            ..Default::default()
        };
        action::set(tx, &mut rule, &input.actions)?;
        action::check(tx, &listener, &rule)?;
        put(tx, &listener, &rule)?;
        check_priorities(tx, &listener)?;
        barque_service_kit::tags::add::<Rule>(tx, &rule.id(), tags::parse(list(&input.tags)))?;
        Ok(CreateRuleOutput { rules: Some(vec![describe(tx, &rule)]) })
    }
}

impl Mutation for op::ModifyRule {
    // No rule has transforms, so `ResetTransforms` always holds.
    const FIELDS: &'static [&'static str] = rule_fields!("RuleArn", "ResetTransforms");

    fn access(view: &View<'_>, input: &ModifyRuleInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Rule::access(view, &input.rule_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &ModifyRuleInput) -> Result<ModifyRuleOutput, Error> {
        let mut rule = find_changeable(tx, &input.rule_arn, "modified")?;
        let listener = Listener::load(tx, &rule.listener)?.value;
        if !list(&input.conditions).is_empty() {
            rule.conditions = condition::parse(list(&input.conditions))?;
        }
        if !list(&input.actions).is_empty() {
            action::set(tx, &mut rule, list(&input.actions))?;
            action::check(tx, &listener, &rule)?;
        }
        put(tx, &listener, &rule)?;
        Ok(ModifyRuleOutput { rules: Some(vec![describe(tx, &rule)]) })
    }
}

impl Mutation for op::DeleteRule {
    const FIELDS: &'static [&'static str] = &["RuleArn"];

    fn access(view: &View<'_>, input: &DeleteRuleInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Rule::access(view, &input.rule_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DeleteRuleInput) -> Result<DeleteRuleOutput, Error> {
        let rule = find_changeable(tx, &input.rule_arn, "deleted")?;
        tx.delete::<Rule>(&rule.id())?;
        Ok(DeleteRuleOutput {})
    }
}

impl Mutation for op::SetRulePriorities {
    const FIELDS: &'static [&'static str] = &["RulePriorities"];

    fn access(view: &View<'_>, input: &SetRulePrioritiesInput) -> Result<Vec<Access>, Error> {
        if !(1..=RULES_MAX).contains(&input.rule_priorities.len()) {
            return Err(Error::invalid(format!("RulePriorities must have 1 to {RULES_MAX} members")));
        }
        let arns = input.rule_priorities.iter().map(|pair| pair.rule_arn.as_deref().unwrap_or_default());
        arns.map(|arn| Rule::access(view, arn)).collect()
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &SetRulePrioritiesInput,
    ) -> Result<SetRulePrioritiesOutput, Error> {
        Self::access(tx, input)?;
        let mut rules = Vec::new();
        let mut listeners = std::collections::BTreeSet::new();
        for pair in &input.rule_priorities {
            let mut rule =
                find_changeable(tx, pair.rule_arn.as_deref().unwrap_or_default(), "reprioritized")?;
            rule.priority =
                pair.priority.ok_or_else(|| Error::invalid("A Priority must be specified"))?.unsigned_abs();
            tx.put(&rule)?;
            rules.push(describe(tx, &rule));
            listeners.insert(rule.listener);
        }
        // Priorities are checked last, so that rules can swap theirs.
        for listener in listeners {
            check_priorities(tx, &Listener::load(tx, &listener)?.value)?;
        }
        Ok(SetRulePrioritiesOutput { rules: Some(rules) })
    }
}

impl Query for op::DescribeRules {
    const FIELDS: &'static [&'static str] = &["ListenerArn", "RuleArns", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeRulesInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &DescribeRulesInput) -> Result<DescribeRulesOutput, Error> {
        let rules = match (&input.listener_arn, list(&input.rule_arns)) {
            (Some(arn), []) => Listener::find(view, arn)?.rules(view)?,
            (None, arns @ [_, ..]) => Rule::find_all(view, arns)?,
            _ => return Err(Error::invalid("You must specify either listener rule ARNs or a listener ARN")),
        };
        let key =
            |rule: &Rule| format!("{}/{}/{:05}", rule.listener, u8::from(rule.is_default()), rule.priority);
        let page = ("rules", input.marker.as_deref(), input.page_size);
        let (rules, next_marker) = paginate(page, rules, |it| key(it), |it| Ok(describe(view, it)))?;
        Ok(DescribeRulesOutput { next_marker, rules })
    }
}
