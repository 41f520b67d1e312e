//! The state of one node, which outlives changes of its configuration.

use crate::catalog::Catalog;
use crate::certificate::Certificate;
use crate::error::NodeError;
use crate::group::{Group, Upstream};
use crate::network::{Dialer, Namespace, Origin};
use crate::proxy::Context;
use crate::service::{Environment, Service};
use barque_proxy_api::{self as api, ListenerError, NodeKind};
use barque_proxy_http::{AccessLog, Counters, Holder, NodeResources};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A load balancer's node, or the Service Connect listeners of a task.
#[derive(Default)]
pub(crate) struct Node {
    /// The configuration in effect. It is empty after the node's removal.
    pub(crate) config: api::Node,
    /// Why the latest configuration is not in effect.
    pub(crate) refusal: Option<NodeError>,
    pub(crate) services: Vec<Arc<Service>>,
    /// The namespaces in which the node listens.
    pub(crate) namespaces: Vec<Namespace>,
    /// Why the node has no namespace although it needs one.
    pub(crate) namespace_error: Option<String>,
    certificates: BTreeMap<String, Arc<Certificate>>,
    groups: BTreeMap<String, Group>,
    origin: Origin,
    counters: Arc<Counters>,
    access_log: Option<Arc<AccessLog>>,
}

impl Node {
    /// Replaces the configuration, or records why it is refused.
    pub(crate) fn configure(&mut self, id: &str, config: &api::Node, catalog: &Catalog, context: &Context) {
        let refusal = self.try_configure(id, config, catalog, context).err();
        if let (None, Some(error)) = (&self.refusal, &refusal) {
            tracing::warn!(node = id, %error, "refused a configuration");
        }
        self.refusal = refusal;
    }

    fn try_configure(
        &mut self,
        id: &str,
        config: &api::Node,
        catalog: &Catalog,
        context: &Context,
    ) -> Result<(), NodeError> {
        let group_ids = config.target_groups();
        group_ids.iter().try_for_each(|id| catalog.group(id).map(drop))?;
        let is_current = |(id, certificate): (&String, &Arc<Certificate>)| {
            catalog.certificate(id).is_ok_and(|current| Arc::ptr_eq(&current, certificate))
        };
        if self.config == *config && self.certificates.iter().all(is_current) {
            return Ok(());
        }
        let upstream = |group_id: &str| match self.groups.get(group_id) {
            Some(group) => Arc::clone(&group.upstream),
            None => Upstream::new(
                config.kind(),
                Dialer::new(Holder::new(id, group_id, usize::MAX), &self.origin, context),
            ),
        };
        let upstreams: BTreeMap<_, _> =
            group_ids.into_iter().map(|id| (id.to_owned(), upstream(id))).collect();
        let access_log = self.open_access_log(id, config, context)?;
        let resources = NodeResources {
            groups: upstreams
                .iter()
                .map(|(id, upstream)| (id.clone(), Arc::clone(&upstream.targets)))
                .collect(),
            counters: Arc::clone(&self.counters),
            access_log: access_log.clone(),
        };
        let environment = Environment { id, node: config, catalog, upstreams: &upstreams, resources };
        let compile = |listener| Service::compile(listener, &environment).map(Arc::new);
        self.services = config.listeners.iter().map(compile).collect::<Result<_, _>>()?;
        let ids =
            config.listeners.iter().flat_map(|listener| &listener.tls).flat_map(|tls| &tls.certificates);
        self.certificates = ids.filter_map(|id| Some((id.clone(), catalog.certificate(id).ok()?))).collect();
        for (id, upstream) in upstreams {
            self.groups.entry(id).or_insert_with(|| Group::new(upstream));
        }
        if (&self.config.interface, &self.config.task) != (&config.interface, &config.task) {
            self.namespaces.clear();
        }
        (self.config, self.access_log) = (config.clone(), access_log);
        Ok(())
    }

    fn open_access_log(
        &self,
        id: &str,
        config: &api::Node,
        context: &Context,
    ) -> Result<Option<Arc<AccessLog>>, NodeError> {
        if !config.http.as_ref().is_some_and(|http| http.has_access_log) {
            return Ok(None);
        }
        let path = context.dir.join("access-logs").join(format!("{}.log", id.replace('/', ".")));
        let log = self.access_log.clone().map_or_else(|| AccessLog::open(&path), Ok);
        log.map(Some).map_err(|error| NodeError::AccessLog(Arc::new(error)))
    }

    /// Stops listening. The groups remain until [`Self::update_groups`] finds them idle.
    pub(crate) fn remove(&mut self) {
        if !self.config.task.is_empty() {
            *self.origin.write() = None;
        }
        let groups = std::mem::take(&mut self.groups);
        let origin = std::mem::take(&mut self.origin);
        *self = Self { groups, origin, ..Self::default() };
    }

    /// Opens the node's namespaces.
    pub(crate) fn attach(&mut self, paths: &[String]) {
        let interface = &self.config.interface;
        let task = &self.config.task;
        self.namespace_error = None;
        if self.services.is_empty() && interface.is_empty() && task.is_empty() {
            return;
        }
        if interface.is_empty() && task.is_empty() {
            let is_local = self.config.kind() == NodeKind::ServiceConnect;
            self.namespaces = is_local.then(Namespace::default).into_iter().collect();
            *self.origin.write() = Some(Namespace::default());
            return;
        }
        let mut opened = Vec::<Namespace>::new();
        let mut cause = "it does not exist yet".to_owned();
        for path in paths {
            match Namespace::open(path) {
                Ok(namespace) if opened.iter().any(|other| other.id() == namespace.id()) => {}
                Ok(namespace) => opened.push(namespace),
                Err(error) => cause = error.to_string(),
            }
        }
        // A restarted agent needs a moment to find an interface, which keeps working meanwhile.
        if !opened.is_empty() || interface.is_empty() {
            self.namespaces = opened;
        }
        if self.namespaces.is_empty() {
            self.namespace_error = Some(format!("failed to enter the network of {interface}{task}: {cause}"));
        }
        *self.origin.write() = self.namespaces.first().cloned();
    }

    /// Applies target changes. Returns whether the node has any group left.
    pub(crate) fn update_groups(
        &mut self,
        catalog: &Catalog,
        may_probe: bool,
        context: &Arc<Context>,
    ) -> bool {
        let named: BTreeSet<&str> = self.config.target_groups();
        let is_probing = may_probe && self.namespace_error.is_none();
        self.groups.retain(|id, group| match (named.contains(id.as_str()), catalog.group(id)) {
            (true, Ok(config)) => {
                group.update(config, is_probing, context);
                true
            }
            (true, Err(_)) => true,
            (false, config) => group.retire(config.ok()),
        });
        !self.groups.is_empty()
    }

    pub(crate) fn close_idle_connections(&self) {
        self.groups.values().for_each(|group| group.upstream.targets.close_idle_connections());
    }

    pub(crate) fn status(&self) -> api::NodeStatus {
        let refusal = self.refusal.as_ref().map(|error| format!("the proxy refused a change: {error}"));
        let messages = refusal.into_iter().chain(self.namespace_error.clone());
        let groups = self.groups.iter().map(|(id, group)| (id.clone(), group.status()));
        api::NodeStatus {
            errors: messages.map(|message| ListenerError { listener: String::new(), message }).collect(),
            target_groups: groups.filter(|(_, status)| *status != api::GroupStatus::default()).collect(),
            counters: self.counters.snapshot(),
            ..api::NodeStatus::default()
        }
    }
}
