//! Services: their lookup and their descriptions.

mod attributes;
mod write;

use barque_aws_protocol::shape::Timestamp;
use barque_routing::cloud_map::{BY_NAME, Namespace, Registrations, Service};
use barque_service_kit::{Access, Error, Page, Query, Stored, View, tags};

use crate::filter::Filter;
use crate::instance::registrations;
use crate::shapes::{
    self, DnsConfig, DnsRecord, GetServiceRequest, GetServiceResponse, HealthCheckCustomConfig,
    ListServicesRequest, ListServicesResponse, RecordType, RoutingPolicy, ServiceFilter, ServiceFilterName,
    ServiceSummary, ServiceType, code, op,
};
use crate::{PAGE_SIZE, non_empty};

pub(crate) fn find(view: &View<'_>, id_or_arn: &str) -> Result<Stored<Service>, Error> {
    view.get(Service::id_in(view.scope(), id_or_arn).unwrap_or(id_or_arn))?
        .ok_or_else(|| not_found(id_or_arn))
}

pub(crate) fn not_found(name: &str) -> Error {
    Error::new(code::SERVICE_NOT_FOUND, format!("The service {name} was not found."))
}

/// Returns the service with this name, which is case-insensitive in a DNS namespace.
pub(crate) fn named(view: &View<'_>, namespace: &Namespace, name: &str) -> Result<Option<Service>, Error> {
    let similar = view.find::<Service>(BY_NAME, &Service::name_key(&namespace.id, name), None);
    let mut similar = similar.collect::<Result<Vec<_>, _>>()?.into_iter().map(|service| service.value);
    Ok(similar.find(|service| namespace.has_dns() || service.name == name))
}

/// Returns the permission on a service, with its tags as condition keys.
pub(crate) fn access(view: &View<'_>, id_or_arn: &str) -> Result<Vec<Access>, Error> {
    let id = Service::id_in(view.scope(), id_or_arn).unwrap_or(id_or_arn);
    let arn = Service::arn_of(view.scope(), id);
    let access = Access::on(arn.clone()).key("servicediscovery:ServiceArn", arn);
    Ok(vec![access.resource_tags(tags::of::<Service>(view, id)?)])
}

fn summary(view: &View<'_>, registrations: &Registrations, service: &Service) -> ServiceSummary {
    let records = service.records.iter().map(|record| DnsRecord {
        r#type: if record.is_srv { RecordType::Srv } else { RecordType::A },
        ttl: record.ttl_s.into(),
    });
    let dns_config = (!service.records.is_empty()).then(|| DnsConfig {
        namespace_id: Some(service.namespace.clone()),
        routing_policy: Some(if service.is_weighted {
            RoutingPolicy::Weighted
        } else {
            RoutingPolicy::Multivalue
        }),
        dns_records: records.collect(),
    });
    let custom_health = HealthCheckCustomConfig { failure_threshold: Some(1) };
    ServiceSummary {
        id: Some(service.id.clone()),
        arn: Some(Service::arn_of(view.scope(), &service.id)),
        resource_owner: Some(view.scope().account.clone()),
        created_by_account: Some(view.scope().account.clone()),
        name: Some(service.name.clone()),
        r#type: Some(if dns_config.is_some() { ServiceType::DnsHttp } else { ServiceType::Http }),
        description: non_empty(&service.description),
        instance_count: registrations.members(view, service).len().try_into().ok(),
        dns_config,
        health_check_config: None,
        health_check_custom_config: service.has_custom_health.then_some(custom_health),
        create_date: Some(Timestamp::from_ms(service.created_at_ms)),
    }
}

fn describe(view: &View<'_>, service: &Service) -> shapes::Service {
    let summary = summary(view, &registrations(view), service);
    shapes::Service {
        id: summary.id,
        arn: summary.arn,
        resource_owner: summary.resource_owner,
        created_by_account: summary.created_by_account,
        name: summary.name,
        r#type: summary.r#type,
        description: summary.description,
        instance_count: summary.instance_count,
        dns_config: summary.dns_config,
        health_check_config: summary.health_check_config,
        health_check_custom_config: summary.health_check_custom_config,
        create_date: summary.create_date,
        namespace_id: Some(service.namespace.clone()),
        creator_request_id: non_empty(&service.creator_request_id),
    }
}

impl Query for op::GetService {
    const FIELDS: &'static [&'static str] = &["Id"];

    fn access(view: &View<'_>, input: &GetServiceRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.id)
    }

    fn run(view: &View<'_>, input: &GetServiceRequest) -> Result<GetServiceResponse, Error> {
        Ok(GetServiceResponse { service: Some(describe(view, &find(view, &input.id)?.value)) })
    }
}

impl Query for op::ListServices {
    const FIELDS: &'static [&'static str] = &["Filters", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &ListServicesRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &ListServicesRequest) -> Result<ListServicesResponse, Error> {
        let filters = input.filters.iter().flatten();
        let filters =
            filters.map(|ServiceFilter { name, condition, values }| Filter::new(*name, *condition, values));
        let filters = filters.collect::<Result<Vec<_>, _>>()?;
        let registrations = registrations(view);
        let page =
            Page::new("services", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (services, next_token) = page.collect(view.list::<Service>("", page.after()), |service| {
            let is_listed = filters.iter().all(|filter| match filter.name {
                ServiceFilterName::NamespaceId => {
                    let arn = Namespace::arn_of(view.scope(), &service.namespace);
                    filter.matches(&service.namespace) || filter.matches(&arn)
                }
                ServiceFilterName::ResourceOwner => filter.matches("SELF"),
            });
            Ok(is_listed.then(|| summary(view, &registrations, service)))
        })?;
        Ok(ListServicesResponse { services: Some(services), next_token })
    }
}
