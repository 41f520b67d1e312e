//! `barque recover`: a cluster of one master, made of the only one that is left.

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
    /// The data directory of the master that is left, which must be stopped
    data_dir: PathBuf,
    #[command(flatten)]
    of: OfMaster,
    /// Say what it has, and change nothing. Of several that are left, take the one with the greatest term and entry
    #[arg(long)]
    dry_run: bool,
}

/// Does it, and says what comes next.
pub(crate) fn run(options: &RecoverOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let config = options.of.read()?;
    let named = options.data_dir.canonicalize();
    let named = named.map_err(|error| format!("{}: {error}", options.data_dir.display()))?;
    if config.data_dir.canonicalize().ok().as_ref() != Some(&named) {
        let (file, dir) = (options.of.file.display(), config.data_dir.display());
        return Err(
            format!("{file} is the configuration of a master with another data directory, {dir}").into()
        );
    }
    owner::of(&named).map_or(Ok(()), Owner::act)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let text = runtime.block_on(recover(&config, options.dry_run))?;
    Ok(std::io::stdout().write_all(text.as_bytes())?)
}

async fn recover(config: &ServerConfig, is_dry: bool) -> Result<String, Error> {
    let (security, _) = security_of(config)?;
    let sealer = if is_dry && !encryption::has_begun(&config.data_dir) {
        // All of it is from before there was a key, and none is made now.
        Sealer::default()
    } else {
        encryption::open(&config.encryption, &config.data_dir, true).await?
    };
    let survivor = Survivor::read(&config.data_dir, sealer).await?;
    let remains = survivor.remains();
    let owner = remains.owner();
    if owner.node_id != config.master().id() {
        return Err(
            format!("{} belongs to another master than {}", config.data_dir.display(), config.name).into()
        );
    }
    let answering = remains.answering(&security).await?;
    let (index, term) = remains.last();
    let mut text = format!(
        "{}, of the cluster {}: entry {index} of term {term}, with {}\n",
        config.name,
        owner.cluster_id,
        describe(&survivor.state().contents())
    );
    let mut others: Vec<_> = remains.members().into_iter().filter(|(id, _)| *id != owner.node_id).collect();
    others.sort_by(|one, other| one.1.name.cmp(&other.1.name));
    for (id, node) in others {
        let answers = if answering.contains(&id) { "answers" } else { "does not answer" };
        text += &format!("{} ({}) {answers}\n", node.name, node.raft_addr);
    }
    if remains.can_elect(&answering) {
        return Err(format!(
            "{text}Nothing is lost: with those that answer it is a majority. Start this master as it is"
        )
        .into());
    }
    text += &format!(
        "Lost is what the others have accepted after entry {index}: what was written since this master last heard of them\n"
    );
    if is_dry {
        return Ok(text + "Nothing was changed.\n");
    }
    let cluster_id = survivor.begin(config.master().node(), &answering).await?;
    Ok(text + &next_steps(&cluster_id, &config.name))
}

/// What is in a state, in words.
pub(crate) fn describe(contents: &Contents) -> String {
    let Contents { clusters, instances, services, tasks, task_definitions, .. } = contents;
    format!(
        "{clusters} clusters, {instances} instances, {services} services, {tasks} tasks, {task_definitions} task definitions"
    )
}

/// What to do when a cluster of one master has begun.
pub(crate) fn next_steps(cluster_id: &str, name: &str) -> String {
    format!(
        "{name} is the only master of a new cluster, {cluster_id}. Start it: agents that know its address follow it, with their \
         containers.\nThe old masters have no part in it. Let each come back as a new one, with an empty data directory, \
         and `join` with the address of {name} in place of [[masters]] in its configuration.\n"
    )
}
