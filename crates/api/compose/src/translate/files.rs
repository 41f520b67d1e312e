//! `secrets`, `configs` and bind mounts of local paths. All become read-only files from Secrets Manager.

use super::mounts::{Mount, add_tmpfs};
use super::{Declaration, Translator};
use crate::document::{Node, file};
use crate::names::sanitize;
use crate::project::Service;
use docker_compose_types::AdvancedSecrets;
use std::io;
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
    /// replaces it, unless its files are copied.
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
            self.report.warn(
                node,
                format!("the build context {source} is not mounted; the image must contain its files"),
            );
            return None;
        }
        if !path.is_dir() && (path.exists() || looks_like_file(target)) {
            return self
                .report
                .fail(node, format!("{} does not exist, or is not a regular file", path.display()));
        }
        let listed = if path.exists() { list(path) } else { Ok(Vec::new()) };
        if listed.as_ref().is_ok_and(Vec::is_empty) {
            let volume = self.directory_volume(&self.relative(path), mount, service);
            self.report
                .warn(node, format!("{source} has no files here, so the named volume {volume} replaces it"));
            return Some(volume);
        }
        // By convention, programs only read directories such as `conf.d`.
        if !mount.is_read_only && !target.ends_with(".d") {
            let message = format!(
                "the instances cannot write to {source} on this machine; add `:ro` to copy its files, use a named \
                 volume for data, or build them into the image"
            );
            return self.report.fail(node, message);
        }
        let failure = |error| self.report.error(node, format!("failed to copy {source}: {error}"));
        for file in listed.map_err(failure).ok()? {
            let inner = Path::new(target).join(file.strip_prefix(path).ok()?);
            self.copy(&file, inner.display().to_string(), node, service);
        }
        // The mount hides the image's own files in the directory.
        add_tmpfs(service, target, Some(1), &["mode=755"]);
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

fn looks_like_file(target: &str) -> bool {
    let extension = Path::new(target).extension().and_then(|extension| extension.to_str());
    extension.is_some_and(|it| it != "d" && it.len() <= 10 && it.starts_with(char::is_alphabetic))
        || target.ends_with("file")
        || target.ends_with("/.env")
}

/// Returns the regular files below a directory, except those that only keep it in version control.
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
                pending.push(path);
            } else if path.is_file()
                && ![".gitkeep", ".keep", ".gitignore"].iter().any(|name| path.ends_with(name))
            {
                files.push(path);
            }
        }
    }
    Ok(files)
}
