//! Creates, updates and deletes namespaces.

use barque_model::{ServiceStatus, VpcId};
use barque_routing::cloud_map::{BY_HTTP_NAME, BY_NAME, Namespace, Operation, Service};
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View, tags};

use super::{access, find};
use crate::shapes::{
    self, CreateHttpNamespaceRequest, CreateHttpNamespaceResponse, CreatePrivateDnsNamespaceRequest,
    CreatePrivateDnsNamespaceResponse, DeleteNamespaceRequest, DeleteNamespaceResponse, OperationType,
    UpdateHttpNamespaceRequest, UpdateHttpNamespaceResponse, UpdatePrivateDnsNamespaceRequest,
    UpdatePrivateDnsNamespaceResponse, code, op,
};
use crate::tagging::{creation_access, to_tags};
use crate::{is_dns_name, operation, random_id, ttl_s};

/// AWS's default for the negative caching of a private namespace.
const SOA_TTL_S: u32 = 15;

fn record(tx: &mut Transaction<'_>, kind: OperationType, namespace: &str) -> Result<String, Error> {
    operation::record(tx, kind, Operation { namespace: namespace.to_owned(), ..Operation::default() })
}

/// Creates a namespace and returns the operation's ID. A retry with the same token returns the same ID.
fn create(
    tx: &mut Transaction<'_>,
    mut new: Namespace,
    tags: Option<&[shapes::Tag]>,
) -> Result<String, Error> {
    let same_name = tx.find::<Namespace>(BY_NAME, &new.name_key(), None).next().transpose()?;
    let same_http_name = tx.find::<Namespace>(BY_HTTP_NAME, &new.name, None).next().transpose()?;
    let is_name_taken = same_http_name.is_some();
    if let Some(existing) = same_name.or(same_http_name.filter(|_| !new.has_dns())) {
        if !new.creator_request_id.is_empty() && existing.creator_request_id == new.creator_request_id {
            return Ok(existing.value.operation);
        }
        let message = format!("The namespace {} already exists with the ID {}.", new.name, existing.id);
        return Err(Error::new(code::NAMESPACE_ALREADY_EXISTS, message));
    }
    let suffix = random_id(tx);
    new.http_name = if is_name_taken { format!("{}_{suffix}", new.name) } else { new.name.clone() };
    (new.id, new.created_at_ms) = (format!("ns-{suffix}"), tx.now().0);
    new.operation = record(tx, OperationType::CreateNamespace, &new.id)?;
    tx.put(&new)?;
    tags::add::<Namespace>(tx, &new.id, to_tags(tags))?;
    Ok(new.operation)
}

impl Mutation for op::CreateHttpNamespace {
    const FIELDS: &'static [&'static str] = &["Name", "CreatorRequestId", "Description", "Tags"];

    fn access(_: &View<'_>, input: &CreateHttpNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(creation_access(Access::default(), input.tags.as_deref()))
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreateHttpNamespaceRequest,
    ) -> Result<CreateHttpNamespaceResponse, Error> {
        let name = &input.name;
        if !Namespace::is_http_name(name) {
            return Err(Error::invalid(
                "The Name of a namespace must consist of visible ASCII characters, and must not be an ARN.",
            ));
        }
        let namespace = Namespace {
            name: name.clone(),
            description: input.description.clone().unwrap_or_default(),
            creator_request_id: input.creator_request_id.clone().unwrap_or_default(),
            ..Namespace::default()
        };
        Ok(CreateHttpNamespaceResponse { operation_id: Some(create(tx, namespace, input.tags.as_deref())?) })
    }
}

