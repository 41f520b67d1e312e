//! Merges documents by the rules of the Compose specification.

use super::{Node, Tag, Value, Variables};

/// The keys whose lists replace each other instead of being joined.
const REPLACED_LISTS: [&str; 3] = ["command", "entrypoint", "test"];

/// Gives the keys of a service that have several syntaxes the one form in which they merge.
pub(super) fn normalize(service: &mut Node, variables: &Variables) {
    for (name, child) in service.entries_mut() {
        match name.as_str() {
            "labels" | "annotations" | "sysctls" | "networks" => list_to_map(child),
            "environment" => inherit(child, variables),
            "depends_on" => {
                list_to_map(child);
                for (_, dependency) in child.entries_mut().iter_mut().filter(|(_, it)| it.is_null()) {
                    let condition = dependency.with(Value::Scalar("service_started".into()));
                    dependency.value = Value::Map(vec![("condition".into(), condition)]);
                }
            }
            "env_file" | "dns" | "dns_search" | "tmpfs" if child.as_str().is_some() => {
                child.value = Value::List(vec![child.with(child.value.clone())]);
            }
            "build" if child.as_str().is_some() => {
                child.value = Value::Map(vec![("context".into(), child.with(child.value.clone()))]);
            }
            "build" | "deploy" => {
                child.get_mut("labels").into_iter().for_each(list_to_map);
                child.get_mut("args").into_iter().for_each(|args| inherit(args, variables));
            }
            _ => {}
        }
    }
}

/// Turns a list of `NAME=VALUE` or `NAME` into a mapping. Any other list is left for the translation to reject.
fn list_to_map(node: &mut Node) {
    let Value::List(items) = &node.value else { return };
    let entry = |item: &Node| {
        Some(match item.as_str()?.split_once('=') {
            Some((name, value)) => (name.to_owned(), item.with(Value::Scalar(value.to_owned()))),
            None => (item.as_str()?.to_owned(), item.with(Value::Null)),
        })
    };
    if let Some(entries) = items.iter().map(entry).collect::<Option<std::collections::BTreeMap<_, _>>>() {
        node.value = Value::Map(entries.into_iter().collect());
    }
}

/// Gives the variables that have no value the one from the environment.
fn inherit(node: &mut Node, variables: &Variables) {
    list_to_map(node);
    for (name, child) in node.entries_mut().iter_mut().filter(|(_, child)| child.is_null()) {
        child.value = variables.get(name).cloned().map_or(Value::Null, Value::Scalar);
    }
}

/// Merges `overlay` into `base`. Entries of lists that have the same target remain; the translation keeps the last.
pub(super) fn merge(base: &mut Node, overlay: Node) {
    if overlay.tag.is_some() || base.tag == Some(Tag::Reset) {
        *base = overlay;
        return;
    }
    match (&mut base.value, overlay.value) {
        (Value::Map(entries), Value::Map(overlays)) => {
            for (name, child) in overlays {
                match entries.iter_mut().find(|(existing, _)| *existing == name) {
                    Some((_, existing)) if is_replaced(&name, existing, &child) => *existing = child,
                    Some((_, existing)) => merge(existing, child),
                    None => entries.push((name, child)),
                }
            }
        }
        (Value::List(items), Value::List(overlays)) => {
            for item in overlays {
                items.retain(|existing| item.as_str().is_none() || existing.as_str() != item.as_str());
                items.push(item);
            }
        }
        (Value::Map(_) | Value::List(_), Value::Null) => {}
        (_, value) => *base = Node { value, ..overlay },
    }
}

fn is_replaced(name: &str, base: &Node, overlay: &Node) -> bool {
    let drivers = base.get("driver").zip(overlay.get("driver"));
    REPLACED_LISTS.contains(&name) && !base.is_map()
        || name == "logging" && drivers.is_some_and(|(old, new)| old.as_str() != new.as_str())
}

/// Removes the values that are tagged `!reset`.
pub(super) fn remove_resets(node: &mut Node) {
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|(_, child)| child.tag != Some(Tag::Reset));
        entries.iter_mut().for_each(|(_, child)| remove_resets(child));
    }
}
