//! The tables of attributes.

use std::collections::BTreeMap;

use super::Values::{Boolean, DefaultOnly, OneOf, Range, Text};
use super::{self as key, Attributes, Definition, Values};
use crate::elb::{Listener, LoadBalancer, LoadBalancerType, Protocol, ProtocolVersion, TargetGroup};

const WEEK_S: u32 = 604_800;

const NO_BUCKET: &str = "Nothing is written to the bucket.";
const NO_WAF: &str = "No web application firewall inspects requests.";
const NO_THRESHOLD: &str = "A zone serves requests while it has one healthy target.";

const fn define(key: &'static str, default: &'static str, values: Values) -> Definition {
    Definition { key, default, values, consequence: None }
}

const fn recorded(definition: Definition, consequence: &'static str) -> Definition {
    Definition { consequence: Some(consequence), ..definition }
}

const fn fixed(key: &'static str, default: &'static str) -> Definition {
    define(key, default, DefaultOnly)
}

const fn boolean(key: &'static str, default: bool) -> Definition {
    define(key, if default { "true" } else { "false" }, Boolean)
}

const IDLE_TIMEOUT: Definition = define(key::IDLE_TIMEOUT, "60", Range(1, 4000));
const DESYNC_MITIGATION_MODE: Definition =
    define(key::DESYNC_MITIGATION_MODE, "defensive", OneOf(&["monitor", "strictest"]));

const LOAD_BALANCER: &[Definition] = &[
    boolean(key::DELETION_PROTECTION, false),
    recorded(define(key::ACCESS_LOGS_BUCKET, "", Text), NO_BUCKET),
    define(key::ACCESS_LOGS_PREFIX, "", Text),
    // No load balancer has an IPv6 address, so both values hold.
    boolean("ipv6.deny_all_igw_traffic", false),
    recorded(boolean("zonal_shift.config.enabled", false), "Traffic is never shifted away from a zone."),
];

const APPLICATION: &[Definition] = &[
    boolean(key::ACCESS_LOGS, false),
    fixed(key::CROSS_ZONE, "true"),
    IDLE_TIMEOUT,
    DESYNC_MITIGATION_MODE,
    define(key::CLIENT_KEEP_ALIVE, "3600", Range(60, WEEK_S)),
    boolean(key::DROP_INVALID_HEADER_FIELDS, false),
    boolean(key::PRESERVE_HOST_HEADER, false),
    boolean(key::XFF_CLIENT_PORT, false),
    define(key::XFF_MODE, "append", OneOf(&["preserve", "remove"])),
    boolean(key::HTTP2, true),
    boolean(key::TLS_DETAILS, false),
    fixed("routing.http.x_amzn_tls_kx.enabled", "false"),
    recorded(boolean("waf.fail_open.enabled", false), NO_WAF),
    recorded(boolean("connection_logs.s3.enabled", false), NO_BUCKET),
    define("connection_logs.s3.bucket", "", Text),
    define("connection_logs.s3.prefix", "", Text),
    recorded(boolean("health_check_logs.s3.enabled", false), NO_BUCKET),
    define("health_check_logs.s3.bucket", "", Text),
    define("health_check_logs.s3.prefix", "", Text),
];

const NETWORK: &[Definition] = &[
    recorded(boolean(key::ACCESS_LOGS, false), NO_BUCKET),
    boolean(key::CROSS_ZONE, false),
    recorded(
        define(
            "dns_record.client_routing_policy",
            "any_availability_zone",
            OneOf(&["availability_zone_affinity", "partial_availability_zone_affinity"]),
        ),
        "DNS answers do not depend on the client's zone.",
    ),
    fixed("secondary_ips.auto_assigned.per_subnet", "0"),
];

const CLASSIC: &[Definition] = &[
    boolean(key::ACCESS_LOGS, false),
    recorded(define(key::ACCESS_LOGS_BUCKET, "", Text), NO_BUCKET),
    define(key::ACCESS_LOGS_PREFIX, "", Text),
    boolean(key::CROSS_ZONE, false),
    IDLE_TIMEOUT,
    DESYNC_MITIGATION_MODE,
    fixed(key::CLIENT_KEEP_ALIVE, "3600"),
    fixed(key::PRESERVE_HOST_HEADER, "true"),
    fixed(key::XFF_MODE, "append"),
    fixed(key::HTTP2, "false"),
];

impl Attributes for LoadBalancer {
    fn definitions(&self) -> Vec<Definition> {
        match self.r#type() {
            LoadBalancerType::Application => [LOAD_BALANCER, APPLICATION].concat(),
            LoadBalancerType::Network => [LOAD_BALANCER, NETWORK].concat(),
            LoadBalancerType::Classic | LoadBalancerType::Unspecified => CLASSIC.to_vec(),
        }
    }

    fn overrides(&self) -> &BTreeMap<String, String> {
        &self.attributes
    }
}

