//! The health checks of target groups.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{HealthCheck, Protocol, ProtocolVersion, TargetGroup};
use barque_service_kit::Error;

use super::protocol_of;
use super::shapes::{Matcher, ProtocolEnum, code};

/// The value of `HealthCheckPort` that selects each target's own port.
pub(super) const TRAFFIC_PORT: &str = "traffic-port";
const MATCHER_BYTES_MAX: usize = 256;

/// The health check members of a request. Those that are unset keep their values.
pub(super) struct Settings<'a> {
    pub(super) is_enabled: Option<bool>,
    pub(super) protocol: Option<ProtocolEnum>,
    pub(super) port: Option<&'a str>,
    pub(super) path: Option<&'a str>,
    pub(super) interval_s: Option<i32>,
    pub(super) timeout_s: Option<i32>,
    pub(super) healthy_threshold: Option<i32>,
    pub(super) unhealthy_threshold: Option<i32>,
    pub(super) matcher: Option<&'a Matcher>,
}

/// Borrows the [`Settings`] of a request that creates or modifies a target group.
macro_rules! settings_of {
    ($input:expr) => {
        $crate::v2::health_check::Settings {
            is_enabled: $input.health_check_enabled,
            protocol: $input.health_check_protocol,
            port: $input.health_check_port.as_deref(),
            path: $input.health_check_path.as_deref(),
            interval_s: $input.health_check_interval_seconds,
            timeout_s: $input.health_check_timeout_seconds,
            healthy_threshold: $input.healthy_threshold_count,
            unhealthy_threshold: $input.unhealthy_threshold_count,
            matcher: $input.matcher.as_ref(),
        }
    };
}
pub(super) use settings_of;

impl Settings<'_> {
    /// Returns the health check of `group` with these settings. A new group starts from AWS's defaults.
    pub(super) fn applied_to(&self, group: &TargetGroup) -> Result<HealthCheck, Error> {
        if self.is_enabled == Some(false) {
            let message = "HealthCheckEnabled must be true for target groups of the type 'instance' or 'ip'";
            return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
        }
        let is_http = group.protocol().is_http();
        let default = if is_http { Protocol::Http } else { Protocol::Tcp };
        let current = group.health_check.as_ref().map_or(default, HealthCheck::protocol);
        let protocol = self.protocol.map_or(Ok(current), protocol_of)?;
        if !protocol.is_http() && protocol != default {
            let check = protocol.name();
            let group = group.protocol().name();
            return Err(Error::invalid(format!("A {group} target group cannot have {check} health checks")));
        }
        let mut check = group.health_check.clone().unwrap_or_else(|| HealthCheck {
            interval_s: 30,
            timeout_s: match (is_http, protocol) {
                (true, _) => 5,
                (false, Protocol::Http) => 6,
                (false, _) => 10,
            },
            healthy_threshold: 5,
            unhealthy_threshold: 2,
            ..Default::default()
        });
        check.set_protocol(protocol);
        let set = |field: &mut u32, value: Option<i32>| *field = value.map_or(*field, i32::unsigned_abs);
        set(&mut check.interval_s, self.interval_s);
        set(&mut check.timeout_s, self.timeout_s);
        set(&mut check.healthy_threshold, self.healthy_threshold);
        set(&mut check.unhealthy_threshold, self.unhealthy_threshold);
        if check.timeout_s + u32::from(is_http) > check.interval_s {
            let HealthCheck { timeout_s, interval_s, .. } = check;
            let message = format!(
                "Health check timeout '{timeout_s}' must be smaller than the interval '{interval_s}'"
            );
            return Err(Error::invalid(message));
        }
        check.port = self.port.map_or(Ok(check.port), parse_port)?;
        self.apply_request(group, &mut check)?;
        Ok(check)
    }

    /// Sets the path and the matcher.
    fn apply_request(&self, group: &TargetGroup, check: &mut HealthCheck) -> Result<(), Error> {
        let (http_code, grpc_code) =
            self.matcher.map_or((None, None), |it| (it.http_code.as_ref(), it.grpc_code.as_ref()));
        if !check.protocol().is_http() {
            if self.path.is_some() || http_code.or(grpc_code).is_some_and(|codes| !codes.is_empty()) {
                let message = "Health check paths and matchers are not supported for TCP health checks";
                return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
            }
            (check.path, check.matcher) = Default::default();
            return Ok(());
        }
        let (path, matcher, range, codes, other_codes) = match group.protocol_version() {
            ProtocolVersion::Grpc => ("/AWS.ALB/healthcheck", "12", 0..=99, grpc_code, http_code),
            ProtocolVersion::Http1 | ProtocolVersion::Http2 => ("/", "200", 200..=499, http_code, grpc_code),
            ProtocolVersion::Unspecified => ("/", "200-399", 200..=599, http_code, grpc_code),
        };
        if other_codes.is_some() {
            return Err(Error::invalid(
                "The Matcher of a GRPC target group is a GrpcCode, and otherwise an HttpCode",
            ));
        }
        if check.path.is_empty() {
            (check.path, check.matcher) = (path.to_owned(), matcher.to_owned());
        }
        check.path = self.path.unwrap_or(&check.path).to_owned();
        crate::check_health_check_path(&check.path)?;
        check.matcher = codes.unwrap_or(&check.matcher).clone();
        let code = |text: &str| {
            text.parse::<u16>().ok().filter(|code| range.contains(code) && !text.starts_with('+'))
        };
        let is_valid = |item: &str| {
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            code(first).zip(code(last)).is_some_and(|(first, last)| first <= last)
        };
        if check.matcher.len() > MATCHER_BYTES_MAX || !check.matcher.split(',').all(is_valid) {
            return Err(Error::invalid(format!(
                "The health check matcher '{}' must list codes or ranges from {} to {}, separated by commas",
                shorten(&check.matcher),
                range.start(),
                range.end()
            )));
        }
        Ok(())
    }
}

fn parse_port(text: &str) -> Result<u32, Error> {
    let port =
        if text == TRAFFIC_PORT { Some(0) } else { text.parse::<u16>().ok().filter(|port| *port != 0) };
    let message =
        || format!("The HealthCheckPort '{}' must be '{TRAFFIC_PORT}' or from 1 to 65535", shorten(text));
    port.map(u32::from).ok_or_else(|| Error::invalid(message()))
}
