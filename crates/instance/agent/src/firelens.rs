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

use crate::checkpoint::{StateLocation, TaskState};
use crate::config::AgentConfig;
use barque_model::{ContainerDefinition, Scope, TaskId};
use barque_runtime::{ContainerSpec, Mount, MountSource, RuntimeError, RuntimeErrorKind, TaskKey};
use definition::TAG_INFIX;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tokio::fs;

/// The default number of lines buffered for a router, as in ECS.
const BUFFER_LIMIT_DEFAULT: &str = "1048576";
/// Maximum length of a Unix socket path on Linux, in bytes.
const SOCKET_PATH_MAX: usize = 107;

/// The host files of log routers: a socket directory and a configuration file for each.
pub(crate) struct LogRouters {
    root: PathBuf,
}

impl LogRouters {
    /// Returns `None` if the agent has no data directory, or if its path is too long for a socket path.
    pub(crate) fn new(config: &AgentConfig) -> Option<Self> {
        let routers = Self { root: config.state.mountable_dir()?.join("firelens") };
        (routers.socket(TaskId(0)).as_os_str().len() <= SOCKET_PATH_MAX).then_some(routers)
    }

    /// Returns the capability attributes for log routers, if this host supports them.
    pub(crate) fn capabilities(config: &AgentConfig) -> Vec<String> {
        if Self::new(config).is_none() {
            if let StateLocation::Directory(dir) = &config.state {
                let reason = "the path of the agent's data directory is too long for Unix sockets";
                tracing::warn!(dir = %dir.display(), reason, "tasks with a log router (FireLens) will not be placed on this host");
            }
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
        let (task, spec) = (&state.task, &state.definition.spec);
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
        let (sockets, file) = (self.directory(task.id), self.file(task.id));
        let write = async {
            fs::create_dir_all(&sockets).await?;
            // The router may run as any user and must create its socket here. The private parent directory
            // keeps other host users out.
            fs::set_permissions(&self.root, Permissions::from_mode(0o700)).await?;
            fs::set_permissions(&sockets, Permissions::from_mode(0o777)).await?;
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
        let ignore_not_found = |result: io::Result<()>| match result {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result,
        };
        ignore_not_found(fs::remove_dir_all(self.root.join(&task.0)).await)?;
        ignore_not_found(fs::remove_file(self.root.join(format!("{}.conf", task.0))).await)
    }

    fn directory(&self, task: TaskId) -> PathBuf {
        self.root.join(task.to_string())
    }

    fn file(&self, task: TaskId) -> PathBuf {
        self.root.join(format!("{task}.conf"))
    }

    fn socket(&self, task: TaskId) -> PathBuf {
        self.directory(task).join("fluent.sock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Mount sources must not contain symlinks.
    #[test]
    fn socket_path_has_no_symlinks() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().canonicalize().unwrap().join("real");
        std::fs::create_dir(&real).unwrap();
        std::os::unix::fs::symlink(&real, dir.path().join("link")).unwrap();
        let state = StateLocation::Directory(dir.path().join("link"));
        let config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        let routers = LogRouters::new(&config).unwrap();
        assert!(routers.socket(TaskId(1)).starts_with(real));
    }
}
