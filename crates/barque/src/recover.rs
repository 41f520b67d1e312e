//! `barque recover`: creates a single-master cluster from a surviving master after quorum loss.

use crate::error::Error;
use crate::logging;
use crate::owner::{self, Owner};
use crate::server::{OfMaster, ServerConfig, encryption, security_of};
use barque_replica::{Contents, Survivor};
use barque_seal::Sealer;
use clap::Args;
use std::io::Write;
use std::path::PathBuf;

/// Options of `barque recover`.
#[derive(Debug, Args)]
pub(crate) struct RecoverOptions {
    /// Data directory of the surviving master, which must be stopped
    data_dir: PathBuf,
    #[command(flatten)]
    of: OfMaster,
    /// Print what the master has and change nothing. If several masters survive, choose the one with the
    /// highest term and entry
    #[arg(long)]
    dry_run: bool,
}

/// Runs the recovery and prints the next steps.
pub(crate) fn run(options: &RecoverOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let config = options.of.read()?;
    let data_dir = options.data_dir.canonicalize();
    let data_dir = data_dir.map_err(|error| format!("{}: {error}", options.data_dir.display()))?;
    if config.data_dir.canonicalize().ok().as_ref() != Some(&data_dir) {
        let (file, dir) = (options.of.file.display(), config.data_dir.display());
        return Err(format!("{file} configures a master with a different data directory, {dir}").into());
    }
    owner::of_directory(&data_dir).map_or(Ok(()), Owner::impersonate)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let text = runtime.block_on(recover(&config, options.dry_run))?;
    Ok(std::io::stdout().write_all(text.as_bytes())?)
}

async fn recover(config: &ServerConfig, is_dry_run: bool) -> Result<String, Error> {
    let (security, _) = security_of(config)?;
    let sealer = if is_dry_run && !encryption::has_key(&config.data_dir) {
        // The data predates encryption, and a dry run must not create a key.
        Sealer::default()
    } else {
        encryption::open(&config.encryption, &config.data_dir, true).await?
    };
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
    text += &format!(
        "Entries that the other masters accepted after entry {index}, since their last contact with \
         this master, will be lost\n"
    );
    if is_dry_run {
        return Ok(text + "Nothing was changed.\n");
    }
    let cluster_id = survivor.create_cluster(config.master().node(), &reachable).await?;
    Ok(text + &next_steps(&cluster_id, &config.name))
}

/// Summarizes the contents of a state.
pub(crate) fn describe(contents: &Contents) -> String {
    let Contents { clusters, instances, services, tasks, task_definitions, .. } = contents;
    format!(
        "{clusters} clusters, {instances} instances, {services} services, {tasks} tasks, {task_definitions} task definitions"
    )
}

/// Returns the instructions to print after a single-master cluster has been created.
pub(crate) fn next_steps(cluster_id: &str, name: &str) -> String {
    format!(
        "{name} is the only master of a new cluster, {cluster_id}. Start it: agents that know its \
         address reconnect and keep their containers.\nThe old masters are not members. Add each one \
         as a new master, with an empty data directory and with `join` set to the address of {name} \
         instead of [[masters]] in its configuration.\n"
    )
}
