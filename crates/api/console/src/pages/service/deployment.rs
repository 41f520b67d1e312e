//! The progress of a service's current deployment, and its history.

use barque_proto::control::v1::ListServiceDeploymentsResponse as History;
use barque_proto::types::v1::{Deployment, DeploymentProgress, ServiceDeployment, ServiceRevision};

use super::{Failures, Loaded};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::widget::{Progress, Steps, diff, div, humanize, two_lines};
use crate::ui::{Badge, Card, Filter, Html, Meter, Notice, Table, Tone, format};

/// The steps of a staged deployment, each with the lifecycle stages that it covers.
const STAGES: [(&str, &[&str]); 5] = [
    ("Start new tasks", &["RECONCILE_SERVICE", "PRE_SCALE_UP", "SCALE_UP", "POST_SCALE_UP"]),
    ("Shift test traffic", &["TEST_TRAFFIC_SHIFT", "POST_TEST_TRAFFIC_SHIFT"]),
    (
        "Shift production traffic",
        &["PRE_PRODUCTION_TRAFFIC_SHIFT", "PRODUCTION_TRAFFIC_SHIFT", "POST_PRODUCTION_TRAFFIC_SHIFT"],
    ),
    ("Bake", &["BAKE_TIME"]),
    ("Stop old tasks", &["CLEAN_UP"]),
];

fn name(revision: &ServiceRevision) -> String {
    format!("{}:{}", revision.family, revision.revision)
}

/// Returns a notice if the latest deployment is paused or did not succeed.
pub(super) fn outcome(loaded: &Loaded, history: Option<&History>) -> Html {
    let latest = history.and_then(|history| history.deployments.first());
    latest.filter(|_| loaded.service.status == "ACTIVE").and_then(|latest| notice(loaded, latest)).into()
}

/// Returns the card of the deployment in progress, if there is one.
pub(super) fn progress(loaded: &Loaded, history: Option<&History>, failures: Option<&Failures>) -> Html {
    let latest = history.and_then(|history| history.deployments.first());
    let failures = failures.filter(|failures| failures.is_primary);
    let primary = loaded.primary().filter(|primary| primary.rollout_state == "IN_PROGRESS");
    if primary.is_none() && loaded.service.deployments.len() < 2 {
        return Html::default();
    }
    let staged =
        latest.filter(|latest| latest.status == "IN_PROGRESS").and_then(|latest| latest.progress.as_ref());
    let mut steps =
        primary.map(|primary| staged.map_or_else(|| rolling_steps(loaded, primary), staged_steps));
    for (progress, ..) in steps.iter_mut().flat_map(|steps| &mut steps.0) {
        if failures.is_some() && *progress == Progress::Current {
            *progress = Progress::Failed;
        }
    }

    let steps = Html::from(steps.as_ref().map(Html::render));
    let revisions = loaded.service.deployments.iter().map(|each| revision(loaded, each, failures));
    let changes = Html::link(&loaded.url().with("tab", "deployments"), "History and changes");
    Card::new("Deployment", steps.and(div("revisions", [revisions.collect()]))).aside(changes).into()
}

fn notice(loaded: &Loaded, latest: &ServiceDeployment) -> Option<Notice> {
    let reason = latest.rollback.as_ref().map_or(&latest.status_reason, |rollback| &rollback.reason);
    let (tone, title) = match latest.status.as_str() {
        "ROLLBACK_IN_PROGRESS" => (Tone::Warning, "The deployment is being rolled back."),
        "ROLLBACK_SUCCESSFUL" => (Tone::Warning, "The latest deployment was rolled back."),
        "ROLLBACK_FAILED" => (Tone::Bad, "The rollback failed."),
        "STOPPED" => (Tone::Bad, "The latest deployment was stopped."),
        "IN_PROGRESS" => {
            let pauses = &latest.progress.as_ref()?.pauses;
            let pause =
                pauses.iter().find(|pause| pause.status == "AWAITING_ACTION" && pause.function.is_none())?;
            let detail = Html::text(format!("The hook at {} times out ", pause.stage))
                .and(Html::time(pause.expires_at_ms))
                .and(". ");
            let button = Html::button(&loaded.action("continue-deployment"), "Continue", "small");
            return Some(Notice::new(Tone::Busy, "The deployment is paused.", detail.and(button)));
        }
        _ => return None,
    };
    Some(Notice::new(tone, title, reason))
}

fn progress_at(index: usize, current: usize) -> Progress {
    match index.cmp(&current) {
        std::cmp::Ordering::Less => Progress::Done,
        std::cmp::Ordering::Equal => Progress::Current,
        std::cmp::Ordering::Greater => Progress::Upcoming,
    }
}

