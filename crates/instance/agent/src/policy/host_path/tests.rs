use std::fs;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixListener;

use barque_runtime::{ContainerSpec, Mount, MountSource, Volume};

use super::*;
use crate::StateLocation;
use crate::checkpoint::Checkpoint;

const WRITABLE: bool = false;
const READ_ONLY: bool = true;

fn admit(policy: &TaskPolicy, source: MountSource, read_only: bool) -> Result<(), String> {
    let mounts = vec![Mount { source, container_path: "/v".into(), read_only }];
    policy.admit(&mut ContainerSpec { mounts, ..ContainerSpec::default() }).map_err(|error| error.to_string())
}

/// Checks each path (absolute or relative to `root`) against a fragment of its expected error. An empty
/// fragment means that the path is admitted.
fn check(policy: &TaskPolicy, root: &Path, read_only: bool, expected: &[(&str, &str)]) {
    for (path, expected_error) in expected {
        match admit(policy, MountSource::Host(root.join(path)), read_only) {
            Ok(()) => assert_eq!(*expected_error, "", "{path} was admitted"),
            Err(error) => {
                assert!(!expected_error.is_empty() && error.contains(expected_error), "{path}: {error}")
            }
        }
    }
}

/// Checks whitespace-separated absolute paths against the default policy.
fn check_default(paths: &str, read_only: bool, expected_error: &str) {
    // An ordinary user cannot look into some directories, such as Docker's, and the policy rejects those too.
    let error_of = |path| match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => "Permission denied",
        Ok(_) | Err(_) => expected_error,
    };

    let expected: Vec<_> = paths.split_whitespace().map(|path| (path, error_of(path))).collect();
    check(&TaskPolicy::default(), Path::new("/"), read_only, &expected);
}

#[test]
fn rejects_protected_paths_by_default() {
    let secrets = "/root /boot /run/systemd /var/log/journal /var/lib/barque/server / /var /var/lib /var/log
        /etc/barque /proc/sys /var/run/docker.sock /run/podman/podman.sock /run/dbus /var/lib/docker/volumes
        /var/spool/cron/crontabs /home /home/ann /home/ann/.ssh/authorized_keys /home/ann/.bashrc";
    check_default(secrets, WRITABLE, "`tasks.allowed_paths`");
    check_default(secrets, READ_ONLY, "`tasks.allowed_paths`");
    let code =
        "/usr /usr/local/bin /lib/systemd/system /usr/lib/systemd/system /bin /sbin /var/lib/dpkg/info";
    check_default(code, WRITABLE, "`tasks.allowed_paths`");
    check_default(code, READ_ONLY, "");
    check_default(
        "/srv/volume /mnt/volume /var/log/my-app /var/lib/my-app /opt/my-app /home/ann/project",
        WRITABLE,
        "",
    );
}

#[test]
fn rejects_writable_mount_of_own_executable() {
    let executable = std::env::current_exe().unwrap();
    // The build directory may be in root's home.
    let policy =
        TaskPolicy { allowed_paths: vec![executable.parent().unwrap().into()], ..TaskPolicy::default() };
    admit(&policy, MountSource::Host(executable.clone()), WRITABLE).unwrap_err();
    admit(&policy, MountSource::Host(executable), READ_ONLY).unwrap();
}

#[test]
fn rejects_links_sockets_and_denied_paths() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path().canonicalize().unwrap();
    for directory in ["real/agent", "links"] {
        fs::create_dir_all(root.join(directory)).unwrap();
    }
    symlink("/etc", root.join("link")).unwrap();
    symlink("/nowhere/at/all", root.join("dangling")).unwrap();
    symlink(root.join("real"), root.join("links/state")).unwrap();
    let _daemon = UnixListener::bind(root.join("daemon.sock")).unwrap();
    let policy = TaskPolicy { denied_paths: vec![root.join("links/state/agent")], ..TaskPolicy::default() };
    let expected = [
        ("/", "mount /: / is denied"),
        ("/etc/passwd", "/etc is denied"),
        ("/srv/../etc", "the path contains \"..\""),
        ("data/new", ""),
        ("real/agent/oci/tasks", "/agent is denied"),
        ("real", "/agent is inside it"),
        ("links", "/agent is inside it"),
        ("link/passwd", "(which is /etc/passwd): /etc is denied"),
        ("dangling", "failed to resolve"),
        ("daemon.sock", "daemon.sock is denied"),
    ];
    check(&policy, &root, WRITABLE, &expected);
    assert!(
        admit(&policy, MountSource::Host("etc".into()), WRITABLE).unwrap_err().contains("is not absolute")
    );
}

