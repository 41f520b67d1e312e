//! The settings that the service editor changes, and their text in the fields of its form. Pure.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::publication::Publication;
use crate::pages::action::shell_words;
use crate::pages::listing::Document as _;
use crate::url::Parameters;

/// A longer text is rejected, and a longer value is not editable, so that the form stays within its size limit.
const TEXT_BYTES_MAX: usize = 32 << 10;
/// ECS's limit for the desired count of a service.
const DESIRED_COUNT_MAX: u32 = 5000;

/// Why the text of a field has no value.
#[derive(Debug, thiserror::Error)]
enum InvalidText {
    #[error("Enter the name of an image, without spaces.")]
    Image,
    #[error("The command has an unclosed quotation mark or ends with a backslash.")]
    Command,
    #[error("Line {0} does not have the form NAME=VALUE.")]
    Variable(usize),
    #[error("'{0}' is not a port such as 80, 8080:80 or 53/udp.")]
    Port(String),
    #[error("Enter a whole number that is not negative.")]
    Amount,
    #[error("Enter a whole number from 0 to {DESIRED_COUNT_MAX}.")]
    Count,
    #[error("The text has {0} bytes. Shorten it to at most {TEXT_BYTES_MAX}.")]
    TooLong(usize),
}

/// An input of the form, and the member that it sets.
pub(super) struct Field {
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    pub(super) hint: &'static str,
    /// The member of the container definition, or empty for the desired count.
    member: &'static str,
    /// Returns the text of a value, or `None` if text cannot represent it.
    render: fn(&Value) -> Option<String>,
    /// Returns the value of a text, given the previous value. Null removes the member.
    parse: fn(&str, &Value) -> Result<Value, InvalidText>,
}

pub(super) const FIELDS: [Field; 7] = [
    Field {
        name: "image",
        label: "Image",
        hint: "Such as nginx:1.27, or the name of a pushed image.",
        member: "image",
        render: render_scalar,
        parse: parse_image,
    },
    Field {
        name: "command",
        label: "Command",
        hint: "Quoted as in a shell. Leave it empty to run the image's command.",
        member: "command",
        render: render_command,
        parse: parse_command,
    },
    Field {
        name: "environment",
        label: "Environment",
        hint: "One NAME=VALUE per line.",
        member: "environment",
        render: render_environment,
        parse: parse_environment,
    },
    Field {
        name: "ports",
        label: "Ports",
        hint: "[HOST_PORT:]CONTAINER_PORT[/udp], separated by spaces.",
        member: "portMappings",
        render: render_ports,
        parse: parse_ports,
    },
    Field {
        name: "cpu",
        label: "CPU units",
        hint: "1024 are one vCPU.",
        member: "cpu",
        render: render_scalar,
        parse: parse_amount,
    },
    Field {
        name: "memory",
        label: "Memory limit",
        hint: "In MiB.",
        member: "memory",
        render: render_scalar,
        parse: parse_amount,
    },
    Field {
        name: "count",
        label: "Desired tasks",
        hint: "",
        member: "",
        render: render_scalar,
        parse: parse_count,
    },
];

/// The name of a field, and what is wrong with its text.
pub(super) type Problem = (&'static str, String);

/// A service's desired count and task definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Draft {
    /// Null for a daemon service, whose count follows from the instances.
    pub(super) count: Value,
    /// The input of `RegisterTaskDefinition`.
    pub(super) definition: Value,
    /// The load balancer to create with a new service.
    pub(super) publication: Option<Publication>,
}

impl Draft {
    pub(super) fn new(name: &str) -> Self {
        let container = json!({"name": name, "essential": true, "memory": 512});
        let definition = json!({"family": name, "containerDefinitions": [container]});
        Self { count: 1.into(), definition, publication: None }
    }

    pub(super) fn containers(&self) -> Vec<&str> {
        self.definition.items("/containerDefinitions").iter().map(|each| each.text("/name")).collect()
    }

