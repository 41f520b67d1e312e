//! The compiled rules and settings of an HTTP or HTTPS listener.

mod action;
mod condition;
mod pattern;

pub(crate) use action::{Action, Forward};

use crate::cookie::CookieKey;
use crate::request::Request;
use crate::{AccessLog, ConfigError, Counters, TargetGroup};
use barque_proxy_api as api;
use condition::{Condition, Subject};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The objects of a node that outlive its configurations.
#[derive(Clone, Default)]
pub struct NodeResources {
    /// The target groups that the node's rules name, by ID.
    pub groups: BTreeMap<String, Arc<TargetGroup>>,
    /// The node's counters.
    pub counters: Arc<Counters>,
    /// The log to which requests are written, if access logs are enabled.
    pub access_log: Option<Arc<AccessLog>>,
}

/// An immutable listener. A request uses the one that is current when its head arrives.
pub struct Listener {
    pub(crate) kind: api::NodeKind,
    pub(crate) settings: api::HttpSettings,
    pub(crate) idle_timeout: Duration,
    /// The age after which a client's connection is closed.
    pub(crate) keep_alive: Duration,
    pub(crate) cookie_key: CookieKey,
    /// The host of HTTP/1.0 requests that name none.
    pub(crate) default_host: Option<String>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) access_log: Option<Arc<AccessLog>>,
    rules: Vec<Rule>,
    default_rule: Rule,
}

pub(crate) struct Rule {
    pub(crate) priority: u32,
    conditions: Vec<Condition>,
    pub(crate) action: Action,
}

impl Listener {
    /// Compiles a listener of a node, without side effects.
    ///
    /// # Errors
    ///
    /// Returns an error if a rule is invalid, uses something that this release does not know, or names a group that
    /// `resources` lacks.
    pub fn compile(
        node: &api::Node,
        listener: &api::Listener,
        resources: &NodeResources,
    ) -> Result<Arc<Self>, ConfigError> {
        let mut rules: Vec<Rule> =
            listener.rules.iter().map(|rule| Rule::compile(rule, resources)).collect::<Result<_, _>>()?;
        let default_rule =
            rules.pop().filter(|rule| rule.conditions.is_empty()).ok_or(ConfigError::MissingDefaultRule)?;
        rules.sort_by_key(|rule| rule.priority);
        let mut settings = node.http.clone().unwrap_or_default();
        let default_idle_timeout_s = if node.kind() == api::NodeKind::ServiceConnect { 300 } else { 60 };
        let or_default = |value_ms, default_s| match value_ms {
            0 => Duration::from_secs(default_s),
            _ => Duration::from_millis(value_ms).min(Duration::from_secs(u32::MAX.into())),
        };
        Ok(Arc::new(Self {
            kind: node.kind(),
            idle_timeout: or_default(settings.idle_timeout_ms, default_idle_timeout_s),
            keep_alive: or_default(settings.client_keep_alive_ms, 3600),
            cookie_key: CookieKey::new(&std::mem::take(&mut settings.cookie_key))?,
            settings,
            default_host: node.host_names.first().cloned(),
            counters: resources.counters.clone(),
            access_log: resources.access_log.clone(),
            rules,
            default_rule,
        }))
    }

    pub(crate) fn is_service_connect(&self) -> bool {
        self.kind == api::NodeKind::ServiceConnect
    }

    /// Returns the first rule that matches a request.
    pub(crate) fn find_rule(&self, request: &Request, source: IpAddr) -> &Rule {
        if self.rules.is_empty() {
            return &self.default_rule;
        }
        let subject = Subject::new(request, source);
        let is_match = |rule: &&Rule| rule.conditions.iter().all(|condition| condition.matches(&subject));
        self.rules.iter().find(is_match).unwrap_or(&self.default_rule)
    }
}

impl Rule {
    fn compile(rule: &api::Rule, resources: &NodeResources) -> Result<Self, ConfigError> {
        let action = rule.action.as_ref().ok_or(ConfigError::MissingAction(rule.priority))?;
        Ok(Self {
            priority: rule.priority,
            conditions: rule.conditions.iter().map(Condition::compile).collect::<Result<_, _>>()?,
            action: Action::compile(action, resources)?,
        })
    }
}