impl Mutation for op::CreatePrivateDnsNamespace {
    const FIELDS: &'static [&'static str] =
        &["Name", "CreatorRequestId", "Description", "Vpc", "Tags", "Properties"];

    fn access(_: &View<'_>, input: &CreatePrivateDnsNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(creation_access(Access::default(), input.tags.as_deref()))
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreatePrivateDnsNamespaceRequest,
    ) -> Result<CreatePrivateDnsNamespaceResponse, Error> {
        let vpc = input.vpc.parse::<VpcId>().ok().filter(|id| tx.network().vpc(*id).is_some());
        let vpc = vpc.ok_or_else(|| Error::invalid(format!("The Vpc {} does not exist.", input.vpc)))?;
        let soa_ttl = input.properties.as_ref().map(|properties| properties.dns_properties.soa.ttl);
        let namespace = Namespace {
            name: input.name.clone(),
            vpc: vpc.to_string(),
            description: input.description.clone().unwrap_or_default(),
            soa_ttl_s: soa_ttl.map_or(Ok(SOA_TTL_S), ttl_s)?,
            creator_request_id: input.creator_request_id.clone().unwrap_or_default(),
            ..Namespace::default()
        };
        if !is_dns_name(&namespace.domain()) {
            return Err(Error::invalid(
                "The Name of a DNS namespace must be a domain name, such as shop.internal.",
            ));
        }
        Ok(CreatePrivateDnsNamespaceResponse {
            operation_id: Some(create(tx, namespace, input.tags.as_deref())?),
        })
    }
}

/// Updates a namespace of the given kind, and returns the operation's ID.
fn update(
    tx: &mut Transaction<'_>,
    (id, has_dns): (&str, bool),
    description: Option<&String>,
    soa_ttl: Option<i64>,
) -> Result<String, Error> {
    let mut namespace = find(tx, id)?.value;
    if namespace.has_dns() != has_dns {
        let operation = if has_dns { "UpdateHttpNamespace" } else { "UpdatePrivateDnsNamespace" };
        return Err(Error::invalid(format!("The namespace {id} is of another type. Use {operation}.")));
    }
    namespace.description = description.cloned().unwrap_or(namespace.description);
    namespace.soa_ttl_s = soa_ttl.map_or(Ok(namespace.soa_ttl_s), ttl_s)?;
    tx.put(&namespace)?;
    record(tx, OperationType::UpdateNamespace, &namespace.id)
}

impl Mutation for op::UpdateHttpNamespace {
    const FIELDS: &'static [&'static str] = &["Id", "UpdaterRequestId", "Namespace"];

    fn access(view: &View<'_>, input: &UpdateHttpNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateHttpNamespaceRequest,
    ) -> Result<UpdateHttpNamespaceResponse, Error> {
        let operation = update(tx, (&input.id, false), Some(&input.namespace.description), None)?;
        Ok(UpdateHttpNamespaceResponse { operation_id: Some(operation) })
    }
}

impl Mutation for op::UpdatePrivateDnsNamespace {
    const FIELDS: &'static [&'static str] = &["Id", "UpdaterRequestId", "Namespace"];

    fn access(view: &View<'_>, input: &UpdatePrivateDnsNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdatePrivateDnsNamespaceRequest,
    ) -> Result<UpdatePrivateDnsNamespaceResponse, Error> {
        let change = &input.namespace;
        let soa_ttl = change.properties.as_ref().map(|properties| properties.dns_properties.soa.ttl);
        let operation = update(tx, (&input.id, true), change.description.as_ref(), soa_ttl)?;
        Ok(UpdatePrivateDnsNamespaceResponse { operation_id: Some(operation) })
    }
}

impl Mutation for op::DeleteNamespace {
    const FIELDS: &'static [&'static str] = &["Id"];

    fn access(view: &View<'_>, input: &DeleteNamespaceRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteNamespaceRequest,
    ) -> Result<DeleteNamespaceResponse, Error> {
        let id = find(tx, &input.id)?.value.id;
        let arn = Namespace::arn_of(tx.scope(), &id);
        let service = tx.referrers::<Service>(&Namespace::key(&id), None).next().transpose()?;
        let ecs_service = tx.with_state(|state| {
            let mut active = state.services().filter(|service| service.status == ServiceStatus::Active);
            let user = active
                .find(|it| it.routing.enabled_service_connect().is_some_and(|it| it.namespace_arn == arn));
            user.map(|service| format!("Service Connect of the ECS service {}", service.key.name))
        });
        if let Some(user) =
            service.map(|service| format!("the service {}", service.name)).or(ecs_service.flatten())
        {
            let message = format!("The namespace {id} is used by {user}. Delete the service first.");
            return Err(Error::new(code::RESOURCE_IN_USE, message));
        }
        tx.delete::<Namespace>(&id)?;
        Ok(DeleteNamespaceResponse { operation_id: Some(record(tx, OperationType::DeleteNamespace, &id)?) })
    }
}