    /// Returns the position of a container, which is the first by default.
    fn position(&self, container: &str) -> usize {
        self.containers().iter().position(|name| *name == container).unwrap_or(0)
    }

    fn value(&self, container: &str, field: &Field) -> &Value {
        match field.member {
            "" => &self.count,
            member => &self.definition["containerDefinitions"][self.position(container)][member],
        }
    }

    /// Returns the text of a field, or `None` if the field is not editable.
    pub(super) fn text(&self, container: &str, field: &Field) -> Option<String> {
        let value = self.value(container, field);
        let is_fixed = field.member.is_empty() && value.is_null();
        (field.render)(value).filter(|text| !is_fixed && text.len() <= TEXT_BYTES_MAX)
    }

    /// Returns the typed text of a field, if it differs from this draft's.
    pub(super) fn edited(&self, container: &str, field: &Field, form: &Parameters) -> Option<String> {
        let typed = form.0.iter().find(|(name, _)| name == field.name)?.1.replace("\r\n", "\n");
        (typed != self.text(container, field)?).then_some(typed)
    }

    /// Returns the text of a field, with the changes that were typed into a form for `origin`.
    pub(super) fn rebased(
        &self,
        origin: &Self,
        container: &str,
        field: &Field,
        form: &Parameters,
    ) -> Option<String> {
        let current = self.text(container, field)?;
        let Some(typed) = origin.edited(container, field, form) else { return Some(current) };
        let original = origin.text(container, field)?;
        if original == current {
            return Some(typed);
        }

        let texts = [original.as_str(), &typed, &current];
        Some(match field.member {
            "environment" => merge(texts.map(|text| text.lines().collect()), variable_name).join("\n"),
            "portMappings" => {
                merge(texts.map(|text| text.split_whitespace().collect()), container_port).join(" ")
            }
            _ => typed,
        })
    }

    /// Applies the edited fields. The other members stay as they are, except for a reservation above the memory limit.
    pub(super) fn apply(&self, container: &str, form: &Parameters) -> (Self, Vec<Problem>) {
        let mut draft = self.clone();
        let mut problems = Vec::new();
        let position = self.position(container);

        for field in &FIELDS {
            // A new service has no image, so the empty text needs its error too.
            let is_missing = field.member == "image" && self.value(container, field).is_null();
            let Some(text) = self.edited(container, field, form).or(is_missing.then(String::new)) else {
                continue;
            };

            if text.len() > TEXT_BYTES_MAX {
                problems.push((field.name, InvalidText::TooLong(text.len()).to_string()));
                continue;
            }

            let members = draft.definition.pointer_mut(&format!("/containerDefinitions/{position}"));
            match ((field.parse)(&text, self.value(container, field)), members.and_then(Value::as_object_mut))
            {
                (Err(problem), _) => problems.push((field.name, problem.to_string())),
                (Ok(count), _) if field.member.is_empty() => draft.count = count,
                (Ok(Value::Null), Some(members)) => drop(members.remove(field.member)),
                (Ok(value), Some(members)) => drop(members.insert(field.member.to_owned(), value)),
                (Ok(_), None) => {}
            }
        }

        if let Some(members) = draft.definition.pointer_mut(&format!("/containerDefinitions/{position}")) {
            lower_reservation(members);
        }
        (draft, problems)
    }

    /// Returns the JSON pointer to a container's image in the definition.
    pub(super) fn image_pointer(&self, container: &str) -> String {
        format!("/containerDefinitions/{}/image", self.position(container))
    }

    /// Returns the text that differences are computed from.
    pub(super) fn document(&self) -> String {
        let mut document = json!({"desiredCount": self.count, "taskDefinition": self.definition});
        if let Some(publication) = &self.publication {
            document["loadBalancer"] = publication.document();
        }
        format!("{document:#}\n")
    }
}

