//! `barque dev`: runs a complete installation on this host as supervised child processes.
//!
//! **Invariants**
//! - Masters and agents run the same binary and read the same configuration formats as on an installed host.
//! - At most one installation uses a data directory at a time.
//!
//! **Not here**: the roles themselves (`barque-daemon`), and systemd services (`barque-install`).

mod announce;
mod delete;
mod demo;
mod demo_image;
mod layout;
mod lock;
mod network;
mod options;
mod orphans;
mod ports;
mod ready;
mod runtime;
mod state_file;
mod supervisor;
mod tls;

pub use options::DevOptions;

use barque_daemon::agent::RuntimeChoice;
use barque_daemon::error::Error;
use barque_daemon::{logging, shutdown};
use barque_host::network::NetworkLock;
use layout::Layout;
use options::RuntimeName;
use supervisor::Supervisor;

impl From<RuntimeName> for RuntimeChoice {
    fn from(name: RuntimeName) -> Self {
        match name {
            RuntimeName::Auto => Self::Auto,
            RuntimeName::Oci => Self::Oci,
            RuntimeName::Docker => Self::Docker,
            RuntimeName::Sim => Self::Sim,
        }
    }
}

/// Runs the installation until Ctrl-C.
pub fn run(options: DevOptions) -> Result<(), Error> {
    if options.delete {
        return delete::run(&options);
    }

    logging::start_quiet();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(supervise(options))
}

async fn supervise(options: DevOptions) -> Result<(), Error> {
    let stop = shutdown::on_signals()?;
    let (runtime, reason) = runtime::choose(options.runtime, layout::previous_runtime(&options)).await?;
    let layout = Layout::prepare(&options, runtime)?;
    let _lock = lock::acquire(&layout.data_dir)?;
    // Must follow the lock: another running `barque dev` reads these files when it restarts a process.
    layout.write_files(&options)?;
    orphans::kill_all(&layout.data_dir).await?;
    ports::wait(&layout).await?;
    state_file::remove(&layout);
    announce::starting(&layout, &reason);
    let in_use = if matches!(runtime, RuntimeName::Sim) { None } else { NetworkLock::shared().await };
    let mut supervisor = Supervisor::start(&layout, !options.no_restart)?;
    let outcome = async {
        tokio::select! {
            ready = ready::wait(&layout) => ready?,
            error = supervisor.first_exit() => return Err(error),
            () = stop.cancelled() => return Ok(()),
        }
        if let Err(error) = network::assign_range(&layout).await {
            tracing::warn!(%error, "failed to set the task address range; it may overlap with other installations on this host");
        }
        supervisor.publish(&layout)?;
        announce::ready(&layout, &ready::console_link(&layout).await);
        if options.demo {
            tokio::select! {
                demo = demo::deploy(&layout, options.ports_from) => announce::demo(&demo),
                () = stop.cancelled() => return Ok(()),
            }
        }
        supervisor.watch(&layout, &stop).await
    };
    let outcome = outcome.await;
    announce::stopping();
    supervisor.stop().await;
    // Agents launched by capacity providers are not child processes of the supervisor.
    barque_daemon::server::kill_user_data(&layout.data_dir);
    orphans::stop(&layout.data_dir).await?;
    state_file::remove(&layout);

    if let Some(lock) = in_use {
        drop(lock);
        if let Err(error) = barque_install::remove_dev_network().await {
            tracing::warn!(%error, "failed to remove the container network");
        }
    }
    outcome
}
