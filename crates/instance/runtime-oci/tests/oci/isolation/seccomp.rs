//! The seccomp filter, as a probe inside the container observes it.

use std::collections::{BTreeMap, BTreeSet};

use barque_runtime::{ContainerSpec, LogQuery, NetworkMode, Runtime, SandboxSpec};
use barque_runtime_docker::{DockerConfig, DockerRuntime};

use super::image::*;
use crate::world::*;

const PROBE: [&str; 2] = ["attacker", "system-calls"];
const ALLOWED: &str = "allowed allowed allowed allowed";
const DENIED: &str = "EPERM EPERM EPERM EPERM";
const UNKNOWN: &str = "ENOSYS ENOSYS ENOSYS ENOSYS";

/// Results by ABI and system call, for the first arguments 0, `AF_VSOCK`, `ADDR_NO_RANDOMIZE` and
/// `CLONE_NEWUSER`.
struct Results(BTreeMap<(String, String), String>);

impl Results {
    fn parse<S: AsRef<str>>(lines: impl IntoIterator<Item = S>) -> Self {
        let entry = |line: S| {
            let [abi, number, results] = line.as_ref().splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("unexpected output: {}", line.as_ref())
            };
            let name = match abi {
                "i386" => syscalls::x86::Sysno::new(number.parse().unwrap()).map(|call| call.name()),
                _ => syscalls::Sysno::new(number.parse().unwrap()).map(|call| call.name()),
            };
            ((abi.to_owned(), name.unwrap_or(number).to_owned()), results.to_owned())
        };
        Self(lines.into_iter().map(entry).collect())
    }

    /// Checks the native ABI, and i386 if the kernel has it.
    #[track_caller]
    fn assert(&self, name: &str, expected: &str) {
        assert_eq!(self.0[&("native".to_owned(), name.to_owned())], expected, "{name}");
        if let Some(found) = self.0.get(&("i386".to_owned(), name.to_owned())) {
            assert_eq!(found, expected, "{name} on i386");
        }
    }

    #[track_caller]
    fn assert_default(&self) {
        for name in
            ["unshare", "setns", "mount", "bpf", "keyctl", "userfaultfd", "io_uring_setup", "acct", "kcmp"]
        {
            self.assert(name, DENIED);
        }
        self.assert("read", ALLOWED);
        self.assert("chroot", ALLOWED);
        self.assert("clone3", UNKNOWN);
        self.assert("559", UNKNOWN);
        self.assert("clone", "allowed allowed allowed EPERM");
        self.assert("socket", "allowed EPERM allowed allowed");
        self.assert("personality", "allowed EPERM EPERM EPERM");
        assert!(self.0.iter().all(|((abi, _), results)| abi != "x32" || results == UNKNOWN));
    }

    /// Returns the system calls that this filter allows with some argument that `other` denies.
    fn allowed_beyond(&self, other: &Self) -> BTreeSet<&str> {
        let is_beyond = |(key, left): &(&(String, String), &String)| {
            left.split(' ')
                .zip(other.0[*key].split(' '))
                .any(|(left, right)| left == "allowed" && right != "allowed")
        };
        self.0
            .iter()
            .filter(|((abi, _), _)| abi != "x32")
            .filter(is_beyond)
            .map(|((_, name), _)| name.as_str())
            .collect()
    }
}

pub(super) async fn seccomp_follows_capabilities() {
    let mut world = World::new().await;
    let spec = Layer::new().container(&mut world, &PROBE).await;
    Results::parse(output(&mut world, &spec).await).assert_default();
    let mut changed = sibling(&spec, "changed", &PROBE);
    changed.linux.capabilities_add = vec!["SYS_ADMIN".into(), "SYS_PTRACE".into()];
    changed.linux.capabilities_drop = vec!["SYS_CHROOT".into()];
    let results = Results::parse(output(&mut world, &changed).await);
    for name in ["unshare", "mount", "clone", "clone3", "kcmp"] {
        results.assert(name, ALLOWED);
    }
    for name in ["chroot", "keyctl", "acct"] {
        results.assert(name, DENIED);
    }
    let mut unconfined = sibling(&spec, "unconfined", &PROBE);
    unconfined.linux.security_options = vec!["seccomp=unconfined".into()];
    assert!(try_start(&world, &unconfined).await.unwrap_err().message.contains("seccomp=unconfined"));
    if !is_rootless() {
        let privileged = ContainerSpec { privileged: true, ..sibling(&spec, "privileged", &PROBE) };
        Results::parse(output(&mut world, &privileged).await).assert("keyctl", ALLOWED);
    }
}

