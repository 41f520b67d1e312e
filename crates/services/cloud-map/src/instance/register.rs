//! Registers and deregisters instances, and sets their custom health.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use barque_routing::cloud_map::{IPV4_ATTRIBUTE, Instance, Operation, PORT_ATTRIBUTE, Service};
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View};

use super::{not_found, registrations};
use crate::shapes::{
    CustomHealthStatus, DeregisterInstanceRequest, DeregisterInstanceResponse, OperationType,
    RegisterInstanceRequest, RegisterInstanceResponse, UpdateInstanceCustomHealthStatusRequest, code, op,
};
use crate::{operation, service};

const INITIAL_HEALTH_ATTRIBUTE: &str = "AWS_INIT_HEALTH_STATUS";
const CUSTOM_ATTRIBUTES_MAX: usize = 30;
/// Maximum total length of the keys and values of an instance's attributes.
const ATTRIBUTES_LENGTH_MAX: usize = 5000;

fn validate_attributes(service: &Service, attributes: &BTreeMap<String, String>) -> Result<(), Error> {
    for (key, value) in attributes {
        let is_valid = match key.as_str() {
            IPV4_ATTRIBUTE => value.parse::<Ipv4Addr>().is_ok_and(|address| !address.is_unspecified()),
            "AWS_INSTANCE_IPV6" => value.parse::<Ipv6Addr>().is_ok(),
            PORT_ATTRIBUTE => value.parse::<u16>().is_ok(),
            INITIAL_HEALTH_ATTRIBUTE => CustomHealthStatus::parse(value).is_some(),
            "AWS_ALIAS_DNS_NAME" | "AWS_EC2_INSTANCE_ID" => {
                return Err(Error::invalid(format!(
                    "The attribute {key} is not supported. Use {IPV4_ATTRIBUTE}."
                )));
            }
            _ => true,
        };
        if !is_valid {
            return Err(Error::invalid(format!("The value of the attribute {key} is not valid.")));
        }
    }
    let required =
        [(IPV4_ATTRIBUTE, !service.records.is_empty()), (PORT_ATTRIBUTE, service.srv_ttl_s().is_some())];
    if let Some((key, _)) =
        required.iter().find(|(key, is_required)| *is_required && !attributes.contains_key(*key))
    {
        return Err(Error::invalid(format!("The DNS records of the service require the attribute {key}.")));
    }
    let custom_count = attributes.keys().filter(|key| !key.starts_with("AWS_")).count();
    let length: usize = attributes.iter().map(|(key, value)| key.len() + value.len()).sum();
    if custom_count > CUSTOM_ATTRIBUTES_MAX || length > ATTRIBUTES_LENGTH_MAX {
        return Err(Error::invalid(format!(
            "An instance can have at most {CUSTOM_ATTRIBUTES_MAX} custom Attributes, and {ATTRIBUTES_LENGTH_MAX} \
             characters in all of them."
        )));
    }
    Ok(())
}

fn blank(service: &Service, instance: &str) -> Instance {
    Instance { service: service.id.clone(), instance: instance.to_owned(), ..Instance::default() }
}

/// Returns the row of an instance that was registered through the API.
fn registered(view: &View<'_>, service: &Service, instance: &str) -> Result<Option<Instance>, Error> {
    let row = view.get::<Instance>(&blank(service, instance).id())?;
    Ok(row.map(|row| row.value).filter(|row| !row.is_deregistered))
}

fn record(tx: &mut Transaction<'_>, kind: OperationType, row: Instance) -> Result<Option<String>, Error> {
    let targets = Operation { service: row.service, instance: row.instance, ..Operation::default() };
    operation::record(tx, kind, targets).map(Some)
}

impl Mutation for op::RegisterInstance {
    const FIELDS: &'static [&'static str] = &["ServiceId", "InstanceId", "CreatorRequestId", "Attributes"];

    fn access(view: &View<'_>, input: &RegisterInstanceRequest) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &RegisterInstanceRequest,
    ) -> Result<RegisterInstanceResponse, Error> {
        let service = service::find(tx, &input.service_id)?.value;
        validate_attributes(&service, &input.attributes)?;
        // The ID is a label in the target of an SRV record.
        if service.srv_ttl_s().is_some() && !crate::is_dns_name(&input.instance_id) {
            return Err(Error::invalid(
                "In a service with SRV records, the InstanceId must be a valid DNS name.",
            ));
        }
        let starts_unhealthy =
            input.attributes.get(INITIAL_HEALTH_ATTRIBUTE).is_some_and(|it| it == "UNHEALTHY");
        let row = Instance {
            attributes: input.attributes.clone(),
            is_unhealthy: registered(tx, &service, &input.instance_id)?
                .map_or(starts_unhealthy, |it| it.is_unhealthy),
            creator_request_id: input.creator_request_id.clone().unwrap_or_default(),
            ..blank(&service, &input.instance_id)
        };
        tx.put(&row)?;
        Ok(RegisterInstanceResponse { operation_id: record(tx, OperationType::RegisterInstance, row)? })
    }
}

impl Mutation for op::DeregisterInstance {
    const FIELDS: &'static [&'static str] = &["ServiceId", "InstanceId"];

    fn access(view: &View<'_>, input: &DeregisterInstanceRequest) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeregisterInstanceRequest,
    ) -> Result<DeregisterInstanceResponse, Error> {
        let service = service::find(tx, &input.service_id)?.value;
        let id = &input.instance_id;
        let registrations = registrations(tx);
        let row = blank(&service, id);
        let is_task = |id: &str| registrations.tasks(&service).iter().any(|task| task.id == id);
        if !tx.get::<Instance>(&row.id())?.map_or_else(|| is_task(id), |found| !found.is_deregistered) {
            return Err(not_found(id));
        }
        if is_task(id) {
            // Delete the rows of tasks that have stopped since, so that they do not accumulate.
            let rows =
                tx.list::<Instance>(&format!("{}/", service.id), None).collect::<Result<Vec<_>, _>>()?;
            for stale in rows.iter().filter(|row| row.is_deregistered && !is_task(&row.instance)) {
                tx.delete::<Instance>(&stale.id())?;
            }
            tx.put(&Instance { is_deregistered: true, ..row.clone() })?;
        } else {
            tx.delete::<Instance>(&row.id())?;
        }
        Ok(DeregisterInstanceResponse { operation_id: record(tx, OperationType::DeregisterInstance, row)? })
    }
}

impl Mutation for op::UpdateInstanceCustomHealthStatus {
    const FIELDS: &'static [&'static str] = &["ServiceId", "InstanceId", "Status"];

    fn access(
        view: &View<'_>,
        input: &UpdateInstanceCustomHealthStatusRequest,
    ) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateInstanceCustomHealthStatusRequest,
    ) -> Result<Self::Output, Error> {
        let service = service::find(tx, &input.service_id)?.value;
        let id = &input.instance_id;
        if !service.has_custom_health {
            let message = format!("The service {} has no HealthCheckCustomConfig.", service.id);
            return Err(Error::new(code::CUSTOM_HEALTH_NOT_FOUND, message));
        }
        let Some(row) = registered(tx, &service, id)? else {
            let is_task = registrations(tx).tasks(&service).iter().any(|task| task.id == *id);
            let message = "The instance is an ECS task, whose health is that of its containers.";
            return Err(if is_task { Error::invalid(message) } else { not_found(id) });
        };
        tx.put(&Instance { is_unhealthy: input.status == CustomHealthStatus::Unhealthy, ..row })?;
        Ok(Self::Output::default())
    }
}
