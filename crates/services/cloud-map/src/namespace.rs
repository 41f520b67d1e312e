//! Namespaces: their lookup and their descriptions.

mod write;

use barque_aws_protocol::shape::Timestamp;
use barque_routing::cloud_map::{Namespace, Service};
use barque_service_kit::{Access, Error, Page, Query, Resource, Stored, View, tags};

use crate::filter::Filter;
use crate::shapes::{
    self, DnsProperties, GetNamespaceRequest, GetNamespaceResponse, HttpProperties, ListNamespacesRequest,
    ListNamespacesResponse, NamespaceFilter, NamespaceFilterName, NamespaceProperties, NamespaceSummary,
    NamespaceType, Soa, code, op,
};
use crate::{PAGE_SIZE, non_empty};

/// Returns the ID for an ID or ARN.
pub(crate) fn id_of<'a>(view: &View<'_>, id_or_arn: &'a str) -> &'a str {
    Namespace::id_in(view.scope(), id_or_arn).unwrap_or(id_or_arn)
}

pub(crate) fn find(view: &View<'_>, id_or_arn: &str) -> Result<Stored<Namespace>, Error> {
    view.get(id_of(view, id_or_arn))?.ok_or_else(|| not_found(id_or_arn))
}

pub(crate) fn not_found(name: &str) -> Error {
    Error::new(code::NAMESPACE_NOT_FOUND, format!("The namespace {name} was not found."))
}

/// Returns the permission on a namespace, with its tags as condition keys.
pub(crate) fn access(view: &View<'_>, id_or_arn: &str) -> Result<Access, Error> {
    let id = id_of(view, id_or_arn);
    Ok(Access::on(Namespace::arn_of(view.scope(), id)).resource_tags(tags::of::<Namespace>(view, id)?))
}

const fn type_of(namespace: &Namespace) -> NamespaceType {
    if namespace.has_dns() { NamespaceType::DnsPrivate } else { NamespaceType::Http }
}

fn summary(view: &View<'_>, namespace: &Namespace) -> NamespaceSummary {
    let soa = namespace.has_dns().then(|| Soa { ttl: namespace.soa_ttl_s.into() });
    let properties = NamespaceProperties {
        dns_properties: Some(DnsProperties { hosted_zone_id: None, soa }),
        http_properties: Some(HttpProperties { http_name: Some(namespace.http_name.clone()) }),
    };
    let services = view.referrers::<Service>(&Namespace::key(&namespace.id), None);
    NamespaceSummary {
        id: Some(namespace.id.clone()),
        arn: Some(Namespace::arn_of(view.scope(), &namespace.id)),
        resource_owner: Some(view.scope().account.clone()),
        name: Some(namespace.name.clone()),
        r#type: Some(type_of(namespace)),
        description: non_empty(&namespace.description),
        service_count: services.count().try_into().ok(),
        properties: Some(properties),
        create_date: Some(Timestamp::from_ms(namespace.created_at_ms)),
    }
}

impl Query for op::GetNamespace {
    const FIELDS: &'static [&'static str] = &["Id"];

    fn access(view: &View<'_>, input: &GetNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.id)?])
    }

    fn run(view: &View<'_>, input: &GetNamespaceRequest) -> Result<GetNamespaceResponse, Error> {
        let found = find(view, &input.id)?;
        let summary = summary(view, &found);
        let namespace = shapes::Namespace {
            id: summary.id,
            arn: summary.arn,
            resource_owner: summary.resource_owner,
            name: summary.name,
            r#type: summary.r#type,
            description: summary.description,
            service_count: summary.service_count,
            properties: summary.properties,
            create_date: summary.create_date,
            creator_request_id: non_empty(&found.creator_request_id),
        };
        Ok(GetNamespaceResponse { namespace: Some(namespace) })
    }
}

impl Query for op::ListNamespaces {
    const FIELDS: &'static [&'static str] = &["Filters", "MaxResults", "NextToken"];

    fn access(_: &View<'_>, _: &ListNamespacesRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &ListNamespacesRequest) -> Result<ListNamespacesResponse, Error> {
        let filters = input.filters.iter().flatten();
        let filters =
            filters.map(|NamespaceFilter { name, condition, values }| Filter::new(*name, *condition, values));
        let filters = filters.collect::<Result<Vec<_>, _>>()?;
        let page =
            Page::new("namespaces", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (namespaces, next_token) =
            page.collect(view.list::<Namespace>("", page.after()), |namespace| {
                let is_listed = filters.iter().all(|filter| {
                    filter.matches(match filter.name {
                        NamespaceFilterName::Type => type_of(namespace).as_str(),
                        NamespaceFilterName::Name => &namespace.name,
                        NamespaceFilterName::HttpName => &namespace.http_name,
                        NamespaceFilterName::ResourceOwner => "SELF",
                    })
                });
                Ok(is_listed.then(|| summary(view, namespace)))
            })?;
        Ok(ListNamespacesResponse { namespaces: Some(namespaces), next_token })
    }
}
