//! FireLens support. The container with a `firelensConfiguration` routes the logs of the task's containers
//! that use the `awsfirelens` log driver.
//!
//! ```text
//! app --stdout--> agent or Engine --forward protocol--> fluent.sock --> router: Fluent Bit or Fluentd --> configured outputs
//!  '---- records sent directly to FLUENT_HOST:FLUENT_PORT ----------------^
//! ```
//!
//! As with the ECS agent, the task definition is sufficient: the container order, the router's configuration
//! ([`configuration`]) and its socket are all derived from it.

mod definition;

pub(crate) use definition::apply_router_settings;
mod configuration;

use crate::checkpoint::TaskState;
use crate::config::AgentConfig;
use barque_model::{ContainerDefinition, Scope, TaskId};
use barque_runtime::{ContainerSpec, Mount, MountSource, RuntimeError, RuntimeErrorKind, TaskKey};
use definition::TAG_INFIX;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tokio::fs;

/// The default number of lines buffered for a router, as in ECS.
const BUFFER_LIMIT_DEFAULT: &str = "1048576";
/// Name of the socket in a router's directory.
const SOCKET: &str = "fluent.sock";
/// Maximum length of a Unix socket path on Linux, in bytes.
const SOCKET_PATH_MAX: usize = 107;

/// The host files of log routers: a socket directory and a configuration file for each.
pub(crate) struct LogRouters {
    root: PathBuf,
    /// A directory of short links to the socket directories, if the runtime connects to the sockets and their
    /// paths do not fit in a socket address. The agent's own driver connects through a descriptor instead.
    links: Option<PathBuf>,
}

impl LogRouters {
    /// Returns `None` if the agent has no data directory. `is_agent_driver` is whether the agent, rather than
    /// the runtime, sends the logs to the routers.
    pub(crate) fn new(config: &AgentConfig, is_agent_driver: bool) -> Option<Self> {
        let routers = Self { root: config.state.mountable_dir()?.join("firelens"), links: None };
        let needs_links = !is_agent_driver && routers.socket(TaskId(0)).as_os_str().len() > SOCKET_PATH_MAX;
        Some(Self { links: needs_links.then(links_directory), ..routers })
    }

    /// Returns the capability attributes for log routers, if this host supports them.
    pub(crate) fn capabilities(config: &AgentConfig) -> Vec<String> {
        if config.state.mountable_dir().is_none() {
            return Vec::new();
        }
        let names = [
            "com.amazonaws.ecs.capability.logging-driver.awsfirelens",
            "ecs.capability.firelens.fluentbit",
            "ecs.capability.firelens.fluentd",
        ];
        names.map(str::to_owned).to_vec()
    }

    /// Returns the `fluentd` driver options that send a container's logs to its task's router.
    pub(crate) fn log_options(
        &self,
        task: TaskId,
        container: &ContainerDefinition,
    ) -> BTreeMap<String, String> {
        let buffer_limit =
            container.log_configuration.iter().find_map(|log| log.options.get("log-driver-buffer-limit"));
        let options = [
            ("fluentd-address", format!("unix://{}", self.socket(task).display())),
            ("fluentd-async", "true".to_owned()),
            ("fluentd-sub-second-precision", "true".to_owned()),
            (
                "fluentd-buffer-limit",
                buffer_limit.cloned().unwrap_or_else(|| BUFFER_LIMIT_DEFAULT.to_owned()),
            ),
            ("tag", format!("{}{TAG_INFIX}-{task}", container.name)),
        ];
        options.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Writes the router's configuration and adds its mounts, if the container about to be created is a log
    /// router.
    pub(crate) async fn prepare_container(
        &self,
        container: &mut ContainerSpec,
        state: &TaskState,
        scope: &Scope,
    ) -> Result<(), RuntimeError> {
        let task = &state.task;
        let spec = &state.definition.spec;
        let router = spec.log_router().filter(|router| router.name == container.id.name);
        let Some((router, firelens)) =
            router.and_then(|candidate| Some((candidate, candidate.firelens_configuration.as_ref()?)))
        else {
            return Ok(());
        };
        let failed = |reason: String| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, reason);
        let metadata = [
            ("ecs_cluster", task.cluster.to_string()),
            ("ecs_task_arn", scope.task(&task.cluster, task.id)),
            ("ecs_task_definition", state.definition.id.to_string()),
        ];
        let text =
            configuration::generate(spec, router, &metadata).map_err(|error| failed(error.to_string()))?;
        let sockets = self.directory(task.id);
        let file = self.file(task.id);
        let write = async {
            fs::create_dir_all(&sockets).await?;
            // The router may run as any user and must create its socket here. The private parent directory
            // keeps other host users out.
            fs::set_permissions(&self.root, Permissions::from_mode(0o700)).await?;
            fs::set_permissions(&sockets, Permissions::from_mode(0o777)).await?;
            self.link(task.id).await?;
            fs::write(&file, text).await
        };
        let written: io::Result<()> = write.await;
        written
            .map_err(|error| failed(format!("failed to write the log router's configuration: {error}")))?;
        let mount = |source: &Path, container_path: &str, read_only| Mount {
            source: MountSource::Host(source.to_owned()),
            container_path: container_path.to_owned(),
            read_only,
        };
        container.mounts.push(mount(&sockets, "/var/run", false));
        container.mounts.push(mount(&file, configuration::config_path(firelens.kind), true));
        Ok(())
    }

