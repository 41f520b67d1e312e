//! `--delete`: removes the data directory, and the containers that Docker Engine has kept.

use super::options::DevOptions;
use super::{layout, lock};
use barque_daemon::agent::{AgentFile, RuntimeChoice};
use barque_daemon::error::Error;
use barque_runtime_docker::DockerRuntime;
use std::io::{self, IsTerminal};
use std::path::Path;

pub(super) fn run(options: &DevOptions) -> Result<(), Error> {
    let data_dir = layout::data_dir(options)?;
    let path = data_dir.display();
    if !data_dir.join("dev.lock").exists() {
        return Err(format!("{path} is not a data directory of `barque dev`: pass --data-dir DIR").into());
    }

    barque_runtime_oci::acquire_subordinate_ids(&data_dir)?;
    let _lock = lock::acquire(&data_dir)?;

    if !options.yes {
        if !io::stdin().is_terminal() {
            return Err(format!("pass --yes to delete {path} without a terminal").into());
        }
        eprint!("Delete {path}, with all its services, images, volumes and backups? [y/N] ");
        let answer = io::stdin().lines().next().transpose()?.unwrap_or_default();
        if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
            return Err("nothing was deleted".into());
        }
    }

    if let Some(agent) =
        layout::previous_agent(options).filter(|it| matches!(it.runtime, RuntimeChoice::Docker))
    {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;

        runtime.block_on(remove_containers(agent, &data_dir)).map_err(|error| {
            format!("failed to delete the Docker containers of {path}: {error}; start Docker Engine, and try again")
        })?;
        // Other programs may use the same images and named volumes, which have no owner.
        println!(
            "Docker Engine keeps the images and the named volumes. `docker volume ls` lists the volumes."
        );
    }

    std::fs::remove_dir_all(&data_dir).map_err(|error| format!("failed to delete {path}: {error}"))?;
    println!("Deleted {path}.");
    Ok(())
}

/// Removes the tasks of every agent that has run in `data_dir`, including those of capacity providers.
async fn remove_containers(mut agent: AgentFile, data_dir: &Path) -> Result<(), Error> {
    // The agents have inherited the variable, so their files lack it.
    agent.docker_host = agent.docker_host.or_else(|| std::env::var("DOCKER_HOST").ok());
    let owners = DockerRuntime::owners(&agent.docker_config()?).await?;

    let data_dir = data_dir.canonicalize()?;
    let is_own = |owner: &&Path| owner.canonicalize().as_deref().unwrap_or(owner).starts_with(&data_dir);
    for owner in owners.iter().map(Path::new).filter(is_own) {
        agent.data_dir = owner.to_owned();
        barque_daemon::agent::remove_tasks(&agent).await?;
    }
    Ok(())
}
