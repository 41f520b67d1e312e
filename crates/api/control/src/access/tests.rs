use super::*;
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

/// Whether a message has this field: names with dots between, lists are gone through.
fn has(message: &MessageDescriptor, path: &str) -> bool {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    let Some(field) = message.get_field_by_name(name) else { return false };
    let kind = field.kind();
    rest.is_empty() || matches!(&kind, Kind::Message(inner) if has(inner, rest))
}

/// A field that is not there names nothing: the question about it would never be asked, and nobody would notice.
#[test]
fn rules_name_fields_that_are_there_and_records_what_is_changed() {
    let pool = DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap();
    let input = |call: &str| {
        let (service, name) = call.split_once('/').unwrap();
        let service = pool.get_service_by_name(&format!("barque.control.v1.{service}"))?;
        let method = service.methods().find(|method| method.name() == name)?;
        Some(method.input())
    };
    for (call, rules) in CALLS {
        let input = input(call).unwrap_or_else(|| panic!("there is no {call}"));
        for Rule { resources, also, fields, given, effect, .. } in *rules {
            let named = resources.iter().chain(*also).map(|(_, path)| *path);
            let paths = named.chain(fields.iter().map(|field| field.path)).chain([*given]);
            for path in paths.filter(|path| !path.is_empty()) {
                assert!(has(&input, path), "{call} has no {path}");
            }
            // What says nothing is always about the same.
            let is_named = !resources.is_empty() || !also.is_empty() || input.fields().len() == 0;
            assert!(*effect == Effect::Reads || is_named, "the record of {call} lacks what is changed");
        }
    }
    let inputs: Vec<MessageDescriptor> = CALLS.iter().filter_map(|(call, _)| input(call)).collect();
    let of_vocabulary = VOCABULARY.fields.iter().map(|field| field.path);
    for path in of_vocabulary.chain([VOCABULARY.clusters, VOCABULARY.tags, VOCABULARY.tag_keys].concat()) {
        assert!(inputs.iter().any(|input| has(input, path)), "no call has {path}");
    }
}

/// Whatever starts tasks asks for the roles that they get.
#[test]
fn calls_that_name_a_definition_to_run_ask_for_its_roles() {
    for (call, rules) in CALLS {
        let runs = ["RunTask", "StartTask", "CreateService", "UpdateService", "CreateTaskSet"];
        if runs.iter().any(|name| call.ends_with(&format!("/{name}"))) {
            let asks = rules.iter().flat_map(|rule| rule.resources).any(|(noun, _)| *noun == Noun::RolesOf);
            assert!(asks, "{call}");
        }
    }
}
