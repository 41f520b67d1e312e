//! The attributes of services.

use barque_routing::cloud_map::Service;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{access, find};
use crate::shapes::{
    DeleteServiceAttributesRequest, DeleteServiceAttributesResponse, GetServiceAttributesRequest,
    GetServiceAttributesResponse, ServiceAttributes, UpdateServiceAttributesRequest,
    UpdateServiceAttributesResponse, code, op,
};

const ATTRIBUTES_MAX: usize = 30;

impl Mutation for op::UpdateServiceAttributes {
    const FIELDS: &'static [&'static str] = &["ServiceId", "Attributes"];

    fn access(view: &View<'_>, input: &UpdateServiceAttributesRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.service_id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &UpdateServiceAttributesRequest,
    ) -> Result<UpdateServiceAttributesResponse, Error> {
        let mut service = find(tx, &input.service_id)?.value;
        service.attributes.extend(input.attributes.clone());
        if service.attributes.len() > ATTRIBUTES_MAX {
            let message = format!("A service can have at most {ATTRIBUTES_MAX} attributes.");
            return Err(Error::new(code::SERVICE_ATTRIBUTES_LIMIT_EXCEEDED, message));
        }
        tx.put(&service)?;
        Ok(UpdateServiceAttributesResponse {})
    }
}

impl Mutation for op::DeleteServiceAttributes {
    const FIELDS: &'static [&'static str] = &["ServiceId", "Attributes"];

    fn access(view: &View<'_>, input: &DeleteServiceAttributesRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.service_id)
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteServiceAttributesRequest,
    ) -> Result<DeleteServiceAttributesResponse, Error> {
        let mut service = find(tx, &input.service_id)?.value;
        service.attributes.retain(|key, _| !input.attributes.contains(key));
        tx.put(&service)?;
        Ok(DeleteServiceAttributesResponse {})
    }
}

impl Query for op::GetServiceAttributes {
    const FIELDS: &'static [&'static str] = &["ServiceId"];

    fn access(view: &View<'_>, input: &GetServiceAttributesRequest) -> Result<Vec<Access>, Error> {
        access(view, &input.service_id)
    }

    fn run(
        view: &View<'_>,
        input: &GetServiceAttributesRequest,
    ) -> Result<GetServiceAttributesResponse, Error> {
        let service = find(view, &input.service_id)?.value;
        let attributes = ServiceAttributes {
            service_arn: Some(Service::arn_of(view.scope(), &service.id)),
            resource_owner: Some(view.scope().account.clone()),
            attributes: Some(service.attributes),
        };
        Ok(GetServiceAttributesResponse { service_attributes: Some(attributes) })
    }
}
