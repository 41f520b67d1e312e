//! Finds the files of a project and combines them: `-f`, override files, `.env`, `include` and `extends`.

use super::merge::{merge, normalize, remove_resets};
use super::{Node, Value, Variables, dotenv, file, interpolate, yaml};
use crate::Options;
use crate::diagnostic::{Location, Report};
use std::path::{Path, PathBuf};

const FILE_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// Maximum nesting of `include` and `extends`, which also ends cycles.
const DEPTH_MAX: usize = 16;
/// Maximum number of times that files are read.
const READS_MAX: usize = 1000;

/// The combined files of a project.
pub(crate) struct Document {
    pub(crate) name: String,
    /// The absolute project directory.
    pub(crate) directory: PathBuf,
    pub(crate) variables: Variables,
    pub(crate) root: Node,
}

struct Loader<'a> {
    options: &'a Options,
    report: &'a mut Report,
    read_count: usize,
}

pub(crate) fn load(options: &Options, report: &mut Report) -> Option<Document> {
    let working_directory = &options.working_directory;
    let absolute = |path: &PathBuf| file::resolve(working_directory, path);
    let location = Location::new("compose.yaml".into(), working_directory.clone());
    let origin = Node { value: Value::Null, location, key: String::new(), tag: None };
    let mut loader = Loader { options, report, read_count: 0 };
    let env_files: Vec<_> = options.env_files.iter().map(absolute).collect();
    let start = options.project_directory.as_ref().map_or_else(|| working_directory.clone(), absolute);
    let mut files: Vec<_> = options.files.iter().map(absolute).collect();
    if files.is_empty() {
        let variables = loader.variables(&options.environment, &env_files, &start, &origin);
        let listed = variables.get("COMPOSE_FILE").into_iter().flat_map(std::env::split_paths);
        files = listed.map(|path| absolute(&path)).collect();
    }
    if files.is_empty() {
        files = discover(&start);
    }
    let Some(first) = files.first() else {
        let message = "found no Compose file in this directory or its parents; specify one with --file";
        return loader.report.fail(&origin, message);
    };
    let directory = if options.project_directory.is_some() { start } else { file::parent(first).to_owned() };
    let origin = Node { location: file::location(first, &directory, working_directory), ..origin };
    let mut variables = loader.variables(&options.environment, &env_files, &directory, &origin);
    let name = loader.name(&files, &directory, &variables, &origin)?;
    variables.insert("COMPOSE_PROJECT_NAME".into(), name.clone());
    let mut root = loader.project(&files, &directory, &variables, &origin, 0);
    root.set_keys("");
    Some(Document { name, directory, variables, root })
}

pub(crate) fn has_files(options: &Options) -> bool {
    let start =
        file::resolve(&options.working_directory, options.project_directory.clone().unwrap_or_default());
    !options.files.is_empty()
        || options.environment.contains_key("COMPOSE_FILE")
        || !discover(&start).is_empty()
}

/// Returns the nearest Compose file, and its override file if there is one.
fn discover(start: &Path) -> Vec<PathBuf> {
    let candidates = start.ancestors().flat_map(|directory| FILE_NAMES.map(|name| directory.join(name)));
    let Some(main) = { candidates }.find(|path| path.is_file()) else { return Vec::new() };
    let overrides = FILE_NAMES.map(|name| main.with_file_name(name.replace(".y", ".override.y")));
    [main].into_iter().chain(overrides.into_iter().find(|path| path.is_file())).collect()
}

