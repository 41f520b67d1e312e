//! Target groups with their share of traffic and the health of their targets.

use askama::Template;
use serde_json::{Value, json};

use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Document as _;
use crate::ui::{Badge, Html, Tone, format};

/// The number of targets that a group lists, those with problems first.
const TARGETS_SHOWN: usize = 6;

/// A target group, or a Classic Load Balancer.
#[derive(Template)]
#[template(path = "pages/target_group.html")]
pub(crate) struct TargetGroup {
    name: String,
    pub(crate) detail: Html,
    /// The position in a [`Weights`] bar, and the percentage of traffic.
    pub(crate) share: Option<(usize, String)>,
    health: Html,
    /// The name, state and explanation of each listed target.
    targets: Vec<(String, Html, String)>,
    omitted: usize,
    error: Html,
}

impl TargetGroup {
    pub(crate) async fn load(context: &Context, arn: &str) -> Self {
        let output = context
            .api
            .invoke("elasticloadbalancing:DescribeTargetHealth", json!({"TargetGroupArn": arn}))
            .await;
        let target = |each: &Value| {
            let name = format!("{}:{}", each.text("/Target/Id"), each.number("/Target/Port"));
            [name, each.text("/TargetHealth/State").into(), each.text("/TargetHealth/Description").into()]
        };
        let targets =
            output.map(|output| output.items("/TargetHealthDescriptions").iter().map(target).collect());
        Self::new(link::target_group_name(arn), targets)
    }

    pub(crate) async fn load_classic(context: &Context, name: &str) -> Self {
        let action = "elasticloadbalancing@2012-06-01:DescribeInstanceHealth";
        let output = context.api.invoke(action, json!({"LoadBalancerName": name})).await;
        let target = |each: &Value| {
            let state = if each.text("/State") == "InService" { "healthy" } else { "unhealthy" };
            let description =
                Some(each.text("/Description")).filter(|text| *text != "N/A").unwrap_or_default();
            [each.text("/InstanceId"), state, description].map(str::to_owned)
        };
        Self::new(name, output.map(|output| output.items("/InstanceStates").iter().map(target).collect()))
    }

    fn new(name: &str, targets: Result<Vec<[String; 3]>, ApiError>) -> Self {
        let error = targets.as_ref().err().cloned();
        let mut targets = targets.unwrap_or_default();
        targets
            .sort_by_cached_key(|[name, state, _]| (state == "healthy", state != "unhealthy", name.clone()));
        let count = |wanted: &str| targets.iter().filter(|[_, state, _]| state == wanted).count();
        let healthy = count("healthy");
        let total = targets.len();
        let tone = match (healthy, count("unhealthy")) {
            (0, 1..) => Tone::Bad,
            (_, 1..) => Tone::Warning,
            _ if healthy < total => Tone::Busy,
            _ => Tone::Good,
        };
        let [healthy_text, total_text] = [healthy, total].map(|count| format::count(count as u64));
        let health = match total {
            0 => Badge::new(Tone::Neutral, "No targets"),
            _ => Badge::new(tone, format!("{healthy_text} of {total_text} healthy")),
        };
        let row = |[name, state, description]: [String; 3]| (name, Badge::status(&state).into(), description);
        Self {
            name: name.to_owned(),
            detail: Html::default(),
            share: None,
            health: error.is_none().then_some(health).into(),
            targets: targets.into_iter().take(TARGETS_SHOWN).map(row).collect(),
            omitted: total.saturating_sub(TARGETS_SHOWN),
            error: error.into(),
        }
    }
}

/// The target groups to which a listener or a rule forwards, each with its percentage of the traffic.
#[derive(Default, Template)]
#[template(path = "pages/weights.html")]
pub(crate) struct Weights(pub(crate) Vec<(String, f64)>);

impl Weights {
    /// Reads the `Actions` of a rule or the `DefaultActions` of a listener.
    pub(crate) fn of(actions: &[Value]) -> Self {
        let Some(action) = actions.iter().find(|action| action.text("/Type") == "forward") else {
            return Self::default();
        };
        let groups = match action.items("/ForwardConfig/TargetGroups") {
            [] => std::slice::from_ref(action),
            groups => groups,
        };
        let weight = |group: &Value| group["Weight"].as_f64().unwrap_or(1.0);
        let total = groups.iter().map(weight).sum::<f64>().max(1.0);
        Self(
            groups
                .iter()
                .map(|group| (group.text("/TargetGroupArn").to_owned(), weight(group) * 100.0 / total))
                .collect(),
        )
    }

    /// Returns the position of a group in the bar, and its percentage as text.
    pub(crate) fn share(&self, arn: &str) -> Option<(usize, String)> {
        let (index, (_, percent)) = self.0.iter().enumerate().find(|(_, (own, _))| own == arn)?;
        Some((index, format!("{}%", (percent * 10.0).round() / 10.0)))
    }

    /// Returns the left edge and the width of each segment, in percent.
    fn segments(&self) -> Vec<(f64, f64)> {
        self.0
            .iter()
            .scan(0.0, |left, (_, width)| Some((std::mem::replace(left, *left + width), *width)))
            .collect()
    }
}
