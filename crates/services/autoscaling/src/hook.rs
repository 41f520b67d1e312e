//! Lifecycle hooks, and the actions by which they hold instances.

use barque_aws_protocol::protocol::shorten;
use barque_compute::{Instance, LifecycleAction};
use barque_outbox::{Authority, Event, Payload, Target};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use serde_json::{Value, json};

use crate::request::{check_room, non_empty, one_of, selects, signed, unsigned};
use crate::shapes::{LifecycleHook, LifecycleHookSpecification, op};
use crate::stored::{self, Group, Hook, child_id};
use crate::{group, instance};

const LAUNCHING: &str = "autoscaling:EC2_INSTANCE_LAUNCHING";
const TERMINATING: &str = "autoscaling:EC2_INSTANCE_TERMINATING";
/// The service principal that a hook's role must trust.
const SERVICE: &str = "autoscaling.amazonaws.com";
const HOOKS_MAX: usize = 50;
const HEARTBEAT_TIMEOUT_DEFAULT_S: u32 = 3600;
const GLOBAL_TIMEOUT_MAX_S: u32 = 172_800;

impl Hook {
    const fn transition(&self) -> &'static str {
        if self.is_terminating { TERMINATING } else { LAUNCHING }
    }

    fn global_timeout_s(&self) -> u32 {
        (self.heartbeat_timeout_s * 100).min(GLOBAL_TIMEOUT_MAX_S)
    }
}

/// The members of a request that creates or updates a hook.
pub(crate) struct Request<'a> {
    name: &'a str,
    transition: Option<&'a str>,
    metadata: Option<&'a String>,
    heartbeat_timeout_s: Option<i32>,
    default_result: Option<&'a str>,
    topic_arn: Option<&'a String>,
    role_arn: Option<&'a String>,
}

impl<'a> Request<'a> {
    pub(crate) fn of_specification(input: &'a LifecycleHookSpecification) -> Self {
        Self {
            name: &input.lifecycle_hook_name,
            transition: Some(&input.lifecycle_transition),
            metadata: input.notification_metadata.as_ref(),
            heartbeat_timeout_s: input.heartbeat_timeout,
            default_result: input.default_result.as_deref(),
            topic_arn: input.notification_target_arn.as_ref(),
            role_arn: input.role_arn.as_ref(),
        }
    }
}

fn abandons(member: &str, result: &str) -> Result<bool, Error> {
    one_of(member, result, &["ABANDON", "CONTINUE"]).map(|()| result == "ABANDON")
}

/// Creates a hook, or changes the members that the request specifies.
pub(crate) fn put(tx: &mut Transaction<'_>, group: &str, request: &Request<'_>) -> Result<(), Error> {
    check_room::<Hook>(tx, (group, request.name), (HOOKS_MAX, "lifecycle hooks"))?;
    let old = stored::get::<Hook>(tx, &child_id(group, request.name))?;
    let transition = request.transition.or(old.as_ref().map(Hook::transition)).unwrap_or_default();
    one_of("LifecycleTransition", transition, &[LAUNCHING, TERMINATING])?;
    let old = old.unwrap_or(Hook {
        heartbeat_timeout_s: HEARTBEAT_TIMEOUT_DEFAULT_S,
        abandons: true,
        ..Hook::default()
    });
    let hook = Hook {
        group: group.to_owned(),
        name: request.name.to_owned(),
        is_terminating: transition == TERMINATING,
        metadata: request.metadata.cloned().unwrap_or(old.metadata),
        heartbeat_timeout_s: unsigned("HeartbeatTimeout", request.heartbeat_timeout_s)?
            .unwrap_or(old.heartbeat_timeout_s),
        abandons: request
            .default_result
            .map_or(Ok(old.abandons), |result| abandons("DefaultResult", result))?,
        topic_arn: request.topic_arn.cloned().unwrap_or(old.topic_arn),
        role_arn: request.role_arn.cloned().unwrap_or(old.role_arn),
    };
    let topic = hook.topic_arn.strip_prefix(&tx.scope().arn("sns", ""));
    let is_topic = topic.is_some_and(|name| !name.is_empty() && !name.contains(':'));
    if !hook.topic_arn.is_empty() && (!is_topic || hook.role_arn.is_empty()) {
        return Err(Error::invalid(
            "NotificationTargetARN must be an SNS topic of this account and region, and requires a RoleARN.",
        ));
    }
    if !(30..=7200).contains(&hook.heartbeat_timeout_s) {
        return Err(Error::invalid("HeartbeatTimeout must be between 30 and 7200 seconds."));
    }
    Ok(tx.put(&hook)?)
}

