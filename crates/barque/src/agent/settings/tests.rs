//! Who counts more, what is passed over, and the table of all settings in the documentation.

use super::table::Kind;
use super::*;
use clap::{Args, Command, FromArgMatches};

/// What an agent is told by a file, by `ecs.config`, by variables (`NAME=value`) and by flags.
fn told(file: &str, ecs_config: &str, variables: &[&str], flags: &[&str]) -> Result<Told, String> {
    let directory = tempfile::tempdir().unwrap();
    let (path, ecs_path) = (directory.path().join("agent.toml"), directory.path().join("ecs.config"));
    std::fs::write(&path, file).unwrap();
    std::fs::write(&ecs_path, ecs_config).unwrap();
    let environment = |name: &str| {
        let of_name = |line: &&str| line.strip_prefix(name)?.strip_prefix('=').map(str::to_owned);
        variables.iter().find_map(of_name)
    };
    read(Some(&path), &ecs_path, environment, &parse(flags).map_err(|error| error.to_string())?)
        .map_err(|error| error.to_string())
}

fn parse(flags: &[&str]) -> Result<Flags, clap::Error> {
    let command = Flags::augment_args(Command::new("agent").no_binary_name(true));
    Flags::from_arg_matches(&command.try_get_matches_from(flags)?)
}

const FILE: &str = "zone = \"z\"\nmasters = [\"m:1\"]\n";

#[test]
fn who_comes_later_counts_more() {
    let file = format!("cluster = \"file\"\n{FILE}[cleanup]\nimage_age_min = \"2h\"\n");
    let clusters = [
        told(&file, "", &[], &[]),
        told(&file, "# a remark\nECS_CLUSTER=machine\n", &[], &[]),
        told(&file, "ECS_CLUSTER=machine\n", &["ECS_CLUSTER=shell"], &[]),
        told(&file, "ECS_CLUSTER=machine\n", &["ECS_CLUSTER=shell"], &["--cluster", "flag"]),
    ];
    let clusters = clusters.map(|told| told.unwrap().file.cluster);
    assert_eq!(clusters, ["file", "machine", "shell", "flag"]);
}

/// `DOCKER_HOST` is often there for people who use Docker, whatever runs the containers of tasks.
#[test]
fn an_engine_elsewhere_is_no_error_for_who_does_not_use_it() {
    let agent = |host: &str| told(FILE, "", &[host], &[]).unwrap().file.agent();
    agent("DOCKER_HOST=tcp://10.0.0.1:2375").unwrap();
    let denied = agent("DOCKER_HOST=unix:///srv/engine.sock").unwrap().tasks.denied_paths;
    assert!(denied.contains(&"/srv/engine.sock".into()), "no task gets the socket of the Engine");
}

/// The paths that others have mounted are mounted there, and the Engine believes what it finds.
#[test]
fn no_task_gets_the_places_of_others() {
    let file = told(FILE, "", &[], &[]).unwrap().file;
    let (engine, denied) = (file.engine().unwrap(), file.agent().unwrap().tasks.denied_paths);
    for place in [engine.mount_dir, engine.bridge.state] {
        assert!(denied.iter().any(|path| place.starts_with(path)), "{}", place.display());
    }
}

#[test]
fn variables_are_written_as_for_the_agent_of_ecs() {
    let variables = [
        "ECS_RESERVED_PORTS=[22, 80]",
        "ECS_RESERVED_PORTS_UDP=[53]",
        "ECS_INSTANCE_ATTRIBUTES={\"stack\": \"prod\"}",
        "ECS_DISABLE_PRIVILEGED=true",
        "ECS_DISABLE_IMAGE_CLEANUP=TRUE",
        "ECS_EXCLUDE_UNTRACKED_IMAGE=b:1, c",
        "ECS_IMAGE_PULL_BEHAVIOR=prefer-cached",
        "ECS_CONTAINER_STOP_TIMEOUT=1m30s",
        "ECS_ENGINE_AUTH_TYPE=dockercfg",
        "ECS_ENGINE_AUTH_DATA={\"r.example\":{\"auth\":\"YW5uOnA=\"}}",
        "HTTP_PROXY=10.0.0.131:3128",
        "ECS_TASK_METADATA_RPS_LIMIT=100,150",
        "ECS_CONTAINER_INSTANCE_TAGS={\"team\": \"crew\"}",
        "ECS_AWSVPC_BLOCK_IMDS=true",
    ];
    let file = format!("{FILE}[attributes]\ntier = \"front\"\n");
    let told = told(&file, "", &variables, &[]).unwrap();
    assert_eq!(told.ignored, [""; 0]);
    let agent = told.file.agent().unwrap();
    let ports: Vec<String> = agent.reserved_ports.iter().map(ToString::to_string).collect();
    assert_eq!(ports, ["22/tcp", "80/tcp", "53/udp"]);
    let attributes: Vec<&str> = agent.attributes.iter().map(|attribute| attribute.name.as_str()).collect();
    assert_eq!(attributes, ["stack", "tier"], "those of the file stay");
    assert!(!agent.tasks.privileged && !agent.cleanup.images);
    assert_eq!(agent.cleanup.kept_images, ["b:1", "c"]);
    assert_eq!(agent.pull_behavior, barque_runtime::PullBehavior::PreferCached);
    assert_eq!(agent.stop_timeout.as_secs(), 90);
    assert_eq!((agent.metadata_rate.steady, agent.metadata_rate.burst), (100, 150));
    assert_eq!((agent.tags[0].key.as_str(), agent.tags[0].value.as_str()), ("team", "crew"));
    assert!(told.file.engine().unwrap().bridge.blocks_instance_metadata);
    assert_eq!(agent.registry_users.of_image("r.example/web").unwrap().user, "ann");
    assert_eq!(told.file.pulls().unwrap().registries.proxies.http.unwrap(), "10.0.0.131:3128");
}

