//! Translates a document into a project. Each module takes the keys that it handles from a service's node.

mod build;
mod container;
mod deploy;
mod files;
mod graph;
mod health;
mod linux;
mod mounts;
mod networks;
mod ports;
mod resources;
mod restart;
mod site;
mod units;
mod volumes;

use crate::Options;
use crate::diagnostic::Report;
use crate::document::load::Document;
use crate::document::{Node, Variables};
use crate::names::{Names, is_identifier};
use crate::project::{Mode, NetworkMode, Project, Service};
use serde_json::{Map, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Keys without an equivalent, and what to do instead.
const ALTERNATIVES: [(&str, &str); 5] = [
    ("volumes_from", "services run in separate tasks; mount the same named volumes in both"),
    ("external_links", "use the name SERVICE.CLUSTER.barque.internal and a shared external network"),
    ("group_add", "ECS sets no supplementary groups; use `user: USER:GROUP`, or add the group in the image"),
    ("post_start", "ECS has no container hooks; run the commands in the entry point"),
    ("pre_stop", "ECS has no container hooks; handle the stop signal instead"),
];

struct Translator<'a> {
    options: &'a Options,
    report: &'a mut Report,
    directory: PathBuf,
    variables: Variables,
    /// The document without its services.
    root: Node,
    /// The local paths that any service mounts without `ro`.
    written_paths: BTreeSet<PathBuf>,
    project: Project,
}

pub(crate) fn project(document: Document, options: &Options, report: &mut Report) -> Project {
    let Document { name, directory, variables, mut root } = document;
    let mut nodes: BTreeMap<_, _> = root.take_map("services").into_entries(report).into_iter().collect();
    if nodes.is_empty() {
        report.error(&root, "the project has no services");
    }
    let project = Project {
        names: Names { cluster: options.cluster.clone(), project: name },
        services: Vec::new(),
        declared: nodes.keys().cloned().collect(),
        networks: BTreeMap::new(),
        volumes: BTreeMap::new(),
        files: BTreeMap::new(),
        external_secrets: BTreeMap::new(),
    };
    let mut translator =
        Translator { options, report, directory, variables, root, written_paths: BTreeSet::new(), project };
    translator.find_written_paths(nodes.values());
    let graph = translator.graph(&mut nodes);
    // A service translates alike whichever others are selected, so all are translated, but only the problems of the
    // selected ones count.
    let mut services = Vec::new();
    let mut unreported = Report::default();
    for (name, node) in nodes {
        let is_selected = graph.order.contains(&name);
        if !is_selected {
            std::mem::swap(translator.report, &mut unreported);
        }
        services.push(translator.service(name, node, &graph));
        if !is_selected {
            std::mem::swap(translator.report, &mut unreported);
        }
    }
    translator.link_names(&mut services);
    build::share_images(&mut services);
    translator.bind_host_paths(&mut services);
    translator.group_volumes(&mut services);
    let position = |service: &Service| graph.order.iter().position(|name| *name == service.name);
    services.retain(|service| position(service).is_some());
    services.sort_by_key(position);
    translator.finish(services)
}

impl Translator<'_> {
    fn service(&mut self, name: String, mut node: Node, graph: &graph::Graph) -> Service {
        let names = &self.project.names;
        let twins = self.project.declared.iter().filter(|other| names.service(other) == names.service(&name));
        if !is_identifier(&name) || twins.count() > 1 {
            self.report.error(
                &node,
                "a name must consist of letters, digits and `._-`, and differ in more than `.` and `-`",
            );
        }
        let mut service = Service {
            location: node.location.clone(),
            mode: if graph.jobs.contains(&name) { Mode::Job } else { Mode::Replicated },
            replicas: 1,
            image: node.read("image", self.report).unwrap_or_default(),
            build: None,
            built_by: None,
            dependencies: graph.dependencies.get(&name).cloned().unwrap_or_default(),
            network_mode: NetworkMode::Awsvpc,
            networks: BTreeSet::new(),
            ports: Vec::new(),
            volumes: BTreeSet::new(),
            neighbours: BTreeSet::new(),
            host_paths: BTreeSet::new(),
            files: BTreeMap::new(),
            aliases: BTreeSet::new(),
            links: BTreeMap::new(),
            has_host_data: false,
            healthy_after_s: deploy::MONITOR_S,
            container: json!({"name": name.replace('.', "-"), "essential": true}),
            definition: Map::new(),
            settings: json!({"placementConstraints": [], "placementStrategy": []}),
            name,
        };
        let mut deploy = node.take_map("deploy");
        self.build(&mut node, &mut service);
        self.container(&mut node, &mut service);
        self.linux(&mut node, &mut service);
        self.health_check(&mut node, &mut service);
        self.resources(&mut node, deploy.take_map("resources"), &mut service);
        self.mounts(&mut node, &mut service);
        self.secrets_and_configs(&mut node, &mut service);
        self.deploy(&mut node, deploy, &mut service);
        self.networks(&mut node, &mut service);
        self.ports(&mut node, &mut service);
        self.site(&mut node, &mut service);
        ports::allow_many(&mut service);
        for (key, alternative) in ALTERNATIVES {
            if let Some(child) = node.take(key) {
                self.report.error(&child, alternative);
            }
        }
        self.report.reject_rest(node);
        service
    }

    /// Drops the resources that no selected service uses, and checks what concerns several services.
    fn finish(mut self, services: Vec<Service>) -> Project {
        ports::check_conflicts(&services, self.report);
        site::check_conflicts(&services, self.report);
        let project = &mut self.project;
        project.networks.retain(|name, _| services.iter().any(|it| it.networks.contains(name)));
        project.volumes.retain(|name, _| {
            services.iter().any(|it| it.volumes.contains(name) || it.neighbours.contains(name))
        });
        project.files.retain(|name, _| services.iter().any(|it| it.files.values().any(|file| file == name)));
        project.services = services;
        for key in ["version", "name", "networks", "volumes", "secrets", "configs"] {
            self.root.take(key);
        }
        self.report.reject_rest(self.root);
        self.project
    }

    /// Returns the top-level declaration of a network, volume, secret or config that `reference` names.
    fn declaration(&mut self, section: &str, name: &str, reference: &Node) -> Option<Declaration> {
        let found = self.root.get(section).and_then(|section| section.get(name)).cloned();
        let implicit = (section == "networks" && name == "default")
            .then(|| reference.with(crate::document::Value::Null));
        let Some(mut node) = found.or(implicit) else {
            return self
                .report
                .fail(reference, format!("'{name}' is not declared in the top-level `{section}`"));
        };
        let mut external = node.take("external");
        let legacy_name = external.as_mut().and_then(|external| external.read("name", self.report));
        let is_external = external.is_some_and(|it| it.is_map() || it.parse(self.report) == Some(true));
        let explicit_name =
            node.read("name", self.report).or(legacy_name).filter(|it: &String| !it.is_empty());
        self.report.warn_about(&mut node, &["labels"], "these labels are not stored");
        let default =
            if is_external { name.to_owned() } else { format!("{}_{name}", self.project.names.project) };
        Some(Declaration { node, name: explicit_name.unwrap_or(default), is_external })
    }
}

/// A top-level network, volume, secret or config.
struct Declaration {
    /// The keys other than `name`, `external` and `labels`.
    node: Node,
    /// The name that Docker would give it.
    name: String,
    is_external: bool,
}
