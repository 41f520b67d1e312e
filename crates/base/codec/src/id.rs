//! Ids, names and 128-bit numbers in text and byte fields.

use std::str::FromStr;

use barque_model::Invalid;
use barque_model::id::{
    ClusterName, DeploymentId, Family, ServiceKey, ServiceName, TaskDefinitionId, TaskId,
};

use crate::error::DecodeError;

/// An id or a name in its text form.
pub(crate) fn id<T: FromStr<Err = Invalid>>(text: &str, field: &'static str) -> Result<T, DecodeError> {
    text.parse().map_err(|invalid| DecodeError::corrupt(field, invalid))
}

/// An id or a name that may be absent; then its text is empty.
pub(crate) fn optional<T: FromStr<Err = Invalid>>(
    text: &str,
    field: &'static str,
) -> Result<Option<T>, DecodeError> {
    if text.is_empty() { Ok(None) } else { id(text, field).map(Some) }
}

/// The reverse of [`optional`].
pub(crate) fn optional_text<T: ToString>(id: Option<&T>) -> String {
    id.map(ToString::to_string).unwrap_or_default()
}

/// Ids of tasks.
pub(crate) fn tasks(texts: &[String], field: &'static str) -> Result<Vec<TaskId>, DecodeError> {
    ids(texts, field)
}

/// Ids of one kind.
pub(crate) fn ids<T: FromStr<Err = Invalid>>(
    texts: &[String],
    field: &'static str,
) -> Result<Vec<T>, DecodeError> {
    texts.iter().map(|text| id(text, field)).collect()
}

/// Ids in their text form.
pub(crate) fn texts<T: ToString>(ids: &[T]) -> Vec<String> {
    ids.iter().map(T::to_string).collect()
}

/// A family with a revision.
pub(crate) fn task_definition(family: &str, revision: u32) -> Result<TaskDefinitionId, DecodeError> {
    Ok(TaskDefinitionId { family: id::<Family>(family, "family")?, revision })
}

/// A family with a revision, or none: then the family is empty and the revision 0.
pub(crate) fn maybe_task_definition(
    family: &str,
    revision: u32,
) -> Result<Option<TaskDefinitionId>, DecodeError> {
    if (family, revision) == ("", 0) { Ok(None) } else { task_definition(family, revision).map(Some) }
}

/// The reverse of [`maybe_task_definition`].
pub(crate) fn family_and_revision(definition: Option<&TaskDefinitionId>) -> (String, u32) {
    definition.map(|id| (id.family.to_string(), id.revision)).unwrap_or_default()
}

/// A cluster with the name of a service in it.
pub(crate) fn service_key(cluster: &str, name: &str) -> Result<ServiceKey, DecodeError> {
    Ok(ServiceKey { cluster: id::<ClusterName>(cluster, "cluster")?, name: id(name, "name")? })
}

/// The service and deployment that a task belongs to: an empty name and 0 if it belongs to none.
pub(crate) fn of_service(
    name: &str,
    deployment: u64,
) -> Result<Option<(ServiceName, DeploymentId)>, DecodeError> {
    match (name, deployment) {
        ("", 0) => Ok(None),
        ("", _) => Err(DecodeError::corrupt("service", "a deployment without its service")),
        (name, number) => Ok(Some((id(name, "service")?, DeploymentId(number)))),
    }
}

/// 16 bytes, the most significant first.
pub(crate) fn number(bytes: &[u8], field: &'static str) -> Result<u128, DecodeError> {
    let bytes = bytes
        .try_into()
        .map_err(|_| DecodeError::corrupt(field, format_args!("{} bytes in place of 16", bytes.len())))?;
    Ok(u128::from_be_bytes(bytes))
}

/// A port or another number that must fit 16 bits.
pub(crate) fn port(number: u32, field: &'static str) -> Result<u16, DecodeError> {
    u16::try_from(number)
        .map_err(|_| DecodeError::corrupt(field, format_args!("{number} is above {}", u16::MAX)))
}
