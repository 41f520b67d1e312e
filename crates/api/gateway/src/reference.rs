//! Generates the documentation's tables of operations for the services other than ECS.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use barque_aws_protocol::reference::{HEADER, row};
use barque_service_kit::Service;

/// Returns one Markdown section for each API of `services`.
#[must_use]
pub fn services_reference(services: &[Service]) -> String {
    let mut apis: BTreeMap<(&str, &str), Vec<&Service>> = BTreeMap::new();
    for service in services {
        apis.entry((service.schema().signing_name(), service.schema().version())).or_default().push(service);
    }
    let mut text = String::new();
    for ((name, version), parts) in apis {
        let _ = write!(text, "\n## {name} ({version})\n\n{HEADER}");
        let operations: BTreeSet<_> = parts.iter().flat_map(|part| part.schema().operation_names()).collect();
        for operation in operations {
            let part = parts.iter().find(|part| part.support(operation).is_some()).unwrap_or(&parts[0]);
            text.push_str(&row(part.schema(), operation, part.support(operation)));
        }
    }
    text
}
