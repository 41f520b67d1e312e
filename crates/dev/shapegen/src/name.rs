//! Converts wire names to Rust identifiers.

/// Returns the field name for a wire name: `enableECSManagedTags` becomes `enable_ecs_managed_tags`. Keywords
/// become raw identifiers.
pub fn field(wire: &str) -> String {
    let snake = snake(wire);
    if KEYWORDS.contains(&snake.as_str()) { format!("r#{snake}") } else { snake }
}

/// Returns the wire name that serde's `camelCase` rule derives from a field name.
pub fn camel(field: &str) -> String {
    let field = field.strip_prefix("r#").unwrap_or(field);
    let mut camel = String::with_capacity(field.len());
    let mut upper = false;
    for c in field.chars() {
        match c {
            '_' => upper = true,
            c if upper => {
                camel.push(c.to_ascii_uppercase());
                upper = false;
            }
            c => camel.push(c),
        }
    }
    camel
}

/// Returns the type or variant name for a shape name or enum value: `tagListType` becomes `TagListType`, and
/// `on-demand` and `ON_DEMAND` become `OnDemand`. A leading digit gets the prefix `V`.
pub fn pascal(wire: &str) -> String {
    let mut pascal = String::with_capacity(wire.len());
    for word in wire.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()) {
        let (first, rest) = word.split_at(1);
        let is_upper_case = !word.contains(|c: char| c.is_ascii_lowercase());
        pascal.push_str(&first.to_ascii_uppercase());
        pascal.push_str(&if is_upper_case { rest.to_ascii_lowercase() } else { rest.to_owned() });
    }
    if pascal.starts_with(|c: char| c.is_ascii_alphabetic()) { pascal } else { format!("V{pascal}") }
}

/// Rust keywords that can occur as wire names.
const KEYWORDS: &[&str] =
    &["type", "ref", "match", "move", "use", "in", "loop", "enum", "impl", "where", "static", "return"];

/// A new word starts at an upper case letter that follows a lower case letter or a digit, and at the last
/// letter of a run of upper case letters when a lower case letter follows (`ECSManaged` is `ecs`, `managed`).
fn snake(wire: &str) -> String {
    let chars: Vec<char> = wire.chars().collect();
    let mut snake = String::with_capacity(wire.len() + 4);
    for (index, &c) in chars.iter().enumerate() {
        let before = index.checked_sub(1).and_then(|before| chars.get(before));
        let after = chars.get(index + 1);
        let starts_word = c.is_ascii_uppercase()
            && before.is_some_and(|before| {
                !before.is_ascii_uppercase() || after.is_some_and(char::is_ascii_lowercase)
            });
        if starts_word {
            snake.push('_');
        }
        snake.push(c.to_ascii_lowercase());
    }
    snake
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_between_wire_and_field_names() {
        let cases = [
            ("clusterName", "cluster_name", "clusterName"),
            ("enableECSManagedTags", "enable_ecs_managed_tags", "enableEcsManagedTags"),
            ("type", "r#type", "type"),
            ("bindIP", "bind_ip", "bindIp"),
            ("ec2InstanceId", "ec2_instance_id", "ec2InstanceId"),
            ("privateIpv4Address", "private_ipv4_address", "privateIpv4Address"),
            ("taskRoleArn", "task_role_arn", "taskRoleArn"),
        ];
        for (wire, rust, back) in cases {
            assert_eq!(field(wire), rust);
            assert_eq!(camel(&field(wire)), back);
        }
    }
}
