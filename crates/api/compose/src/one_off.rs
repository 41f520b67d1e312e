//! Derives a task that runs one command from a service.

use crate::ecs::push;
use crate::project::{Mode, Project};
use barque_model::container_labels::{RESTART_LABEL, Restart};
use serde_json::json;

/// The settings of a one-off task that replace those of its service.
#[derive(Debug, Clone, Default)]
pub struct OneOff {
    /// The program to run instead of the entry point. If it is set, the service's command no longer applies.
    pub entry_point: Option<String>,
    /// The user.
    pub user: Option<String>,
    /// The working directory.
    pub working_directory: Option<String>,
}

impl Project {
    /// Turns the service `name` into the job `NAME--run`, which has no replicas, and moves it to the end of
    /// [`Project::services`]. As in Docker Compose, it publishes no port, and its anonymous volumes are its own.
    pub fn make_one_off(&mut self, name: &str, one_off: &OneOff) {
        let Some(index) = self.services.iter().position(|service| service.name == name) else { return };
        let mut service = self.services.remove(index);

        service.name.push_str("--run");
        service.mode = Mode::Job;
        service.replicas = 0;
        service.ports.clear();
        service.set_label(RESTART_LABEL, &Restart::No);

        let is_member_of = |expression| json!({"type": "memberOf", "expression": expression});
        let constraints: Vec<_> = service.constraints().map(is_member_of).collect();
        service.settings = json!({"placementConstraints": constraints});

        let is_anonymous = |name: &String| self.volumes.get(name).is_some_and(|volume| volume.is_anonymous());
        for name in service.volumes.extract_if(.., is_anonymous) {
            push(service.definition.entry("volumes").or_insert(json!([])), json!({"name": name}));
        }

        if let Some(container) = service.container.as_object_mut() {
            container.remove("healthCheck");
            if let Some(program) = &one_off.entry_point {
                container.remove("command");
                container.insert("entryPoint".into(), json!([program]));
            }
            for (member, value) in [("user", &one_off.user), ("workingDirectory", &one_off.working_directory)]
            {
                container.extend(value.as_ref().map(|value| (member.to_owned(), json!(value))));
            }
        }
        self.services.push(service);
    }
}