/// Returns the permission to give a hook its role.
pub(crate) fn pass_role(view: &View<'_>, role_arn: Option<&String>) -> Option<Access> {
    role_arn.filter(|arn| !arn.is_empty()).map(|arn| Access::pass_role(view, arn, SERVICE))
}

/// Queues the message about a lifecycle action for the hook's topic. It has the members of the action's event.
fn notify(tx: &mut Transaction<'_>, group: &Group, hook: &Hook, mut message: Value) -> Result<(), Error> {
    message["AccountId"] = tx.scope().account.as_str().into();
    message["RequestId"] = tx.uuid().into();
    message["Service"] = "AWS Auto Scaling".into();
    message["Time"] = barque_outbox::format_time(tx.now().0).into();

    let authority =
        Authority::Role { service: SERVICE, role_arn: hook.role_arn.clone(), source_arn: group.arn(tx) };
    let target =
        Target::topic(&hook.topic_arn, authority, &json!({"Subject": "Auto Scaling: lifecycle action"}));
    if let Some(payload) = Payload::inline(message.to_string()) {
        barque_outbox::deliver(tx, &target, &payload)?;
    }
    Ok(())
}

/// Returns an action for each launch or termination hook of the group, and publishes their events.
pub(crate) fn start(
    tx: &mut Transaction<'_>,
    group: &Group,
    instance: &Instance,
    is_terminating: bool,
) -> Result<Vec<LifecycleAction>, Error> {
    let (detail_type, origin, destination) = if is_terminating {
        ("EC2 Instance-terminate Lifecycle Action", "AutoScalingGroup", "EC2")
    } else {
        ("EC2 Instance-launch Lifecycle Action", "EC2", "AutoScalingGroup")
    };
    let hooks = stored::of_group::<Hook>(tx, &group.name)?;
    let now = tx.now();
    let mut actions = Vec::new();
    for hook in hooks.into_iter().filter(|hook| hook.is_terminating == is_terminating) {
        let token = tx.uuid();
        let mut detail = json!({
            "AutoScalingGroupName": group.name,
            "Destination": destination,
            "EC2InstanceId": instance.id,
            "LifecycleActionToken": token,
            "LifecycleHookName": hook.name,
            "LifecycleTransition": hook.transition(),
            "Origin": origin,
        });
        if !hook.metadata.is_empty() {
            detail["NotificationMetadata"] = json!(hook.metadata);
        }
        if !hook.topic_arn.is_empty() {
            notify(tx, group, &hook, detail.clone())?;
        }
        let resources = vec![group.arn(tx)];
        barque_outbox::publish(tx, Event { source: crate::EVENT_SOURCE, detail_type, resources, detail })?;
        actions.push(LifecycleAction {
            token,
            deadline_ms: now.plus_ms(u64::from(hook.heartbeat_timeout_s) * 1000).0,
            global_deadline_ms: now.plus_ms(u64::from(hook.global_timeout_s()) * 1000).0,
            abandons: hook.abandons,
            hook: hook.name,
        });
    }
    Ok(actions)
}

/// Makes an action expire now with a result, which the control loop then applies.
const fn complete(action: &mut LifecycleAction, abandons: bool) {
    (action.deadline_ms, action.abandons) = (0, abandons);
}

/// Changes the open action of a hook that has the token, or holds the instance, or both.
fn change_action(
    tx: &mut Transaction<'_>,
    (group, hook): (&str, &str),
    (token, instance_id): (Option<&String>, Option<&String>),
    change: impl FnOnce(&mut LifecycleAction),
) -> Result<(), Error> {
    let Some(named) = instance_id.or(token) else {
        return Err(Error::invalid("Specify a LifecycleActionToken or an InstanceId."));
    };
    let now_ms = tx.now().0;
    let instances = instance::of_group(tx, &group::find(tx, group)?.name)?;
    for mut instance in instances.into_iter().filter(|each| instance_id.is_none_or(|id| *id == each.id)) {
        let is_named = |action: &&mut LifecycleAction| {
            action.hook == hook
                && action.deadline_ms > now_ms
                && token.is_none_or(|token| *token == action.token)
        };
        if let Some(action) = instance.actions.iter_mut().find(is_named) {
            change(action);
            return Ok(tx.put(&instance)?);
        }
    }
    Err(Error::invalid(format!("No active Lifecycle Action found with {}", shorten(named))))
}

