//! `barque recover`: creates a single-master cluster from a surviving master after quorum loss.

use crate::owner::{self, Owner};
use crate::{HostOptions, MasterService};
use barque_daemon::error::{Error, at};
use barque_daemon::logging;
use barque_daemon::server::{OfMaster, ServerConfig, blobs, encryption, security_of};
use barque_replica::{Contents, Survivor};
use barque_seal::Sealer;
use clap::Args;
use std::io::Write;
use std::path::PathBuf;

/// Options of `barque recover`.
#[derive(Debug, Args)]
pub struct RecoverOptions {
    /// Data directory of the surviving master, which must be stopped [default: the configured one]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    of: OfMaster,
    /// Print what the master has and change nothing. If several masters survive, choose the one with the
    /// highest term and entry
    #[arg(long)]
    dry_run: bool,
    /// Recover even if this master lacks images or other blobs that only the other masters had
    #[arg(long)]
    force: bool,
}

/// Runs the recovery. Starts the master if it is this host's service, and otherwise prints the next steps.
pub fn run(options: &RecoverOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let config = options.of.read()?;
    barque_storage::check_format(&config.data_dir)?;
    let service = MasterService::find(&options.of.file, &HostOptions::default())?;
    let requested = options.data_dir.as_ref().unwrap_or(&config.data_dir);
    let data_dir = requested.canonicalize().map_err(at(requested))?;
    if config.data_dir.canonicalize().ok().as_ref() != Some(&data_dir) {
        let file = options.of.file.display();
        let dir = config.data_dir.display();
        return Err(format!("{file} configures a master with a different data directory, {dir}").into());
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        match recover(&config, options).await? {
            Some(cluster_id) => finish(service, &cluster_id, &config.name).await,
            None => print("Nothing was changed."),
        }
    })
}

/// Returns the ID of the new cluster, or `None` after a dry run.
async fn recover(config: &ServerConfig, options: &RecoverOptions) -> Result<Option<String>, Error> {
    let (security, _) = security_of(config)?;
    let _owner = owner::of_directory(&config.data_dir).map(Owner::impersonate).transpose()?;
    let sealer = if options.dry_run && !encryption::has_key(&config.data_dir) {
        // A dry run must not create a key.
        Sealer::default()
    } else {
        encryption::open(&config.encryption, &config.data_dir, true).await?
    };
    let blob_dir = blobs::disk(config, sealer.clone()).directory;
    let survivor = Survivor::read(&config.data_dir, sealer).await?;
    let remains = survivor.offline_node();
    let owner = remains.owner();
    if owner.node_id != config.master().id() {
        return Err(format!("{} does not belong to master {}", config.data_dir.display(), config.name).into());
    }
    let reachable = remains.responsive_members(&security).await?;
    let (index, term) = remains.last();
    let mut text = format!(
        "{} in cluster {}: entry {index} of term {term}, with {}\n",
        config.name,
        owner.cluster_id,
        describe(&survivor.state().contents())
    );
    let mut others: Vec<_> = remains.members().into_iter().filter(|(id, _)| *id != owner.node_id).collect();
    others.sort_by(|left, right| left.1.name.cmp(&right.1.name));
    for (id, node) in others {
        let status = if reachable.contains(&id) { "is reachable" } else { "is unreachable" };
        text += &format!("{} ({}) {status}\n", node.name, node.raft_addr);
    }
    if remains.can_elect(&reachable) {
        return Err(format!(
            "{text}Recovery is not needed: this master and the reachable ones form a quorum. Start \
             this master normally"
        )
        .into());
    }
    print(&format!(
        "{text}Entries that the other masters accepted after entry {index}, since their last contact with \
         this master, will be lost"
    ))?;

    let missing = barque_blobs::missing_objects(survivor.state(), &blob_dir).map_err(at(&blob_dir))?;
    report_missing(&missing, options)?;

    if options.dry_run {
        return Ok(None);
    }
    Ok(Some(survivor.create_cluster(config.master().node(), &reachable).await?))
}

/// Prints the blobs that the recovery would lose, and fails if that needs a confirmation.
fn report_missing(names: &[String], options: &RecoverOptions) -> Result<(), Error> {
    // Logs and metrics are written all the time, so even a healthy master can lack their newest chunks.
    let (chunks, others): (Vec<_>, Vec<_>) = names.iter().partition(|name| name.starts_with("chunks/"));
    if !chunks.is_empty() {
        print(&format!("This master lacks {} chunks of logs and metrics", chunks.len()))?;
    }

    let Some(example) = others.first() else { return Ok(()) };
    let loss = format!("lacks {} blobs of images, functions or events, including {example}", others.len());
    if options.dry_run || options.force {
        return print(&format!("This master {loss}"));
    }
    Err(format!("this master {loss}: recover another master, restore a backup, or pass --force").into())
}

/// Summarizes the contents of a state.
pub(crate) fn describe(contents: &Contents) -> String {
    let Contents { clusters, instances, services, tasks, task_definitions, .. } = contents;
    format!(
        "{clusters} clusters, {instances} instances, {services} services, {tasks} tasks, {task_definitions} task definitions"
    )
}

/// Starts the only master of a new cluster if it is a service of this host, and otherwise prints the next
/// steps.
pub(crate) async fn finish(
    service: Option<MasterService>,
    cluster_id: &str,
    name: &str,
) -> Result<(), Error> {
    print(&format!(
        "{name} is the only master of a new cluster, {cluster_id}. Agents that know its address \
         reconnect and keep their containers."
    ))?;
    match service {
        Some(service) => service.start(cluster_id).await,
        None => print(&format!(
            "Start it. Then add the other masters as new ones, each with an empty data directory and with \
             `join` set to the address of {name} instead of [[masters]] in its configuration."
        )),
    }
}

/// Prints a line.
pub(crate) fn print(line: &str) -> Result<(), Error> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}
