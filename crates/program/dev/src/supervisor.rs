//! Starts, restarts and stops the master and agent processes.

use super::layout::Layout;
use super::{announce, state_file};
use barque_daemon::agent;
use barque_daemon::error::Error;
use barque_daemon::self_update::link_into;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Delay before an exited process is restarted. Long enough for the outage to be observable.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Time that processes have to stop before they are killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// Specification of a child process.
#[derive(Debug, Clone)]
struct Job {
    name: String,
    role: &'static str,
    binary: PathBuf,
    config: PathBuf,
    log: PathBuf,
}

/// Supervises the child processes, awaiting each in its own task. Dropping the supervisor kills them.
pub(super) struct Supervisor {
    jobs: BTreeMap<String, Job>,
    pids: BTreeMap<String, u32>,
    waits: JoinSet<(String, std::io::Result<ExitStatus>)>,
    /// Standard input of each child, held open for the life of this process. A child stops when its input
    /// closes.
    inputs: BTreeMap<String, tokio::process::ChildStdin>,
    restarts: bool,
}

impl Supervisor {
    /// Starts all processes of the layout.
    pub(super) fn start(layout: &Layout, restarts: bool) -> Result<Self, Error> {
        let mut supervisor = Self {
            jobs: BTreeMap::new(),
            pids: BTreeMap::new(),
            waits: JoinSet::new(),
            inputs: BTreeMap::new(),
            restarts,
        };
        let mut jobs = Vec::new();
        for master in &layout.masters {
            // Each master has its own binary, so that masters can be updated individually.
            let binary = link_into(&layout.data_dir.join("programs").join(&master.config.name))?;
            jobs.push((&master.config.name, "server", binary, &master.file));
        }
        for agent in &layout.agents {
            jobs.push((&agent.name, "agent", link_into(&agent.data_dir)?, &agent.file));
        }
        for (name, role, binary, config) in jobs {
            let log = layout.data_dir.join("logs").join(format!("{name}.log"));
            let job = Job { name: name.clone(), role, binary, config: config.clone(), log };
            supervisor.spawn(&job)?;
            supervisor.jobs.insert(name.clone(), job);
        }
        Ok(supervisor)
    }

    fn spawn(&mut self, job: &Job) -> Result<(), Error> {
        let mut child = spawn(job)?;
        self.pids.insert(job.name.clone(), child.id().unwrap_or_default());
        self.inputs.extend(child.stdin.take().map(|input| (job.name.clone(), input)));
        let name = job.name.clone();
        self.waits.spawn(async move { (name, child.wait().await) });
        Ok(())
    }

    /// Writes `dev.json`.
    pub(super) fn publish(&self, layout: &Layout) -> Result<(), Error> {
        state_file::write(layout, |name| self.pids.get(name).copied().unwrap_or_default())
    }

    /// Waits for a process to exit and returns the tail of its log as an error. Used during startup, when a
    /// restart is unlikely to help.
    pub(super) async fn first_exit(&mut self) -> Error {
        match self.waits.join_next().await {
            Some(Ok((name, status))) => {
                let log = self.jobs.get(&name).map(|job| last_lines(&job.log)).unwrap_or_default();
                format!("{name} exited during startup ({}):\n{log}", describe(&status)).into()
            }
            Some(Err(error)) => error.into(),
            None => "no process was started".into(),
        }
    }

    /// Restarts processes that exit, until `stop` is cancelled.
    pub(super) async fn watch(&mut self, layout: &Layout, stop: &CancellationToken) -> Result<(), Error> {
        loop {
            let (name, status) = tokio::select! {
                () = stop.cancelled() => return Ok(()),
                Some(exit) = self.waits.join_next() => exit?,
            };
            announce::exited(&name, &describe(&status), self.restarts);
            self.pids.insert(name.clone(), 0);
            if self.restarts {
                tokio::select! {
                    () = stop.cancelled() => return Ok(()),
                    () = tokio::time::sleep(RESTART_DELAY) => {}
                }
                if let Some(job) = self.jobs.get(&name).cloned() {
                    self.spawn(&job)?;
                }
            }
            self.publish(layout)?;
        }
    }

    /// Stops all processes, agents first so that the masters receive their final reports. Kills processes
    /// that do not stop in time.
    pub(super) async fn stop(&mut self) {
        let stop = async {
            for role in ["agent", "server"] {
                self.signal(role, Signal::SIGTERM);
                while self.pids.iter().any(|(name, pid)| *pid != 0 && self.has_role(name, role)) {
                    let Some(exit) = self.waits.join_next().await else { return };
                    if let Ok((name, _)) = exit {
                        self.pids.insert(name, 0);
                    }
                }
            }
        };
        if tokio::time::timeout(STOP_TIMEOUT, stop).await.is_err() {
            for role in ["agent", "server"] {
                self.signal(role, Signal::SIGKILL);
            }
            while self.waits.join_next().await.is_some() {}
        }
    }

    fn has_role(&self, name: &str, role: &str) -> bool {
        self.jobs.get(name).is_some_and(|job| job.role == role)
    }

    fn signal(&self, role: &str, signal: Signal) {
        for (name, pid) in &self.pids {
            if *pid != 0
                && self.has_role(name, role)
                && let Ok(pid) = i32::try_from(*pid)
            {
                // The process may have just exited.
                let _ = kill(Pid::from_raw(pid), signal);
            }
        }
    }
}

/// Spawns a process in its own process group, so that Ctrl-C reaches only the supervisor, which stops its
/// children in order.
fn spawn(job: &Job) -> Result<Child, Error> {
    let log = OpenOptions::new().create(true).append(true).open(&job.log)?;
    let mut command = Command::new(&job.binary);
    agent::ignore_host_settings(command.as_std_mut());
    command
        .arg(job.role)
        .arg("--config")
        .arg(&job.config)
        .arg("--stop-with-stdin")
        .stdin(Stdio::piped())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| format!("failed to start {}: {error}", job.name).into())
}

fn describe(status: &std::io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    }
}

fn last_lines(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
