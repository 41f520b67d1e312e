//! Typed steps that assemble a load balancer through the Elastic Load Balancing API, version 2015-12-01.
//!
//! Each step passes the name of an operation and its JSON input to the caller's `invoke`. [`publish`] and
//! [`unpublish`] combine the steps into the load balancer of one ECS service.
//!
//! **Invariants**
//! - A step calls `invoke` once, and fails only with its error.
//! - A step is idempotent, because ELB returns an existing resource that has the same settings.
//! - In a dry run, `invoke` may return null. The step then returns `None` in place of the resource.
//!
//! **Not here**: HTTPS sites and the load balancers of Compose projects (`barque-cli`), and those of EKS.
#![warn(missing_docs)]

mod document;
pub mod publish;
pub mod unpublish;

pub use document::{elb, items};

use serde_json::{Value, json};

/// The protocol of a listener, a target group or a health check.
#[derive(Debug, Clone, Copy, serde::Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Protocol {
    /// HTTP.
    Http,
    /// HTTPS.
    Https,
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// TCP and UDP on the same port.
    TcpUdp,
}

/// The settings of a load balancer.
#[derive(Debug)]
pub struct LoadBalancerSpec<'a> {
    /// The load balancer's name.
    pub name: &'a str,
    /// Whether the type is `network` rather than `application`.
    pub is_network: bool,
    /// Whether the scheme is `internal` rather than `internet-facing`.
    pub is_internal: bool,
    /// The ID of one subnet in each zone.
    pub subnets: Vec<String>,
    /// The ID of the security group.
    pub security_group: &'a str,
    /// The tags, as `[{"Key": KEY, "Value": VALUE}]`.
    pub tags: Option<Value>,
}

impl LoadBalancerSpec<'_> {
    /// Creates the load balancer unless it exists, and returns its ARN and its DNS name.
    pub async fn ensure<E, F: Future<Output = Result<Value, E>>>(
        self,
        invoke: impl FnOnce(&'static str, Value) -> F,
    ) -> Result<Option<(String, String)>, E> {
        let input = json!({"Name": self.name, "Subnets": self.subnets, "SecurityGroups": [self.security_group],
            "Type": if self.is_network { "network" } else { "application" },
            "Scheme": self.is_internal.then_some("internal"), "Tags": self.tags});

        let output = invoke("CreateLoadBalancer", without_nulls(input)).await?;
        let balancer = &output["LoadBalancers"][0];
        Ok(text(&balancer["LoadBalancerArn"]).zip(text(&balancer["DNSName"])))
    }
}

/// The settings of a target group.
#[derive(Debug)]
pub struct TargetGroupSpec<'a> {
    /// The target group's name.
    pub name: &'a str,
    /// The protocol of the targets.
    pub protocol: Protocol,
    /// The port of the targets.
    pub port: u16,
    /// The ID of the targets' VPC.
    pub vpc_id: &'a str,
    /// Whether the target type is `ip` rather than `instance`.
    pub has_ip_targets: bool,
    /// The health check of the targets.
    pub health_check: HealthCheck<'a>,
    /// The tags, as `[{"Key": KEY, "Value": VALUE}]`.
    pub tags: Option<Value>,
}

/// A health check that runs every 5 seconds. `None` selects ELB's default.
#[derive(Debug)]
pub struct HealthCheck<'a> {
    /// The protocol of the check.
    pub protocol: Protocol,
    /// The port, if it is not the traffic port.
    pub port: Option<u16>,
    /// The path of an HTTP or HTTPS check.
    pub path: Option<&'a str>,
    /// The statuses of a healthy target, such as `200-399`.
    pub http_code: Option<&'a str>,
    /// The number of consecutive failures that make a target unhealthy.
    pub unhealthy_threshold_count: u32,
}

impl<'a> HealthCheck<'a> {
    /// A check that connects to the traffic port.
    pub const TCP: Self = Self {
        protocol: Protocol::Tcp,
        port: None,
        path: None,
        http_code: None,
        unhealthy_threshold_count: 3,
    };

