//! FireLens: one container of a task routes what the others write. It is the one with a `firelensConfiguration`, and they have the log
//! driver `awsfirelens`.
//!
//! ```text
//! app --stdout--> agent or Engine --forward protocol--> fluent.sock --> router: Fluent Bit or Fluentd --> wherever it is told
//!  '---- what it sends by itself, to FLUENT_HOST:FLUENT_PORT -------------^
//! ```
//!
//! As with ECS's agent the task definition is all that it takes: the order of the containers, the router's configuration
//! ([`configuration`]) and its socket follow from it.

mod definition;

pub(crate) use definition::connect;
mod configuration;

use crate::checkpoint::{StateLocation, TaskMemory};
use crate::config::AgentConfig;
use barque_model::{ContainerDefinition, Scope, TaskId};
use barque_runtime::{ContainerSpec, Mount, MountSource, RuntimeError, RuntimeErrorKind, TaskKey};
use definition::TAG;
use std::collections::BTreeMap;
use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use tokio::fs;

/// Lines that may wait for a router where nobody says it, as with ECS.
const BUFFER_LIMIT_DEFAULT: &str = "1048576";
/// What Linux takes as the address of a socket.
const SOCKET_PATH_MAX: usize = 107;

/// What the log routers of this machine have on it: a directory each, with their socket and their configuration.
pub(crate) struct LogRouters {
    root: PathBuf,
}

impl LogRouters {
    /// `None` where the agent has no directory, or one whose name leaves no room for that of a socket.
    pub(crate) fn new(config: &AgentConfig) -> Option<Self> {
        let routers = Self { root: config.state.mountable()?.join("firelens") };
        (routers.socket(TaskId(0)).as_os_str().len() <= SOCKET_PATH_MAX).then_some(routers)
    }

    /// Attributes for a machine that can have log routers.
    pub(crate) fn abilities(config: &AgentConfig) -> Vec<String> {
        if Self::new(config).is_none() {
            if let StateLocation::Directory(dir) = &config.state {
                let why = "the agent's data directory has too long a name for sockets in it";
                tracing::warn!(dir = %dir.display(), why, "tasks with a log router (FireLens) are not placed here");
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

    /// The options with which the driver `fluentd` takes the lines of a container to the router of its task.
    pub(crate) fn log_options(
        &self,
        task: TaskId,
        container: &ContainerDefinition,
    ) -> BTreeMap<String, String> {
        let given =
            container.log_configuration.iter().find_map(|log| log.options.get("log-driver-buffer-limit"));
        let options = [
            ("fluentd-address", format!("unix://{}", self.socket(task).display())),
            ("fluentd-async", "true".to_owned()),
            ("fluentd-sub-second-precision", "true".to_owned()),
            ("fluentd-buffer-limit", given.cloned().unwrap_or_else(|| BUFFER_LIMIT_DEFAULT.to_owned())),
            ("tag", format!("{}{TAG}-{task}", container.name)),
        ];
        options.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Gives a container that is about to be created what a router needs, if it is one.
    pub(crate) async fn furnish(
        &self,
        container: &mut ContainerSpec,
        memory: &TaskMemory,
        scope: &Scope,
    ) -> Result<(), RuntimeError> {
        let (task, spec) = (&memory.task, &memory.definition.spec);
        let router = spec.log_router().filter(|router| router.name == container.id.name);
        let Some((router, wanted)) = router.and_then(|it| Some((it, it.firelens_configuration.as_ref()?)))
        else {
            return Ok(());
        };
        let failed = |why: String| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, why);
        let metadata = [
            ("ecs_cluster", task.cluster.to_string()),
            ("ecs_task_arn", scope.task(&task.cluster, task.id)),
            ("ecs_task_definition", memory.definition.id.to_string()),
        ];
        let text =
            configuration::generate(spec, router, &metadata).map_err(|error| failed(error.to_string()))?;
        let (sockets, file) = (self.directory(task.id), self.file(task.id));
        let write = async {
            fs::create_dir_all(&sockets).await?;
            // Whoever the router runs as makes its socket there. Other users of the machine do not get that far.
            fs::set_permissions(&self.root, Permissions::from_mode(0o700)).await?;
            fs::set_permissions(&sockets, Permissions::from_mode(0o777)).await?;
            fs::write(&file, text).await
        };
        let written: io::Result<()> = write.await;
        written.map_err(|error| failed(format!("the log router has no configuration: {error}")))?;
        let mount = |source: &Path, container_path: &str, read_only| Mount {
            source: MountSource::Host(source.to_owned()),
            container_path: container_path.to_owned(),
            read_only,
        };
        container.mounts.push(mount(&sockets, "/var/run", false));
        container.mounts.push(mount(&file, configuration::place(wanted.kind), true));
        Ok(())
    }

    /// Takes away what the router of a task had.
    pub(crate) async fn remove(&self, task: &TaskKey) -> io::Result<()> {
        let known = |removed: io::Result<()>| match removed {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
        known(fs::remove_dir_all(self.root.join(&task.0)).await)?;
        known(fs::remove_file(self.root.join(format!("{}.conf", task.0))).await)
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

    /// Mounts follow no links in the path of what they mount.
    #[test]
    fn routers_have_their_sockets_where_they_can_be_mounted() {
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
