//! Creates, updates and deletes services.

use barque_routing::cloud_map::{Namespace, Operation, Record, Service};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View, tags};

use super::{access, describe, find, named};
use crate::instance::registrations;
use crate::shapes::{
    CreateServiceRequest, CreateServiceResponse, DeleteServiceRequest, DeleteServiceResponse, DnsRecord,
    OperationType, RecordType, RoutingPolicy, UpdateServiceRequest, UpdateServiceResponse, code, op,
};
use crate::tagging::{creation_access, to_tags};
use crate::{is_dns_name, namespace, operation, random_id, ttl_s};

const NAME_LENGTH_MAX: usize = 127;

fn parse_records(given: &[DnsRecord]) -> Result<Vec<Record>, Error> {
    let mut records: Vec<Record> = Vec::new();
    for record in given {
        let kind = record.r#type.as_str();
        let is_srv = record.r#type == RecordType::Srv;
        if !is_srv && record.r#type != RecordType::A {
            return Err(Error::invalid(format!(
                "DnsRecords of Type {kind} are not supported. Specify A or SRV."
            )));
        }
        if records.iter().any(|other| other.is_srv == is_srv) {
            return Err(Error::invalid(format!("DnsRecords has more than one record of Type {kind}.")));
        }
        records.push(Record { is_srv, ttl_s: ttl_s(record.ttl)? });
    }
    if records.is_empty() {
        return Err(Error::invalid("DnsRecords must have at least one record."));
    }
    Ok(records)
}

fn namespace_id<'a>(view: &View<'_>, input: &'a CreateServiceRequest) -> Result<&'a str, Error> {
    let nested = input.dns_config.as_ref().and_then(|config| config.namespace_id.as_deref());
    let mut given =
        input.namespace_id.as_deref().into_iter().chain(nested).map(|id| namespace::id_of(view, id));
    let id = given.next().ok_or_else(|| Error::invalid("Specify the NamespaceId of the service."))?;
    if given.any(|other| other != id) {
        return Err(Error::invalid("NamespaceId and DnsConfig.NamespaceId name different namespaces."));
    }
    Ok(id)
}

impl Mutation for op::CreateService {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "NamespaceId",
        "CreatorRequestId",
        "Description",
        "DnsConfig",
        "HealthCheckCustomConfig",
        "Tags",
        "Type",
    ];

    fn access(view: &View<'_>, input: &CreateServiceRequest) -> Result<Vec<Access>, Error> {
        let id = namespace_id(view, input)?;
        let arn = Namespace::arn_of(view.scope(), id);
        Ok(creation_access(
            namespace::access(view, id)?.key("servicediscovery:NamespaceArn", arn),
            input.tags.as_deref(),
        ))
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreateServiceRequest,
    ) -> Result<CreateServiceResponse, Error> {
        let name = &input.name;
        if name != "." && !(is_dns_name(name) && name.len() <= NAME_LENGTH_MAX) {
            return Err(Error::invalid(format!(
                "The Name of a service must consist of DNS labels, and have at most {NAME_LENGTH_MAX} characters."
            )));
        }
        let namespace = namespace::find(tx, namespace_id(tx, input)?)?.value;
        let config = input.dns_config.as_ref();
        if config.is_some() && (!namespace.has_dns() || input.r#type.is_some()) {
            return Err(Error::invalid(
                "DnsConfig requires a DNS namespace, and cannot be combined with Type HTTP.",
            ));
        }
        let service = Service {
            id: format!("srv-{}", random_id(tx)),
            namespace: namespace.id.clone(),
            name: name.clone(),
            description: input.description.clone().unwrap_or_default(),
            records: config.map(|config| parse_records(&config.dns_records)).transpose()?.unwrap_or_default(),
            is_weighted: config.is_some_and(|config| config.routing_policy == Some(RoutingPolicy::Weighted)),
            has_custom_health: input.health_check_custom_config.is_some(),
            creator_request_id: input.creator_request_id.clone().unwrap_or_default(),
            created_at_ms: tx.now().0,
            ..Service::default()
        };
        if config.is_some() && !is_dns_name(&service.dns_name(&namespace)) {
            return Err(Error::invalid(
                "The Name of the service and of its namespace exceed 253 characters.",
            ));
        }
        if let Some(existing) = named(tx, &namespace, name)? {
            if !service.creator_request_id.is_empty()
                && existing.creator_request_id == service.creator_request_id
            {
                return Ok(CreateServiceResponse { service: Some(describe(tx, &existing)) });
            }
            let message = format!("The service {name} already exists with the ID {}.", existing.id);
            return Err(Error::new(code::SERVICE_ALREADY_EXISTS, message));
        }
        tx.put(&service)?;
        tags::add::<Service>(tx, &service.id, to_tags(input.tags.as_deref()))?;
        Ok(CreateServiceResponse { service: Some(describe(tx, &service)) })
    }
}

impl Mutation for op::UpdateService {
    const FIELDS: &'static [&'static str] = &["Id", "Service.Description", "Service.DnsConfig"];

    fn access(view: &View<'_>, input: &UpdateServiceRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateServiceRequest,
    ) -> Result<UpdateServiceResponse, Error> {
        let mut service = find(tx, &input.id)?.value;
        let types = |service: &Service| (service.address_ttl_s().is_some(), service.srv_ttl_s().is_some());
        let before = types(&service);
        if let Some(config) = &input.service.dns_config {
            service.records = parse_records(&config.dns_records)?;
        }
        if types(&service) != before {
            return Err(Error::invalid(
                "Only the TTL of DnsRecords can be changed. Create another service instead.",
            ));
        }
        service.description = input.service.description.clone().unwrap_or(service.description);
        tx.put(&service)?;
        let targets = Operation { service: service.id, ..Operation::default() };
        Ok(UpdateServiceResponse {
            operation_id: Some(operation::record(tx, OperationType::UpdateService, targets)?),
        })
    }
}

impl Mutation for op::DeleteService {
    const FIELDS: &'static [&'static str] = &["Id"];

    fn access(view: &View<'_>, input: &DeleteServiceRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteServiceRequest,
    ) -> Result<DeleteServiceResponse, Error> {
        let service = find(tx, &input.id)?;
        if !registrations(tx).members(tx, &service).is_empty() {
            let message =
                "Service contains registered instances; delete the instances before deleting the service.";
            return Err(Error::new(code::RESOURCE_IN_USE, message));
        }
        tx.delete::<Service>(&service.id)?;
        Ok(DeleteServiceResponse {})
    }
}
