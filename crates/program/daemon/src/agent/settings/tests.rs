//! Tests of source precedence, ignored variables and the generated settings reference.

use super::table::Kind;
use super::*;
use clap::{Args, Command, FromArgMatches};

/// Loads settings from a file, `ecs.config`, variables (`NAME=value`) and flags.
fn load(file: &str, ecs_config: &str, variables: &[&str], flags: &[&str]) -> Result<LoadedSettings, String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("agent.toml");
    let ecs_path = directory.path().join("ecs.config");
    std::fs::write(&path, file).unwrap();
    std::fs::write(&ecs_path, ecs_config).unwrap();
    let environment = |name: &str| {
        let value_of = |line: &&str| line.strip_prefix(name)?.strip_prefix('=').map(str::to_owned);
        variables.iter().find_map(value_of)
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
fn later_sources_take_precedence() {
    let file = format!("cluster = \"file\"\n{FILE}[cleanup]\nimage_age_min = \"2h\"\n");
    let clusters = [
        load(&file, "", &[], &[]),
        load(&file, "# a remark\nECS_CLUSTER=machine\n", &[], &[]),
        load(&file, "ECS_CLUSTER=machine\n", &["ECS_CLUSTER=shell"], &[]),
        load(&file, "ECS_CLUSTER=machine\n", &["ECS_CLUSTER=shell"], &["--cluster", "flag"]),
    ];
    let clusters = clusters.map(|loaded| loaded.unwrap().file.cluster);
    assert_eq!(clusters, ["file", "machine", "shell", "flag"]);
}

/// `DOCKER_HOST` is often set for the Docker CLI, regardless of which runtime the agent uses.
#[test]
fn tolerates_remote_docker_host() {
    let agent = |host: &str| load(FILE, "", &[host], &[]).unwrap().file.agent_config();
    agent("DOCKER_HOST=tcp://10.0.0.1:2375").unwrap();
    let denied = agent("DOCKER_HOST=unix:///srv/engine.sock").unwrap().tasks.denied_paths;
    assert!(denied.contains(&"/srv/engine.sock".into()), "tasks must not mount the Docker socket");
}

/// These directories hold the mounts of other tasks, and Docker Engine trusts their contents.
#[test]
fn denies_docker_runtime_directories_to_tasks() {
    let file = load(FILE, "", &[], &[]).unwrap().file;
    let engine = file.docker_config().unwrap();
    let denied = file.agent_config().unwrap().tasks.denied_paths;
    for directory in [engine.mount_dir, engine.bridge.state] {
        assert!(denied.iter().any(|path| directory.starts_with(path)), "{}", directory.display());
    }
}

#[test]
fn parses_ecs_agent_variables() {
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
    let loaded = load(&file, "", &variables, &[]).unwrap();
    assert_eq!(loaded.ignored, [""; 0]);
    let agent = loaded.file.agent_config().unwrap();
    let ports: Vec<String> = agent.reserved_ports.iter().map(ToString::to_string).collect();
    assert_eq!(ports, ["22/tcp", "80/tcp", "53/udp"]);
    let attributes: Vec<&str> = agent.attributes.iter().map(|attribute| attribute.name.as_str()).collect();
    assert_eq!(attributes, ["stack", "tier"], "attributes from the file are retained");
    assert!(!agent.tasks.privileged && !agent.cleanup.images);
    assert_eq!(agent.cleanup.kept_images, ["b:1", "c"]);
    assert_eq!(agent.pull_behavior, barque_runtime::PullBehavior::PreferCached);
    assert_eq!(agent.stop_timeout.as_secs(), 90);
    assert_eq!((agent.metadata_rate.steady, agent.metadata_rate.burst), (100, 150));
    assert_eq!((agent.tags[0].key.as_str(), agent.tags[0].value.as_str()), ("team", "crew"));
    assert!(loaded.file.docker_config().unwrap().bridge.blocks_instance_metadata);
    assert_eq!(agent.registry_auth.for_image("r.example/web").unwrap().user, "ann");
    assert_eq!(loaded.file.pull_options().unwrap().registries.proxies.http.unwrap(), "10.0.0.131:3128");
}

#[test]
fn ignores_invalid_variables_with_warning() {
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
    let loaded = load(FILE, "", &variables, &[]).unwrap();
    assert_eq!(loaded.ignored.len(), variables.len() - 2, "{:#?}", loaded.ignored);
    assert!(
        loaded
            .ignored
            .iter()
            .any(|message| message.contains("ECS_IMAGE_CLEANUP_INTERVAL") && message.contains("600 s"))
    );
    assert_eq!(effective_config(&loaded.file), effective_config(&toml::from_str(FILE).unwrap()));
}

#[test]
fn rejects_invalid_file_or_flag() {
    for (file, flags, expected) in [
        ("zone = \"z\"\n", &[][..], "`masters` is required"),
        (FILE, &["--cpu-units", "many"], "expected a number, found \"many\""),
        (FILE, &["--cpu-units", "1024"], "must be set together"),
        (FILE, &["--timeouts-stop", "0s"], "timeouts.stop must be at least 1 s"),
        (&format!("{FILE}[timeouts]\nstop = \"soon\"\n"), &[], "line 4"),
        (&format!("{FILE}[cleanup]\nimages_per_cycle = 0\n"), &[], "agent.toml: cleanup.images_per_cycle"),
        (FILE, &["--join-token", "x"], "unexpected argument"),
    ] {
        let message = load(file, "", &[], flags).map(|_| ()).unwrap_err();
        assert!(message.contains(expected), "{message}");
    }
    let without_file = read(
        None,
        Path::new("/does/not/exist"),
        |_| None,
        &parse(&["--zone=z", "--masters=a:1,b:1"]).unwrap(),
    );
    assert_eq!(without_file.unwrap().file.masters, ["a:1", "b:1"]);
}

fn empty_file() -> AgentFile {
    toml::from_str("").unwrap()
}

/// Formats all configuration derived from `file`, for comparison.
fn effective_config(file: &AgentFile) -> String {
    format!(
        "{:?} {:?} {:?}",
        file.agent_config().unwrap(),
        file.pull_options().unwrap(),
        file.docker_config().unwrap()
    )
}

#[test]
fn documented_defaults_match_actual_defaults() {
    let mut table = Table::new();
    let with_value = |setting: &&Setting| !setting.default.is_empty() && setting.has_flag();
    for setting in SETTINGS.iter().filter(with_value) {
        table = with_setting(&table, setting, setting.kind.read(setting.default).unwrap()).unwrap();
    }
    assert_eq!(effective_config(&parse_and_validate(&table).unwrap()), effective_config(&empty_file()));
}

#[test]
fn settings_table_lists_every_file_key() {
    let error = toml::from_str::<AgentFile>("missing = 1\n").unwrap_err();
    let known: Vec<&str> = error.message().split('`').skip(3).step_by(2).collect();
    assert!(known.len() > 30, "{error}");
    for key in known {
        let is_listed = |setting: &Setting| setting.key.split('.').next() == Some(key);
        assert!(SETTINGS.iter().any(is_listed), "{key}");
    }
}

const PAGE_HEADER: &str = "\
# Agent settings

<!-- Generated from the agent's settings table. Update with `UPDATE_EXPECT=1 cargo test -p barque-daemon reference`. -->

An agent reads its settings from these sources. Later sources take precedence.

1. The configuration file (`barque agent --config agent.toml`; see the [example](../../agent.toml)).
2. ECS agent variables in `/etc/ecs/ecs.config`, if that file exists.
3. ECS agent variables in the environment.
4. Command line flags.

An invalid variable is ignored with a warning. Any other invalid value is an error. Durations are written like `1h30m`.
For the `tasks.*` keys and the protected paths, see [Restrict tasks](../how-to/restrict-tasks.md).

| Key | Flag | Variable | Default | Description |
|---|---|---|---|---|
";

const UNSUPPORTED_HEADER: &str = "\n## Unsupported ECS agent variables\n\n| Variable | Reason |\n|---|---|\n";

fn page() -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let mut page = PAGE_HEADER.to_owned();
    for setting in SETTINGS {
        let flag = if setting.has_flag() { format!("`--{}`", setting.flag()) } else { String::new() };
        let negated = if setting.kind == Kind::NegatedSwitch { ", negated" } else { "" };
        page.push_str(&format!(
            "| `{}` | {flag} | {}{negated} | {} | {} |\n",
            setting.key,
            code(setting.variable),
            code(setting.default),
            setting.about
        ));
    }
    page.push_str(UNSUPPORTED_HEADER);
    for (variables, message) in UNSUPPORTED_VARIABLES {
        let variables: Vec<String> = variables.iter().map(|name| code(name)).collect();
        page.push_str(&format!("| {} | {message} |\n", variables.join(" ")));
    }
    page
}

#[test]
fn settings_reference_is_up_to_date() {
    expect_test::expect_file!["../../../../../../deploy/docs/reference/agent-settings.md"].assert_eq(&page());
}
