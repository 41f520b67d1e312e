//! Sites: the domains that an Application Load Balancer serves over HTTPS, for `--domain` and for Compose.
//!
//! The load balancers of all sites can share ports 80 and 443, because each serves only its own host names there, and
//! all send the same redirect.

use super::balancer::pages;
use super::{elb, items};
use crate::command::certificate::{self, SiteCertificates};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The ports of a site.
pub(crate) const PORTS: [u16; 2] = [HTTP_PORT, HTTPS_PORT];
const HTTP_PORT: u16 = barque_compose::Site::HTTP_PORT;
pub(crate) const HTTPS_PORT: u16 = barque_compose::Site::HTTPS_PORT;

/// The domains of one service, with its target groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) domains: BTreeSet<String>,
    /// The ARNs. The first group receives the traffic.
    pub(crate) target_groups: Vec<String>,
}

impl Route {
    fn of_rule(rule: &Value) -> Self {
        let groups = items(&rule["Actions"][0]["ForwardConfig"]["TargetGroups"]);
        Self {
            domains: items(&rule["Conditions"][0]["HostHeaderConfig"]["Values"]).map(text).collect(),
            target_groups: groups.map(|group| text(&group["TargetGroupArn"])).collect(),
        }
    }

    fn names(&self) -> String {
        Vec::from_iter(self.domains.iter().cloned()).join(", ")
    }
}

/// The listeners and rules of a load balancer, as they were read.
#[derive(Debug, Default)]
pub(crate) struct Sites {
    balancer_arn: String,
    /// The ARNs of the listeners, by port.
    listeners: BTreeMap<u64, String>,
    /// The rules of the HTTPS listener, other than its default rule.
    rules: Vec<Value>,
    /// The certificates of the HTTPS listener.
    certificates: Vec<Value>,
}

impl Sites {
    /// Reads a load balancer. An empty ARN stands for one that a dry run has not created.
    pub(crate) async fn read(invoker: &Invoker, balancer_arn: &str) -> Result<Self, Error> {
        let mut sites = Self { balancer_arn: balancer_arn.to_owned(), ..Self::default() };
        if balancer_arn.is_empty() {
            return Ok(sites);
        }

        let input = json!({"LoadBalancerArn": balancer_arn});
        for listener in pages(invoker, &elb("DescribeListeners"), input, "Listeners").await? {
            sites
                .listeners
                .insert(listener["Port"].as_u64().unwrap_or_default(), text(&listener["ListenerArn"]));
        }

        if let Some(arn) = sites.listeners.get(&HTTPS_PORT.into()) {
            let input = json!({"ListenerArn": arn});
            sites.rules = pages(invoker, &elb("DescribeRules"), input.clone(), "Rules").await?;
            sites.rules.retain(|rule| rule["IsDefault"] != true);
            sites.certificates =
                pages(invoker, &elb("DescribeListenerCertificates"), input, "Certificates").await?;
        }
        Ok(sites)
    }

    pub(crate) fn routes(&self) -> impl Iterator<Item = Route> {
        self.rules.iter().map(Route::of_rule)
    }

    /// Returns the ARN of the first rule, through which deployments shift the traffic of a sole service.
    pub(crate) fn first_rule(&self) -> String {
        self.rules.first().map(|rule| text(&rule["RuleArn"])).unwrap_or_default()
    }

    /// Makes the load balancer serve exactly `routes`. `change` gets the description, the action and the input of each
    /// change, and returns null in a dry run.
    pub(crate) async fn put(
        mut self,
        invoker: &Invoker,
        routes: &[Route],
        change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
    ) -> Result<(), Error> {
        let domains: BTreeSet<&String> = routes.iter().flat_map(|route| &route.domains).collect();
        let SiteCertificates { arns: certificates, has_issued } =
            certificate::ensure_for_sites(invoker, &domains, change).await?;

        // A pending certificate cannot replace the default one, and a listener without a remaining domain or an issued
        // certificate for one serves no one.
        let has_domain = self.routes().any(|old| old.domains.iter().any(|domain| domains.contains(domain)));
        let has_certificate = has_issued || self.has_usable_default(invoker, &certificates).await?;
        if !has_domain || !has_certificate {
            // A domain that is refused must not cost the site its listener.
            if let Some(listener) = self.listeners.get(&HTTPS_PORT.into()) {
                let trial = async |_, action: &str, input| {
                    change("~ check of a new domain".to_owned(), action, input).await
                };
                self.add_rules(listener, routes, &trial).await?;
            }

            let ports = if routes.is_empty() { &PORTS[..] } else { &[HTTPS_PORT] };
            for (port, arn) in ports.iter().filter_map(|port| self.listeners.remove_entry(&(*port).into())) {
                change(format!("- listener {port}"), &elb("DeleteListener"), json!({"ListenerArn": arn}))
                    .await?;
            }
            self.rules.clear();
            self.certificates.clear();
        }
        let Some(first) = certificates.first() else { return Ok(()) };

        let redirect = json!({"Protocol": "HTTPS", "Port": HTTPS_PORT.to_string(), "StatusCode": "HTTP_301"});
        let http =
            json!({"Protocol": "HTTP", "DefaultActions": [{"Type": "redirect", "RedirectConfig": redirect}]});
        self.ensure_listener(HTTP_PORT, http, change).await?;

        let not_found = json!({"Type": "fixed-response", "FixedResponseConfig": {"StatusCode": "404"}});
        let https = json!({"Protocol": "HTTPS", "DefaultActions": [not_found], "Certificates": [{"CertificateArn": first}]});
        let listener = self.ensure_listener(HTTPS_PORT, https, change).await?;

        // New rules come first, so that a remaining domain always has one, and a refusal changes nothing else.
        self.add_rules(&listener, routes, change).await?;
        self.put_certificates(&listener, &certificates, has_issued, change).await?;
        self.delete_rules(routes, change).await
    }

