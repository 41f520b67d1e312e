//! Reads of instances and their health.

mod discover;
mod register;

use std::collections::BTreeMap;

use barque_routing::cloud_map::{Member, Registrations, Service};
use barque_service_kit::{Access, Error, Page, Query, View};

use crate::shapes::{
    self, GetInstanceRequest, GetInstanceResponse, GetInstancesHealthStatusRequest,
    GetInstancesHealthStatusResponse, HealthStatus, InstanceSummary, ListInstancesRequest,
    ListInstancesResponse, code, op,
};
use crate::{PAGE_SIZE, non_empty, service};

/// Returns the tasks that are now registered with services.
pub(crate) fn registrations(view: &View<'_>) -> Registrations {
    Registrations::new(&view.with_state(barque_routing::Workloads::of).unwrap_or_default(), view.scope())
}

/// Returns the service with this ID or ARN, and its instances by ID.
fn members(view: &View<'_>, service: &str) -> Result<(Service, BTreeMap<String, Member>), Error> {
    let service = service::find(view, service)?.value;
    let members = registrations(view).members(view, &service);
    Ok((service, members))
}

fn not_found(id: &str) -> Error {
    Error::new(code::INSTANCE_NOT_FOUND, format!("The instance {id} was not found."))
}

const fn health_of(member: &Member) -> HealthStatus {
    match member.is_healthy {
        Some(true) => HealthStatus::Healthy,
        Some(false) => HealthStatus::Unhealthy,
        None => HealthStatus::Unknown,
    }
}

impl Query for op::GetInstance {
    const FIELDS: &'static [&'static str] = &["ServiceId", "InstanceId"];

    fn access(view: &View<'_>, input: &GetInstanceRequest) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(view: &View<'_>, input: &GetInstanceRequest) -> Result<GetInstanceResponse, Error> {
        let (_, members) = members(view, &input.service_id)?;
        let member = members.get(&input.instance_id).ok_or_else(|| not_found(&input.instance_id))?;
        let instance = shapes::Instance {
            id: member.id.clone(),
            attributes: Some(member.attributes(view.scope())),
            created_by_account: Some(view.scope().account.clone()),
            creator_request_id: member.row().and_then(|row| non_empty(&row.creator_request_id)),
        };
        Ok(GetInstanceResponse {
            instance: Some(instance),
            resource_owner: Some(view.scope().account.clone()),
        })
    }
}

impl Query for op::ListInstances {
    const FIELDS: &'static [&'static str] = &["ServiceId", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &ListInstancesRequest) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(view: &View<'_>, input: &ListInstancesRequest) -> Result<ListInstancesResponse, Error> {
        let (service, members) = members(view, &input.service_id)?;
        let page =
            Page::new(&service.id, input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let (instances, next_token) = page.fill(members.into_iter().map(|(id, member)| {
            let summary = InstanceSummary {
                attributes: Some(member.attributes(view.scope())),
                created_by_account: Some(view.scope().account.clone()),
                id: Some(member.id),
            };
            Ok((id, summary))
        }))?;
        let resource_owner = Some(view.scope().account.clone());
        Ok(ListInstancesResponse { instances: Some(instances), next_token, resource_owner })
    }
}

impl Query for op::GetInstancesHealthStatus {
    const FIELDS: &'static [&'static str] = &["ServiceId", "Instances", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &GetInstancesHealthStatusRequest) -> Result<Vec<Access>, Error> {
        service::access(view, &input.service_id)
    }

    fn run(
        view: &View<'_>,
        input: &GetInstancesHealthStatusRequest,
    ) -> Result<GetInstancesHealthStatusResponse, Error> {
        let (service, mut members) = members(view, &input.service_id)?;
        if let Some(wanted) = &input.instances {
            if let Some(missing) = wanted.iter().find(|id| !members.contains_key(*id)) {
                return Err(not_found(missing));
            }
            members.retain(|id, _| wanted.contains(id));
        }
        let page =
            Page::new(&service.id, input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let entries = members.into_iter().map(|(id, member)| Ok((id.clone(), (id, health_of(&member)))));
        let (status, next_token) = page.fill(entries)?;
        Ok(GetInstancesHealthStatusResponse { status: Some(status.into_iter().collect()), next_token })
    }
}
