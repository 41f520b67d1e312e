//! Machines that are agents on this machine: for `barque dev` and tests.

use crate::agent::{self, AgentFile};
use crate::config;
use crate::program::link_into;
use barque_controller::{FleetOrder, Machines, ProviderError};
use barque_model::fargate::Machine;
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
    #[error("the group has no unused agent name")]
    NoFreeName,
    #[error(transparent)]
    Template(#[from] config::FileError),
    #[error("failed to serialize the agent's configuration: {0}")]
    Serialize(#[from] toml::ser::Error),
    #[error("failed to start agent {name}: {source}")]
    Start { name: String, source: std::io::Error },
}

/// How long an agent may take to stop before it is killed.
const STOP_TIME_MAX: Duration = Duration::from_secs(10);
/// How often to look whether it has.
const LOOK: Duration = Duration::from_millis(50);

/// Starts and stops agents. Which ones run is read from the processes themselves, so that whichever master leads sees them.
#[derive(Debug)]
pub(super) struct LocalAgents {
    pub(super) agent: PathBuf,
    pub(super) dir: PathBuf,
    pub(super) zones: Vec<String>,
}

impl Machines for LocalAgents {
    fn bring<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        self.run(order).err_into().boxed()
    }
}

impl LocalAgents {
    async fn run(&self, order: &FleetOrder) -> Result<(), AgentStartError> {
        let home = self.dir.join(&order.group);
        fs::create_dir_all(&home)
            .map_err(|source| AgentStartError::Directory { path: home.clone(), source })?;
        let running = running(&home);
        for (_, pid) in running.iter().filter(|(name, _)| order.leaving.contains(name)) {
            stop(&home, *pid).await;
        }
        let mut staying = running.keys().filter(|name| !order.leaving.contains(name)).count();
        let mut numbers = 1_usize..;
        while staying < order.size as usize {
            let is_free = |name: &String| !running.contains_key(name) && !order.leaving.contains(name);
            let name = |number: &usize| format!("{}-{number}", order.group);
            let number = numbers.find(|number| is_free(&name(number))).ok_or(AgentStartError::NoFreeName)?;
            self.start(&home, &name(&number), number, order)?;
            staying += 1;
        }
        Ok(())
    }

    fn start(
        &self,
        home: &Path,
        name: &str,
        number: usize,
        order: &FleetOrder,
    ) -> Result<(), AgentStartError> {
        let mut file: AgentFile = config::read(&self.agent)?;
        if let Some(Machine { size, .. }) = &order.machine {
            (file.cpu_units, file.memory_mib) = (Some(size.cpu_units), Some(size.memory_mib));
        }
        // A task may need a subnet, and so a zone.
        let allowed = order.machine.as_ref().map(|machine| &machine.zones).filter(|zones| !zones.is_empty());
        if let Some(zone) = allowed.unwrap_or(&self.zones).iter().cycle().nth(number - 1) {
            file.zone.clone_from(zone);
        }
        file.name = Some(name.to_owned());
        file.cluster.clone_from(&order.cluster);
        file.group = Some(order.group.clone());
        file.data_dir = home.join(name);
        // One port cannot serve all of them.
        file.introspection_addr.clear();
        let path = home.join(format!("{name}.toml"));
        let failed = |source| AgentStartError::Start { name: name.to_owned(), source };
        fs::write(&path, toml::to_string(&file)?).map_err(failed)?;
        let log = OpenOptions::new().create(true).append(true).open(home.join(format!("{name}.log")));
        let log = log.map_err(failed)?;
        let program = link_into(&file.data_dir).map_err(failed)?;
        // It outlives this master: the next leader finds it.
        let mut command = Command::new(program);
        agent::by_its_file(command.as_std_mut());
        let mut child = command
            .arg("agent")
            .arg("--config")
            .arg(path)
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            .process_group(0)
            .spawn()
            .map_err(failed)?;
        tracing::info!(name, "started an agent for its group");
        tokio::spawn(async move { child.wait().await });
        Ok(())
    }
}

/// The agents whose configuration lies in this directory, by name. What has ended has no command line any more.
fn running(home: &Path) -> BTreeMap<String, Pid> {
    let processes = procfs::process::all_processes().into_iter().flatten().flatten();
    processes
        .filter_map(|process| Some((name_of(&process.cmdline().ok()?, home)?, Pid::from_raw(process.pid))))
        .collect()
}

/// The name of the agent with this command line, if it is one of the directory.
fn name_of(arguments: &[String], home: &Path) -> Option<String> {
    let mut words = arguments.iter().map(String::as_str).skip(1);
    if words.next() != Some("agent") {
        return None;
    }
    let file = words.map(Path::new).find(|word| word.parent() == Some(home))?;
    Some(file.file_stem()?.to_string_lossy().into_owned())
}

async fn stop(home: &Path, pid: Pid) {
    // It may end by itself this moment; then there is nothing to do.
    let _ = kill(pid, Signal::SIGTERM);
    let gone = async {
        while running(home).values().any(|other| *other == pid) {
            tokio::time::sleep(LOOK).await;
        }
    };
    if tokio::time::timeout(STOP_TIME_MAX, gone).await.is_err() {
        let _ = kill(pid, Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_agents_of_the_group_are_its_machines() {
        let home = Path::new("/data/groups/spot");
        let name = |line: &str| name_of(&line.split('\0').map(String::from).collect::<Vec<_>>(), home);
        let one = "/bin/barque\0agent\0--config\0/data/groups/spot/spot-1.toml\0";
        assert_eq!(name(one).as_deref(), Some("spot-1"));
        assert_eq!(name("barque\0agent\0--config\0/data/groups/spot2/spot2-1.toml\0"), None);
        assert_eq!(name("barque\0server\0--config\0/data/groups/spot/spot-1.toml\0"), None);
        assert_eq!(name(""), None);
    }
}