impl Mutation for op::PutLifecycleHook {
    const FIELDS: &'static [&'static str] = &[
        "AutoScalingGroupName",
        "DefaultResult",
        "HeartbeatTimeout",
        "LifecycleHookName",
        "LifecycleTransition",
        "NotificationMetadata",
        "NotificationTargetARN",
        "RoleARN",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        // A new topic would otherwise be published to with a role that another caller has passed.
        let old =
            stored::get::<Hook>(view, &child_id(&input.auto_scaling_group_name, &input.lifecycle_hook_name))?;
        let kept_role = old.map(|old| old.role_arn).filter(|_| input.notification_target_arn.is_some());

        let mut required = group::access(view, &input.auto_scaling_group_name)?;
        required.extend(pass_role(view, input.role_arn.as_ref().or(kept_role.as_ref())));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let request = Request {
            name: &input.lifecycle_hook_name,
            transition: input.lifecycle_transition.as_deref(),
            metadata: input.notification_metadata.as_ref(),
            heartbeat_timeout_s: input.heartbeat_timeout,
            default_result: input.default_result.as_deref(),
            topic_arn: input.notification_target_arn.as_ref(),
            role_arn: input.role_arn.as_ref(),
        };
        let group = group::find_active(tx, &input.auto_scaling_group_name)?;
        put(tx, &group.name, &request).map(|()| Self::Output {})
    }
}

impl Mutation for op::DeleteLifecycleHook {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "LifecycleHookName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group::find(tx, &input.auto_scaling_group_name)?.name;
        let name = &input.lifecycle_hook_name;
        if !tx.delete::<Hook>(&child_id(&group, name))? {
            return Err(Error::invalid(format!(
                "No Lifecycle Hook found with name '{name}' for group '{group}'"
            )));
        }
        // As on AWS, launching instances are abandoned. The result does not affect a terminating one.
        for mut instance in instance::of_group(tx, &group)? {
            let open =
                instance.actions.iter_mut().filter(|action| action.hook == *name && action.deadline_ms > 0);
            open.for_each(|action| complete(action, true));
            tx.put(&instance)?;
        }
        Ok(Self::Output {})
    }
}

impl Query for op::DescribeLifecycleHooks {
    const FIELDS: &'static [&'static str] = &["AutoScalingGroupName", "LifecycleHookNames"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let hooks = stored::of_group::<Hook>(view, &group::find(view, &input.auto_scaling_group_name)?.name)?;
        let hooks = hooks.into_iter().filter(|hook| selects(input.lifecycle_hook_names.as_ref(), &hook.name));
        let described = hooks.map(|hook| LifecycleHook {
            default_result: Some(if hook.abandons { "ABANDON" } else { "CONTINUE" }.to_owned()),
            global_timeout: Some(signed(hook.global_timeout_s())),
            heartbeat_timeout: Some(signed(hook.heartbeat_timeout_s)),
            lifecycle_transition: Some(hook.transition().to_owned()),
            notification_metadata: non_empty(&hook.metadata),
            notification_target_arn: non_empty(&hook.topic_arn),
            role_arn: non_empty(&hook.role_arn),
            auto_scaling_group_name: Some(hook.group),
            lifecycle_hook_name: Some(hook.name),
        });
        Ok(Self::Output { lifecycle_hooks: Some(described.collect()) })
    }
}

impl Mutation for op::CompleteLifecycleAction {
    const FIELDS: &'static [&'static str] = &[
        "AutoScalingGroupName",
        "InstanceId",
        "LifecycleActionResult",
        "LifecycleActionToken",
        "LifecycleHookName",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let abandons = abandons("LifecycleActionResult", &input.lifecycle_action_result)?;
        let hook = (input.auto_scaling_group_name.as_str(), input.lifecycle_hook_name.as_str());
        let action = (input.lifecycle_action_token.as_ref(), input.instance_id.as_ref());
        change_action(tx, hook, action, |action| complete(action, abandons)).map(|()| Self::Output {})
    }
}

impl Mutation for op::RecordLifecycleActionHeartbeat {
    const FIELDS: &'static [&'static str] =
        &["AutoScalingGroupName", "InstanceId", "LifecycleActionToken", "LifecycleHookName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group::access(view, &input.auto_scaling_group_name)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let hook = (input.auto_scaling_group_name.as_str(), input.lifecycle_hook_name.as_str());
        let timeout_s =
            stored::get::<Hook>(tx, &child_id(hook.0, hook.1))?.unwrap_or_default().heartbeat_timeout_s;
        let deadline_ms = tx.now().plus_ms(u64::from(timeout_s) * 1000).0;
        let action = (input.lifecycle_action_token.as_ref(), input.instance_id.as_ref());
        change_action(tx, hook, action, |action| {
            action.deadline_ms = deadline_ms.min(action.global_deadline_ms)
        })?;
        Ok(Self::Output {})
    }
}
