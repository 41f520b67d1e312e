//! The targets of rules.

pub(crate) mod definition;
pub(crate) mod ecs;

use barque_service_kit::{
    Access, Action, Caller, Context, Error, Mutation, Page, Query, Resource, StoreError, Transaction, View,
    transact,
};

use crate::shapes::{self, code, op};
use crate::stored::{Rule, Target};
use crate::{bus, rule};
use definition::{Definition, Owner};

const TARGETS_PER_RULE_MAX: usize = 5;

pub(crate) fn of_rule(view: &View<'_>, rule_id: &str) -> Result<Vec<Target>, StoreError> {
    view.list::<Target>(&format!("{rule_id}/"), None).map(|target| Ok(target?.value)).collect()
}

pub(crate) struct PutTargets;

impl Action<op::PutTargets> for PutTargets {
    const FIELDS: &'static [&'static str] = &[
        "Rule",
        "EventBusName",
        "Targets.Id",
        "Targets.Arn",
        "Targets.RoleArn",
        "Targets.Input",
        "Targets.InputPath",
        "Targets.InputTransformer",
        "Targets.EcsParameters",
        "Targets.HttpParameters",
        "Targets.RetryPolicy",
        "Targets.DeadLetterConfig",
    ];

    fn access(view: &View<'_>, input: &shapes::PutTargetsRequest) -> Result<Vec<Access>, Error> {
        let members = |name| input.targets.iter().filter_map(move |target| target[name].as_str());
        let access = rule::access(view, input.event_bus_name.as_deref(), &input.rule)?;
        let access = access.key_values("events:TargetArn", members("Arn").map(str::to_owned).collect());
        let roles = members("RoleArn").map(|role| Access::pass_role(view, role, rule::SERVICE));
        Ok([access].into_iter().chain(roles).collect())
    }

    async fn run(
        &self,
        context: &Context,
        input: &shapes::PutTargetsRequest,
    ) -> Result<shapes::PutTargetsResponse, Error> {
        let mut targets = std::collections::BTreeMap::new();
        for shape in &input.targets {
            let definition = Definition(shape.clone());
            definition.validate(&context.master, Owner::Rule)?;
            if targets.insert(definition.text("Id").to_owned(), shape.to_string()).is_some() {
                return Err(Error::invalid("The IDs of the targets must be unique."));
            }
        }
        let caller = barque_context::Caller { principal: context.caller.arn.clone() };
        transact(&context.master, &caller, |tx| {
            let rule_id = rule::find(tx, input.event_bus_name.as_deref(), &input.rule)?.id();
            for (target_id, definition) in targets.clone() {
                tx.put(&Target { rule_id: rule_id.clone(), target_id, definition })?;
            }
            if of_rule(tx, &rule_id)?.len() > TARGETS_PER_RULE_MAX {
                let message = format!("A rule can have at most {TARGETS_PER_RULE_MAX} targets.");
                return Err(Error::new(code::LIMIT_EXCEEDED, message));
            }
            Ok(shapes::PutTargetsResponse { failed_entries: Some(Vec::new()), failed_entry_count: Some(0) })
        })
        .await
    }
}

impl Mutation for op::RemoveTargets {
    const FIELDS: &'static [&'static str] = &["Rule", "EventBusName", "Ids", "Force"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![rule::access(view, input.event_bus_name.as_deref(), &input.rule)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let rule_id = rule::find(tx, input.event_bus_name.as_deref(), &input.rule)?.id();
        for id in &input.ids {
            tx.delete::<Target>(&format!("{rule_id}/{id}"))?;
        }
        Ok(shapes::RemoveTargetsResponse { failed_entries: Some(Vec::new()), failed_entry_count: Some(0) })
    }
}

impl Query for op::ListTargetsByRule {
    const FIELDS: &'static [&'static str] = &["Rule", "EventBusName", "NextToken", "Limit"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![rule::access(view, input.event_bus_name.as_deref(), &input.rule)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = format!("{}/", rule::find(view, input.event_bus_name.as_deref(), &input.rule)?.id());
        let page = Page::new("targets", input.next_token.as_deref(), input.limit.unwrap_or(100))?;
        let (targets, next_token) = page.collect(view.list::<Target>(&prefix, page.after()), |target| {
            Ok(Some(Definition::parse(&target.definition).0))
        })?;
        Ok(shapes::ListTargetsByRuleResponse { targets: Some(targets), next_token })
    }
}

impl Query for op::ListRuleNamesByTarget {
    const FIELDS: &'static [&'static str] = &["TargetArn", "EventBusName", "NextToken", "Limit"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix =
            format!("{}/", bus::find(view, bus::name(view.scope(), input.event_bus_name.as_deref()))?.name);
        let page = Page::new("rule-names", input.next_token.as_deref(), input.limit.unwrap_or(100))?;
        let (names, next_token) = page.collect(view.list::<Rule>(&prefix, page.after()), |rule| {
            let is_target =
                |target: &Target| Definition::parse(&target.definition).text("Arn") == input.target_arn;
            Ok(of_rule(view, &rule.id())?.iter().any(is_target).then(|| rule.name.clone()))
        })?;
        Ok(shapes::ListRuleNamesByTargetResponse { rule_names: Some(names), next_token })
    }
}
