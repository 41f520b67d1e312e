//! Decodes attributes.

use barque_model::{Attribute, Invalid};
use barque_operations::attribute::AttributeChange;

use crate::shapes;

/// Decodes `attributes`. Only container instances have attributes.
pub(crate) fn changes(attributes: Vec<shapes::Attribute>) -> Result<Vec<AttributeChange>, Invalid> {
    let change = |attribute: shapes::Attribute| {
        target_type(attribute.target_type.as_deref())?;
        let target = attribute
            .target_id
            .filter(|target| !target.is_empty())
            .ok_or_else(|| Invalid::parameter("targetId is required for each attribute."))?;
        let name = attribute.name.unwrap_or_default();
        Ok(AttributeChange { target, attribute: Attribute { name, value: attribute.value } })
    };
    attributes.into_iter().map(change).collect()
}

/// Rejects any target type other than `container-instance`.
pub(crate) fn target_type(text: Option<&str>) -> Result<(), Invalid> {
    match text {
        None | Some("container-instance") => Ok(()),
        Some(other) => Err(Invalid::parameter(format!("Unknown target type: '{other}'."))),
    }
}
