//! The IDs, indexes and references of the rows.

use barque_reconcile::listeners::{NODE_KIND, NODES_BY_PORT};
use barque_service_kit::{Access, Error, IndexEntry, Reference, Resource, View, tags};
use barque_state::routes;
use barque_state::routes::{LISTENER_KIND, LISTENERS_BY_PORT};

use super::{
    AcmeAccount, Action, Arn, Certificate, CertificateRequest, Challenge, Listener, LoadBalancer,
    LoadBalancerType, Node, Protocol, Route, Rule, Target, TargetGroup, TargetHealth, WeightedGroup,
};

/// The unique index of ELBv2 load balancers and target groups by name.
pub const BY_NAME: &str = "name";
/// The index of nodes by the ID of their container instance.
pub const NODES_BY_INSTANCE: &str = "instance";
/// The index, with itself as its only value, of the certificate requests that have challenges.
pub const WITH_CHALLENGES: &str = "challenges";
/// The index of load balancers by subnet.
pub(super) const BY_SUBNET: &str = "subnet";
/// The index of load balancers by security group.
pub(super) const BY_SECURITY_GROUP: &str = "security-group";

impl Protocol {
    /// Returns whether the protocol is HTTP or HTTPS.
    #[must_use]
    pub const fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }

    /// Returns whether the protocol is HTTPS or TLS.
    #[must_use]
    pub const fn is_encrypted(self) -> bool {
        matches!(self, Self::Https | Self::Tls)
    }

    /// Returns whether the protocol is UDP or `TCP_UDP`.
    #[must_use]
    pub const fn has_udp(self) -> bool {
        matches!(self, Self::Udp | Self::TcpUdp)
    }

    /// Returns ELBv2's name, such as `TCP_UDP`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.as_str_name().trim_start_matches("PROTOCOL_")
    }
}

impl Resource for LoadBalancer {
    const KIND: &'static str = "elb:load-balancer";
    const QUOTA: u32 = 500;

    fn id(&self) -> String {
        match self.r#type() {
            LoadBalancerType::Application => format!("app/{}/{}", self.name, self.suffix),
            LoadBalancerType::Network => format!("net/{}/{}", self.name, self.suffix),
            LoadBalancerType::Classic | LoadBalancerType::Unspecified => self.name.clone(),
        }
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let name = self.classic.is_none().then(|| IndexEntry::unique(BY_NAME, &self.name));
        let subnets = self.zones.iter().map(|zone| IndexEntry::new(BY_SUBNET, &zone.subnet));
        let groups = self.security_groups.iter().map(|group| IndexEntry::new(BY_SECURITY_GROUP, group));
        name.into_iter().chain(subnets).chain(groups).collect()
    }
}

impl Listener {
    /// Returns whether the security policy refuses TLS 1.2.
    #[must_use]
    pub fn requires_tls13(&self) -> bool {
        self.ssl_policy.contains("-TLS13-1-3-")
    }

    /// Returns the ALPN protocols of a TLS listener, in order of preference.
    #[must_use]
    pub fn alpn_protocols(&self) -> &'static [&'static str] {
        match self.alpn_policy.as_str() {
            "HTTP1Only" => &["http/1.1", "http/1.0"],
            "HTTP2Only" => &["h2"],
            "HTTP2Optional" => &["http/1.1", "http/1.0", "h2"],
            "HTTP2Preferred" => &["h2", "http/1.1", "http/1.0"],
            _ => &[],
        }
    }

    /// Returns the IDs of all certificates, starting with the default.
    pub fn all_certificates(&self) -> impl Iterator<Item = &String> {
        let default = Some(&self.default_certificate).filter(|id| !id.is_empty());
        default.into_iter().chain(self.certificates.iter().filter(|id| **id != self.default_certificate))
    }
}

impl Resource for Listener {
    const KIND: &'static str = LISTENER_KIND;

    fn id(&self) -> String {
        format!("{}/{}", self.load_balancer, self.suffix)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let ports = self.host_ports().filter(|_| self.exposure() != super::Exposure::Unspecified);
        ports.map(|port| IndexEntry::new(LISTENERS_BY_PORT, port.to_string())).collect()
    }

    fn references(&self) -> Vec<Reference> {
        let certificates = self.all_certificates().map(|id| Reference::restrict(Certificate::key(id)));
        certificates.chain([Reference::cascade(LoadBalancer::key(&self.load_balancer))]).collect()
    }
}

impl Rule {
    /// Returns whether this is the listener's default rule.
    #[must_use]
    pub const fn is_default(&self) -> bool {
        self.priority == 0
    }

    /// Returns the ID of the load balancer.
    #[must_use]
    pub fn load_balancer(&self) -> &str {
        self.listener.rsplit_once('/').map_or("", |(load_balancer, _)| load_balancer)
    }

