//! Encodes attributes and their target instances.

use barque_operations::attribute::AttributeView;

use super::scalar::text;
use crate::shapes;

pub(crate) fn attributes(views: &[AttributeView]) -> Vec<shapes::Attribute> {
    let attribute = |view: &AttributeView| shapes::Attribute {
        name: Some(view.attribute.name.clone()),
        value: view.attribute.value.clone(),
        target_type: Some("container-instance".to_owned()),
        target_id: text(&view.target),
    };
    views.iter().map(attribute).collect()
}
