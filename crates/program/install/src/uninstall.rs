//! `barque uninstall`.

use super::admin::Admin;
use super::layout::{self, CA_FILE, CONFIG_DIR, LEFT_MARKER, RETAINED_DIR, STATE_DIR, Stored};
use super::master::{self, Existing};
use super::service::{self, Service};
use super::{agent, credentials, membership, report, warn};
use barque_daemon::agent::AgentFile;
use barque_daemon::error::{Error, at};
use barque_daemon::{known_masters, registration};
use barque_host::cgroup::{self, CgroupLayout};
use barque_host::network::{self, BridgeConfig, NetworkLock};
use barque_identity::Security;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{Master, PromoteLearnerRequest, RemoveMasterRequest};
use clap::Args;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The agent's runtime directories.
const RUN_DIRS: [&str; 2] = ["/run/barque", "/run/barque-firelens"];
/// Time for the shims of stopped containers to exit after their agent.
const SHIM_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Options of `barque uninstall`.
#[derive(Debug, Args)]
pub struct UninstallOptions {
    /// Also delete the data, the CA and the system user
    #[arg(long)]
    purge: bool,
    /// Continue even if this master cannot leave the Raft membership, which may cost the others their quorum, or if
    /// --purge deletes the last copy of the data
    #[arg(long)]
    force: bool,
}

pub(super) async fn run(options: &UninstallOptions) -> Result<(), Error> {
    let _lock = service::lock_host().map_err(super::unchanged)?;
    let master = tolerate(Existing::read(), options.force)?.flatten();
    let agent = Stored::read(Service::Agent).and_then(|stored| {
        stored.map(|stored| Ok((agent::settings(stored.table)?, stored.is_uninstalled))).transpose()
    });
    let agent = tolerate(agent, options.force)?.flatten();

    if options.purge {
        let configured = agent.as_ref().map(|(config, _)| config.data_dir.as_path());
        let data_dir = configured.unwrap_or_else(|| Path::new(Service::Agent.default_data_dir()));
        tolerate(check_no_volumes(data_dir), options.force)?;
    }

    let has_backups = match &master {
        Some(master) if options.purge => has_backups(master).await,
        Some(_) | None => false,
    };

    let mut has_left = false;
    if let Some(master) = master.as_ref().filter(|master| !master.is_uninstalled) {
        has_left = tolerate(leave(master).await, options.force)?.unwrap_or(false);
    }
    if has_left {
        create_retained_dir()?;
        layout::write(Path::new(LEFT_MARKER), b"", 0o600, (0, 0))?;
    }

    let has_data = master.as_ref().is_some_and(Existing::has_data)
        || master::has_data(Path::new(Service::Master.default_data_dir()));
    if options.purge && has_data && !Path::new(LEFT_MARKER).exists() {
        let cause = "this master may hold the last copy of the installation's services, secrets, images, logs and CA, \
                     which --purge deletes";
        tolerate::<()>(Err(cause.into()), options.force)?;
    }

    // The agent goes first, because it may need this host's master to deregister.
    Service::Agent.remove()?;
    if let Some((config, false)) = &agent {
        remove_instance(config).await?;
    }
    Service::Master.remove()?;
    let data_dirs = master
        .map(|master| master.config.data_dir)
        .into_iter()
        .chain(agent.map(|(config, _)| config.data_dir));
    let data_dirs: Vec<PathBuf> = data_dirs.collect();
    if options.purge {
        purge(data_dirs, has_backups)?;
    } else {
        retain(&data_dirs)?;
    }
    service::remove_binary()?;
    // These stay if they hold retained data or the operator's own files.
    for dir in [CONFIG_DIR, RETAINED_DIR, STATE_DIR] {
        let _ = std::fs::remove_dir(dir);
    }
    Ok(())
}

/// Fails if an agent's data directory holds shared volumes. Docker's are elsewhere, and outlast a purge.
fn check_no_volumes(data_dir: &Path) -> Result<(), Error> {
    let names = barque_runtime_oci::shared_volume_names(&data_dir.join("oci")).map_err(at(data_dir))?;
    if names.is_empty() {
        return Ok(());
    }
    Err(format!("--purge deletes the only copy of these volumes: {}", names.join(", ")).into())
}

async fn has_backups(master: &Existing) -> bool {
    master.config.backup.is_some()
        || crate::settings::of_master(&master.config)
            .await
            .is_ok_and(|settings| settings.contains_key("backup"))
}