    /// Returns the check of an HTTP target. Without a path, any response that is not a server error is healthy.
    #[must_use]
    pub fn http(path: Option<&'a str>) -> Self {
        Self {
            protocol: Protocol::Http,
            path: Some(path.unwrap_or("/")),
            http_code: Some(if path.is_some() { "200-399" } else { "200-499" }),
            ..Self::TCP
        }
    }
}

impl TargetGroupSpec<'_> {
    /// Creates the target group unless it exists, and returns its ARN.
    pub async fn ensure<E, F: Future<Output = Result<Value, E>>>(
        self,
        invoke: impl FnOnce(&'static str, Value) -> F,
    ) -> Result<Option<String>, E> {
        let check = &self.health_check;
        let input = json!({"Name": self.name, "Protocol": self.protocol, "Port": self.port, "VpcId": self.vpc_id,
            "TargetType": if self.has_ip_targets { "ip" } else { "instance" }, "Tags": self.tags,
            "HealthCheckProtocol": check.protocol, "HealthCheckPort": check.port.map(|port| port.to_string()),
            "HealthCheckPath": check.path, "Matcher": check.http_code.map(|code| json!({"HttpCode": code})),
            "HealthCheckIntervalSeconds": 5, "HealthCheckTimeoutSeconds": 4,
            "HealthyThresholdCount": 2, "UnhealthyThresholdCount": check.unhealthy_threshold_count});

        let output = invoke("CreateTargetGroup", without_nulls(input)).await?;
        Ok(text(&output["TargetGroups"][0]["TargetGroupArn"]))
    }
}

/// Sets a target group's deregistration delay, and enables cross-zone load balancing.
pub async fn ensure_attributes<E, F: Future<Output = Result<Value, E>>>(
    target_group_arn: &str,
    deregistration_delay_s: u32,
    invoke: impl FnOnce(&'static str, Value) -> F,
) -> Result<(), E> {
    let input = json!({"TargetGroupArn": target_group_arn, "Attributes": [
        {"Key": "deregistration_delay.timeout_seconds", "Value": deregistration_delay_s.to_string()},
        {"Key": "load_balancing.cross_zone.enabled", "Value": "true"}]});

    invoke("ModifyTargetGroupAttributes", input).await.map(drop)
}

/// The settings of a listener.
#[derive(Debug)]
pub struct ListenerSpec<'a> {
    /// The ARN of the listener's load balancer.
    pub load_balancer_arn: &'a str,
    /// The protocol of the clients.
    pub protocol: Protocol,
    /// The port to which clients connect.
    pub port: u32,
    /// The ARNs of the target groups. The first has the weight 1, and the others have the weight 0.
    pub target_group_arns: Vec<String>,
}

impl ListenerSpec<'_> {
    /// Modifies the listener `existing_arn`, or else creates the listener unless it exists. Returns its ARN.
    pub async fn ensure<E, F: Future<Output = Result<Value, E>>>(
        self,
        existing_arn: Option<&str>,
        invoke: impl FnOnce(&'static str, Value) -> F,
    ) -> Result<Option<String>, E> {
        let mut groups = Vec::new();
        for (index, arn) in self.target_group_arns.iter().enumerate() {
            groups.push(json!({"TargetGroupArn": arn, "Weight": u8::from(index == 0)}));
        }

        let operation = if existing_arn.is_some() { "ModifyListener" } else { "CreateListener" };
        let input = json!({"ListenerArn": existing_arn, "Protocol": self.protocol, "Port": self.port,
            "LoadBalancerArn": existing_arn.is_none().then_some(self.load_balancer_arn),
            "DefaultActions": [{"Type": "forward", "ForwardConfig": {"TargetGroups": groups}}]});

        let output = invoke(operation, without_nulls(input)).await?;
        Ok(text(&output["Listeners"][0]["ListenerArn"]))
    }
}

fn without_nulls(mut input: Value) -> Value {
    if let Some(members) = input.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    input
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
