//! The definitions of the differential test. Each combines several settings, because Docker starts slowly.

use std::collections::BTreeMap;

use barque_runtime::{Device, Mount, MountSource, NamespaceMode, NetworkMode, Tmpfs, Ulimit, Volume};

use super::Definition;
use crate::case::cases;
use crate::fixture::Fixture;

cases! {
    "as on Docker: the defaults" => Reference, defaults;
    "as on Docker: a named user and its own script" => Reference, named_user;
    "as on Docker: a numeric user, a terminal and no entry point" => Reference, numeric_user;
    "as on Docker: an exec session with a user and a group" => Reference, exec_session;
    "as on Docker: a read-only root with tmpfs mounts" => Reference, read_only_root;
    "as on Docker: init, capabilities and limits" => Reference, init_and_limits;
    "as on Docker: volumes, devices and name resolution" => Reference, volumes_and_names;
    "as on Docker: the host's namespaces" => Reference, host_namespaces;
    "as on Docker: a privileged container" => PrivilegedReference, privileged;
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

async fn defaults(fixture: Fixture) {
    Definition::new(fixture).compare("").await;
}

async fn named_user(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    let container = &mut definition.container;
    container.user = "app".into();
    container.entry_point = words("./of-app");
    container.working_directory = "/etc/../app/".into();
    container.interactive = true;
    container.environment = map(&[("FROM", "task"), ("EMPTY", "")]);
    container.logs.options = map(&[("tag", "web"), ("mode", "non-blocking"), ("max-size", "1.5m")]);
    let options = "--user=app --entrypoint=./of-app --workdir=/etc/../app/ --interactive --env=FROM=task \
        --env=EMPTY= --log-opt=tag=web --log-opt=mode=non-blocking --log-opt=max-size=1.5m";
    definition.compare(options).await;
}

async fn numeric_user(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.sandbox.network_mode = NetworkMode::None;
    let container = &mut definition.container;
    container.user = "77".into();
    container.pseudo_terminal = true;
    container.entry_point = vec![String::new()];
    container.command = words("/observer word");
    container.linux.security_options = words("no-new-privileges");
    definition.compare("--network=none --user=77 --tty --entrypoint= --security-opt=no-new-privileges").await;
}

async fn exec_session(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.is_exec = true;
    definition.sandbox.network_mode = NetworkMode::None;
    definition.container.user = "app:wheel".into();
    definition.container.working_directory = "/data/new".into();
    definition.compare("--network=none --user=app:wheel --workdir=/data/new").await;
}

async fn read_only_root(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.sandbox.network_mode = NetworkMode::None;
    let container = &mut definition.container;
    let tmpfs =
        |path: &str, options| Tmpfs { container_path: path.into(), size_mib: 4, options: words(options) };
    container.readonly_root_filesystem = true;
    container.entry_point = words("/app/of-root");
    container.tmpfs =
        vec![tmpfs("/run", ""), tmpfs("/data", "exec noatime uid=7"), tmpfs("/new", "ro rslave")];
    container.working_directory = "/data/new".into();
    container.linux.shared_memory_mib = 8;
    let options = "--network=none --read-only --entrypoint=/app/of-root --tmpfs=/run:size=4m --shm-size=8m \
        --tmpfs=/data:exec,noatime,uid=7,size=4m --tmpfs=/new:ro,rslave,size=4m --workdir=/data/new";
    definition.compare(options).await;
}

async fn init_and_limits(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.sandbox.network_mode = NetworkMode::None;
    let container = &mut definition.container;
    let ulimit = |name: &str, soft, hard| Ulimit { name: name.into(), soft: Some(soft), hard: Some(hard) };
    container.linux.init_process = true;
    container.linux.capabilities_drop = words("ALL");
    container.linux.capabilities_add = words("NET_ADMIN SYS_PTRACE MKNOD");
    container.linux.ulimits =
        vec![ulimit("nofile", 500, 600), ulimit("core", 0, 0), ulimit("stack", 1 << 20, 1 << 21)];
    container.limits.memory_mib = 64;
    container.limits.memory_reservation_mib = 32;
    let options = "--network=none --init --cap-drop=ALL --cap-add=NET_ADMIN --cap-add=SYS_PTRACE --cap-add=MKNOD \
        --ulimit=nofile=500:600 --ulimit=core=0:0 --ulimit=stack=1048576:2097152 --memory=64m \
        --memory-reservation=32m";
    definition.compare(options).await;
}

async fn volumes_and_names(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    let container = &mut definition.container;
    let volume = |name: &str, options| Mount {
        source: MountSource::Volume(Volume { name: name.into(), options, ..Volume::default() }),
        container_path: format!("/{name}"),
        read_only: false,
    };
    let tmpfs = map(&[("type", "tmpfs"), ("device", "tmpfs"), ("o", "size=8m")]);
    container.mounts = vec![volume("app", BTreeMap::new()), volume("data", tmpfs)];
    container.linux.devices = vec![Device {
        host_path: "/dev/zero".into(),
        container_path: "/dev/other".into(),
        access: "r".into(),
    }];
    container.linux.system_controls =
        map(&[("net.ipv4.conf.eth0.arp_ignore", "1"), ("kernel.msgmax", "4096")]);
    container.hostname = "web.example".into();
    container.names.dns_servers = words("192.0.2.1");
    container.names.dns_search_domains = words("example.test");
    container.names.extra_hosts = vec![("db".into(), "192.0.2.2".into())];
    let options = "--volume=/app --device=/dev/zero:/dev/other:r --hostname=web.example --dns=192.0.2.1 \
        --mount=dst=/data,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=8m \
        --sysctl=net.ipv4.conf.eth0.arp_ignore=1 --sysctl=kernel.msgmax=4096 --dns-search=example.test \
        --add-host=db:192.0.2.2";
    definition.compare(options).await;
}

async fn host_namespaces(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.sandbox.network_mode = NetworkMode::Host;
    definition.sandbox.pid_mode = NamespaceMode::Host;
    definition.sandbox.ipc_mode = NamespaceMode::Host;
    definition.container.linux.capabilities_drop = words("NET_RAW");
    definition.compare("--network=host --pid=host --ipc=host --cap-drop=NET_RAW").await;
}

async fn privileged(fixture: Fixture) {
    let mut definition = Definition::new(fixture);
    definition.sandbox.network_mode = NetworkMode::None;
    definition.container.privileged = true;
    definition.compare("--network=none --privileged").await;
}
