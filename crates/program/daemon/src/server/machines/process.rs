//! Machine driver that runs agents on this host, for `barque dev` and tests.

mod instances;
pub(super) mod user_data;

use crate::agent::{self, AgentFile};
use crate::config;
use crate::self_update::link_into;
use barque_controller::{FleetOrder, Launch, MachineProvisioner, ProviderError};
use barque_identity::JoinToken;
use barque_model::fargate::Machine;
use barque_model::{ClusterName, Grant, HostRole};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// A local agent process could not be started.
#[derive(Debug, thiserror::Error)]
enum AgentStartError {
    #[error("failed to create {path}: {source}")]
    Directory { path: PathBuf, source: std::io::Error },
    #[error("the group name '{0}' cannot be the name of a directory")]
    GroupName(String),
    #[error("this host already runs {} instances", instances::INSTANCES_MAX)]
    TooMany,
    #[error("failed to run the user data of {name}: {source}")]
    UserData { name: String, source: std::io::Error },
    #[error("failed to issue a join token: {0}")]
    Token(String),
    #[error("the group has no unused agent name")]
    NoFreeName,
    #[error(transparent)]
    Template(#[from] config::FileError),
    #[error("failed to serialize the agent's configuration: {0}")]
    Serialize(#[from] toml::ser::Error),
    #[error("failed to start agent {name}: {source}")]
    Start { name: String, source: std::io::Error },
}

/// Time that an agent has to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between checks for whether the agent has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Lifetime of the join token of one agent, which uses it at once.
const TOKEN_LIFETIME: Duration = Duration::from_mins(10);

/// Starts and stops local agents. Running agents are discovered from the process table, so any leader sees
/// them.
#[derive(Debug)]
pub(super) struct LocalAgents {
    pub(super) agent: PathBuf,
    pub(super) dir: PathBuf,
    pub(super) zones: Vec<String>,
    pub(super) run_user_data: bool,
    pub(super) user_data_environment: BTreeMap<String, String>,
    /// The CA file, if the masters use TLS.
    pub(super) authority: Option<PathBuf>,
}

impl MachineProvisioner for LocalAgents {
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        match &order.launching {
            Some(launches) => self.run_instances(order, launches).err_into().boxed(),
            None => self.run(order).err_into().boxed(),
        }
    }

    fn user_data_notice(&self, launch: &Launch) -> Option<&'static str> {
        self.refusal(launch).filter(|_| !user_data::has_only_settings(&launch.user_data))
    }
}

impl LocalAgents {
    async fn run(&self, order: &FleetOrder) -> Result<(), AgentStartError> {
        if order.group.contains('/') || order.group.starts_with('.') {
            return Err(AgentStartError::GroupName(order.group.clone()));
        }
        let group_dir = self.dir.join(&order.group);
        fs::create_dir_all(&group_dir)
            .map_err(|source| AgentStartError::Directory { path: group_dir.clone(), source })?;
        let running = running(&group_dir);
        for (_, pid) in running.iter().filter(|(name, _)| order.leaving.contains(name)) {
            stop(&group_dir, *pid).await;
        }
        let mut retained = running.keys().filter(|name| !order.leaving.contains(name)).count();
        let mut numbers = 1_usize..;
        while retained < order.size as usize {
            let is_free = |name: &String| !running.contains_key(name) && !order.leaving.contains(name);
            let name = |number: &usize| format!("{}-{number}", order.group);
            let number = numbers.find(|number| is_free(&name(number))).ok_or(AgentStartError::NoFreeName)?;
            self.start(&group_dir, &name(&number), number, order)?;
            retained += 1;
        }
        Ok(())
    }

    fn start(
        &self,
        group_dir: &Path,
        name: &str,
        number: usize,
        order: &FleetOrder,
    ) -> Result<(), AgentStartError> {
        let mut file: AgentFile = config::read(&self.agent)?;
        if let Some(Machine { size, .. }) = &order.machine {
            (file.cpu_units, file.memory_mib) = (Some(size.cpu_units), Some(size.memory_mib));
        }
        // A task's subnets may restrict the zones.
        let allowed = order.machine.as_ref().map(|machine| &machine.zones).filter(|zones| !zones.is_empty());
        if let Some(zone) = allowed.unwrap_or(&self.zones).iter().cycle().nth(number - 1) {
            file.zone.clone_from(zone);
        }
        spawn(group_dir, name, &file.for_machine(order, group_dir, name), None, self.authority.as_deref())
    }
}

