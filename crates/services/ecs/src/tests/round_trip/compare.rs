//! Compares a described resource with the request, and error messages with the member that they must name.

use serde_json::{Value, json};

/// A change that ECS itself makes to a member: the end of the member's path, and a function that returns
/// whether the value that was given may come back as the returned one.
type Normalization = (&'static str, fn(&Value, &Value) -> bool);

const NORMALIZATIONS: &[Normalization] = &[
    // Task sizes in vCPUs and GB are converted to CPU units and MiB.
    ("cpu", |given, returned| given == "0.25 vCPU" && returned == "256"),
    ("memory", |given, returned| given == "1 GB" && returned == "1024"),
    // In the network modes `host` and `awsvpc`, the host port is the container port.
    ("portMappings.hostPort", |given, returned| given == 0 && returned.is_number()),
    // Protocols are returned in lower case.
    ("portMappings.protocol", |given, returned| {
        given.as_str().map(str::to_lowercase).map(Value::from).as_ref() == Some(returned)
    }),
    // Binpack fields are returned in upper case.
    ("placementStrategy.field", |given, returned| given == "memory" && returned == "MEMORY"),
    // An empty name selects the default, or keeps the current value.
    ("group", |given, returned| given == "" && returned.is_string()),
    ("clusterName", |given, returned| given == "" && returned == "default"),
    ("taskDefinition", |given, returned| given == "" && returned.is_string()),
    ("containerInstanceArn", |given, returned| given == "" && returned.is_string()),
    ("role", |given, _| given == ""),
    ("principalArn", |given, returned| given == "" && returned.is_string()),
    // Only resources of the type STRINGSET have a set.
    ("totalResources.stringSetValue", |given, returned| is_empty(given) && returned.is_null()),
];

/// Only a service keeps `LATEST`. Tasks and task sets report the version that it resolved to.
fn is_resolved_version(operation: &str, path: &str, given: &Value, returned: &Value) -> bool {
    !operation.ends_with("Service") && path == "platformVersion" && given == "LATEST" && returned == "1.4.0"
}

/// Lists that ECS stores as maps or sets, so that their order is not kept.
const UNORDERED: [&str; 3] = ["environment", "proxyConfiguration.properties", "tags"];

/// Lists in which ECS returns further elements: built-in attributes, default settings, the remaining kinds of
/// resources, and the containers that are not overridden. Their order is not significant either.
const EXTENDED: [&str; 4] = ["attributes", "settings", "totalResources", "containerOverrides"];

/// Messages that do not have the member's name, by a member on its path. They are ECS's own wording, describe
/// the member in prose, or name another member of the request that contradicts it.
const INDIRECT_MESSAGES: &[(&str, &str)] = &[
    ("containerDefinitions", "Container list cannot be empty"),
    ("dependsOn", "Cannot depend on container"),
    ("memoryReservation", "The memory must be at least"),
    ("mountPoints", "Unknown volume"),
    ("mountPoints", "are not referenced by any of the containers"),
    ("portMappings", "cannot specify both single port and port range"),
    ("containerPortRange", "Invalid container port"),
    ("sharingStrategy", "Invalid 'resourceRequirements'"),
    ("proxyConfiguration", "Proxy container"),
    ("proxyConfiguration", "Ingress port not found"),
    ("requiresCompatibilities", "launch type do not support"),
    ("requiresCompatibilities", "Fargate only supports"),
    ("autoScalingGroupProvider", "The Auto Scaling group must be specified"),
    ("maximumScalingStepSize", "minimumScalingStepSize must be between"),
    ("deploymentController", "TaskDefinition"),
    ("advancedConfiguration", "The target group ARN is not valid"),
    ("serviceConnectConfiguration", "Namespace is missing"),
    ("managedEBSVolume", "needs a sizeInGiB"),
    ("taskDefinition", "did not have a container port"),
    ("name", "You can no longer disable Long Arn settings"),
];

#[derive(Default)]
pub(super) struct Comparison {
    /// Members that came back with a value that is not empty.
    pub(super) returned: Vec<String>,
    pub(super) differences: Vec<String>,
}

/// Checks that `resource` has every member of `request`. It may have more, such as defaults.
pub(super) fn compare(operation: &str, request: &Value, resource: &Value) -> Comparison {
    let mut comparison = Comparison::default();
    comparison.value(operation, "", request, resource);
    comparison
}

impl Comparison {
    fn value(&mut self, operation: &str, path: &str, given: &Value, returned: &Value) {
        let is_listed = |ends: &[&str]| ends.iter().any(|end| ends_with(path, end));
        let is_equal = match (given, returned) {
            (Value::Object(members), Value::Object(_)) => {
                for (name, value) in members {
                    self.value(operation, &child(path, name), value, &returned[name]);
                }
                true
            }
            (Value::Array(given), Value::Array(returned)) => {
                let is_unordered = is_listed(&UNORDERED) || is_listed(&EXTENDED);
                for (index, element) in given.iter().enumerate() {
                    let key = |value: &Value| json!([value["name"], value["key"]]);
                    let by_key = returned.iter().find(|other| is_unordered && key(other) == key(element));
                    self.value(
                        operation,
                        path,
                        element,
                        by_key.or(returned.get(index)).unwrap_or(&Value::Null),
                    );
                }
                given.len() == returned.len() || is_listed(&EXTENDED)
            }
            (Value::Number(given), Value::Number(returned)) if given.as_f64() == returned.as_f64() => true,
            _ => given == returned,
        };
        let is_normalized = || {
            NORMALIZATIONS.iter().any(|(end, allows)| ends_with(path, end) && allows(given, returned))
                || is_resolved_version(operation, path, given, returned)
        };
        if is_equal && !is_empty(given) {
            self.returned.push(path.to_owned());
        } else if !is_equal && !is_normalized() {
            self.differences.push(format!("{path} = {given} came back as {returned}"));
        }
    }
}

/// Returns whether an error message names `member`, the structure that has it, or a member of its `value`.
/// Any spelling counts: `health check` names `healthCheck`, and `port mapping` names `portMappings`.
pub(super) fn names(message: &str, member: &str, value: Option<&Value>) -> bool {
    let letters = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let is_named = |name: &str| letters(message).contains(letters(name).trim_end_matches('s'));
    let inner = value.and_then(Value::as_object).into_iter().flatten().map(|(name, _)| name.as_str());
    let is_on_path = |name: &str| member.split('.').any(|part| part == name);
    // The enclosing `containerDefinitions` is too large to identify a member.
    let outer = member.trim_start_matches("containerDefinitions.").rsplit('.').take(2);
    outer.chain(inner).any(is_named)
        || member == "name"
            && value.and_then(Value::as_str).is_some_and(|name| !name.is_empty() && is_named(name))
        || INDIRECT_MESSAGES.iter().any(|(name, text)| is_on_path(name) && message.contains(text))
}

/// Returns whether a message rejects every value of a member that is not empty.
pub(super) fn is_unsupported(message: &str) -> bool {
    message.starts_with("The field '")
        || message.contains("and no value other than")
        || message.starts_with("Unsupported field '")
}

pub(super) fn is_empty(value: &Value) -> bool {
    value.as_object().map_or_else(
        || [json!(false), json!(0), json!(0.0), json!(""), json!([])].contains(value),
        |members| members.values().all(is_empty),
    )
}

pub(super) fn child(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// Returns whether `path` is `outer` or a member below it.
pub(super) fn is_within(path: &str, outer: &str) -> bool {
    path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn ends_with(path: &str, end: &str) -> bool {
    path.strip_suffix(end).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}
