//! `--delete`: removes the data directory.

use super::options::DevOptions;
use super::{layout, lock};
use barque_daemon::agent::RuntimeChoice;
use barque_daemon::error::Error;
use std::io::{self, IsTerminal};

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

    let has_used_docker = matches!(layout::previous_runtime(options), Some(RuntimeChoice::Docker));
    std::fs::remove_dir_all(&data_dir).map_err(|error| format!("failed to delete {path}: {error}"))?;
    println!("Deleted {path}.");

    // Other programs may use the same images and volumes, which have no owner.
    if has_used_docker {
        println!(
            "Docker Engine keeps the images, the volumes and the stopped containers. `docker container prune --filter \
             label=dev.barque.owner` deletes the containers, and `docker volume ls` lists the volumes."
        );
    }
    Ok(())
}
