//! Encoding of IDs, names and 128-bit numbers in string and bytes fields.

use std::str::FromStr;

use barque_model::Invalid;
use barque_model::id::{
    ClusterName, DeploymentId, Family, ServiceKey, ServiceName, TaskDefinitionId, TaskId,
};
use barque_proto::snapshot::v1 as wire;

use crate::convert::{FromProto, ToProto};
use crate::error::DecodeError;

/// Parses an ID or name.
pub fn id<T: FromStr<Err = Invalid>>(text: &str, field: &'static str) -> Result<T, DecodeError> {
    text.parse().map_err(|invalid| DecodeError::corrupt(field, invalid))
}

/// Parses an optional ID or name; the empty string decodes to `None`.
pub fn optional<T: FromStr<Err = Invalid>>(
    text: &str,
    field: &'static str,
) -> Result<Option<T>, DecodeError> {
    if text.is_empty() { Ok(None) } else { id(text, field).map(Some) }
}

/// The inverse of [`optional`].
pub fn optional_text<T: ToString>(id: Option<&T>) -> String {
    id.map(ToString::to_string).unwrap_or_default()
}

/// Parses a list of task IDs.
pub fn tasks(texts: &[String], field: &'static str) -> Result<Vec<TaskId>, DecodeError> {
    ids(texts, field)
}

/// Parses a list of IDs.
pub fn ids<T: FromStr<Err = Invalid>>(texts: &[String], field: &'static str) -> Result<Vec<T>, DecodeError> {
    texts.iter().map(|text| id(text, field)).collect()
}

/// Formats a list of IDs.
pub fn to_strings<T: ToString>(ids: &[T]) -> Vec<String> {
    ids.iter().map(T::to_string).collect()
}

/// Parses a task definition ID from its family and revision.
pub fn task_definition(family: &str, revision: u32) -> Result<TaskDefinitionId, DecodeError> {
    Ok(TaskDefinitionId { family: id::<Family>(family, "family")?, revision })
}

/// Parses an optional task definition ID; an empty family with revision 0 decodes to `None`.
pub fn maybe_task_definition(family: &str, revision: u32) -> Result<Option<TaskDefinitionId>, DecodeError> {
    if (family, revision) == ("", 0) { Ok(None) } else { task_definition(family, revision).map(Some) }
}

/// The inverse of [`maybe_task_definition`].
pub fn family_and_revision(definition: Option<&TaskDefinitionId>) -> (String, u32) {
    definition.map(|id| (id.family.to_string(), id.revision)).unwrap_or_default()
}

/// Parses a service key from its cluster and service names.
pub fn service_key(cluster: &str, name: &str) -> Result<ServiceKey, DecodeError> {
    Ok(ServiceKey { cluster: id::<ClusterName>(cluster, "cluster")?, name: id(name, "name")? })
}

/// Parses the service and deployment that own a task; an empty name with deployment 0 decodes to `None`.
pub fn owning_service(
    name: &str,
    deployment: u64,
) -> Result<Option<(ServiceName, DeploymentId)>, DecodeError> {
    match (name, deployment) {
        ("", 0) => Ok(None),
        ("", _) => Err(DecodeError::corrupt("service", "a deployment is set without a service")),
        (name, number) => Ok(Some((id(name, "service")?, DeploymentId(number)))),
    }
}

/// Decodes a big-endian 128-bit number.
pub fn number(bytes: &[u8], field: &'static str) -> Result<u128, DecodeError> {
    let bytes = bytes
        .try_into()
        .map_err(|_| DecodeError::corrupt(field, format_args!("expected 16 bytes, found {}", bytes.len())))?;
    Ok(u128::from_be_bytes(bytes))
}

/// Narrows a port or other number to 16 bits.
pub fn port(number: u32, field: &'static str) -> Result<u16, DecodeError> {
    u16::try_from(number)
        .map_err(|_| DecodeError::corrupt(field, format_args!("{number} exceeds {}", u16::MAX)))
}

impl ToProto for TaskDefinitionId {
    type Proto = wire::Revision;

    fn to_proto(&self) -> wire::Revision {
        wire::Revision { family: self.family.to_string(), revision: self.revision }
    }
}

impl FromProto for TaskDefinitionId {
    type Proto = wire::Revision;

    fn from_proto(proto: wire::Revision) -> Result<Self, DecodeError> {
        task_definition(&proto.family, proto.revision)
    }
}

impl ToProto for ServiceKey {
    type Proto = wire::ServiceKey;

    fn to_proto(&self) -> wire::ServiceKey {
        wire::ServiceKey { cluster: self.cluster.to_string(), name: self.name.to_string() }
    }
}

impl FromProto for ServiceKey {
    type Proto = wire::ServiceKey;

    fn from_proto(proto: wire::ServiceKey) -> Result<Self, DecodeError> {
        service_key(&proto.cluster, &proto.name)
    }
}
