//! The validated target groups and certificates that nodes share.

use crate::certificate::Certificate;
use crate::error::NodeError;
use barque_proxy_api as api;
use barque_proxy_http::TargetGroup;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Each object's configuration, and the result of validating it.
type Entries<S, T> = BTreeMap<String, (Arc<S>, Result<T, NodeError>)>;

/// The target groups and certificates of the latest configuration. An unchanged object keeps its `Arc`.
#[derive(Default)]
pub(crate) struct Catalog {
    groups: Entries<api::TargetGroup, ()>,
    certificates: Entries<api::Certificate, Arc<Certificate>>,
}

impl Catalog {
    pub(crate) fn update(&mut self, config: &api::ProxyConfig) {
        refresh(&mut self.groups, &config.target_groups, |_, group| {
            if let Some(check) = group.settings.as_ref().and_then(|settings| settings.health_check.as_ref()) {
                crate::health::validate(check)?;
            }
            Ok(TargetGroup::validate(group)?)
        });
        refresh(&mut self.certificates, &config.certificates, |id, source| {
            Certificate::parse(id, source).map(Arc::new)
        });
    }

    pub(crate) fn group(&self, id: &str) -> Result<&Arc<api::TargetGroup>, NodeError> {
        let missing = || NodeError::Missing { kind: "target group", id: id.to_owned() };
        let (group, validation) = self.groups.get(id).ok_or_else(missing)?;
        validation.clone().map(|()| group)
    }

    pub(crate) fn certificate(&self, id: &str) -> Result<Arc<Certificate>, NodeError> {
        let missing = || NodeError::Missing { kind: "certificate", id: id.to_owned() };
        self.certificates.get(id).ok_or_else(missing)?.1.clone()
    }
}

fn refresh<S: Clone + PartialEq, T>(
    entries: &mut Entries<S, T>,
    sources: &BTreeMap<String, S>,
    validate: impl Fn(&str, &S) -> Result<T, NodeError>,
) {
    entries.retain(|id, (source, _)| sources.get(id) == Some(source.as_ref()));
    for (id, source) in sources {
        entries.entry(id.clone()).or_insert_with(|| (Arc::new(source.clone()), validate(id, source)));
    }
}
