//! Actions on tasks, instances and Auto Scaling groups.

use serde_json::json;

use super::{Call, Field, Plan, count, input};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::pages::{instance, link, task};
use crate::ui::{Badge, Facts, format};
use crate::url::Url;

pub(super) async fn stop_task(context: &Context) -> Result<Plan, ApiError> {
    let view = task::get(context, context.query("cluster"), context.query("task")).await?;
    let task = view.task.unwrap_or_default();
    let reason = input(context, "reason").unwrap_or("Stopped from the console");
    let call = Call::new("ecs:StopTask")
        .with("cluster", task.cluster.as_str())
        .with("task", task.id.as_str())
        .with("reason", reason);
    let name = format::short_id(&task.id);
    let outcome = if task.service.is_empty() {
        "Nothing restarts the task."
    } else {
        "The service starts a replacement."
    };
    Ok(Plan {
        facts: Facts::default()
            .fact("Status", Badge::status(&task.last_status))
            .fact("Service", link::service(&task.cluster, &task.service))
            .fact("Definition", link::definition(&task.family, task.revision))
            .fact("Instance", link::instance(&task.cluster, &task.instance, &view.instance_name)),
        effect: format!(
            "The containers receive their stop signal, and are killed after their stop timeout. {outcome}"
        )
        .into(),
        field: Some(Field { name: "reason", label: "Reason", value: reason.to_owned(), bounds: None }),
        ..Plan::new(
            format!("Stop task {name}"),
            (Url::new(["tasks", &task.cluster, &task.id]), &format!("Task {name}")),
            "Stop task",
            call,
        )
    })
}

pub(super) async fn set_instance_status(context: &Context, status: &'static str) -> Result<Plan, ApiError> {
    let (instance, view) =
        instance::get(context, context.query("cluster"), context.query("instance")).await?;
    let call = Call::new("ecs:UpdateContainerInstancesState")
        .with("cluster", instance.cluster.as_str())
        .with("containerInstances", vec![instance.id.as_str()])
        .with("status", status);
    let (verb, effect) = match status {
        "DRAINING" => (
            "Drain",
            "The instance receives no new tasks, and services move their tasks to other instances. Standalone tasks keep running.",
        ),
        _ => ("Activate", "The instance receives new tasks again."),
    };
    let url = Url::new(["instances", &instance.cluster, &instance.id]);
    Ok(Plan {
        facts: Facts::default()
            .fact("Cluster", &instance.cluster)
            .fact("Status", Badge::status(&instance.status))
            .fact("Running tasks", view.running_task_count),
        effect: effect.into(),
        is_destructive: status == "DRAINING",
        ..Plan::new(format!("{verb} {}", instance.name), (url, &instance.name), verb, call)
    })
}

pub(super) async fn scale_group(context: &Context) -> Result<Plan, ApiError> {
    let name = context.query("group");
    let output = context
        .api
        .invoke("autoscaling:DescribeAutoScalingGroups", json!({"AutoScalingGroupNames": [name]}))
        .await?;
    let missing = || ApiError::not_found(format!("The Auto Scaling group '{name}' does not exist."));
    let group = output.items("/AutoScalingGroups").first().ok_or_else(missing)?;
    let [current, minimum, maximum] =
        ["/DesiredCapacity", "/MinSize", "/MaxSize"].map(|member| group.number(member));
    let count = count(context, current)?;
    let effect = match count {
        _ if count == current => "The desired capacity stays the same.".to_owned(),
        _ if count < current => {
            format!("The group drains and terminates {}.", format::plural(current - count, "instance"))
        }
        _ => format!("The group launches {}.", format::plural(count - current, "instance")),
    };
    let call = Call::new("autoscaling:SetDesiredCapacity")
        .with("AutoScalingGroupName", name)
        .with("DesiredCapacity", count);
    Ok(Plan {
        facts: Facts::default()
            .fact("Desired capacity", current)
            .fact("Allowed range", format!("{minimum} to {maximum}")),
        effect: effect.into(),
        field: Some(Field {
            name: "count",
            label: "Desired instances",
            value: count.to_string(),
            bounds: Some((minimum, maximum)),
        }),
        is_destructive: false,
        ..Plan::new(format!("Scale {name}"), (Url::new(["auto-scaling-groups", name]), name), "Scale", call)
    })
}
