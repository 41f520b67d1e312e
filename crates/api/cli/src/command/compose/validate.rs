//! Reads a project, and checks its task definitions as ECS would.

use crate::DefinitionDecoder;
use crate::error::Error;
use barque_compose::{Diagnostic, Options, Project, Service, Severity};
use barque_model::capability;
use barque_proto::types::v1::ContainerInstance;
use std::collections::BTreeSet;

/// Prints the diagnostics that are not yet `printed`, and fails if there is an error. Unless `instances` is empty, one
/// of them must support each service.
pub(super) fn load(
    options: &Options,
    decode: DefinitionDecoder,
    instances: &[ContainerInstance],
    printed: &mut BTreeSet<Diagnostic>,
) -> Result<Project, Error> {
    let (project, mut diagnostics) = barque_compose::load(options);
    for (project, service) in
        project.iter().flat_map(|it| it.services.iter().map(move |service| (it, service)))
    {
        diagnostics.extend(problem(project, service, decode, instances).map(|message| Diagnostic {
            location: service.location.clone(),
            severity: Severity::Error,
            key: format!("services.{}", service.name),
            message,
        }));
    }
    diagnostics.sort();
    diagnostics.iter().filter(|it| printed.insert((*it).clone())).for_each(|it| eprintln!("{it}"));
    let count = diagnostics.iter().filter(|diagnostic| diagnostic.severity == Severity::Error).count();
    let plural = if count == 1 { "" } else { "s" };
    let failure = || Error::Input(format!("the project has {count} error{plural}; nothing was changed"));
    project.filter(|_| count == 0).ok_or_else(failure)
}

fn problem(
    project: &Project,
    service: &Service,
    decode: DefinitionDecoder,
    instances: &[ContainerInstance],
) -> Option<String> {
    let definition = project.task_definition(service, &super::unresolved(&project.names));
    let spec = match decode(&definition.to_string()) {
        Ok((spec, _)) => spec,
        Err(error) => return Some(format!("ECS rejects the task definition: {error}")),
    };
    let required = capability::required(&spec);
    let missing = |instance: &ContainerInstance| -> Vec<_> {
        let required = required.iter().filter(|attribute| capability::must_be_advertised(attribute));
        let has = |name: &str, value: &Option<String>| {
            instance.attributes.iter().any(|it| it.name == name && (value.is_none() || it.value == *value))
        };
        required.filter(|it| !has(&it.name, &it.value)).map(|it| it.name.as_str()).collect()
    };
    let fewest = instances.iter().map(missing).min_by_key(Vec::len).filter(|names| !names.is_empty())?;
    Some(format!(
        "no instance supports this service; the closest lacks the attribute {}",
        fewest.join(" and ")
    ))
}
