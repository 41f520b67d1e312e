//! `DiscoverInstances`.

use std::collections::BTreeMap;

use barque_routing::cloud_map::Namespace;
use barque_service_kit::{Access, Error, Query, View};
use rand::seq::SliceRandom;

use super::{health_of, registrations};
use crate::shapes::{
    DiscoverInstancesRequest, DiscoverInstancesResponse, HealthStatus, HealthStatusFilter,
    HttpInstanceSummary, op,
};
use crate::{PAGE_SIZE, namespace, service};

impl Query for op::DiscoverInstances {
    const FIELDS: &'static [&'static str] = &[
        "NamespaceName",
        "ServiceName",
        "MaxResults",
        "QueryParameters",
        "OptionalParameters",
        "HealthStatus",
    ];

    fn access(view: &View<'_>, input: &DiscoverInstancesRequest) -> Result<Vec<Access>, Error> {
        // An ARN must not bypass a condition on the name.
        let namespace = Namespace::named(view, &input.namespace_name)?;
        let service =
            namespace.as_ref().map(|it| service::named(view, it, &input.service_name)).transpose()?;
        let namespace_name = namespace.as_ref().map_or(&input.namespace_name, |it| &it.http_name);
        let service_name = service.flatten().map_or_else(|| input.service_name.clone(), |it| it.name);
        let access = Access::default().key("servicediscovery:NamespaceName", namespace_name);
        Ok(vec![access.key("servicediscovery:ServiceName", service_name)])
    }

    fn run(view: &View<'_>, input: &DiscoverInstancesRequest) -> Result<DiscoverInstancesResponse, Error> {
        let namespace_name = &input.namespace_name;
        let service_name = &input.service_name;
        let namespace =
            Namespace::named(view, namespace_name)?.ok_or_else(|| namespace::not_found(namespace_name))?;
        let service = service::named(view, &namespace, service_name)?
            .ok_or_else(|| service::not_found(service_name))?;
        let summaries =
            registrations(view).members(view, &service).into_values().map(|member| HttpInstanceSummary {
                namespace_name: Some(namespace.http_name.clone()),
                service_name: Some(service.name.clone()),
                health_status: Some(health_of(&member)),
                attributes: Some(member.attributes(view.scope())),
                instance_id: Some(member.id),
            });
        let mut found: Vec<_> = summaries.filter(|it| has_all(it, input.query_parameters.as_ref())).collect();
        // An instance whose health nothing checks passes every filter.
        let is_not = |status| move |instance: &HttpInstanceSummary| instance.health_status != Some(status);
        match input.health_status.unwrap_or(HealthStatusFilter::Healthy) {
            HealthStatusFilter::Healthy => found.retain(is_not(HealthStatus::Unhealthy)),
            HealthStatusFilter::Unhealthy => found.retain(is_not(HealthStatus::Healthy)),
            HealthStatusFilter::HealthyOrElseAll => prefer(&mut found, is_not(HealthStatus::Unhealthy)),
            HealthStatusFilter::All => {}
        }
        prefer(&mut found, |instance| has_all(instance, input.optional_parameters.as_ref()));
        found.shuffle(&mut rand::rng());
        found.truncate(input.max_results.unwrap_or(PAGE_SIZE).try_into().unwrap_or_default());
        Ok(DiscoverInstancesResponse { instances: Some(found), instances_revision: None })
    }
}

fn has_all(instance: &HttpInstanceSummary, parameters: Option<&BTreeMap<String, String>>) -> bool {
    let has =
        |(key, value)| instance.attributes.as_ref().and_then(|all| all.get::<String>(key)) == Some(value);
    parameters.into_iter().flatten().all(has)
}

/// Keeps only the preferred instances, unless there are none.
fn prefer(instances: &mut Vec<HttpInstanceSummary>, is_preferred: impl Fn(&HttpInstanceSummary) -> bool) {
    if instances.iter().any(&is_preferred) {
        instances.retain(is_preferred);
    }
}
