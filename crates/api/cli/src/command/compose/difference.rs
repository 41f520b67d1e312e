//! Compares the documents that ECS returns with those of a project.

use serde_json::Value;
use similar::TextDiff;

/// The members that only the output of `DescribeTaskDefinition` has, and the tags, which it returns separately.
const DESCRIPTIVE_MEMBERS: [&str; 8] = [
    "taskDefinitionArn",
    "revision",
    "status",
    "requiresAttributes",
    "compatibilities",
    "registeredAt",
    "registeredBy",
    "tags",
];
/// The variables of a service's only container. They often hold passwords, and a diff often goes to a CI log.
const ENVIRONMENT: &str = "/containerDefinitions/0/environment";

/// Returns the changed lines between two task definitions, without the values of environment variables.
pub(super) fn of_definitions(old: &Value, new: &Value) -> String {
    let comparable = |definition: &Value| {
        let mut definition = definition.clone();
        if let Some(members) = definition.as_object_mut() {
            members.retain(|name, _| !DESCRIPTIVE_MEMBERS.contains(&name.as_str()));
        }
        remove_defaults(&mut definition);
        definition
    };
    let mut before = comparable(old);
    let mut after = comparable(new);
    let previous = old.pointer(ENVIRONMENT).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    for variable in after.pointer_mut(ENVIRONMENT).and_then(Value::as_array_mut).into_iter().flatten() {
        let is_changed = previous.iter().any(|it| it["name"] == variable["name"] && it != variable);
        variable["value"] = if is_changed { "(changed)" } else { "(hidden)" }.into();
    }
    for variable in before.pointer_mut(ENVIRONMENT).and_then(Value::as_array_mut).into_iter().flatten() {
        variable["value"] = "(hidden)".into();
    }
    lines(&before, &after)
}

/// Removes the members that ECS adds when a definition omits them.
fn remove_defaults(value: &mut Value) {
    if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_defaults);
    } else if let Some(members) = value.as_object_mut() {
        members.values_mut().for_each(remove_defaults);
        members
            .retain(|name, it| name != "hostPort" && *it != 0 && !it.as_array().is_some_and(Vec::is_empty));
    }
}

/// Returns the parts of `actual` that `desired` also has. An absent list counts as empty.
pub(super) fn restrict(actual: &Value, desired: &Value) -> Value {
    if let Some(members) = desired.as_object() {
        return members.iter().map(|(name, it)| (name.clone(), restrict(&actual[name], it))).collect();
    }
    let Some(desired) = desired.as_array() else { return actual.clone() };
    let mut items = actual.as_array().cloned().unwrap_or_default();
    if desired.iter().all(Value::is_string) {
        items.sort_by_key(Value::to_string);
    }
    let restricted = items
        .iter()
        .enumerate()
        .map(|(index, it)| desired.get(index).map_or(it.clone(), |to| restrict(it, to)));
    restricted.collect()
}

/// Returns the old and new value of each member that differs, indented and each after a line break.
pub(super) fn of_members(old: &Value, new: &Value) -> String {
    let members = new.as_object().into_iter().flatten().filter(|(name, value)| old[name] != **value);
    let describe = |(name, value): (&String, &Value)| match value.is_object() {
        true => of_members(&old[name], value),
        false => format!("\n    {name}: {} -> {value}", old[name]),
    };
    members.map(describe).collect()
}

/// Returns the changed lines between two documents, with context, indented and each after a line break.
fn lines(old: &Value, new: &Value) -> String {
    let old = format!("{old:#}\n");
    let new = format!("{new:#}\n");
    let unified = TextDiff::from_lines(&old, &new).unified_diff().context_radius(2).to_string();
    let lines = unified.lines().skip(1).map(|line| if line.starts_with("@@") { "..." } else { line });
    lines.flat_map(|line| ["\n    ", line]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_of_variables_are_hidden() {
        let definition = |password: &str| {
            json!({"containerDefinitions": [{"environment": [
            {"name": "PASSWORD", "value": password}, {"name": "USER", "value": "admin"}]}]})
        };
        let lines = of_definitions(&definition("hunter2"), &definition("hunter3"));
        assert!(lines.contains("PASSWORD") && !lines.contains("hunter"), "{lines}");
        assert_eq!(lines.matches("(changed)").count(), 1, "{lines}");
    }

    #[test]
    fn restriction_ignores_only_what_is_not_desired() {
        let desired = json!({"count": 2, "groups": ["a", "b"], "rules": [{"type": "x"}], "empty": []});
        let same = json!({"count": 2, "groups": ["b", "a"], "rules": [{"type": "x", "arn": "1"}], "status": "ACTIVE"});
        assert_eq!(restrict(&same, &desired), desired);
        for (member, value) in
            [("count", json!(3)), ("groups", json!(["a"])), ("empty", json!([{"type": "x"}]))]
        {
            let mut changed = same.clone();
            changed[member] = value;
            assert_ne!(restrict(&changed, &desired), desired, "{member}");
        }
    }
}
