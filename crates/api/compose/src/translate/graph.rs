//! `profiles` and `depends_on`: which services are deployed, and in which order.

use super::Translator;
use crate::document::{Node, Value};
use crate::project::Condition;
use docker_compose_types::DependsCondition;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Graph {
    /// The selected services. Each follows its dependencies.
    pub(super) order: Vec<String>,
    pub(super) dependencies: BTreeMap<String, BTreeMap<String, Condition>>,
    /// The services whose completion another one awaits.
    pub(super) jobs: BTreeSet<String>,
}

struct Edge {
    node: Node,
    target: String,
    condition: Condition,
    is_required: bool,
}

impl Translator<'_> {
    pub(super) fn graph(&mut self, services: &mut BTreeMap<String, Node>) -> Graph {
        let enabled: BTreeSet<_> = services
            .iter_mut()
            .filter_map(|(name, node)| self.is_enabled(node).then(|| name.clone()))
            .collect();
        let edges: BTreeMap<_, _> =
            services.iter_mut().map(|(name, it)| (name.clone(), self.edges(it))).collect();
        let mut graph = Graph::default();
        let awaited = edges.values().flatten().filter(|edge| edge.condition == Condition::Completed);
        graph.jobs = awaited.map(|edge| edge.target.clone()).collect();
        let mut pending = self.options.services.clone();
        if pending.is_empty() {
            pending.extend(enabled.iter().cloned());
        }
        while let Some(name) = pending.pop() {
            let Some(outgoing) = edges.get(&name) else {
                self.report.error(&self.root, format!("the project has no service '{name}'"));
                continue;
            };
            if graph.dependencies.contains_key(&name) {
                continue;
            }
            let dependencies = graph.dependencies.entry(name).or_default();
            for Edge { node, target, condition, is_required } in outgoing {
                if !is_required && !enabled.contains(target) {
                    continue;
                }
                let Some(other) = services.get(target) else {
                    self.report.error(node, format!("the service '{target}' does not exist"));
                    continue;
                };
                if *condition == Condition::Healthy && other.get("healthcheck").is_none() {
                    let message = "ECS ignores the health check of an image, so the service counts as healthy \
                                   once it runs; give it a `healthcheck`";
                    self.report.warn(node, message);
                }
                dependencies.insert(target.clone(), *condition);
                pending.push(target.clone());
            }
        }
        self.sort(&mut graph, services);
        graph
    }

    /// Orders the services in rounds, so that none waits for a service on which it does not depend.
    fn sort(&mut self, graph: &mut Graph, services: &BTreeMap<String, Node>) {
        let mut remaining: BTreeMap<_, _> = graph.dependencies.iter().collect();
        while !remaining.is_empty() {
            let is_ready = |name: &&&String| remaining[*name].keys().all(|it| !remaining.contains_key(it));
            let mut ready: Vec<&String> = remaining.keys().filter(is_ready).copied().collect();
            if ready.is_empty() {
                ready = remaining.keys().copied().collect();
                let names = ready.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
                self.report
                    .error(&services[ready[0]], format!("the dependencies of {names} contain a cycle"));
            }
            remaining.retain(|name, _| !ready.contains(name));
            graph.order.extend(ready.into_iter().cloned());
        }
    }

    fn is_enabled(&mut self, service: &mut Node) -> bool {
        let profiles: Vec<String> = service.read("profiles", self.report).unwrap_or_default();
        let listed = self.variables.get("COMPOSE_PROFILES").filter(|_| self.options.profiles.is_empty());
        let listed = listed.into_iter().flat_map(|list| list.split(',')).map(str::trim);
        let mut active = self.options.profiles.iter().map(String::as_str).chain(listed);
        profiles.is_empty() || active.any(|name| name == "*" || profiles.iter().any(|it| it == name))
    }

    fn edges(&mut self, service: &mut Node) -> Vec<Edge> {
        let mut edges = Vec::new();
        if let Some(Value::List(links)) = service.get("links").map(|links| &links.value) {
            for link in links {
                let target =
                    link.as_str().and_then(|text| text.split(':').next()).unwrap_or_default().to_owned();
                edges.push(Edge {
                    node: link.clone(),
                    target,
                    condition: Condition::Started,
                    is_required: true,
                });
            }
        }
        for (target, node) in service.take_map("depends_on").into_entries(self.report) {
            let Some(DependsCondition { condition, restart, required }) = node.parse(self.report) else {
                continue;
            };
            let condition = match condition.as_str() {
                "service_started" => Condition::Started,
                "service_healthy" => Condition::Healthy,
                "service_completed_successfully" => Condition::Completed,
                _ => {
                    let message =
                        "expected service_started, service_healthy or service_completed_successfully";
                    self.report.error(node.at("condition"), message);
                    continue;
                }
            };
            if restart == Some(true) {
                self.report
                    .warn(node.at("restart"), "the service is not restarted when its dependency is updated");
            }
            edges.push(Edge { node, target, condition, is_required: required != Some(false) });
        }
        edges
    }
}