/// ECS rejects a reservation above the limit, and the form has no field for the reservation.
fn lower_reservation(container: &mut Value) {
    let limit_mib = container.number("/memory");
    if (1..container.number("/memoryReservation")).contains(&limit_mib) {
        container["memoryReservation"] = limit_mib.into();
    }
}

/// Applies the differences between `original` and `typed` to `current`. If both changed a key, the typed entry wins.
fn merge([original, typed, current]: [Vec<&str>; 3], key: fn(&str) -> &str) -> Vec<&str> {
    let [in_original, in_typed, in_current] =
        [&original, &typed, &current].map(|entries| entries.iter().copied().collect::<HashSet<_>>());
    let changed: HashSet<_> = in_original.symmetric_difference(&in_typed).copied().map(key).collect();

    let kept = current.into_iter().filter(|entry| in_typed.contains(entry) || !changed.contains(key(entry)));
    let added = typed.into_iter().filter(|entry| !in_original.contains(entry) && !in_current.contains(entry));
    kept.chain(added).collect()
}

fn variable_name(line: &str) -> &str {
    line.split_once('=').map_or(line, |(name, _)| name).trim()
}

fn container_port(mapping: &str) -> &str {
    mapping.split_once(':').map_or(mapping, |(_, port)| port).trim_end_matches("/tcp")
}

fn render_scalar(value: &Value) -> Option<String> {
    Some(value.as_u64().map_or_else(|| value.text("").to_owned(), |number| number.to_string()))
}

fn render_command(value: &Value) -> Option<String> {
    let words: Vec<String> = value.items("").iter().map(|word| word.text("").to_owned()).collect();
    Some(shell_words(&words)).filter(|text| !text.contains(char::is_control))
}

fn render_environment(value: &Value) -> Option<String> {
    let line = |each: &Value| {
        let line = format!("{}={}", each.text("/name"), each.text("/value"));
        (!line.contains(char::is_control) && !each.text("/name").contains('=')).then_some(line)
    };
    Some(value.items("").iter().map(line).collect::<Option<Vec<_>>>()?.join("\n"))
}

fn render_port(mapping: &Value) -> Option<String> {
    let port = mapping["containerPort"].as_u64()?;
    let host = Some(mapping.number("/hostPort")).filter(|host| *host > 0).map(|host| format!("{host}:"));
    let protocol = if mapping["protocol"] == "udp" { "/udp" } else { "" };
    Some(format!("{}{port}{protocol}", host.unwrap_or_default()))
}

fn render_ports(value: &Value) -> Option<String> {
    Some(value.items("").iter().map(render_port).collect::<Option<Vec<_>>>()?.join(" "))
}

fn parse_image(text: &str, _: &Value) -> Result<Value, InvalidText> {
    match text.split_whitespace().collect::<Vec<_>>()[..] {
        [image] => Ok(image.into()),
        _ => Err(InvalidText::Image),
    }
}

fn parse_command(text: &str, _: &Value) -> Result<Value, InvalidText> {
    let words = shlex::split(text).ok_or(InvalidText::Command)?;
    Ok(if words.is_empty() { Value::Null } else { words.into() })
}

fn parse_environment(text: &str, _: &Value) -> Result<Value, InvalidText> {
    let variable = |(index, line): (usize, &str)| match line.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok(json!({"name": name.trim(), "value": value})),
        Some(_) | None => Err(InvalidText::Variable(index + 1)),
    };
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()).map(variable).collect()
}

/// A mapping keeps its other members, such as its name, for as long as its container port and protocol stay.
fn parse_ports(text: &str, previous: &Value) -> Result<Value, InvalidText> {
    let mapping = |word: &str| {
        let (ports, protocol) = word.split_once('/').unwrap_or((word, "tcp"));
        let (host, port) = ports.split_once(':').unwrap_or(("0", ports));
        let (Ok(host), Ok(port @ 1..), "tcp" | "udp") = (host.parse::<u16>(), port.parse::<u16>(), protocol)
        else {
            return Err(InvalidText::Port(word.to_owned()));
        };

        let is_same = |each: &&Value| each["containerPort"] == port && each["protocol"] == protocol;
        let kept = previous.items("").iter().find(is_same).cloned();
        let mut mapping = kept.unwrap_or_else(|| json!({"containerPort": port, "protocol": protocol}));
        mapping["hostPort"] = host.into();
        Ok(mapping)
    };
    text.split_whitespace().map(mapping).collect()
}