impl Loader<'_> {
    /// Returns `outer` and the variables of the environment files that it does not set.
    fn variables(
        &mut self,
        outer: &Variables,
        files: &[PathBuf],
        directory: &Path,
        origin: &Node,
    ) -> Variables {
        let default = Some(directory.join(".env")).filter(|path| files.is_empty() && path.is_file());
        let mut variables = Variables::new();
        for path in files.iter().chain(&default) {
            let text = file::text(path, origin, self.report).unwrap_or_default();
            let location = file::location(path, directory, &self.options.working_directory);
            dotenv::parse(&text, &location, outer, &mut variables, self.report);
        }
        variables.extend(outer.clone());
        variables
    }

    fn name(
        &mut self,
        files: &[PathBuf],
        directory: &Path,
        variables: &Variables,
        origin: &Node,
    ) -> Option<String> {
        let documents: Vec<_> =
            files.iter().map(|path| self.parse(path, directory, origin)).collect::<Option<_>>()?;
        let mut declared = documents.iter().flatten().rev().find_map(|it| it.get("name")).cloned();
        declared.iter_mut().for_each(|name| interpolate::document(name, variables, &mut Report::default()));
        let of_directory = directory.file_name().unwrap_or_default().to_string_lossy();
        let candidates = [
            self.options.name.as_deref(),
            variables.get("COMPOSE_PROJECT_NAME").map(String::as_str),
            declared.as_ref().and_then(Node::as_str),
            Some(&of_directory),
        ];
        let name =
            candidates.into_iter().flatten().map(crate::names::normalize).find(|name| !name.is_empty());
        name.or_else(|| self.report.fail(origin, "the project has no name; specify one with --project-name"))
    }

    fn parse(&mut self, path: &Path, directory: &Path, origin: &Node) -> Option<Vec<Node>> {
        self.read_count += 1;
        if self.read_count > READS_MAX {
            return self.report.fail(origin, "the project refers to too many files");
        }
        let standard_input = self.options.standard_input.clone().filter(|_| path.ends_with("-"));
        let text = standard_input.or_else(|| file::text(path, origin, self.report))?;
        yaml::parse(&text, &file::location(path, directory, &self.options.working_directory), self.report)
    }

    /// Returns the interpolated and normalized documents of a file.
    fn read(&mut self, path: &Path, directory: &Path, variables: &Variables, origin: &Node) -> Vec<Node> {
        let mut documents = self.parse(path, directory, origin).unwrap_or_default();
        for document in &mut documents {
            document.set_keys("");
            interpolate::document(document, variables, self.report);
            let services = document.get_mut("services").into_iter().flat_map(Node::entries_mut);
            services.for_each(|(_, service)| normalize(service, variables));
        }
        documents
    }

    fn project(
        &mut self,
        files: &[PathBuf],
        directory: &Path,
        variables: &Variables,
        origin: &Node,
        depth: usize,
    ) -> Node {
        let mut root = origin.with(Value::Map(Vec::new()));
        for path in files {
            for mut document in self.read(path, directory, variables, origin) {
                for include in document.take_list("include") {
                    merge(&mut root, self.include(include, variables, depth + 1));
                }
                let original = document.clone();
                for (_, service) in document.get_mut("services").into_iter().flat_map(Node::entries_mut) {
                    self.extend(service, &original, variables, 0);
                }
                merge(&mut root, document);
            }
        }
        remove_resets(&mut root);
        root
    }

    fn include(&mut self, mut node: Node, variables: &Variables, depth: usize) -> Node {
        let origin = node.with(Value::Null);
        let mut paths = |items: Vec<Node>| -> Vec<PathBuf> {
            items.iter().filter_map(|item| Some(item.resolve(&item.parse::<String>(self.report)?))).collect()
        };
        let files = paths(if node.is_map() { node.take_list("path") } else { vec![node.clone()] });
        let env_files = paths(node.take_list("env_file"));
        let directory = paths(node.take_list("project_directory")).pop();
        if node.is_map() {
            self.report.reject_rest(node);
        }
        let Some(first) = files.first().filter(|_| depth <= DEPTH_MAX) else {
            self.report.error(&origin, "expected the path of a file that does not include this one");
            return origin;
        };
        let directory = directory.unwrap_or_else(|| file::parent(first).to_owned());
        let variables = self.variables(variables, &env_files, &directory, &origin);
        self.project(&files, &directory, &variables, &origin, depth)
    }

    /// Merges `service` into the service that it extends, if any.
    fn extend(&mut self, service: &mut Node, document: &Node, variables: &Variables, depth: usize) {
        let Some(extends) = service.take("extends") else { return };
        if depth > DEPTH_MAX {
            return self.report.error(&extends, "the service extends itself");
        }
        let other = extends.get("file").and_then(Node::as_str).map(|path| extends.resolve(path));
        let other = other.map(|path| self.read(&path, file::parent(&path), variables, &extends));
        let Some(document) = other.as_ref().map_or(Some(document), |documents| documents.first()) else {
            return;
        };
        let name = extends.at("service").as_str().unwrap_or_default();
        let Some(mut base) = document.get("services").and_then(|services| services.get(name)).cloned() else {
            return self.report.error(&extends, format!("the service '{name}' does not exist"));
        };
        self.extend(&mut base, document, variables, depth + 1);
        let location = service.location.clone();
        merge(&mut base, service.clone());
        *service = Node { location, ..base };
    }
}