const HTTP_LISTENER: &[Definition] = &[
    fixed("routing.http.response.server.enabled", "true"),
    fixed("routing.http.response.strict_transport_security.header_value", ""),
    fixed("routing.http.response.access_control_allow_origin.header_value", ""),
    fixed("routing.http.response.access_control_allow_methods.header_value", ""),
    fixed("routing.http.response.access_control_allow_headers.header_value", ""),
    fixed("routing.http.response.access_control_allow_credentials.header_value", ""),
    fixed("routing.http.response.access_control_expose_headers.header_value", ""),
    fixed("routing.http.response.access_control_max_age.header_value", ""),
    fixed("routing.http.response.content_security_policy.header_value", ""),
    fixed("routing.http.response.x_content_type_options.header_value", ""),
    fixed("routing.http.response.x_frame_options.header_value", ""),
];

const HTTPS_LISTENER: &[Definition] = &[
    fixed("routing.http.request.x_amzn_mtls_clientcert_serial_number.header_name", ""),
    fixed("routing.http.request.x_amzn_mtls_clientcert_issuer.header_name", ""),
    fixed("routing.http.request.x_amzn_mtls_clientcert_subject.header_name", ""),
    fixed("routing.http.request.x_amzn_mtls_clientcert_validity.header_name", ""),
    fixed("routing.http.request.x_amzn_mtls_clientcert_leaf.header_name", ""),
    fixed("routing.http.request.x_amzn_mtls_clientcert.header_name", ""),
    fixed("routing.http.request.x_amzn_tls_version.header_name", ""),
    fixed("routing.http.request.x_amzn_tls_cipher_suite.header_name", ""),
];

impl Attributes for Listener {
    fn definitions(&self) -> Vec<Definition> {
        match self.protocol() {
            Protocol::Http => HTTP_LISTENER.to_vec(),
            Protocol::Https => [HTTP_LISTENER, HTTPS_LISTENER].concat(),
            Protocol::Tcp | Protocol::Tls | Protocol::TcpUdp => {
                vec![define(key::TCP_IDLE_TIMEOUT, "350", Range(60, 6000))]
            }
            Protocol::Udp | Protocol::Unspecified => Vec::new(),
        }
    }

    fn overrides(&self) -> &BTreeMap<String, String> {
        &self.attributes
    }
}

const TARGET_GROUP: &[Definition] = &[
    define(key::DEREGISTRATION_DELAY, "300", Range(0, 3600)),
    boolean(key::STICKINESS, false),
    define(key::CROSS_ZONE, "use_load_balancer_configuration", Boolean),
    recorded(
        define("target_group_health.dns_failover.minimum_healthy_targets.count", "1", Text),
        NO_THRESHOLD,
    ),
    recorded(
        define("target_group_health.dns_failover.minimum_healthy_targets.percentage", "off", Range(1, 100)),
        NO_THRESHOLD,
    ),
    recorded(
        define("target_group_health.unhealthy_state_routing.minimum_healthy_targets.count", "1", Text),
        NO_THRESHOLD,
    ),
    recorded(
        define(
            "target_group_health.unhealthy_state_routing.minimum_healthy_targets.percentage",
            "off",
            Range(1, 100),
        ),
        NO_THRESHOLD,
    ),
];

const HTTP_GROUP: &[Definition] = &[
    define(key::STICKINESS_TYPE, "lb_cookie", OneOf(&["app_cookie"])),
    define(key::LB_COOKIE_DURATION, "86400", Range(1, WEEK_S)),
    define(key::APP_COOKIE_NAME, "", Text),
    define(key::APP_COOKIE_DURATION, "86400", Range(1, WEEK_S)),
    define(key::ALGORITHM, "round_robin", OneOf(&["least_outstanding_requests", "weighted_random"])),
    define(key::SLOW_START, "0", Range(30, 900)),
    recorded(
        define("load_balancing.algorithm.anomaly_mitigation", "off", OneOf(&["on"])),
        "Targets with more errors do not get less traffic.",
    ),
];

const HTTP2_GROUP: &[Definition] = &[
    recorded(define("waf.http2.traffic_inspection_behavior", "inspect_immediately", Text), NO_WAF),
    fixed("routing.http2.rst_stream_error_forwarding.enabled", "false"),
];

impl Attributes for TargetGroup {
    fn definitions(&self) -> Vec<Definition> {
        let has_udp = self.protocol().has_udp();
        let network = [
            fixed(key::STICKINESS_TYPE, "source_ip"),
            boolean(key::PROXY_PROTOCOL_V2, false),
            boolean(key::DRAIN_TERMINATION, has_udp),
            boolean(key::UNHEALTHY_TERMINATION, !has_udp),
            recorded(
                define("target_health_state.unhealthy.draining_interval_seconds", "0", Range(0, 360_000)),
                "The connections of an unhealthy target have no time limit.",
            ),
            // Targets see the address of a node, also where AWS preserves the client's by default.
            fixed("preserve_client_ip.enabled", "false"),
        ];
        match self.protocol_version() {
            ProtocolVersion::Unspecified => [TARGET_GROUP, &network].concat(),
            ProtocolVersion::Http1 => [TARGET_GROUP, HTTP_GROUP].concat(),
            ProtocolVersion::Http2 | ProtocolVersion::Grpc => {
                [TARGET_GROUP, HTTP_GROUP, HTTP2_GROUP].concat()
            }
        }
    }

    fn overrides(&self) -> &BTreeMap<String, String> {
        &self.attributes
    }
}