/// Turns an error into a warning if `is_forced`.
fn tolerate<T>(result: Result<T, Error>, is_forced: bool) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if is_forced => {
            warn(&error.to_string());
            Ok(None)
        }
        Err(error) => Err(format!(
            "{error}\nThis host is still installed, or keeps its data. To continue anyway, pass --force."
        )
        .into()),
    }
}

/// Removes the master from the Raft membership, unless it is the last one. Returns whether it is no longer a
/// member.
async fn leave(existing: &Existing) -> Result<bool, Error> {
    let name = &existing.config.name;
    let known = master::known_masters(&existing.config);
    let is_member = |master: &Master| master.name == *name && master.raft == existing.config.raft_addr;
    let failed = |cause: &str| format!("master {name} failed to leave the Raft membership: {cause}");
    let Some(ca) = existing.ca()? else { return Ok(false) };
    let admin = Admin::new(&ca, name)?;
    let cluster_id = existing.cluster_id();
    let masters = match admin.status_preferring(&known, cluster_id.as_deref()).await {
        Ok(status) => status.masters,
        // A master that has no data, or has never had a peer, is not part of any other master's quorum.
        Err(_) if cluster_id.is_none() || known.len() == 1 => return Ok(false),
        Err(error) => return Err(failed(&format!("no master has a quorum ({error})")).into()),
    };
    let (own, others): (Vec<Master>, Vec<Master>) = masters.into_iter().partition(is_member);
    if own.is_empty() {
        return Ok(true);
    }
    let own_address = std::slice::from_ref(&existing.config.control_addr);
    if !Service::Master.is_active() && admin.status(own_address).await.is_ok() {
        warn(&format!("master {name} stays a member, because it runs outside this host's service"));
        return Ok(false);
    }
    let Some(successor) =
        others.iter().filter(|master| !master.non_voter).max_by_key(|master| master.reachable)
    else {
        warn(&format!("{name} is the last master: the installation is unavailable without it"));
        return Ok(false);
    };
    let leader = own.iter().chain(&others).find(|master| master.role == "LEADER").unwrap_or(successor);
    let mut client = MasterServiceClient::new(admin.channel(&leader.grpc)?);
    if !others.iter().any(membership::is_voter) {
        let request = PromoteLearnerRequest { name: successor.name.clone() };
        client.promote_learner(request).await.map_err(|status| failed(status.message()))?;
    }
    let removed = client.remove_master(RemoveMasterRequest { name: name.clone(), force: false }).await;
    // A leader that removes itself may fail to respond, so the other masters have the last word.
    let addresses: Vec<String> = others.into_iter().map(|master| master.grpc).collect();
    let remaining = admin.status_preferring(&addresses, cluster_id.as_deref()).await.ok().filter(|status| {
        cluster_id.as_ref().is_none_or(|id| *id == status.cluster_id) && !status.masters.iter().any(is_member)
    });
    let Some(remaining) = remaining else {
        return removed.map(|_| true).map_err(|status| failed(status.message()).into());
    };
    report(&format!("Master {name} has left. {}", membership::describe_tolerance(&remaining.masters)));
    if let Some(responder) = remaining.masters.iter().find(|master| master.name == remaining.answered_by)
        && let Err(status) = credentials::delete_user(admin.channel(&responder.grpc)?, name).await
    {
        warn(&format!(
            "failed to delete this master's administrator (see `barque user ls`): {}",
            status.message()
        ));
    }
    Ok(true)
}

/// Removes the containers and the network of the stopped agent, and deregisters its instance.
async fn remove_instance(config: &AgentFile) -> Result<(), Error> {
    // The containers go first, so that no replacement starts while they still run.
    match barque_daemon::agent::remove_tasks(config).await {
        Ok(0) => {}
        Ok(count) => report(&format!("Removed the containers of {count} tasks.")),
        Err(error) => warn(&format!("failed to remove the containers: {error}")),
    }
    // The certificate in a copied directory belongs to the original, which must stay registered.
    let is_copy = config.agent_config().is_ok_and(|agent| barque_agent::Agent::is_copy(&agent));
    if let Some(credentials) = agent::read_credentials(config).filter(|_| !is_copy) {
        let masters = known_masters::read(&config.data_dir, &config.masters);
        let id = credentials.identity().name();
        match registration::deregister(
            &masters,
            &Security::from_credentials(&credentials)?.with_proxy(config.proxy()),
        )
        .await
        {
            Ok(()) => report(&format!("Deregistered instance {id}.")),
            Err(error) => warn(&format!(
                "failed to deregister the instance ({error}): run `barque instance deregister {id} --force` on a master"
            )),
        }
    }
    if !remove_network().await? {
        warn("the container network stays, because another agent or its containers still run on this host");
        return Ok(());
    }
    if let Ok(cgroups) = CgroupLayout::detect() {
        cgroup::remove(&cgroups, "/barque");
    }
    RUN_DIRS.into_iter().try_for_each(|dir| layout::remove_dir(Path::new(dir)))
}

