//! Custom instance attributes. Each command is validated in full before anything changes.

use super::change::Change;
use super::instance;
use crate::command::{DeleteAttributes, PutAttributes};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::{Attribute, Invalid, attribute, limits};

/// The new attribute list of each affected instance, sorted by name.
type EditedAttributes = BTreeMap<InstanceId, Vec<Attribute>>;

pub(super) fn put(change: &mut Change<'_>, command: &PutAttributes) -> Result<Output, Rejection> {
    let mut edited = EditedAttributes::new();
    for (id, attribute) in &command.attributes {
        attribute.validate()?;
        let attributes = edit(change.state, &command.cluster, *id, &attribute.name, &mut edited)?;
        match attributes.binary_search_by(|existing| existing.name.cmp(&attribute.name)) {
            Ok(index) => attributes[index] = attribute.clone(),
            Err(index) => attributes.insert(index, attribute.clone()),
        }
    }
    for (id, attributes) in &edited {
        let before = change.state.instances.get(*id).map_or(0, |instance| custom_count(&instance.attributes));
        // An agent may have registered with more than the limit. Those are kept, but the count cannot grow.
        if custom_count(attributes) > before.max(limits::CUSTOM_ATTRIBUTES_MAX) {
            return Err(CapacityRejection::TooManyAttributes(*id).into());
        }
    }
    Ok(save(change, edited))
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteAttributes) -> Result<Output, Rejection> {
    let mut edited = EditedAttributes::new();
    for (id, name) in &command.attributes {
        edit(change.state, &command.cluster, *id, name, &mut edited)?
            .retain(|existing| existing.name != *name);
    }
    Ok(save(change, edited))
}

fn edit<'e>(
    state: &State,
    cluster: &ClusterName,
    id: InstanceId,
    name: &str,
    edited: &'e mut EditedAttributes,
) -> Result<&'e mut Vec<Attribute>, Rejection> {
    if attribute::is_built_in(name) {
        return Err(
            Invalid::parameter(format!("The attribute '{name}' is built in and cannot be changed.")).into()
        );
    }
    let instance = instance::find(state, cluster, id)?;
    Ok(edited.entry(id).or_insert_with(|| instance.attributes.clone()))
}

fn custom_count(attributes: &[Attribute]) -> usize {
    attributes.iter().filter(|existing| !attribute::is_built_in(&existing.name)).count()
}

fn save(change: &mut Change<'_>, edited: EditedAttributes) -> Output {
    for (id, attributes) in edited {
        if change.state.instances.get(id).is_none_or(|instance| instance.attributes == attributes) {
            continue;
        }
        change.state.instances.change(id, |instance| {
            instance.attributes = attributes;
            instance.version += 1;
        });
        change.emit(Event::InstanceUpdated(id));
    }
    Output::Done
}
