use super::*;
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

/// Returns whether a message has a field at the dotted path, descending into repeated fields.
fn has_field(message: &MessageDescriptor, path: &str) -> bool {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    let Some(field) = message.get_field_by_name(name) else { return false };
    let kind = field.kind();
    rest.is_empty() || matches!(&kind, Kind::Message(inner) if has_field(inner, rest))
}

/// A rule with a misspelled field would silently skip authorization of that resource.
#[test]
fn rules_use_existing_fields_and_name_changed_resources() {
    let pool = DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap();
    let input = |call: &str| {
        let (service, name) = call.split_once('/').unwrap();
        let service = pool.get_service_by_name(&format!("barque.control.v1.{service}"))?;
        let method = service.methods().find(|method| method.name() == name)?;
        Some(method.input())
    };
    for (call, rules) in CALLS {
        let input = input(call).unwrap_or_else(|| panic!("RPC {call} does not exist"));
        for Rule { resources, audit_resources: also, fields, trigger_field: given, effect, .. } in *rules {
            let named = resources.iter().chain(*also).map(|(_, path)| *path);
            let paths = named.chain(fields.iter().map(|field| field.path)).chain([*given]);
            for path in paths.filter(|path| !path.is_empty()) {
                assert!(has_field(&input, path), "{call} has no field {path}");
            }
            // A request without fields always targets the same resource.
            let is_named = !resources.is_empty() || !also.is_empty() || input.fields().len() == 0;
            assert!(
                *effect == Effect::Reads || is_named,
                "the audit record of {call} does not name the changed resource"
            );
        }
    }
    let inputs: Vec<MessageDescriptor> = CALLS.iter().filter_map(|(call, _)| input(call)).collect();
    let vocabulary_paths = VOCABULARY.fields.iter().map(|field| field.path);
    for path in vocabulary_paths.chain([VOCABULARY.clusters, VOCABULARY.tags, VOCABULARY.tag_keys].concat()) {
        assert!(inputs.iter().any(|input| has_field(input, path)), "no RPC has the field {path}");
    }
}

/// Every call that starts tasks must check `iam:PassRole` for their roles.
#[test]
fn launching_calls_check_definition_roles() {
    for (call, rules) in CALLS {
        let launching_rpcs = ["RunTask", "StartTask", "CreateService", "UpdateService", "CreateTaskSet"];
        if launching_rpcs.iter().any(|name| call.ends_with(&format!("/{name}"))) {
            let checks_roles =
                rules.iter().flat_map(|rule| rule.resources).any(|(noun, _)| *noun == ResourceType::RolesOf);
            assert!(checks_roles, "{call}");
        }
    }
}