#[test]
fn a_variable_that_makes_no_sense_is_passed_over_and_said() {
    let variables = [
        "ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION=500ms",
        "ECS_IMAGE_CLEANUP_INTERVAL=9m",
        "ECS_NUM_IMAGES_DELETE_PER_CYCLE=0",
        "ECS_RESERVED_MEMORY=much",
        "ECS_DISABLE_METRICS=perhaps",
        "ECS_TASK_METADATA_RPS_LIMIT=40",
        "ECS_IMAGE_PULL_BEHAVIOR=never",
        "DOCKER_HOST=tcp://10.0.0.1:2375",
        "ECS_DYNAMIC_HOST_PORT_RANGE=200",
        "ECS_CHECKPOINT=true",
        "AWS_DEFAULT_REGION=us-east-1",
        "ECS_CLUSTER=",
    ];
    let told = told(FILE, "", &variables, &[]).unwrap();
    assert_eq!(told.ignored.len(), variables.len() - 2, "{:#?}", told.ignored);
    assert!(
        told.ignored.iter().any(|why| why.contains("ECS_IMAGE_CLEANUP_INTERVAL") && why.contains("600 s"))
    );
    assert_eq!(said(&told.file), said(&toml::from_str(FILE).unwrap()));
}

#[test]
fn a_file_or_a_flag_that_makes_no_sense_is_an_error() {
    for (file, flags, says) in [
        ("zone = \"z\"\n", &[][..], "`masters` is required"),
        (FILE, &["--cpu-units", "many"], "expected a number, found \"many\""),
        (FILE, &["--cpu-units", "1024"], "must be set together"),
        (FILE, &["--timeouts-stop", "0s"], "timeouts.stop must be at least 1 s"),
        (&format!("{FILE}[timeouts]\nstop = \"soon\"\n"), &[], "line 4"),
        (&format!("{FILE}[cleanup]\nimages_per_cycle = 0\n"), &[], "agent.toml: cleanup.images_per_cycle"),
        (FILE, &["--join-token", "x"], "unexpected argument"),
    ] {
        let why = told(file, "", &[], flags).map(|_| ()).unwrap_err();
        assert!(why.contains(says), "{why}");
    }
    let without_file = read(
        None,
        Path::new("/does/not/exist"),
        |_| None,
        &parse(&["--zone=z", "--masters=a:1,b:1"]).unwrap(),
    );
    assert_eq!(without_file.unwrap().file.masters, ["a:1", "b:1"]);
}

fn of_nobody() -> AgentFile {
    toml::from_str("").unwrap()
}

/// All that comes of a file.
fn said(file: &AgentFile) -> String {
    format!("{:?} {:?} {:?}", file.agent().unwrap(), file.pulls().unwrap(), file.engine().unwrap())
}

#[test]
fn what_the_table_calls_the_default_is_what_holds_if_nobody_says_anything() {
    let mut table = Table::new();
    let with_value = |setting: &&Setting| !setting.default.is_empty() && setting.has_flag();
    for setting in SETTINGS.iter().filter(with_value) {
        table = with(&table, setting, setting.kind.read(setting.default).unwrap()).unwrap();
    }
    assert_eq!(said(&typed(&table).unwrap()), said(&of_nobody()));
}

#[test]
fn every_key_of_the_file_is_in_the_table() {
    let error = toml::from_str::<AgentFile>("nobody = 1\n").unwrap_err();
    let known: Vec<&str> = error.message().split('`').skip(3).step_by(2).collect();
    assert!(known.len() > 30, "{error}");
    for key in known {
        let is_listed = |setting: &Setting| setting.key.split('.').next() == Some(key);
        assert!(SETTINGS.iter().any(is_listed), "{key}");
    }
}

const HEAD: &str = "\
# Settings of an agent

Each can stand in the agent's file (`barque agent --config agent.toml`; [an example](agent.toml)), and most on the command line, too. Many
are also known by a variable of ECS's agent, which counts in the environment and in `/etc/ecs/ecs.config`, if that file is there. Who comes
later in this list counts more: the file, `ecs.config`, the environment, the command line. A variable that makes no sense is passed over with
a warning; everything else that makes none is an error. Times are written as `1h30m`.

A test makes this page of the lists that the agent itself goes by, and fails when they differ.

| in the file | flag | variable | default | |
|---|---|---|---|---|
";

const REST: &str = "
## Variables of ECS's agent that have no meaning here

| variable | why |
|---|---|
";

fn page() -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let mut page = HEAD.to_owned();
    for setting in SETTINGS {
        let flag = if setting.has_flag() { format!("`--{}`", setting.flag()) } else { String::new() };
        let opposite = if setting.kind == Kind::Opposite { ", its opposite" } else { "" };
        page.push_str(&format!(
            "| `{}` | {flag} | {}{opposite} | {} | {} |\n",
            setting.key,
            code(setting.variable),
            code(setting.default),
            setting.about
        ));
    }
    page.push_str(REST);
    for (variables, why) in WITHOUT_MEANING {
        let variables: Vec<String> = variables.iter().map(|name| code(name)).collect();
        page.push_str(&format!("| {} | {why} |\n", variables.join(" ")));
    }
    page
}

#[test]
fn the_page_of_settings_is_what_the_agent_goes_by() {
    expect_test::expect_file!["../../../../../deploy/SETTINGS.md"].assert_eq(&page());
}
