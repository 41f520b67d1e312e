//! Actions on services.

use barque_proto::control::v1::ListServiceDeploymentsResponse as History;
use barque_proto::types::v1::ServiceDeployment;

use super::{Call, Field, Plan, Unpublish, count};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::service::Loaded;
use crate::pages::widget::diff;
use crate::ui::{Facts, Html, format};

/// ECS's limit for the desired count of a service.
const DESIRED_COUNT_MAX: u64 = 5000;

async fn load(context: &Context) -> Result<Loaded, ApiError> {
    Loaded::get(context, context.query("cluster"), context.query("service")).await
}

fn update(loaded: &Loaded) -> Call {
    Call::new("ecs:UpdateService")
        .with("cluster", loaded.service.cluster.as_str())
        .with("service", loaded.service.name.as_str())
}

fn plan(loaded: &Loaded, verb: &'static str, call: Call) -> Plan {
    let Loaded { service, view } = loaded;
    let facts = Facts::default()
        .fact("Cluster", &service.cluster)
        .fact("Current definition", link::definition(&service.family, service.revision))
        .fact("Tasks", format!("{} running, {} desired", view.running_count, service.desired_count));
    let precondition = loaded.primary().map(|primary| primary.id.to_string()).unwrap_or_default();
    Plan {
        facts,
        precondition,
        ..Plan::new(format!("{verb} {}", service.name), (loaded.url(), &service.name), verb, call)
    }
}

pub(super) async fn scale(context: &Context) -> Result<Plan, ApiError> {
    let loaded = load(context).await?;
    let current = u64::from(loaded.service.desired_count);
    let count = count(context, current)?;
    let effect = match count {
        _ if count == current => "The desired count stays the same.".to_owned(),
        0 => "All tasks stop, and the service no longer serves requests.".to_owned(),
        _ if count < current => format!("The scheduler stops {}.", format::plural(current - count, "task")),
        _ => format!("The scheduler starts {}.", format::plural(count - current, "task")),
    };
    let bounds = loaded.scaling_bounds(context).await.ok().flatten();
    Ok(Plan {
        effect: effect.into(),
        warning: bounds.map(|(minimum, maximum)| {
            format!("Automatic scaling may change the count again, to between {minimum} and {maximum}.")
        }),
        field: Some(Field {
            name: "count",
            label: "Desired tasks",
            value: count.to_string(),
            bounds: Some((0, DESIRED_COUNT_MAX)),
        }),
        is_destructive: false,
        precondition: String::new(),
        ..plan(&loaded, "Scale", update(&loaded).with("desiredCount", count))
    })
}

pub(super) async fn redeploy(context: &Context) -> Result<Plan, ApiError> {
    let loaded = load(context).await?;
    let is_deploying = loaded.primary().is_some_and(|primary| primary.rollout_state == "IN_PROGRESS");
    Ok(Plan {
        effect: "A new deployment replaces every task, with the same task definition. Image tags and secrets are resolved again.".into(),
        warning: is_deploying.then(|| "This replaces the deployment that is in progress.".to_owned()),
        ..plan(&loaded, "Redeploy", update(&loaded).with("forceNewDeployment", true))
    })
}

pub(super) async fn delete(context: &Context) -> Result<Plan, ApiError> {
    let loaded = load(context).await?;
    let Loaded { service, view } = &loaded;
    let call = Call::new("ecs:DeleteService")
        .with("cluster", service.cluster.as_str())
        .with("service", service.name.as_str())
        .with("force", true);

    let effect = format!(
        "The service {} in the cluster {} is deleted, which stops {} and cannot be undone. Its task definitions, \
         persistent volumes and log groups are kept.",
        service.name,
        service.cluster,
        format::plural(view.running_count + view.pending_count, "task"),
    );
    let unpublish = Unpublish::of(context, service).await?;
    let has_balancer = service.routing.as_ref().is_some_and(|routing| !routing.load_balancers.is_empty());
    let kept = "The load balancer is kept, and has no targets afterwards. Delete it with `barque lb rm`.";
    Ok(Plan {
        effect: effect.into(),
        warning: unpublish.as_ref().map(Unpublish::warning).or_else(|| has_balancer.then(|| kept.to_owned())),
        unpublish,
        ..plan(&loaded, "Delete", call)
    })
}

/// Returns the deployment that is in progress, and its ARN.
fn in_progress<'a>(loaded: &Loaded, history: &'a History) -> Option<(&'a ServiceDeployment, String)> {
    let deployment = history.deployments.first().filter(|latest| latest.status == "IN_PROGRESS")?;
    Some((
        deployment,
        format!("{}/{:019}", loaded.view.arn.replacen(":service/", ":service-deployment/", 1), deployment.id),
    ))
}

/// Rolls back the deployment in progress. Without one, or with the parameter `to`, deploys an earlier task definition.
pub(super) async fn roll_back(context: &Context) -> Result<Plan, ApiError> {
    let loaded = load(context).await?;
    let history = loaded.history(context).await?;
    let current = format!("{}:{}", loaded.service.family, loaded.service.revision);
    let completed = history.deployments.iter().filter_map(|each| match each.status.as_str() {
        "SUCCESSFUL" => Some(each.target),
        "ROLLBACK_SUCCESSFUL" => each.rollback.as_ref().map(|rollback| rollback.revision),
        _ => None,
    });
    let revisions = completed.filter_map(|id| history.revisions.iter().find(|revision| revision.id == id));
    let mut earlier: Vec<String> =
        revisions.map(|revision| format!("{}:{}", revision.family, revision.revision)).collect();
    let active = in_progress(&loaded, &history).filter(|_| context.query("to").is_empty());
    let requested = context.query("to");
    if active.is_none() {
        earlier.retain(|name| *name != current && (requested.is_empty() || name == requested));
    }
    let missing = || {
        ApiError::invalid(
            "The service has no earlier successful deployment with another task definition to return to.",
        )
    };
    let target = earlier.first().ok_or_else(missing)?;
    let (call, effect) = match active {
        Some((_, arn)) => (
            Call::new("ecs:StopServiceDeployment")
                .with("serviceDeploymentArn", arn)
                .with("stopType", "ROLLBACK"),
            format!("The deployment in progress stops, and the service returns to {target}."),
        ),
        None => (
            update(&loaded).with("taskDefinition", target.as_str()),
            format!("A new deployment replaces every task with one of {target}."),
        ),
    };
    let changes = diff::definitions(context, &current, target)
        .await
        .ok()
        .map(|changes| Html::element("div", "comparison", changes));
    Ok(Plan {
        effect: Html::text(effect).and(changes),
        precondition: call.command(),
        ..plan(&loaded, "Roll back", call)
    })
}

pub(super) async fn resume(context: &Context) -> Result<Plan, ApiError> {
    let loaded = load(context).await?;
    let history = loaded.history(context).await?;
    let paused = in_progress(&loaded, &history).and_then(|(deployment, arn)| {
        Some((
            deployment.progress.as_ref()?.pauses.iter().find(|pause| pause.status == "AWAITING_ACTION")?,
            arn,
        ))
    });
    let (pause, arn) = paused.ok_or_else(|| ApiError::invalid("The service has no paused deployment."))?;
    let call = Call::new("ecs:ContinueServiceDeployment")
        .with("serviceDeploymentArn", arn)
        .with("hookId", pause.id.to_string())
        .with("action", "CONTINUE");
    Ok(Plan {
        effect: format!("The deployment continues after the stage {}.", pause.stage).into(),
        is_destructive: false,
        precondition: call.command(),
        ..plan(&loaded, "Continue deploying", call)
    })
}