    /// Removes the files of a task's log router.
    pub(crate) async fn remove(&self, task: &TaskKey) -> io::Result<()> {
        if let Some(links) = &self.links {
            ignore_not_found(fs::remove_file(links.join(&task.0)).await)?;
        }
        ignore_not_found(fs::remove_dir_all(self.root.join(&task.0)).await)?;
        ignore_not_found(fs::remove_file(self.root.join(format!("{}.conf", task.0))).await)
    }

    /// Creates the short link to a task's socket directory, if one is needed.
    async fn link(&self, task: TaskId) -> io::Result<()> {
        let Some(links) = &self.links else { return Ok(()) };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(links).await?;
        // Another user who controlled this directory could redirect the logs.
        let metadata = fs::symlink_metadata(links).await?;
        if !metadata.is_dir()
            || metadata.uid() != rustix::process::geteuid().as_raw()
            || metadata.mode() & 0o022 != 0
        {
            let message = format!("{} is not a private directory of this user", links.display());
            return Err(io::Error::new(ErrorKind::PermissionDenied, message));
        }
        let link = links.join(task.to_string());
        ignore_not_found(fs::remove_file(&link).await)?;
        fs::symlink(self.directory(task), link).await
    }

    fn directory(&self, task: TaskId) -> PathBuf {
        self.root.join(task.to_string())
    }

    fn file(&self, task: TaskId) -> PathBuf {
        self.root.join(format!("{task}.conf"))
    }

    pub(crate) fn socket(&self, task: TaskId) -> PathBuf {
        self.links.as_ref().unwrap_or(&self.root).join(task.to_string()).join(SOCKET)
    }
}

/// Returns a directory with a short path that both this user and the Docker daemon can reach.
fn links_directory() -> PathBuf {
    match barque_host::privileges::host_user() {
        0 => PathBuf::from("/run/barque-firelens"),
        user => PathBuf::from(format!("/tmp/barque-firelens-{user}")),
    }
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::StateLocation;
    use std::os::fd::AsRawFd;
    use std::os::unix::net::{UnixListener, UnixStream};

    #[tokio::test]
    async fn runtime_reaches_socket_below_long_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateLocation::Directory(dir.path().join("d".repeat(200)));
        let config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        assert!(!LogRouters::capabilities(&config).is_empty());
        let routers = LogRouters::new(&config, false).unwrap();
        let task = TaskId(rand::random());
        std::fs::create_dir_all(routers.directory(task)).unwrap();
        let sockets = std::fs::File::open(routers.directory(task)).unwrap();
        let _router = UnixListener::bind(format!("/proc/self/fd/{}/{SOCKET}", sockets.as_raw_fd())).unwrap();
        routers.link(task).await.unwrap();
        UnixStream::connect(routers.socket(task)).unwrap();
        routers.remove(&TaskKey(task.to_string())).await.unwrap();
        assert!(!routers.socket(task).parent().unwrap().is_symlink());
    }

    /// Mount sources must not contain symlinks.
    #[test]
    fn socket_path_has_no_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().canonicalize().unwrap().join("real");
        std::fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, dir.path().join("link")).unwrap();
        let state = StateLocation::Directory(dir.path().join("link"));
        let config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        let routers = LogRouters::new(&config, true).unwrap();
        assert!(routers.socket(TaskId(1)).starts_with(real));
    }
}
