//! The IDs, ARNs, indexes and references of the rows.

use barque_model::Scope;
use barque_service_kit::{IndexEntry, Reference, Resource, StoreError, Stored, View};

use super::{Instance, Namespace, Operation, Service};

/// The index of namespaces and of services by their `name_key`.
pub const BY_NAME: &str = "name";
/// The unique index of namespaces by HTTP name.
pub const BY_HTTP_NAME: &str = "http-name";

fn arn(scope: &Scope, kind: &str, id: &str) -> String {
    scope.arn("servicediscovery", format_args!("{kind}/{id}"))
}

impl Namespace {
    /// Returns the ARN of the namespace with this ID.
    #[must_use]
    pub fn arn_of(scope: &Scope, id: &str) -> String {
        arn(scope, "namespace", id)
    }

    /// Returns the ID in a namespace ARN of this account and region.
    #[must_use]
    pub fn id_in<'a>(scope: &Scope, arn: &'a str) -> Option<&'a str> {
        arn.strip_prefix(&Self::arn_of(scope, ""))
    }

    /// Returns the namespace with this ARN or HTTP name.
    ///
    /// # Errors
    ///
    /// Returns an error if the row cannot be decoded.
    pub fn named(view: &View<'_>, name_or_arn: &str) -> Result<Option<Stored<Self>>, StoreError> {
        match Self::id_in(view.scope(), name_or_arn) {
            Some(id) => view.get(id),
            None => view.find(BY_HTTP_NAME, name_or_arn, None).next().transpose(),
        }
    }

    /// Returns whether an HTTP namespace can have this name.
    #[must_use]
    pub fn is_http_name(name: &str) -> bool {
        (1..=1024).contains(&name.len())
            && !name.starts_with("arn:")
            && name.bytes().all(|byte| byte.is_ascii_graphic())
    }

    /// Returns whether this is a private DNS namespace.
    #[must_use]
    pub const fn has_dns(&self) -> bool {
        !self.vpc.is_empty()
    }

    /// Returns the name in lower case and without a final dot.
    #[must_use]
    pub fn domain(&self) -> String {
        self.name.strip_suffix('.').unwrap_or(&self.name).to_ascii_lowercase()
    }

    /// Returns the value in the index [`BY_NAME`]. The same domain can exist once in each VPC.
    #[must_use]
    pub fn name_key(&self) -> String {
        format!("{}/{}", self.vpc, if self.has_dns() { self.domain() } else { self.name.clone() })
    }
}

impl Resource for Namespace {
    const KIND: &'static str = "servicediscovery:namespace";
    const QUOTA: u32 = 500;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::unique(BY_NAME, self.name_key()), IndexEntry::unique(BY_HTTP_NAME, &self.http_name)]
    }
}

impl Service {
    /// Returns the ARN of the service with this ID.
    #[must_use]
    pub fn arn_of(scope: &Scope, id: &str) -> String {
        arn(scope, "service", id)
    }

    /// Returns the ID in a service ARN of this account and region.
    #[must_use]
    pub fn id_in<'a>(scope: &Scope, arn: &'a str) -> Option<&'a str> {
        arn.strip_prefix(&Self::arn_of(scope, ""))
    }

    /// Returns the value in the index [`BY_NAME`]. Names in a DNS namespace are case-insensitive.
    #[must_use]
    pub fn name_key(namespace: &str, name: &str) -> String {
        format!("{namespace}/{}", name.to_ascii_lowercase())
    }

    /// Returns the service's DNS name, in lower case.
    #[must_use]
    pub fn dns_name(&self, namespace: &Namespace) -> String {
        match self.name.as_str() {
            "." => namespace.domain(),
            name => format!("{}.{}", name.to_ascii_lowercase(), namespace.domain()),
        }
    }

    /// Returns the TTL of the A records, if the service has them.
    #[must_use]
    pub fn address_ttl_s(&self) -> Option<u32> {
        self.records.iter().find(|record| !record.is_srv).map(|record| record.ttl_s)
    }

    /// Returns the TTL of the SRV records, if the service has them.
    #[must_use]
    pub fn srv_ttl_s(&self) -> Option<u32> {
        self.records.iter().find(|record| record.is_srv).map(|record| record.ttl_s)
    }
}

impl Resource for Service {
    const KIND: &'static str = "servicediscovery:service";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![IndexEntry::new(BY_NAME, Self::name_key(&self.namespace, &self.name))]
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Namespace::key(&self.namespace))]
    }
}

impl Resource for Instance {
    const KIND: &'static str = "servicediscovery:instance";

    fn id(&self) -> String {
        format!("{}/{}", self.service, self.instance)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Service::key(&self.service))]
    }
}

impl Resource for Operation {
    const KIND: &'static str = "servicediscovery:operation";

    fn id(&self) -> String {
        self.id.clone()
    }
}
