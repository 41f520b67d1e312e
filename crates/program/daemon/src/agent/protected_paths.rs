//! Finds Barque's configuration files on this host and the paths they refer to. Tasks must not mount any of
//! them.

use std::fs;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// Configuration directory that the installation guide uses.
const CONFIG_DIR: &str = "/etc/barque";

/// Keys, in any table of a master's or an agent's configuration, whose values are private files or
/// directories.
const PATH_KEYS: [&str; 8] = [
    "data_dir",
    "images_dir",
    "authority",
    "aws_certificate_key",
    "certificate_authority",
    "key_file",
    "to",
    "environment_files",
];

/// Returns the agent's own files, and those of masters and other agents whose configuration is next to
/// `own_config` or in `/etc/barque`.
pub(super) fn find(own_config: Option<&Path>, ecs_config: &Path) -> Vec<PathBuf> {
    let own_config = own_config.and_then(|path| std::path::absolute(path).ok());
    let directories = own_config.iter().filter_map(|path| path.parent()).chain([Path::new(CONFIG_DIR)]);
    let entries = directories.flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let others = entries
        .filter(|path| path.extension().is_some_and(|extension| extension == "toml") && path.is_file());
    let mut paths: Vec<PathBuf> = own_config.iter().cloned().chain([ecs_config.to_owned()]).collect();
    for file in own_config.iter().cloned().chain(others) {
        let Ok(table) = crate::config::read::<Table>(&file) else { continue };
        let is_barque = table.contains_key("raft_addr") || table.contains_key("masters");
        if is_barque || own_config.as_ref() == Some(&file) {
            paths.push(file);
            collect(&table, &mut paths);
        }
    }
    paths
}

fn collect(table: &Table, paths: &mut Vec<PathBuf>) {
    for (key, value) in table {
        if let Value::Table(inner) = value {
            collect(inner, paths);
        } else if PATH_KEYS.contains(&key.as_str()) {
            paths.extend(value.as_str().map(PathBuf::from).filter(|path| path.is_absolute()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_files_of_master_on_same_host() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let own_config = write("agent.conf", "[secrets]\nenvironment_files = \"/srv/env\"\n");
        let master = write(
            "server.toml",
            "raft_addr = \"a:1\"\ndata_dir = \"/srv/master\"\n[backup]\nto = \"/srv/backups\"\nkey_file = \"/srv/key\"\n",
        );
        let unrelated = write("other.toml", "data_dir = \"/srv/other\"\n");
        let found = find(Some(&own_config), Path::new("/srv/ecs.config"));
        let named =
            ["/srv/ecs.config", "/srv/env", "/srv/master", "/srv/backups", "/srv/key"].map(PathBuf::from);
        for path in named.iter().chain([&own_config, &master]) {
            assert!(found.contains(path), "{}", path.display());
        }
        assert!(!found.contains(&unrelated) && !found.contains(&"/srv/other".into()));
    }
}
