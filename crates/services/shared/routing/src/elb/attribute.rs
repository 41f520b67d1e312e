//! The attributes of load balancers, listeners and target groups: their keys, defaults and accepted values.
//!
//! The constants are the keys that affect the data plane. Any other attribute is only recorded, or accepts only its
//! default.

mod definitions;

use std::collections::BTreeMap;

/// Load balancer: whether deletion is refused.
pub const DELETION_PROTECTION: &str = "deletion_protection.enabled";
/// Load balancer: whether nodes use the targets of other zones. A target group's value overrides it, unless that is
/// `use_load_balancer_configuration`.
pub const CROSS_ZONE: &str = "load_balancing.cross_zone.enabled";
/// Load balancer: whether access logs are written.
pub const ACCESS_LOGS: &str = "access_logs.s3.enabled";
/// Load balancer: the bucket that the client named for access logs.
pub const ACCESS_LOGS_BUCKET: &str = "access_logs.s3.bucket";
/// Load balancer: the prefix that the client named for access logs.
pub const ACCESS_LOGS_PREFIX: &str = "access_logs.s3.prefix";
/// Application and Classic: seconds without data after which a connection is closed.
pub const IDLE_TIMEOUT: &str = "idle_timeout.timeout_seconds";
/// Application: the longest life of a client's connection, in seconds.
pub const CLIENT_KEEP_ALIVE: &str = "client_keep_alive.seconds";
/// Application and Classic: `monitor`, `defensive` or `strictest`.
pub const DESYNC_MITIGATION_MODE: &str = "routing.http.desync_mitigation_mode";
/// Application: whether headers with names outside `[-A-Za-z0-9]` are removed.
pub const DROP_INVALID_HEADER_FIELDS: &str = "routing.http.drop_invalid_header_fields.enabled";
/// Application and Classic: whether `Host` is forwarded unchanged.
pub const PRESERVE_HOST_HEADER: &str = "routing.http.preserve_host_header.enabled";
/// Application: whether `X-Forwarded-For` includes the client's port.
pub const XFF_CLIENT_PORT: &str = "routing.http.xff_client_port.enabled";
/// Application: whether requests carry the negotiated TLS version and cipher suite as headers.
pub const TLS_DETAILS: &str = "routing.http.x_amzn_tls_version_and_cipher_suite.enabled";
/// Application: `append`, `preserve` or `remove`.
pub const XFF_MODE: &str = "routing.http.xff_header_processing.mode";
/// Application and Classic: whether clients can use HTTP/2.
pub const HTTP2: &str = "routing.http2.enabled";

/// TCP, TLS and `TCP_UDP` listeners: seconds without data after which a connection is closed.
pub const TCP_IDLE_TIMEOUT: &str = "tcp.idle_timeout.seconds";

/// Target group: the longest time for which a target drains, in seconds.
pub const DEREGISTRATION_DELAY: &str = "deregistration_delay.timeout_seconds";
/// Target group: whether a client stays with one target.
pub const STICKINESS: &str = "stickiness.enabled";
/// Target group: `lb_cookie`, `app_cookie` or `source_ip`.
pub const STICKINESS_TYPE: &str = "stickiness.type";
/// HTTP target group: the life of the load balancer's cookie in seconds. For Classic, 0 is the browser's session.
pub const LB_COOKIE_DURATION: &str = "stickiness.lb_cookie.duration_seconds";
/// HTTP target group: the name of the application's cookie.
pub const APP_COOKIE_NAME: &str = "stickiness.app_cookie.cookie_name";
/// HTTP target group: the life of application-based stickiness, in seconds.
pub const APP_COOKIE_DURATION: &str = "stickiness.app_cookie.duration_seconds";
/// HTTP target group: `round_robin`, `least_outstanding_requests` or `weighted_random`.
pub const ALGORITHM: &str = "load_balancing.algorithm.type";
/// HTTP target group: the length of slow start in seconds, or 0.
pub const SLOW_START: &str = "slow_start.duration_seconds";
/// Network target group: whether connections start with a header of proxy protocol version 2.
pub const PROXY_PROTOCOL_V2: &str = "proxy_protocol_v2.enabled";
/// Classic target group: whether connections start with a header of proxy protocol version 1.
pub const PROXY_PROTOCOL_V1: &str = "proxy_protocol_v1.enabled";
/// Network target group: whether connections are closed when the deregistration delay ends.
pub const DRAIN_TERMINATION: &str = "deregistration_delay.connection_termination.enabled";
/// Network target group: whether connections to a target are closed when it becomes unhealthy.
pub const UNHEALTHY_TERMINATION: &str = "target_health_state.unhealthy.connection_termination.enabled";

/// The values that an attribute accepts in addition to its default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Values {
    /// None, because the feature is not supported.
    DefaultOnly,
    /// `true` and `false`.
    Boolean,
    /// An integer between two inclusive bounds.
    Range(u32, u32),
    /// One of a list.
    OneOf(&'static [&'static str]),
    /// Any text.
    Text,
}

/// The definition of an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Definition {
    /// AWS's key.
    pub key: &'static str,
    /// AWS's default.
    pub default: &'static str,
    /// The other accepted values.
    pub values: Values,
    /// What does not happen as a result of another value than the default, if the attribute is only recorded.
    pub consequence: Option<&'static str>,
}

/// A resource with attributes.
pub trait Attributes {
    /// Returns the attributes that apply to this resource.
    fn definitions(&self) -> Vec<Definition>;

    /// Returns the stored values.
    fn overrides(&self) -> &BTreeMap<String, String>;

    /// Returns the value of an attribute, or an empty string if the attribute does not apply.
    fn attribute(&self, key: &str) -> &str {
        let default =
            || self.definitions().iter().find(|each| each.key == key).map_or("", |each| each.default);
        self.overrides().get(key).map_or_else(|| default(), String::as_str)
    }

    /// Returns whether an attribute is `true`.
    fn flag(&self, key: &str) -> bool {
        self.attribute(key) == "true"
    }

    /// Returns the value of an integer attribute, or 0 if the attribute does not apply.
    fn number(&self, key: &str) -> u32 {
        self.attribute(key).parse().unwrap_or(0)
    }
}
