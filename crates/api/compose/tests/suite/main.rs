//! Tests of the translation, through the public interface.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod diagnostics;
mod documents;
mod mapping;

use barque_compose::{Options, Project, Resolved};
use serde_json::Value;
use tempfile::TempDir;

/// A project named `shop` in a temporary directory.
struct Fixture {
    directory: TempDir,
    options: Options,
}

impl Fixture {
    fn new(compose: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let options = Options {
            working_directory: directory.path().to_owned(),
            name: Some("shop".into()),
            cluster: "default".into(),
            ..Options::default()
        };
        Self { directory, options }.with("compose.yaml", compose)
    }

    fn with(self, path: &str, content: &str) -> Self {
        let path = self.directory.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
        self
    }

    fn project(&self) -> Project {
        let (project, diagnostics) = barque_compose::load(&self.options);
        project.unwrap_or_else(|| panic!("{diagnostics:#?}"))
    }

    /// Returns `FILE:LINE SEVERITY KEY` of each diagnostic.
    fn diagnostics(&self) -> Vec<String> {
        let diagnostics = barque_compose::load(&self.options).1;
        diagnostics
            .iter()
            .map(|it| format!("{} {:?} {}", it.location, it.severity, it.key).trim().to_owned())
            .collect()
    }

    /// Returns the task definition of a service, and the request that runs it.
    fn documents(&self, name: &str) -> (Value, Value) {
        let project = self.project();
        let resolved = Resolved::default();
        let service = project.services.iter().find(|service| service.name == name).unwrap();
        (project.task_definition(service, &resolved), project.request(service, &resolved))
    }

    fn container(&self, name: &str) -> Value {
        self.documents(name).0["containerDefinitions"][0].take()
    }

    fn environment(&self, name: &str) -> Value {
        let container = self.container(name);
        let variables = container["environment"].as_array().unwrap().iter();
        variables.map(|it| (it["name"].as_str().unwrap(), it["value"].clone())).collect()
    }
}