impl AgentFile {
    /// Adapts the template to the machine `name`, whose files are in `dir`.
    fn for_machine(self, order: &FleetOrder, dir: &Path, name: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            cluster: order.cluster.clone(),
            group: Some(order.group.clone()),
            data_dir: dir.join(name),
            // The agents cannot share one port.
            introspection_addr: String::new(),
            monitoring_addr: Some(String::new()),
            ..self
        }
    }
}

/// Issues a join token for the cluster and the group of one agent. User data can name the cluster in `ecs_config`.
fn join_token(
    authority: &Path,
    file: &AgentFile,
    ecs_config: Option<&Path>,
) -> Result<String, crate::error::Error> {
    let cluster = ecs_config.and_then(|path| agent::effective_cluster(file, path));
    let grant = Grant::new(ClusterName::new(cluster.as_ref().unwrap_or(&file.cluster))?);
    let grant = Grant { roles: [HostRole::Kubernetes].into(), ..grant.with_group(file.group.clone())? };

    Ok(JoinToken::for_agents(&crate::authority::read(authority)?, TOKEN_LIFETIME, grant).to_string())
}

/// Starts an agent whose configuration and log are in `dir`. `authority` is the CA file, if the masters use TLS.
fn spawn(
    dir: &Path,
    name: &str,
    file: &AgentFile,
    ecs_config: Option<&Path>,
    authority: Option<&Path>,
) -> Result<(), AgentStartError> {
    let token = authority.map(|authority| join_token(authority, file, ecs_config)).transpose();
    let token = token.map_err(|error| AgentStartError::Token(error.to_string()))?;
    let file = &AgentFile { join_token: token.or_else(|| file.join_token.clone()), ..file.clone() };

    let path = dir.join(format!("{name}.toml"));
    let start_error = |source| AgentStartError::Start { name: name.to_owned(), source };
    fs::write(&path, toml::to_string(file)?).map_err(start_error)?;
    let log = OpenOptions::new().create(true).append(true).open(dir.join(format!("{name}.log")));
    let log = log.map_err(start_error)?;
    let binary = link_into(&file.data_dir).map_err(start_error)?;
    // The agent outlives this master, and the next leader discovers it.
    let mut command = Command::new(binary);
    agent::ignore_host_settings(command.as_std_mut());
    let mut child = command
        .envs(ecs_config.map(|path| (agent::ECS_CONFIG_VARIABLE, path)))
        .arg("agent")
        .arg("--config")
        .arg(path)
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(start_error)?)
        .stderr(log)
        .process_group(0)
        .spawn()
        .map_err(start_error)?;
    tracing::info!(name, "started an agent for an instance group");
    tokio::spawn(async move { child.wait().await });
    Ok(())
}

/// Returns the agents whose configuration is in `group_dir`, by name. Zombies have an empty command line and
/// do not match.
fn running(group_dir: &Path) -> BTreeMap<String, Pid> {
    let processes = procfs::process::all_processes().into_iter().flatten().flatten();
    processes
        .filter_map(|process| {
            Some((name_of(&process.cmdline().ok()?, group_dir)?, Pid::from_raw(process.pid)))
        })
        .collect()
}

/// Returns the agent name from a command line, if its configuration is in `group_dir`.
fn name_of(arguments: &[String], group_dir: &Path) -> Option<String> {
    let mut args = arguments.iter().map(String::as_str).skip(1);
    if args.next() != Some("agent") {
        return None;
    }
    let file = args.map(Path::new).find(|arg| arg.parent() == Some(group_dir))?;
    Some(file.file_stem()?.to_string_lossy().into_owned())
}

async fn stop(group_dir: &Path, pid: Pid) {
    // The process may have just exited.
    let _ = kill(pid, Signal::SIGTERM);
    let exited = async {
        while running(group_dir).values().any(|other| *other == pid) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(STOP_TIMEOUT, exited).await.is_err() {
        let _ = kill(pid, Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_only_agents_of_group() {
        let group_dir = Path::new("/data/groups/spot");
        let name = |line: &str| name_of(&line.split('\0').map(String::from).collect::<Vec<_>>(), group_dir);
        let member = "/bin/barque\0agent\0--config\0/data/groups/spot/spot-1.toml\0";
        assert_eq!(name(member).as_deref(), Some("spot-1"));
        assert_eq!(name("barque\0agent\0--config\0/data/groups/spot2/spot2-1.toml\0"), None);
        assert_eq!(name("barque\0server\0--config\0/data/groups/spot/spot-1.toml\0"), None);
        assert_eq!(name(""), None);
    }
}
