//! From wire names to Rust identifiers.

/// The field name for a wire name: `enableECSManagedTags` becomes `enable_ecs_managed_tags`. Keywords are raw.
pub fn field(wire: &str) -> String {
    let snake = snake(wire);
    if KEYWORDS.contains(&snake.as_str()) { format!("r#{snake}") } else { snake }
}

/// The wire name that serde's `camelCase` rule makes of a field name.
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

/// Keywords that wire names are known to hit.
const KEYWORDS: &[&str] =
    &["type", "ref", "match", "move", "use", "in", "loop", "enum", "impl", "where", "static"];

/// A new word starts at an upper case letter that follows a lower case letter or a digit, and at the last letter of a run
/// of upper case letters when a lower case letter follows (`ECSManaged` is `ecs`, `managed`).
fn snake(wire: &str) -> String {
    let chars: Vec<char> = wire.chars().collect();
    let mut snake = String::with_capacity(wire.len() + 4);
    for (at, &c) in chars.iter().enumerate() {
        let before = at.checked_sub(1).and_then(|before| chars.get(before));
        let after = chars.get(at + 1);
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
    fn fields_are_snake_case_and_know_their_way_back() {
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
