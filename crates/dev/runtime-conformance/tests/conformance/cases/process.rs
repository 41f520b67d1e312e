//! What the process of a container sees.

use crate::backend::{IMAGE_DIRECTORY, IMAGE_VARIABLE};
use crate::bench::{Bench, ended};
use crate::case::cases;

cases! {
    "entry point and command of the image are used where none is given" => Process, image_command;
    "a command replaces the image's command behind its entry point" => Process, command;
    "an entry point replaces the image's and drops its command" => Process, entry_point;
    "the environment is laid over the image's" => Process, environment;
    "the working directory is the image's or the one given" => Process, working_directory;
    "the user is root or the one given, by name or number" => Process, user;
    "an unknown user is an error" => Process, unknown_user;
    "the host name is the one given" => Process, hostname;
    "a read-only root refuses writes" => Process, readonly_root;
    "writes go to the container's own layer" => Process, own_layer;
    "the process sees none of the host's files" => Process, isolated_files;
}

async fn image_command(bench: Bench) {
    let id = bench.run_app(&[]).await;
    assert_eq!(bench.ended(&id).await, ended(40));
}

async fn command(bench: Bench) {
    bench.prepare().await;
    let (_, output) = bench.output_of(&bench.spec("app", &["args", "a b", ""])).await;
    assert_eq!(output, "[args][a b][]");
}

async fn entry_point(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &[]);
    spec.entry_point = vec!["/tool".to_owned(), "args".to_owned()];
    assert_eq!(bench.output_of(&spec).await, (ended(0), "[args]".to_owned()));
    let mut spec = bench.spec("both", &["more"]);
    spec.entry_point = vec!["/tool".to_owned(), "args".to_owned()];
    assert_eq!(bench.output_of(&spec).await, (ended(0), "[args][more]".to_owned()));
}

async fn environment(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["env"]);
    spec.environment.insert("COLOUR".to_owned(), "deep blue = sea".to_owned());
    let (_, output) = bench.output_of(&spec).await;
    let lines: Vec<_> = output.lines().collect();
    assert!(lines.contains(&"COLOUR=deep blue = sea"), "{output}");
    assert!(lines.contains(&format!("{}={}", IMAGE_VARIABLE.0, IMAGE_VARIABLE.1).as_str()), "{output}");
    assert!(lines.iter().any(|line| line.starts_with("PATH=")), "{output}");
    let mut spec = bench.spec("over", &["env"]);
    spec.environment.insert(IMAGE_VARIABLE.0.to_owned(), "no".to_owned());
    let (_, output) = bench.output_of(&spec).await;
    let set: Vec<_> = output.lines().filter(|line| line.starts_with(IMAGE_VARIABLE.0)).collect();
    assert_eq!(set, [format!("{}=no", IMAGE_VARIABLE.0)]);
}

async fn working_directory(bench: Bench) {
    bench.prepare().await;
    let (_, output) = bench.output_of(&bench.spec("app", &["pwd"])).await;
    assert_eq!(output, IMAGE_DIRECTORY);
    let mut spec = bench.spec("other", &["pwd"]);
    spec.working_directory = "/etc".to_owned();
    assert_eq!(bench.output_of(&spec).await.1, "/etc");
}

async fn user(bench: Bench) {
    bench.prepare().await;
    let users = [
        ("", "0:0"),
        ("sailor", "1234:2345"),
        ("sailor:crew", "1234:3456"),
        ("77", "77:0"),
        ("77:88", "77:88"),
    ];
    for (number, (user, expected)) in users.into_iter().enumerate() {
        let mut spec = bench.spec(&format!("app{number}"), &["id"]);
        spec.user = user.to_owned();
        assert_eq!(bench.output_of(&spec).await.1, expected, "user {user:?}");
    }
}

async fn unknown_user(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["id"]);
    spec.user = "pirate".to_owned();
    let created = bench.runtime.create_container(&spec).await;
    let started = match created {
        Ok(()) => bench.runtime.start_container(&spec.id).await.map(drop),
        Err(error) => Err(error),
    };
    let error = started.expect_err("nobody knows this user");
    assert!(error.to_string().starts_with("Cannot"), "{error}");
    assert!(error.message.contains("pirate"), "{error}");
}

async fn hostname(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["hostname"]);
    spec.hostname = "flagship".to_owned();
    assert_eq!(bench.output_of(&spec).await.1, "flagship");
    let spec = bench.spec("other", &["hostname"]);
    let (_, output) = bench.output_of(&spec).await;
    let runtime_id = bench.observed(&spec.id).await.expect("listed").runtime_id;
    assert_eq!(output, runtime_id[..12], "the short container id");
}

async fn readonly_root(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["write", "/srv/new"]);
    spec.readonly_root_filesystem = true;
    assert_eq!(bench.output_of(&spec).await, (ended(1), "Read-only file system".to_owned()));
}

async fn own_layer(bench: Bench) {
    bench.prepare().await;
    assert_eq!(
        bench.output_of(&bench.spec("app", &["write", "/srv/new"])).await,
        (ended(0), "written".to_owned())
    );
    assert_eq!(bench.output_of(&bench.spec("other", &["exists", "/srv/new"])).await.1, "no");
    assert_eq!(bench.output_of(&bench.spec("third", &["exists", "/srv/here"])).await.1, "yes");
}

async fn isolated_files(bench: Bench) {
    bench.prepare().await;
    assert_eq!(bench.output_of(&bench.spec("app", &["exists", "/bin/sh"])).await.1, "no");
    assert_eq!(bench.output_of(&bench.spec("proc", &["exists", "/proc/self/status"])).await.1, "yes");
}
