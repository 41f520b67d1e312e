//! Cases for the environment of a container's process.

use crate::backend::{IMAGE_DIRECTORY, IMAGE_VARIABLE};
use crate::case::cases;
use crate::fixture::{Fixture, exited};

cases! {
    "the image's entry point and command are the defaults" => Process, image_command;
    "a command replaces the image's command and keeps its entry point" => Process, command;
    "an entry point replaces the image's and drops its command" => Process, entry_point;
    "the environment overrides the image's" => Process, environment;
    "the working directory defaults to the image's and can be set" => Process, working_directory;
    "the user defaults to root and can be set by name or number" => Process, user;
    "an unknown user is an error" => Process, unknown_user;
    "the hostname can be set" => Process, hostname;
    "a read-only root rejects writes" => Process, readonly_root;
    "writes go to the container's own layer" => Process, own_layer;
    "the process sees none of the host's files" => Process, isolated_files;
}

async fn image_command(fixture: Fixture) {
    let id = fixture.run_app(&[]).await;
    assert_eq!(fixture.wait_for_exit(&id).await, exited(40));
}

async fn command(fixture: Fixture) {
    fixture.prepare().await;
    let (_, output) = fixture.output_of(&fixture.spec("app", &["args", "a b", ""])).await;
    assert_eq!(output, "[args][a b][]");
}

async fn entry_point(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &[]);
    spec.entry_point = vec!["/tool".to_owned(), "args".to_owned()];
    assert_eq!(fixture.output_of(&spec).await, (exited(0), "[args]".to_owned()));
    let mut spec = fixture.spec("both", &["more"]);
    spec.entry_point = vec!["/tool".to_owned(), "args".to_owned()];
    assert_eq!(fixture.output_of(&spec).await, (exited(0), "[args][more]".to_owned()));
}

async fn environment(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["env"]);
    spec.environment.insert("COLOUR".to_owned(), "deep blue = sea".to_owned());
    let (_, output) = fixture.output_of(&spec).await;
    let lines: Vec<_> = output.lines().collect();
    assert!(lines.contains(&"COLOUR=deep blue = sea"), "{output}");
    assert!(lines.contains(&format!("{}={}", IMAGE_VARIABLE.0, IMAGE_VARIABLE.1).as_str()), "{output}");
    assert!(lines.iter().any(|line| line.starts_with("PATH=")), "{output}");
    let mut spec = fixture.spec("over", &["env"]);
    spec.environment.insert(IMAGE_VARIABLE.0.to_owned(), "no".to_owned());
    let (_, output) = fixture.output_of(&spec).await;
    let set: Vec<_> = output.lines().filter(|line| line.starts_with(IMAGE_VARIABLE.0)).collect();
    assert_eq!(set, [format!("{}=no", IMAGE_VARIABLE.0)]);
}

async fn working_directory(fixture: Fixture) {
    fixture.prepare().await;
    let (_, output) = fixture.output_of(&fixture.spec("app", &["pwd"])).await;
    assert_eq!(output, IMAGE_DIRECTORY);
    let mut spec = fixture.spec("other", &["pwd"]);
    spec.working_directory = "/etc".to_owned();
    assert_eq!(fixture.output_of(&spec).await.1, "/etc");
}

async fn user(fixture: Fixture) {
    fixture.prepare().await;
    let users = [
        ("", "0:0"),
        ("sailor", "1234:2345"),
        ("sailor:crew", "1234:3456"),
        ("77", "77:0"),
        ("77:88", "77:88"),
    ];
    for (number, (user, expected)) in users.into_iter().enumerate() {
        let mut spec = fixture.spec(&format!("app{number}"), &["id"]);
        spec.user = user.to_owned();
        assert_eq!(fixture.output_of(&spec).await.1, expected, "user {user:?}");
    }
}

async fn unknown_user(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["id"]);
    spec.user = "pirate".to_owned();
    let created = fixture.runtime.create_container(&spec).await;
    let started = match created {
        Ok(()) => fixture.runtime.start_container(&spec.id).await.map(drop),
        Err(error) => Err(error),
    };
    let error = started.expect_err("the user does not exist");
    assert!(error.to_string().starts_with("Cannot"), "{error}");
    assert!(error.message.contains("pirate"), "{error}");
}

async fn hostname(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["hostname"]);
    spec.hostname = "flagship".to_owned();
    assert_eq!(fixture.output_of(&spec).await.1, "flagship");
    let spec = fixture.spec("other", &["hostname"]);
    let (_, output) = fixture.output_of(&spec).await;
    let runtime_id = fixture.observed(&spec.id).await.expect("listed").runtime_id;
    assert_eq!(output, runtime_id[..12], "the short container id");
}

async fn readonly_root(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["write", "/srv/new"]);
    spec.readonly_root_filesystem = true;
    assert_eq!(fixture.output_of(&spec).await, (exited(1), "Read-only file system".to_owned()));
}

async fn own_layer(fixture: Fixture) {
    fixture.prepare().await;
    assert_eq!(
        fixture.output_of(&fixture.spec("app", &["write", "/srv/new"])).await,
        (exited(0), "written".to_owned())
    );
    assert_eq!(fixture.output_of(&fixture.spec("other", &["exists", "/srv/new"])).await.1, "no");
    assert_eq!(fixture.output_of(&fixture.spec("third", &["exists", "/srv/here"])).await.1, "yes");
}

async fn isolated_files(fixture: Fixture) {
    fixture.prepare().await;
    assert_eq!(fixture.output_of(&fixture.spec("app", &["exists", "/bin/sh"])).await.1, "no");
    assert_eq!(fixture.output_of(&fixture.spec("proc", &["exists", "/proc/self/status"])).await.1, "yes");
}
