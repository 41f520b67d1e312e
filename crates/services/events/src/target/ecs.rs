//! Translates `EcsParameters` to the input of ECS's `RunTask`.

use barque_context::MasterContext;
use barque_service_kit::{Error, code::from_operation};
use serde_json::{Value, json};

use super::definition::Definition;

/// Returns the input of `RunTask`, without overrides.
pub(crate) fn request(definition: &Definition, started_by: &str) -> Value {
    let parameters = &definition.0["EcsParameters"];
    let mut request = to_camel_case(parameters);
    let Some(members) = request.as_object_mut() else { return request };
    let task_definition = members.remove("taskDefinitionArn");
    let count = members.remove("taskCount");
    members.extend([
        ("cluster".to_owned(), definition.text("Arn").into()),
        ("taskDefinition".to_owned(), task_definition.into()),
        ("count".to_owned(), count.unwrap_or(1.into())),
        ("startedBy".to_owned(), started_by.into()),
    ]);
    if let Some(tags) = parameters["Tags"].as_array() {
        members.insert("tags".to_owned(), tags.iter().flat_map(to_tags).collect());
    }
    request
}

/// A rule's tag has the members `Key` and `Value`. A schedule's tags are maps, in that form or of keys to values.
fn to_tags(tag: &Value) -> Vec<Value> {
    if let Some(key) = tag.get("Key").or(tag.get("key")) {
        return vec![json!({"key": key, "value": tag.get("Value").or(tag.get("value"))})];
    }
    tag.as_object().into_iter().flatten().map(|(key, value)| json!({"key": key, "value": value})).collect()
}

/// Lowers the first letter of every member's name, and omits the members that are empty.
fn to_camel_case(value: &Value) -> Value {
    if let Some(items) = value.as_array() {
        return items.iter().map(to_camel_case).collect();
    }
    let Some(members) = value.as_object() else { return value.clone() };
    let convert = |(name, member): (&String, &Value)| {
        let mut name = name.clone();
        if let Some(first) = name.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        (name, to_camel_case(member))
    };
    members.iter().filter(|(_, member)| !member.is_null() && **member != "").map(convert).collect()
}

/// Rejects parameters and constant overrides that ECS does not support.
pub(super) fn validate(master: &MasterContext, definition: &Definition) -> Result<(), Error> {
    let mut request = request(definition, "events");
    if request["count"].as_u64().is_none_or(|count| count > barque_model::limits::RUN_TASK_COUNT_MAX.into()) {
        return Err(Error::invalid("TaskCount must be between 1 and 10."));
    }
    if let Ok(overrides) = serde_json::from_str(definition.text("Input")) {
        request["overrides"] = overrides;
    }
    let checked = master.ecs_api().map_err(from_operation)?.validate("RunTask", &request);
    checked.map_err(|error| {
        Error::invalid(format!("The target is not a valid RunTask request. {}", error.message))
    })
}
