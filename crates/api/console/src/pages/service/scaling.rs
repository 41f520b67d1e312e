//! The automatic scaling of a service.

use serde_json::{Value, json};

use super::Loaded;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Cell::{Code, Custom, Status, Text, Time};
use crate::pages::listing::{Document as _, Listing};
use crate::pages::widget::{div, lines, two_lines};
use crate::ui::{Card, Html, Table};
use crate::url::Url;

const RECENT_ACTIVITIES: u32 = 3;

const ACTIVITIES: Listing = Listing {
    noun: "scaling activities",
    action: "application-autoscaling:DescribeScalingActivities",
    items: "/ScalingActivities",
    columns: &[
        ("Time", Time("/StartTime")),
        ("Activity and reason", Custom(activity)),
        ("Status", Status("/StatusCode")),
    ],
    page_rows: 20,
    ..Listing::MAIN
};

const POLICIES: Listing = Listing {
    noun: "scaling policies",
    action: "application-autoscaling:DescribeScalingPolicies",
    items: "/ScalingPolicies",
    columns: &[("Policy", Custom(policy)), ("Alarms", Custom(alarms))],
    prefix: "policies-",
    hint: "aws application-autoscaling put-scaling-policy help",
    ..Listing::SECTION
};

const SCHEDULED: Listing = Listing {
    noun: "scheduled actions",
    action: "application-autoscaling:DescribeScheduledActions",
    items: "/ScheduledActions",
    columns: &[
        ("Name", Text("/ScheduledActionName")),
        ("Schedule", Code("/Schedule")),
        ("#Minimum", Text("/ScalableTargetAction/MinCapacity")),
        ("#Maximum", Text("/ScalableTargetAction/MaxCapacity")),
    ],
    prefix: "scheduled-",
    ..Listing::SECTION
};

fn activity(activity: &Value) -> Html {
    let details: Value = serde_json::from_str(activity.text("/Details")).unwrap_or_default();
    let failure =
        if activity.text("/StatusCode") == "Successful" { "" } else { activity.text("/StatusMessage") };
    let reasons = [activity.text("/Cause"), details.text("/calculation"), failure];
    two_lines(activity.text("/Description"), lines(reasons.into_iter().filter(|reason| !reason.is_empty())))
}

fn policy(policy: &Value) -> Html {
    let tracking = &policy["TargetTrackingScalingPolicyConfiguration"];
    let metric = tracking["PredefinedMetricSpecification"]["PredefinedMetricType"]
        .as_str()
        .unwrap_or("a custom metric");
    let summary = tracking["TargetValue"].as_f64().map(|target| format!("Keeps {metric} at {target}"));
    two_lines(policy.text("/PolicyName"), summary.unwrap_or_else(|| "Scales in steps".to_owned()))
}

fn alarms(policy: &Value) -> Html {
    lines(policy.items("/Alarms").iter().map(|alarm| {
        let name = alarm.text("/AlarmName");
        let label = [("-AlarmHigh-", "High"), ("-AlarmLow-", "Low")]
            .into_iter()
            .find(|(part, _)| name.contains(part));
        Html::link(&Url::new(["alarms", name]), label.map_or(name, |(_, label)| label))
    }))
}

fn input(loaded: &Loaded) -> Value {
    json!({"ServiceNamespace": "ecs", "ResourceId": loaded.scaling_id()})
}

impl Loaded {
    /// Returns the minimum and the maximum of the service's scalable target, if it has one.
    pub(crate) async fn scaling_bounds(&self, context: &Context) -> Result<Option<(u64, u64)>, ApiError> {
        let input = json!({"ServiceNamespace": "ecs", "ResourceIds": [self.scaling_id()]});
        let output = context.api.invoke("application-autoscaling:DescribeScalableTargets", input).await?;
        Ok(output
            .items("/ScalableTargets")
            .first()
            .map(|target| (target.number("/MinCapacity"), target.number("/MaxCapacity"))))
    }
}

/// Describes the range within which the service is scaled. The result is empty if the caller may not read it.
pub(super) async fn range(context: &Context, loaded: &Loaded) -> Html {
    match loaded.scaling_bounds(context).await {
        Ok(Some((minimum, maximum))) => format!("Scales between {minimum} and {maximum}").into(),
        Ok(None) => "No automatic scaling".into(),
        Err(_) => Html::default(),
    }
}

pub(super) async fn recent(context: &Context, loaded: &Loaded) -> Result<Html, ApiError> {
    let mut input = input(loaded);
    input["MaxResults"] = RECENT_ACTIVITIES.into();
    let output = context.api.invoke(ACTIVITIES.action, input).await?;
    let rows = output
        .items(ACTIVITIES.items)
        .iter()
        .map(|each| ACTIVITIES.columns.iter().map(|(_, cell)| cell.render(each)));
    let names: Vec<_> = ACTIVITIES.columns.iter().map(|(name, _)| *name).collect();
    Ok(match output.items(ACTIVITIES.items) {
        [] => Html::muted("Automatic scaling has not changed the desired count."),
        _ => Table::new(&context.url, &names).rows(rows).into(),
    })
}

pub(super) async fn tab(context: &Context, loaded: &Loaded) -> Html {
    let (activities, policies, scheduled, range) = tokio::join!(
        ACTIVITIES.show(context, input(loaded)),
        POLICIES.show(context, input(loaded)),
        SCHEDULED.show(context, input(loaded)),
        range(context, loaded),
    );
    let side = [
        Card::new("Policies", policies).aside(Html::muted(range)),
        Card::new("Scheduled actions", scheduled),
    ];
    div("columns main-side", [Card::new("Activities", activities).into(), div("stack", side.map(Html::from))])
}