    /// Returns whether the default certificate is among `wanted`, or is one that an operator has supplied.
    async fn has_usable_default(&self, invoker: &Invoker, wanted: &[String]) -> Result<bool, Error> {
        let Some(default) = self.certificates.iter().find(|it| it["IsDefault"] == true) else {
            return Ok(false);
        };

        let arn = text(&default["CertificateArn"]);
        Ok(wanted.contains(&arn) || !certificate::has_site_tag(invoker, &arn).await?)
    }

    async fn ensure_listener(
        &self,
        port: u16,
        mut input: Value,
        change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
    ) -> Result<String, Error> {
        if let Some(arn) = self.listeners.get(&port.into()) {
            return Ok(arn.clone());
        }

        input["LoadBalancerArn"] = self.balancer_arn.as_str().into();
        input["Port"] = port.into();
        input["Tags"] = json!([{"Key": certificate::SITE_TAG, "Value": "true"}]);
        let created = change(format!("+ listener {port}"), &elb("CreateListener"), input).await?;
        Ok(text(&created["Listeners"][0]["ListenerArn"]))
    }

    /// Gives the listener the certificates `wanted`. The first replaces an unwanted default if it has been issued.
    async fn put_certificates(
        &self,
        listener: &str,
        wanted: &[String],
        has_issued: bool,
        change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
    ) -> Result<(), Error> {
        let update = async |operation, arn: &str| {
            let input = json!({"ListenerArn": listener, "Certificates": [{"CertificateArn": arn}]});
            change(format!("~ certificates of the listener {HTTPS_PORT}"), &elb(operation), input).await
        };
        let arn = |certificate: &Value| text(&certificate["CertificateArn"]);
        let (default, further): (Vec<_>, Vec<_>) =
            self.certificates.iter().partition(|it| it["IsDefault"] == true);

        let mut default = default.first().map_or_else(|| wanted[0].clone(), |certificate| arn(certificate));
        if has_issued && !wanted.contains(&default) {
            default.clone_from(&wanted[0]);
            update("ModifyListener", &default).await?;
        }

        let further: Vec<String> = further.into_iter().map(arn).collect();
        for added in wanted.iter().filter(|arn| **arn != default && !further.contains(arn)) {
            update("AddListenerCertificates", added).await?;
        }
        for removed in further.iter().filter(|arn| !wanted.contains(arn)) {
            update("RemoveListenerCertificates", removed).await?;
        }
        Ok(())
    }

    async fn add_rules(
        &self,
        listener: &str,
        routes: &[Route],
        change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
    ) -> Result<(), Error> {
        let priorities = (1..)
            .filter(|it: &u32| !self.rules.iter().any(|rule| text(&rule["Priority"]).parse() == Ok(*it)));
        let added = routes.iter().filter(|route| !self.routes().any(|old| old == **route));

        for (route, priority) in added.zip(priorities) {
            let groups = route.target_groups.iter().enumerate();
            let groups =
                groups.map(|(index, arn)| json!({"TargetGroupArn": arn, "Weight": u8::from(index == 0)}));
            let input = json!({
                "ListenerArn": listener,
                "Priority": priority,
                "Conditions": [{"Field": "host-header", "HostHeaderConfig": {"Values": route.domains}}],
                "Actions": [{"Type": "forward", "ForwardConfig": {"TargetGroups": Value::from_iter(groups)}}],
            });
            change(format!("+ site {}", route.names()), &elb("CreateRule"), input).await?;
        }
        Ok(())
    }

    /// Deletes the rules that are not among `routes`.
    async fn delete_rules(
        &self,
        routes: &[Route],
        change: &impl AsyncFn(String, &str, Value) -> Result<Value, Error>,
    ) -> Result<(), Error> {
        for (rule, route) in self.rules.iter().zip(self.routes()).filter(|(_, route)| !routes.contains(route))
        {
            change(
                format!("- site {}", route.names()),
                &elb("DeleteRule"),
                json!({"RuleArn": rule["RuleArn"]}),
            )
            .await?;
        }
        Ok(())
    }
}
