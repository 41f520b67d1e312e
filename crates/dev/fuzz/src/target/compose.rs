//! The target for Compose files.

use barque_compose::{Options, Resolved, Severity};

/// Checks that a file yields either a project that can be rendered, or an error.
pub fn project(data: &[u8]) {
    let options = Options {
        working_directory: "/nonexistent/project".into(),
        files: vec!["-".into()],
        standard_input: Some(String::from_utf8_lossy(data).into_owned()),
        environment: [("SET".to_owned(), "1".to_owned())].into(),
        cluster: "default".into(),
        ..Options::default()
    };
    let (project, diagnostics) = barque_compose::load(&options);
    assert_eq!(project.is_none(), diagnostics.iter().any(|it| it.severity == Severity::Error));
    let Some(project) = project else { return };
    for service in &project.services {
        let family = &project.task_definition(service, &Resolved::default())["family"];
        assert_eq!(project.request(service, &Resolved::default())["taskDefinition"], *family);
    }
}
