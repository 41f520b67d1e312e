//! `secrets`, `configs` and bind mounts of local paths. Secrets Manager delivers their files.

use super::mounts::{Mount, add_tmpfs};
use super::volumes::overlaps;
use super::{Declaration, Translator};
use crate::document::{Node, file};
use crate::names::sanitize;
use crate::project::Service;
use barque_model::container_labels::COPIES_LABEL;
use docker_compose_types::AdvancedSecrets;
use serde_json::{Value, json};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The limit of Secrets Manager.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Maximum number of files and subdirectories in a mounted directory.
const ENTRIES_MAX: usize = 100;
/// The limits on the files of a task.
const TASK_FILES_MAX: usize = 64;
const TASK_BYTES_MAX: usize = 2_000_000;

impl Translator<'_> {
    pub(super) fn secrets_and_configs(&mut self, node: &mut Node, service: &mut Service) {
        for (section, directory) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for item in node.take_list(section) {
                let short = item
                    .as_str()
                    .map(|source| AdvancedSecrets { source: source.into(), ..Default::default() });
                let Some(grant) = short.or_else(|| item.parse(self.report)) else { continue };
                if grant.uid.is_some() || grant.gid.is_some() || grant.mode.is_some() {
                    self.report.warn(
                        &item,
                        "uid, gid and mode have no effect: every user in the container can read the file",
                    );
                }
                let target =
                    file::resolve(Path::new(directory), grant.target.as_ref().unwrap_or(&grant.source));
                if let Some(secret) = self.declared_file(section, &grant.source, &item) {
                    service.files.insert(target.display().to_string(), secret);
                }
            }
        }
        let contents = service.files.values().filter_map(|name| self.project.files.get(name));
        if contents.map(Vec::len).sum::<usize>() > TASK_BYTES_MAX || service.files.len() > TASK_FILES_MAX {
            self.report.error(node, "the service's secrets, configs and mounted files exceed 2 MB or 64 files; put some in the image");
        }
    }

    /// Returns the name in Secrets Manager of a top-level secret or config.
    fn declared_file(&mut self, section: &str, key: &str, reference: &Node) -> Option<String> {
        let Declaration { mut node, name, is_external } = self.declaration(section, key, reference)?;
        let path = node.take("file");
        let variable = node.take("environment");
        let text = node.take("content");
        self.report.reject_rest(node.clone());
        let content = match (is_external, path, variable, text) {
            (true, None, None, None) => {
                self.project.external_secrets.insert(name.clone(), node.location);
                return Some(name);
            }
            (false, Some(path), None, None) => {
                let resolved = path.resolve(&path.parse::<String>(self.report)?);
                self.content(&resolved, &path)?
            }
            (false, None, Some(variable), None) => {
                let name: String = variable.parse(self.report)?;
                let value = self.variables.get(&name).cloned();
                value
                    .or_else(|| self.report.fail(&variable, format!("the variable {name} is not set")))?
                    .into_bytes()
            }
            (false, None, None, Some(text)) => text.parse::<String>(self.report)?.into_bytes(),
            _ => {
                return self
                    .report
                    .fail(&node, "expected exactly one of file, environment, content and external");
            }
        };
        if content.len() as u64 > FILE_BYTES_MAX {
            return self.report.fail(&node, "the value is larger than 64 KiB");
        }
        Some(self.store(&format!("{section}/{key}"), content))
    }

    fn content(&mut self, path: &Path, reference: &Node) -> Option<Vec<u8>> {
        let failure =
            |error| self.report.error(reference, format!("failed to read {}: {error}", path.display()));
        file::read(path, FILE_BYTES_MAX).map_err(failure).ok()
    }

    fn store(&mut self, key: &str, content: Vec<u8>) -> String {
        let name = self.project.names.secret_prefix() + &sanitize(key, "/_+=.@-");
        self.project.files.insert(name.clone(), content);
        name
    }

    /// Translates the bind mount of a path on this machine, which the instances do not have. Returns the volume that
    /// replaces it, unless read-only copies of its files do.
    pub(super) fn local_path(&mut self, path: &Path, mount: &Mount, service: &mut Service) -> Option<String> {
        let Mount { node, source, target, .. } = mount;
        if path.is_file() {
            if !mount.is_read_only {
                self.report.warn(
                    node,
                    format!("the container gets a read-only copy of {source}; add `:ro` to confirm"),
                );
            }
            self.copy(path, target.clone(), node, service);
            return None;
        }
        if service.build.as_ref().is_some_and(|build| Path::new(&build.context) == path) {
            let message = format!("the build context {source} is not mounted");
            if !mount.is_read_only {
                let remedy = "add `:ro` to use the image's files, and a named volume for data";
                return self
                    .report
                    .fail(node, format!("{message}, so what is written there would be lost; {remedy}"));
            }
            self.report.warn(node, format!("{message}; the image must contain its files"));
            return None;
        }
        if !path.is_dir() && (path.exists() || looks_like_file(target)) {
            return self.report.fail(
                node,
                format!("{} is neither a regular file nor a directory; create it", path.display()),
            );
        }
        let is_nested = |other: &&PathBuf| *other != path && overlaps(other, path) && !other.is_file();
        if let Some(other) = self.written_paths.iter().find(is_nested) {
            let message = format!(
                "{source} would share no files with ./{}, because each becomes a volume; mount the same directory in \
                 both places, or use a named volume",
                self.relative(other)
            );
            return self.report.fail(node, message);
        }

        let listed = if path.exists() { list(path) } else { Ok(Vec::new()) };
        let failure = |error| self.report.error(node, format!("failed to copy {source}: {error}"));
        let listed = listed.map_err(failure).ok()?;
        let files: Vec<_> = listed.iter().filter(|entry| entry.is_file()).collect();
        for file in &files {
            let inner = Path::new(target).join(file.strip_prefix(path).ok()?);
            self.copy(file, inner.display().to_string(), node, service);
        }

        if files.is_empty() || self.written_paths.contains(path) {
            let volume = self.directory_volume(&self.relative(path), mount, service);
            let message =
                format!("the volume {volume} replaces {source}, and containers' changes stay in it");
            self.report.warn(node, message);
            if !files.is_empty() {
                label_copies(path, &listed, target, service);
            }
            return Some(volume);
        }

        // The mount hides the image's own files in the directory.
        add_tmpfs(&mut service.container, target, Some(1), &["mode=755"]);
        None
    }

    pub(super) fn copy(&mut self, path: &Path, target: String, node: &Node, service: &mut Service) {
        let Some(content) = self.content(path, node) else { return };
        service.files.insert(target, self.store(&format!("files/{}", self.relative(path)), content));
    }

    /// Returns a form of `path` that does not depend on where the project is checked out.
    fn relative(&self, path: &Path) -> String {
        let home = self.variables.get("HOME").filter(|_| !path.starts_with(file::parent(&self.directory)));
        if let Some(rest) = home.and_then(|home| path.strip_prefix(home).ok()) {
            return format!("~/{}", rest.display());
        }
        let mut ancestors = self.directory.ancestors().filter(|base| base.parent().is_some()).enumerate();
        let found = ancestors.find_map(|(depth, base)| Some((depth, path.strip_prefix(base).ok()?)));
        found.map_or_else(
            || path.display().to_string(),
            |(depth, rest)| format!("{}{}", "../".repeat(depth), rest.display()),
        )
    }
}

