//! The load balancers of a service: traffic weights, target health and requests.

use barque_proto::types::v1::target_group::Kind;
use barque_proto::types::v1::{LoadBalancer, Service, ServiceRevision};
use serde_json::json;

use super::Loaded;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Document as _;
use crate::pages::widget::chart::Series;
use crate::pages::widget::div;
use crate::pages::widget::targets::{TargetGroup, Weights};
use crate::ui::{Card, Html};

pub(super) fn balancers(service: &Service) -> &[LoadBalancer] {
    service.routing.as_ref().map_or(&[], |routing| &routing.load_balancers)
}

pub(super) fn kind(balancer: &LoadBalancer) -> Option<&Kind> {
    balancer.group.as_ref()?.kind.as_ref()
}

/// Returns the ARNs of the primary and the alternate target group, as far as they exist.
pub(super) fn groups(balancer: &LoadBalancer) -> Vec<&str> {
    let Some(Kind::Arn(primary)) = kind(balancer) else { return Vec::new() };
    let alternate = balancer.advanced.iter().map(|advanced| advanced.alternate_target_group_arn.as_str());
    [primary.as_str()].into_iter().chain(alternate).filter(|arn| !arn.is_empty()).collect()
}

/// Returns the request counts of the service's target groups and Classic Load Balancers.
pub(super) async fn request_series(context: &Context, service: &Service) -> Vec<Series> {
    let mut series = Vec::new();
    for balancer in balancers(service) {
        if let Some(Kind::ClassicName(name)) = kind(balancer) {
            series.push(Series::new(name, ("AWS/ELB", "RequestCount"), &[("LoadBalancerName", name)], "Sum"));
            continue;
        }
        let arns = groups(balancer);
        let input = json!({"TargetGroupArns": arns});
        let Ok(output) = context.api.invoke("elasticloadbalancing:DescribeTargetGroups", input).await else {
            continue;
        };
        for arn in arns {
            let group =
                output.items("/TargetGroups").iter().find(|group| group.text("/TargetGroupArn") == arn);
            let owner =
                group.and_then(|group| group.text("/LoadBalancerArns/0").split_once(":loadbalancer/"));
            if let Some((_, owner)) = owner.filter(|(_, owner)| owner.starts_with("app/")) {
                let dimensions = [("LoadBalancer", owner), ("TargetGroup", link::resource_of(arn))];
                series.push(Series::new(
                    link::target_group_name(arn),
                    ("AWS/ApplicationELB", "RequestCount"),
                    &dimensions,
                    "Sum",
                ));
            }
        }
    }
    series
}

/// Returns the weights of a listener rule, or of a Network Load Balancer's listener, in the order of `order`.
async fn weights(context: &Context, arn: &str, order: &[&str]) -> Result<Weights, ApiError> {
    let (action, input, actions) = match arn.contains(":listener/") {
        true => (
            "elasticloadbalancing:DescribeListeners",
            json!({"ListenerArns": [arn]}),
            "/Listeners/0/DefaultActions",
        ),
        false => ("elasticloadbalancing:DescribeRules", json!({"RuleArns": [arn]}), "/Rules/0/Actions"),
    };
    let mut weights = Weights::of(context.api.invoke(action, input).await?.items(actions));
    for group in order {
        if weights.share(group).is_none() {
            weights.0.push(((*group).to_owned(), 0.0));
        }
    }
    weights.0.sort_by_key(|(arn, _)| order.iter().position(|own| own == arn).unwrap_or(usize::MAX));
    Ok(weights)
}

/// Names the task definitions whose tasks register with the target group `arn` of `balancer`.
fn registrants(loaded: &Loaded, revisions: &[ServiceRevision], balancer: &LoadBalancer, arn: &str) -> Html {
    let alternate = groups(balancer).get(1).copied();
    let mut names = Html::default();
    for revision in revisions
        .iter()
        .filter(|revision| loaded.service.deployments.iter().any(|each| each.id == revision.id))
    {
        let alternates = revision.routing.as_ref().map_or(&[][..], |routing| &routing.active_alternates);
        if alternates.iter().any(|each| Some(each.as_str()) == alternate) == (Some(arn) == alternate) {
            names = names.and(link::definition(&revision.family, revision.revision)).and(" ");
        }
    }
    names
}

async fn balancer(
    context: &Context,
    loaded: &Loaded,
    revisions: &[ServiceRevision],
    balancer: &LoadBalancer,
) -> Html {
    if let Some(Kind::ClassicName(name)) = kind(balancer) {
        return div("target-groups", [Html::render(&TargetGroup::load_classic(context, name).await)]);
    }
    let arns = groups(balancer);
    let weights =
        match balancer.advanced.as_ref().filter(|advanced| !advanced.production_listener_rule.is_empty()) {
            Some(advanced) => Some(weights(context, &advanced.production_listener_rule, &arns).await),
            None => None,
        };
    let mut shown = Html::default();
    for arn in arns {
        let mut group = TargetGroup::load(context, arn).await;
        group.share = weights.as_ref().and_then(|weights| weights.as_ref().ok()?.share(arn));
        group.detail = registrants(loaded, revisions, balancer, arn);
        shown = shown.and(Html::render(&group));
    }
    Html::from(weights.map(|weights| weights.map(|weights| Html::render(&weights))))
        .and(div("target-groups", [shown]))
}

/// Returns the card, which is empty for a service without a load balancer.
pub(super) async fn card(context: &Context, loaded: &Loaded, revisions: &[ServiceRevision]) -> Html {
    let mut body = Html::default();
    for each in balancers(&loaded.service) {
        body = body.and(div("balancer", [balancer(context, loaded, revisions, each).await]));
    }
    (!body.is_empty()).then(|| Card::new("Traffic and target health", body)).into()
}