    /// Returns the target groups to which the rule forwards.
    #[must_use]
    pub fn groups(&self) -> &[WeightedGroup] {
        match &self.action {
            Some(Action::Forward(forward)) => &forward.groups,
            _ => &[],
        }
    }
}

impl Resource for Rule {
    const KIND: &'static str = "elb:rule";

    fn id(&self) -> String {
        format!("{}/{}", self.listener, self.suffix)
    }

    fn references(&self) -> Vec<Reference> {
        let groups =
            self.groups().iter().map(|group| Reference::restrict(TargetGroup::key(&group.target_group)));
        groups.chain([Reference::cascade(Listener::key(&self.listener))]).collect()
    }
}

impl TargetGroup {
    /// Returns the name of the groups of a Classic load balancer. Their IDs start with it and a slash.
    #[must_use]
    pub fn classic_name(load_balancer: &str) -> String {
        format!("classic/{load_balancer}")
    }

    /// Returns whether the group belongs to a listener of a Classic load balancer.
    #[must_use]
    pub const fn is_classic(&self) -> bool {
        !self.classic_load_balancer.is_empty()
    }
}

impl Resource for TargetGroup {
    const KIND: &'static str = "elb:target-group";
    const QUOTA: u32 = 3000;

    fn id(&self) -> String {
        format!("{}/{}", self.name, self.suffix)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        (!self.is_classic()).then(|| IndexEntry::unique(BY_NAME, &self.name)).into_iter().collect()
    }

    fn references(&self) -> Vec<Reference> {
        let owner = self.is_classic().then(|| LoadBalancer::key(&self.classic_load_balancer));
        owner.map(Reference::cascade).into_iter().collect()
    }
}

impl Resource for Target {
    const KIND: &'static str = "elb:target";

    fn id(&self) -> String {
        let classic = || TargetGroup::classic_name(&self.classic_load_balancer);
        let group = if self.target_group.is_empty() { classic() } else { self.target_group.clone() };
        format!("{group}/{}:{}", self.target, self.port)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(if self.target_group.is_empty() {
            LoadBalancer::key(&self.classic_load_balancer)
        } else {
            TargetGroup::key(&self.target_group)
        })]
    }
}

impl Resource for TargetHealth {
    const KIND: &'static str = "elb:target-health";
    const QUOTA: u32 = 1_000_000;

    fn id(&self) -> String {
        format!("{}/{}", self.target_group, self.key)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(TargetGroup::key(&self.target_group))]
    }
}

impl Resource for Route {
    const KIND: &'static str = routes::KIND;
    const QUOTA: u32 = 1_000_000;

    fn id(&self) -> String {
        self.task.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let owner = [
            IndexEntry::new(routes::BY_SERVICE, &self.service),
            IndexEntry::new(routes::BY_HOST, &self.host),
        ];
        self.endpoints
            .iter()
            .map(|endpoint| IndexEntry::new(routes::BY_ENDPOINT, endpoint))
            .chain(owner)
            .collect()
    }
}

impl Resource for Node {
    const KIND: &'static str = NODE_KIND;

    fn id(&self) -> String {
        format!("{}:{}", self.load_balancer, self.instance)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let ports = self.ports.iter().map(|port| IndexEntry::new(NODES_BY_PORT, port));
        ports.chain([IndexEntry::new(NODES_BY_INSTANCE, &self.instance)]).collect()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(LoadBalancer::key(&self.load_balancer))]
    }
}

impl Resource for Certificate {
    const KIND: &'static str = "acm:certificate";
    const QUOTA: u32 = 2500;

    fn id(&self) -> String {
        self.uuid.clone()
    }
}

impl Certificate {
    /// Returns whether this is the placeholder of a certificate that has not been issued yet.
    #[must_use]
    pub const fn is_pending(&self) -> bool {
        self.imported_at_ms == 0
    }
}

impl Resource for CertificateRequest {
    const KIND: &'static str = "acm:certificate-request";

    fn id(&self) -> String {
        self.certificate.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        Vec::from_iter(
            (!self.challenges.is_empty()).then(|| IndexEntry::new(WITH_CHALLENGES, WITH_CHALLENGES)),
        )
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Certificate::key(&self.certificate))]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        let access = Access::on(Certificate::arn_of(view.scope(), &self.certificate));
        let tags = tags::of::<Certificate>(view, &self.certificate)?;
        Ok(vec![access.action("acm:DescribeCertificate").resource_tags(tags)])
    }
}

impl Challenge {
    /// Returns the path at which port 80 answers the challenge, or `None` for DNS-01.
    #[must_use]
    pub fn path(&self) -> Option<String> {
        (!self.token.is_empty()).then(|| format!("/.well-known/acme-challenge/{}", self.token))
    }
}

impl Resource for AcmeAccount {
    const KIND: &'static str = "acm:acme-account";

    fn id(&self) -> String {
        "default".to_owned()
    }
}
