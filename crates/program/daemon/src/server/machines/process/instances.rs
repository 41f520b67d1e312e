//! Local agents as the instances of Auto Scaling groups.

use super::{AgentStartError, LocalAgents, running, spawn, stop, user_data};
use crate::agent::AgentFile;
use crate::config;
use barque_controller::{FleetOrder, Launch};
use barque_model::attribute;
use sha2::{Digest, Sha256};
use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Maximum number of instances of all groups, which share this host.
pub(super) const INSTANCES_MAX: usize = 64;

/// Keeps an agent from starting while its instance is terminated.
static STARTING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

impl LocalAgents {
    /// The directory of all instances. No group has this name.
    fn instances_dir(&self) -> PathBuf {
        self.dir.join(".instances")
    }

    /// Returns why user data is not executed, or `None` if it is.
    pub(super) fn refusal(&self, launch: &Launch) -> Option<&'static str> {
        if !self.run_user_data {
            Some(
                "The user data was not executed, because this instance is a process on the master's host. Its common \
                 ECS_ settings apply. See `barque dev --run-user-data`.",
            )
        } else if !launch.is_user_data_trusted {
            Some(
                "The user data was not executed, because no administrator wrote it. Its common ECS_ settings apply.",
            )
        } else if !launch.user_data.starts_with(b"#!") {
            Some(
                "The user data was not executed, because it does not begin with #!. Its common ECS_ settings apply.",
            )
        } else {
            None
        }
    }

    pub(super) async fn run_instances(
        &self,
        order: &FleetOrder,
        launches: &[Launch],
    ) -> Result<(), AgentStartError> {
        let dir = self.instances_dir();
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        created.map_err(|source| AgentStartError::Directory { path: dir.clone(), source })?;
        futures::future::join_all(order.leaving.iter().map(|name| terminate(&dir, name))).await;
        for launch in launches {
            self.launch(&dir, order, launch)?;
        }
        Ok(())
    }

    /// Launches an instance unless its log exists, which makes repeated orders harmless.
    fn launch(&self, dir: &Path, order: &FleetOrder, launch: &Launch) -> Result<(), AgentStartError> {
        let name = &launch.name;
        let file = self.agent_file(dir, order, launch)?;
        let start_error = |source| AgentStartError::Start { name: name.clone(), source };
        let log_path = log_path(dir, name);
        let entries = fs::read_dir(dir).map_err(start_error)?.flatten();
        let count =
            entries.filter(|entry| entry.path().extension().is_some_and(|kind| kind == "log")).count();
        if count >= INSTANCES_MAX && !log_path.exists() {
            return Err(AgentStartError::TooMany);
        }
        let log = match File::options().append(true).create_new(true).open(&log_path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
            opened => opened.map_err(start_error)?,
        };
        if self.refusal(launch).is_some() {
            let started =
                start(dir, &file, name, &user_data::settings(&launch.user_data), self.authority.as_deref());
            // The order is repeated after a failure.
            return started.inspect_err(|_| drop(fs::remove_file(&log_path)));
        }
        let mut environment = self.user_data_environment.clone();
        environment.insert("BARQUE_AGENT_URL".to_owned(), format!("http://{}", file.introspection_addr));
        let dir = dir.to_owned();
        let launch = launch.clone();
        // The order must complete first, because user data may wait for a lifecycle hook to begin.
        let authority = self.authority.clone();
        tokio::spawn(async move {
            let name = &launch.name;
            let settings = user_data::execute(&launch, &file.data_dir, environment, log).await;
            let settings =
                settings.map_err(|source| AgentStartError::UserData { name: name.clone(), source });
            let _starting = STARTING.lock().await;
            if let Some(Err(error)) =
                log_path.exists().then(|| start(&dir, &file, name, &settings?, authority.as_deref()))
            {
                tracing::warn!(%error, "failed to launch an instance");
            }
        });
        Ok(())
    }

    fn agent_file(
        &self,
        dir: &Path,
        order: &FleetOrder,
        launch: &Launch,
    ) -> Result<AgentFile, AgentStartError> {
        let mut file = AgentFile { zone: launch.zone.clone(), ..config::read(&self.agent)? }.for_machine(
            order,
            dir,
            &launch.name,
        );
        if let Some(size) = launch.size {
            (file.cpu_units, file.memory_mib) = (Some(size.cpu_units), Some(size.memory_mib));
        }
        file.attributes.remove(attribute::MACHINE_TEMPLATE);
        // User data finds its container instance through the introspection API, on an address of its own.
        let hash = Sha256::digest(&launch.name);
        file.introspection_addr = format!("127.{}.{}.{}:51678", hash[0] | 1, hash[1], hash[2].clamp(1, 254));
        Ok(file)
    }
}

fn log_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.log"))
}

fn start(
    dir: &Path,
    file: &AgentFile,
    name: &str,
    settings: &str,
    authority: Option<&Path>,
) -> Result<(), AgentStartError> {
    let ecs_config = dir.join(format!("{name}.config"));
    fs::write(&ecs_config, settings)
        .map_err(|source| AgentStartError::Start { name: name.to_owned(), source })?;
    spawn(dir, name, file, Some(&ecs_config), authority)
}

/// Stops an instance's processes and removes its files.
async fn terminate(dir: &Path, name: &str) {
    let data_dir = dir.join(name);
    let starting = STARTING.lock().await;
    // The files are missing if the launch failed or the order is repeated.
    let _ = fs::remove_file(log_path(dir, name));
    drop(starting);
    user_data::kill_all(&data_dir);
    if let Some(pid) = running(dir).get(name) {
        stop(dir, *pid).await;
    }
    for extension in ["toml", "config"] {
        let _ = fs::remove_file(dir.join(format!("{name}.{extension}")));
    }
    // Removing a directory with a container's mounts would delete the mounted files.
    let mounts = procfs::process::Process::myself().and_then(|process| process.mountinfo());
    let Ok(real_dir) = data_dir.canonicalize() else { return };
    if mounts.is_ok_and(|mounts| mounts.iter().all(|mount| !mount.mount_point.starts_with(&real_dir))) {
        let _ = fs::remove_dir_all(&real_dir);
    }
}