fn staged_steps(progress: &DeploymentProgress) -> Steps {
    let current =
        STAGES.iter().position(|(_, stages)| stages.contains(&progress.stage.as_str())).unwrap_or(0);
    let state = match progress.stage.as_str() {
        "PRODUCTION_TRAFFIC_SHIFT" => format!("At {}%", f64::from(progress.production_thousandths) / 1000.0),
        stage => humanize(stage),
    };
    let detail = Html::text(format!("{state}, entered ")).and(Html::time(progress.entered_at_ms));
    let step = |(index, (label, _)): (usize, &(&'static str, _))| {
        (progress_at(index, current), *label, (index == current).then(|| detail.clone()).into())
    };
    Steps(STAGES.iter().enumerate().map(step).collect())
}

/// The first two steps of a rolling deployment overlap, so both show their counts.
fn rolling_steps(loaded: &Loaded, primary: &Deployment) -> Steps {
    let (running, _) = loaded.counts(primary.id);
    let old = loaded.view.running_count.saturating_sub(running);
    // A task that is about to crash also runs for a moment.
    let current = if running.min(loaded.view.healthy_count) < primary.desired_count {
        0
    } else if old > 0 {
        1
    } else {
        2
    };
    Steps(vec![
        (progress_at(0, current), "Start new tasks", tasks_label(running, primary.desired_count).into()),
        (progress_at(1, current), "Stop old tasks", format!("{old} left").into()),
        (progress_at(2, current), "Reach a steady state", Html::default()),
    ])
}

/// An old deployment keeps its tasks for as long as they are needed, although it desires none.
fn tasks_label(running: u32, desired: u32) -> String {
    if running > desired { format!("{running} running") } else { format!("{running} of {desired} running") }
}

fn revision(loaded: &Loaded, deployment: &Deployment, failures: Option<&Failures>) -> Html {
    let (running, pending) = loaded.counts(deployment.id);
    let role = match (&deployment.task_set, deployment.status.as_str()) {
        (Some(_), status) => humanize(status),
        (None, "PRIMARY") => "New".to_owned(),
        (None, _) => "Old".to_owned(),
    };
    let failed = loaded.url().with("tab", "tasks").with("status", "stopped");
    let failures = failures.filter(|_| deployment.status == "PRIMARY");
    let failed = failures.map(|failures| Html::link(&failed, Badge::new(Tone::Bad, failures.summary())));
    let label = format!("{}, {pending} pending", tasks_label(running, deployment.desired_count));
    div(
        "revision",
        [
            Html::element("span", "tag", role),
            link::definition(&deployment.family, deployment.revision),
            Meter::new(running, deployment.desired_count.max(running)).label(label).into(),
            Html::element("span", "", failed),
        ],
    )
}

pub(super) async fn history(context: &Context, loaded: &Loaded) -> Result<Html, ApiError> {
    let history = loaded.history(context).await?;
    let find = |id: u64| history.revisions.iter().find(|revision| revision.id == id);
    let current = format!("{}:{}", loaded.service.family, loaded.service.revision);
    let row = |each: &ServiceDeployment| {
        let target = find(each.target);
        let can_restore = each.status == "SUCCESSFUL" && loaded.service.status == "ACTIVE";
        let restore = target.map(name).filter(|name| can_restore && *name != current);
        let reason = each.rollback.as_ref().map_or(&each.status_reason, |rollback| &rollback.reason);
        [
            target.map_or_else(
                || Html::muted("Expired"),
                |target| link::definition(&target.family, target.revision),
            ),
            two_lines(Badge::status(&each.status), reason),
            Html::time(each.created_at_ms),
            (each.finished_at_ms > 0)
                .then(|| format::duration(each.finished_at_ms.saturating_sub(each.created_at_ms)))
                .into(),
            each.failed_tasks.into(),
            restore
                .map(|name| {
                    Html::button(&loaded.action("roll-back").with("to", name), "Roll back to this", "small")
                })
                .into(),
        ]
    };
    let table = Table::new(
        &context.url,
        &["Definition", "Status", "~Started", "#~Duration", "#~Failed starts", "#Action"],
    )
    .page_rows(10)
    .empty("No deployments", "A service with an external deployment controller has task sets instead.")
    .rows(history.deployments.iter().map(row));
    let table = Card::new("History", table);
    Ok(Html::from(table).and(changes(context, &history).await))
}

/// Compares the definitions in the parameters `from` and `to`, which are the two latest ones by default.
async fn changes(context: &Context, history: &History) -> Option<Card> {
    let mut names: Vec<String> = Vec::new();
    for name in history.revisions.iter().map(name) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let selected = |parameter: &str, default: usize| {
        names.iter().find(|name| *name == context.query(parameter)).or(names.get(default))
    };
    let from = selected("from", 1)?;
    let to = selected("to", 0)?;
    let changes = diff::definitions(context, from, to).await;
    let options = || names.iter().map(|name| (name, name));
    let filter =
        Filter::new(&context.url).choice("from", "From", from, options()).choice("to", "To", to, options());
    Some(Card::new("Changes between revisions", div("comparison", [filter.into(), changes.into()])))
}