/// Health checks are exec sessions too.
pub(super) async fn seccomp_covers_exec_sessions() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &SLEEP).await;
    spec.user = "1000".into();
    spec.linux.init_process = true;
    world.start_spec(&spec).await;
    Results::parse(exec(&world, &spec.id, &PROBE).await.lines()).assert_default();
    let init = exec(&world, &spec.id, &["guest", "cat", "/proc/1/status"]).await;
    assert_eq!(["Seccomp", "NoNewPrivs"].map(|name| status_field(init.lines(), name)), ["2", "0"]);
}

pub(super) async fn setuid_programs_and_file_capabilities_work() {
    let mut world = World::new().await;
    let guest = GUEST.get().unwrap();
    let layer = Layer::new().file("bin/setuid", guest, 0o4755).net_raw().file("bin/capable", guest, 0o755);
    let mut spec = layer.container(&mut world, &SLEEP).await;
    spec.user = "1000".into();
    for (name, options, uid, capabilities) in [
        ("default", vec![], "1000\t0\t0\t0", "0000000000002000"),
        ("restricted", vec!["no-new-privileges".to_owned()], "1000\t1000\t1000\t1000", "0000000000000000"),
    ] {
        spec.linux.security_options = options;
        let running = sibling(&spec, name, &SLEEP);
        world.start_spec(&running).await;
        for (program, field, expected) in [("setuid", "Uid", uid), ("capable", "CapEff", capabilities)] {
            let args = [program, STATUS[1], STATUS[2]];
            let first = output(&mut world, &sibling(&spec, &format!("{name}-{program}"), &args)).await;
            for status in [first.join("\n"), exec(&world, &running.id, &args).await] {
                assert_eq!(
                    [field, "Seccomp"].map(|name| status_field(status.lines(), name)),
                    [expected, "2"],
                    "{name}"
                );
            }
        }
    }
}

/// Allowed by the current Docker profile, but not by that of Docker Engine 20.10 or with an older libseccomp.
const NEWER_THAN_DOCKER_20: &str = "cachestat fchmodat2 futex_requeue futex_wait futex_wake getxattrat listmount \
    listxattrat lsm_get_self_attr lsm_list_modules lsm_set_self_attr map_shadow_stack mseal removexattrat \
    pkey_alloc pkey_free pkey_mprotect set_mempolicy_home_node setxattrat statmount";

/// Restricted by some versions of Docker Engine and not by others.
const ALLOWED_BY_SOME_ENGINES: &str = "io_uring_enter io_uring_register io_uring_setup name_to_handle_at process_vm_readv process_vm_writev socket";

pub(super) async fn seccomp_is_as_strict_as_dockers() {
    let mut world = World::new().await;
    let log_dir = world.path().join("docker-logs");
    let image_dir = world.path().join("docker-images");
    let owner = format!("seccomp-{}", std::process::id());
    let config = DockerConfig { owner: owner.clone(), log_dir, image_dir, ..DockerConfig::default() };
    let docker = DockerRuntime::connect(config).await.unwrap();
    let image = format!("barque-test:{owner}");
    docker.import_image(&image, Layer::new().into_bytes().into(), &[]).await.unwrap();
    let spec = Layer::new().container(&mut world, &PROBE).await;
    let task = spec.id.task.clone();
    let sandbox =
        SandboxSpec { task: task.clone(), network_mode: NetworkMode::None, ..SandboxSpec::default() };
    docker.create_sandbox(&sandbox).await.unwrap();
    let mut pairs = Vec::new();
    for (name, added) in [
        ("default", ""),
        ("admin", "SYS_ADMIN"),
        ("others", "DAC_READ_SEARCH SYS_BOOT SYS_NICE SYS_PACCT SYS_PTRACE SYS_TTY_CONFIG SYSLOG"),
    ] {
        let mut oci = sibling(&spec, name, &["/bin/attacker", PROBE[1]]);
        oci.linux.capabilities_add = added.split_whitespace().map(str::to_owned).collect();
        docker.create_container(&ContainerSpec { image: image.clone(), ..oci.clone() }).await.unwrap();
        docker.start_container(&oci.id).await.unwrap();
        let mut log = docker.logs(&oci.id, LogQuery { follow: true, ..LogQuery::default() }).await.unwrap();
        let mut reference = Vec::new();
        while let Some(line) = log.recv().await {
            reference.push(String::from_utf8(line.bytes).unwrap());
        }
        pairs.push((name, Results::parse(output(&mut world, &oci).await), Results::parse(reference)));
    }
    docker.remove_sandbox(&task).await.unwrap();
    docker.remove_image(&image).await.unwrap();
    for (name, oci, reference) in pairs {
        let except = |list: &'static str| list.split_whitespace().collect::<BTreeSet<_>>();
        let looser = &oci.allowed_beyond(&reference) - &except(NEWER_THAN_DOCKER_20);
        let stricter = &reference.allowed_beyond(&oci) - &except(ALLOWED_BY_SOME_ENGINES);
        assert!(looser.is_empty() && stricter.is_empty(), "{name}: looser {looser:?}, stricter {stricter:?}");
    }
}