/// Removes the network that `barque dev` has used, unless another installation on this host needs it.
pub async fn remove_dev_network() -> Result<(), Error> {
    // The containers of an installed agent keep running while it is stopped.
    if nix::unistd::geteuid().is_root() && !Service::Agent.config_file().exists() {
        remove_network().await?;
    }
    Ok(())
}

/// Removes the container network, or returns `false` if it is in use.
async fn remove_network() -> Result<bool, Error> {
    let Some(_lock) = NetworkLock::exclusive() else { return Ok(false) };

    let deadline = Instant::now() + SHIM_EXIT_TIMEOUT;
    while has_other_agent() {
        if Instant::now() >= deadline {
            return Ok(false);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    network::remove_all(&BridgeConfig::default()).await?;
    layout::remove_dir(&BridgeConfig::default().state)?;
    Ok(true)
}

/// Returns whether an agent or a shim runs in this network namespace, such as those of `barque dev`.
fn has_other_agent() -> bool {
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let is_agent = |arguments: Vec<String>| matches!(arguments.as_slice(), [binary, role, ..] if binary.contains("barque") && (role == "agent" || role == "oci-shim"));
    let mut processes = procfs::process::all_processes().into_iter().flatten().flatten();
    processes.any(|process| {
        process.cmdline().is_ok_and(is_agent) && namespace(&process.pid.to_string()) == namespace("self")
    })
}

/// Returns the files in `/etc/barque` that the installer creates. The configurations come last, so that a
/// repeated run finds an interrupted one.
fn installed_files() -> impl Iterator<Item = &'static Path> {
    let secrets = credentials::FILES.into_iter().chain([CA_FILE]).map(Path::new);
    secrets.chain([Service::Agent, Service::Master].map(Service::config_file))
}

fn create_retained_dir() -> Result<(), Error> {
    layout::create_dir(Path::new(STATE_DIR), 0o755)?;
    layout::create_dir(Path::new(RETAINED_DIR), 0o700)
}

fn retain(data_dirs: &[PathBuf]) -> Result<(), Error> {
    create_retained_dir()?;
    installed_files().try_for_each(|file| layout::move_file(file, &layout::retained(file)))?;
    if data_dirs.is_empty() {
        report("Barque is not installed on this host.");
        return Ok(());
    }
    let dirs: Vec<String> = data_dirs.iter().map(|dir| dir.display().to_string()).collect();
    report(&format!(
        "Uninstalled Barque. The data remains in {}, and the configuration and keys in {RETAINED_DIR}.\n\
         `barque uninstall --purge` deletes them.",
        dirs.join(" and ")
    ));
    Ok(())
}

fn purge(dirs: Vec<PathBuf>, has_backups: bool) -> Result<(), Error> {
    let (mut dirs, shared): (Vec<PathBuf>, Vec<PathBuf>) =
        dirs.into_iter().partition(|dir| is_dedicated(dir));
    for dir in shared {
        warn(&format!("{} stays, because other software may use it too: delete it yourself", dir.display()));
    }
    dirs.extend([Service::Master, Service::Agent].map(|service| service.default_data_dir().into()));
    dirs.iter().try_for_each(|dir| layout::remove_dir(dir))?;
    installed_files().try_for_each(layout::remove_file)?;
    layout::remove_dir(Path::new(RETAINED_DIR))?;
    if has_backups {
        // The next system user would receive the same ID, and with it these files.
        warn("the user barque stays, because it owns the backups and their key");
    } else {
        service::remove_user()?;
    }
    report("Uninstalled Barque and deleted its data.");
    Ok(())
}

/// Returns whether a data directory's path shows that only Barque uses it.
fn is_dedicated(dir: &Path) -> bool {
    dir.to_string_lossy().contains("barque")
}
