//! The metric that a target tracking policy follows.

use std::collections::BTreeMap;

use barque_model::Monitoring;
use barque_monitoring::{Alarm, Metric, MetricQuery, MetricStat};
use barque_service_kit::Error;

use crate::shapes::{
    CustomizedMetricSpecification, MetricType, PredefinedMetricSpecification, TargetTrackingMetricDataQuery,
    TargetTrackingScalingPolicyConfiguration,
};
use crate::target::parse_resource_id;

const PERIOD_S: u32 = Monitoring::STANDARD_PERIOD_S;

/// Returns an alarm in which only the metric is set.
pub(super) fn alarm(
    configuration: &TargetTrackingScalingPolicyConfiguration,
    resource_id: &str,
) -> Result<Alarm, Error> {
    let (metric, metrics) = match (
        &configuration.predefined_metric_specification,
        &configuration.customized_metric_specification,
    ) {
        (Some(specification), None) => (Some(predefined(specification, resource_id)?), Vec::new()),
        (None, Some(specification)) => customized(specification)?,
        _ => return Err(Error::invalid("Specify either a predefined or a customized metric specification.")),
    };
    Ok(Alarm { metric, metrics, ..Alarm::default() })
}

fn predefined(specification: &PredefinedMetricSpecification, resource_id: &str) -> Result<MetricStat, Error> {
    const HIGH: u32 = Monitoring::HIGH_RESOLUTION_PERIOD_S;
    const UTILIZATIONS: [(MetricType, &str, u32); 4] = [
        (MetricType::ECSServiceAverageCPUUtilization, "CPUUtilization", PERIOD_S),
        (MetricType::ECSServiceAverageMemoryUtilization, "MemoryUtilization", PERIOD_S),
        (MetricType::ECSServiceAverageCPUUtilizationHighResolution, "CPUUtilization", HIGH),
        (MetricType::ECSServiceAverageMemoryUtilizationHighResolution, "MemoryUtilization", HIGH),
    ];
    let metric_type = specification.predefined_metric_type;
    let label = specification.resource_label.as_deref();
    if metric_type == MetricType::ALBRequestCountPerTarget {
        return requests_per_target(label.unwrap_or_default());
    }
    let Some(&(_, name, period_s)) = UTILIZATIONS.iter().find(|(own, ..)| *own == metric_type) else {
        return Err(Error::invalid(format!(
            "The metric type {} does not apply to ECS services.",
            metric_type.as_str()
        )));
    };
    if label.is_some() {
        return Err(Error::invalid(
            "ResourceLabel applies only to the metric type ALBRequestCountPerTarget.",
        ));
    }
    let key = parse_resource_id(resource_id)?;
    let metric = Metric::new(
        "AWS/ECS",
        name,
        [("ClusterName", key.cluster.as_str()), ("ServiceName", key.name.as_str())],
    );
    Ok(MetricStat { metric: Some(metric), period_s, stat: "Average".to_owned(), unit: "Percent".to_owned() })
}

fn requests_per_target(label: &str) -> Result<MetricStat, Error> {
    let parts: Vec<&str> = label.split('/').collect();
    if !matches!(parts[..], ["app", _, _, "targetgroup", _, _]) || parts.contains(&"") {
        return Err(Error::invalid("ResourceLabel must have the form app/NAME/ID/targetgroup/NAME/ID."));
    }
    let balancer = parts[..3].join("/");
    let group = parts[3..].join("/");
    let dimensions = [("LoadBalancer", balancer.as_str()), ("TargetGroup", group.as_str())];
    let metric = Metric::new("AWS/ApplicationELB", "RequestCountPerTarget", dimensions);
    Ok(MetricStat { metric: Some(metric), period_s: PERIOD_S, stat: "Sum".to_owned(), unit: String::new() })
}

fn customized(
    specification: &CustomizedMetricSpecification,
) -> Result<(Option<MetricStat>, Vec<MetricQuery>), Error> {
    let CustomizedMetricSpecification { dimensions, metric_name, metrics, namespace, statistic, unit } =
        specification;
    let dimensions: Vec<_> = dimensions.iter().flatten().map(|it| (&it.name, &it.value)).collect();
    match (metrics.as_deref().unwrap_or_default(), metric_name, namespace, statistic) {
        ([], Some(name), Some(namespace), Some(statistic)) => {
            let metric = Some(metric(namespace, name, &dimensions)?);
            let stat = statistic.as_str().to_owned();
            let unit = unit.clone().unwrap_or_default();
            Ok((Some(MetricStat { metric, period_s: PERIOD_S, stat, unit }), Vec::new()))
        }
        (queries @ [_, ..], None, None, None) if dimensions.is_empty() && unit.is_none() => {
            Ok((None, queries.iter().map(query).collect::<Result<_, _>>()?))
        }
        _ => Err(Error::invalid(
            "A customized metric needs either Metrics, or MetricName, Namespace and Statistic.",
        )),
    }
}

fn query(query: &TargetTrackingMetricDataQuery) -> Result<MetricQuery, Error> {
    let metric_stat = query.metric_stat.as_ref().map(|stat| {
        let dimensions: Vec<_> =
            stat.metric.dimensions.iter().flatten().map(|it| (&it.name, &it.value)).collect();
        let namespace = stat.metric.namespace.as_deref();
        let name = stat.metric.metric_name.as_deref();
        let metric = Some(metric(namespace.unwrap_or_default(), name.unwrap_or_default(), &dimensions)?);
        let unit = stat.unit.clone().unwrap_or_default();
        Ok::<_, Error>(MetricStat { metric, period_s: PERIOD_S, stat: stat.stat.clone(), unit })
    });
    Ok(MetricQuery {
        id: query.id.clone(),
        metric_stat: metric_stat.transpose()?,
        expression: query.expression.clone().unwrap_or_default(),
        label: query.label.clone().unwrap_or_default(),
        return_data: query.return_data.unwrap_or(true),
        period_s: 0,
    })
}

fn metric(namespace: &str, name: &str, pairs: &[(&String, &String)]) -> Result<Metric, Error> {
    let dimensions: BTreeMap<_, _> =
        pairs.iter().map(|&(name, value)| (name.clone(), value.clone())).collect();
    if dimensions.len() < pairs.len() {
        return Err(Error::invalid("The dimensions of a metric must have distinct names."));
    }
    Ok(Metric { namespace: namespace.to_owned(), name: name.to_owned(), dimensions })
}