/// Has the agent copy the `entries` of `directory` into the volume at `target`, with their owners and modes.
fn label_copies(directory: &Path, entries: &[PathBuf], target: &str, service: &mut Service) {
    let label = service.container["dockerLabels"][COPIES_LABEL].as_str();
    let mut copies: serde_json::Map<String, Value> =
        label.and_then(|label| serde_json::from_str(label).ok()).unwrap_or_default();

    let attributes = entries.iter().map(PathBuf::as_path).chain([directory]).filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        let relative = entry.strip_prefix(directory).ok()?.display().to_string();
        Some((relative, json!([metadata.uid(), metadata.gid(), metadata.mode() & 0o777])))
    });
    copies.insert(target.to_owned(), Value::Object(attributes.collect()));
    service.set_label(COPIES_LABEL, &Value::Object(copies));
}

fn looks_like_file(target: &str) -> bool {
    let extension = Path::new(target).extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|it| it != "d" && it.len() <= 10 && it.starts_with(char::is_alphabetic))
        || target
            .rsplit('/')
            .next()
            .is_some_and(|it| it.starts_with(char::is_uppercase) && it.ends_with("file"))
        || target.ends_with("/.env")
}

/// Returns the subdirectories and regular files below a directory, sorted, except the files that only keep it in version control.
fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut pending = vec![directory.to_owned()];
    let mut count = 0;
    while let Some(directory) = pending.pop() {
        for entry in directory.read_dir()? {
            let path = entry?.path();
            count += 1;
            if count > ENTRIES_MAX {
                return Err(io::Error::other(format!(
                    "it has more than {ENTRIES_MAX} entries; build them into the image"
                )));
            }
            if path.is_dir() {
                files.push(path.clone());
                pending.push(path);
            } else if path.is_file()
                && ![".gitkeep", ".keep", ".gitignore"].iter().any(|name| path.ends_with(name))
            {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}