#[tokio::test]
async fn data_directories_of_other_processes_are_recognized() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path().canonicalize().unwrap();
    let _agent = Checkpoint::open(&StateLocation::Directory(root.join("a/b/agent"))).await.unwrap();
    fs::create_dir_all(root.join("c/master/raft")).unwrap();
    fs::write(root.join("c/master/raft/node.json"), "{}").unwrap();
    let expected = [
        ("a", "/agent is inside it"),
        ("a/b/agent/oci", "/agent is denied"),
        ("a/b/other", ""),
        ("c", "/master is inside it"),
        ("c/master/raft/log", "/master is denied"),
    ];
    check(&TaskPolicy::default(), &root, READ_ONLY, &expected);
}

#[test]
fn exceptions_allow_exactly_what_they_name() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path().canonicalize().unwrap();
    let _daemon = UnixListener::bind(root.join("daemon.sock")).unwrap();
    let mut policy = TaskPolicy {
        allowed_paths: vec!["/run/my-app".into(), root.join("data")],
        allowed_read_only_paths: vec!["/proc".into(), "/var/log".into(), root.join("daemon.sock")],
        ..TaskPolicy::default()
    };
    let read_only = [
        ("/proc", ""),
        ("/proc/meminfo", ""),
        ("/var/log", ""),
        ("/sys", "allowed_read_only_paths"),
        ("daemon.sock", "is denied"),
    ];
    check(&policy, &root, READ_ONLY, &read_only);
    let writable =
        [("/run/my-app/sockets", ""), ("/run/other", "/run is denied"), ("/proc", "/proc is denied")];
    check(&policy, &root, WRITABLE, &writable);
    policy.only_allowed_paths = true;
    check(&policy, &root, WRITABLE, &[("data/new", ""), ("other", "only listed paths")]);
}

#[test]
fn bind_via_volume_options_counts_as_writable() {
    for device in ["/root", "/usr/local/bin"] {
        let options = [("o".into(), "bind,ro".into()), ("device".into(), device.into())].into();
        let volume = MountSource::Volume(Volume { options, ..Volume::default() });
        assert!(admit(&TaskPolicy::default(), volume, READ_ONLY).unwrap_err().contains(device));
    }
}

#[test]
fn rejects_bind_mount_aliases_of_protected_paths() {
    let mounts = MountTable::parse(
        "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
         2 1 8:2 / /big\\040disk rw - ext4 /dev/sda2 rw\n\
         3 1 8:2 /state/barque /var/lib/barque rw - ext4 /dev/sda2 rw\n\
         4 1 8:1 / /host-root rw - ext4 /dev/sda1 rw\n\
         5 1 8:1 /etc/cron.d /jobs rw - ext4 /dev/sda1 rw\n\
         6 1 8:3 / /usr/lib/modules rw - ext4 /dev/sda3 rw\n",
    );
    let admit = |path: &str| TaskPolicy::default().admit_path(Path::new(path), READ_ONLY, &mounts);
    for path in
        ["/big disk", "/big disk/state/barque/server", "/host-root", "/host-root/etc", "/jobs", "/usr/lib"]
    {
        admit(path).unwrap_err();
    }
    for path in ["/big disk/other", "/host-root/srv", "/usr/lib/modules"] {
        admit(path).unwrap();
    }
}