fn parse_amount(text: &str, _: &Value) -> Result<Value, InvalidText> {
    match text.trim().parse::<i32>() {
        Ok(amount @ 0..) => Ok(amount.into()),
        Err(_) if text.trim().is_empty() => Ok(Value::Null),
        Ok(_) | Err(_) => Err(InvalidText::Amount),
    }
}

fn parse_count(text: &str, _: &Value) -> Result<Value, InvalidText> {
    let count = text.trim().parse::<u32>().ok().filter(|count| *count <= DESIRED_COUNT_MAX);
    count.map(Value::from).ok_or(InvalidText::Count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn existing() -> Draft {
        let container = json!({"name": "app", "image": "web:1", "command": ["sh", "-c", "echo 'a b'"],
            "environment": [{"name": "KEY", "value": "two\nlines"}], "user": "postgres",
            "portMappings": [{"name": "http", "containerPort": 80, "hostPort": 0, "protocol": "tcp"}]});
        let definition = json!({"family": "web", "containerDefinitions": [container]});
        Draft { count: 2.into(), definition, publication: None }
    }

    #[test]
    fn only_edited_members_change() {
        let base = existing();
        let texts = FIELDS.iter().filter_map(|field| Some((field.name.to_owned(), base.text("", field)?)));
        assert_eq!(base.apply("", &Parameters(texts.collect())), (base.clone(), Vec::new()));

        let (draft, _) = base.apply("", &Parameters::parse("image=web:2&ports=8080:80&environment=A=b"));
        let mut expected = base;
        expected.definition["containerDefinitions"][0]["image"] = "web:2".into();
        expected.definition["containerDefinitions"][0]["portMappings"][0]["hostPort"] = 8080.into();
        assert_eq!(draft, expected, "a value with a line break makes the environment read-only");
    }

    fn edit(base: &Draft, form: &str) -> Draft {
        base.apply("", &Parameters::parse(form)).0
    }

    #[test]
    fn concurrent_changes_are_merged_by_variable_and_port() {
        let origin = edit(&Draft::new("web"), "image=web&environment=A=1\nB=1\nC=1\nD=1&ports=80 81 82");
        let current = edit(&origin, "environment=A=2\nB=2\nC=1\nQ=1&ports=8080:80 81 82 53/udp");
        let form = Parameters::parse("environment=A=1\nB=3\nD=1\nZ=1&ports=80 9090:81 53");
        let text = |field| current.rebased(&origin, "", field, &form).unwrap();

        assert_eq!(text(&FIELDS[2]), "A=2\nQ=1\nB=3\nZ=1");
        assert_eq!(text(&FIELDS[3]), "8080:80 53/udp 9090:81 53");
    }

    #[test]
    fn reservation_stays_within_the_memory_limit() {
        let mut base = existing();
        base.definition["containerDefinitions"][0]["memoryReservation"] = 128.into();

        for (form, reservation_mib) in [("memory=64", 64), ("memory=256", 128), ("count=3", 128)] {
            let definition = edit(&base, form).definition;
            assert_eq!(definition.number("/containerDefinitions/0/memoryReservation"), reservation_mib);
        }
    }

    #[test]
    fn each_invalid_field_has_a_problem() {
        let form = Parameters::parse("image=&command='a&environment=A&ports=0&cpu=-1&memory=x&count=5001");
        let (_, problems) = Draft::new("web").apply("", &form);
        assert_eq!(Vec::from_iter(problems.iter().map(|(name, _)| *name)), FIELDS.map(|field| field.name));
    }
}
