//! Custom attributes of instances. Each command is checked as a whole before anything changes.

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

/// The attributes that instances get, in order of their names.
type Edited = BTreeMap<InstanceId, Vec<Attribute>>;

pub(super) fn put(change: &mut Change<'_>, command: &PutAttributes) -> Result<Output, Rejection> {
    let mut edited = Edited::new();
    for (id, attribute) in &command.attributes {
        attribute.validate()?;
        let attributes = edit(change.state, &command.cluster, *id, &attribute.name, &mut edited)?;
        match attributes.binary_search_by(|known| known.name.cmp(&attribute.name)) {
            Ok(at) => attributes[at] = attribute.clone(),
            Err(at) => attributes.insert(at, attribute.clone()),
        }
    }
    for (id, attributes) in &edited {
        let before = change.state.instances.get(*id).map_or(0, |instance| custom_count(&instance.attributes));
        // An agent may have brought more than that with it; then it stays so, but no more come.
        if custom_count(attributes) > before.max(limits::CUSTOM_ATTRIBUTES_MAX) {
            return Err(CapacityRejection::TooManyAttributes(*id).into());
        }
    }
    Ok(save(change, edited))
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteAttributes) -> Result<Output, Rejection> {
    let mut edited = Edited::new();
    for (id, name) in &command.attributes {
        edit(change.state, &command.cluster, *id, name, &mut edited)?.retain(|known| known.name != *name);
    }
    Ok(save(change, edited))
}

fn edit<'e>(
    state: &State,
    cluster: &ClusterName,
    id: InstanceId,
    name: &str,
    edited: &'e mut Edited,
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
    attributes.iter().filter(|known| !attribute::is_built_in(&known.name)).count()
}

fn save(change: &mut Change<'_>, edited: Edited) -> Output {
    for (id, attributes) in edited {
        if change.state.instances.get(id).is_none_or(|instance| instance.attributes == attributes) {
            continue;
        }
        change.state.instances.change(id, |instance| {
            instance.attributes = attributes;
            instance.version += 1;
        });
        change.tell(Event::InstanceUpdated(id));
    }
    Output::Done
}
