//! The actions of rules.

use crate::body::Source;
use crate::cookie::{Binding, stable_id};
use crate::request::Request;
use crate::{Client, ConfigError, NodeResources, TargetGroup};
use barque_proxy_api as api;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderValue, Response, StatusCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

pub(crate) enum Action {
    Forward(Forward),
    Redirect(Redirect),
    FixedResponse(FixedResponse),
}

impl Action {
    pub(super) fn compile(
        action: &api::rule::Action,
        resources: &NodeResources,
    ) -> Result<Self, ConfigError> {
        Ok(match action {
            api::rule::Action::Forward(forward) => Self::Forward(Forward::compile(forward, resources)?),
            api::rule::Action::Redirect(redirect) => Self::Redirect(Redirect::compile(redirect)?),
            api::rule::Action::FixedResponse(fixed) => Self::FixedResponse(FixedResponse::compile(fixed)?),
        })
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Forward(_) => "forward",
            Self::Redirect(_) => "redirect",
            Self::FixedResponse(_) => "fixed-response",
        }
    }
}

pub(crate) struct Forward {
    groups: Vec<WeightedGroup>,
    total_weight: u64,
    /// The position in a low-discrepancy sequence.
    cursor: AtomicU64,
    /// 0 without group stickiness.
    pub(crate) stickiness_duration_s: u32,
}

pub(crate) struct WeightedGroup {
    pub(crate) id: u64,
    pub(crate) group: Arc<TargetGroup>,
    /// The sum of the weights up to and including this group's.
    cumulative_weight: u64,
}

impl Forward {
    fn compile(forward: &api::Forward, resources: &NodeResources) -> Result<Self, ConfigError> {
        let mut groups = Vec::new();
        let mut total_weight = 0;
        for api::WeightedGroup { target_group: id, weight } in &forward.groups {
            let group =
                resources.groups.get(id).ok_or_else(|| ConfigError::UnknownTargetGroup(id.clone()))?;
            total_weight += u64::from(*weight);
            groups.push(WeightedGroup {
                id: stable_id(id),
                group: group.clone(),
                cumulative_weight: total_weight,
            });
        }
        let cursor = AtomicU64::new(rand::random());
        Ok(Self { groups, total_weight, cursor, stickiness_duration_s: forward.stickiness_duration_s })
    }

    /// Selects the group to which the client is bound, or one by weight. Returns `None` if there are several groups
    /// and all weights are 0.
    pub(crate) fn select(&self, bindings: &[Binding]) -> Option<&WeightedGroup> {
        if let [only] = self.groups.as_slice() {
            return Some(only);
        }
        let mut bound =
            bindings.iter().filter_map(|binding| self.groups.iter().find(|group| group.id == binding.id));
        bound.find(|bound| bound.group.has_candidates()).or_else(|| {
            // Steps of the golden ratio spread any run of requests evenly. The start is random, so that frequent
            // recompiling favors no group.
            let position = self.cursor.fetch_add(0x9e37_79b9_7f4a_7c15, Relaxed);
            let point = (u128::from(position) * u128::from(self.total_weight)) >> 64;
            self.groups.iter().find(|group| point < u128::from(group.cumulative_weight))
        })
    }
}

pub(crate) struct Redirect {
    status: StatusCode,
    /// The location with placeholders.
    template: String,
}

impl Redirect {
    fn compile(redirect: &api::Redirect) -> Result<Self, ConfigError> {
        let api::Redirect { protocol, host, port, path, query, status } = redirect;
        let template = format!("{}://{host}:{port}{path}?{query}", protocol.to_ascii_lowercase());
        HeaderValue::from_str(&template).map_err(|_| ConfigError::invalid("redirect location", &template))?;
        Ok(Self { status: parse_status(*status, 300..400)?, template })
    }

    pub(crate) fn respond(&self, request: &Request, client: &Client) -> Result<Response<Source>, StatusCode> {
        let uri = &request.head.uri;
        let port = client.local.port().to_string();
        let placeholders = [
            ("#{protocol}", client.scheme()),
            ("#{host}", request.host.name()),
            ("#{port}", port.as_str()),
            ("#{path}", uri.path().strip_prefix('/').unwrap_or_default()),
            ("#{query}", uri.query().unwrap_or_default()),
        ];
        let mut location = String::new();
        let mut rest = self.template.as_str();
        while let Some(start) = rest.find('#') {
            let found = placeholders.iter().find(|(name, _)| rest[start..].starts_with(name));
            let (name, value) = found.unwrap_or(&("#", "#"));
            location.extend([&rest[..start], value]);
            rest = &rest[start + name.len()..];
        }
        location.push_str(rest);
        let location = location.strip_suffix('?').unwrap_or(&location);
        let mut response = Source::status_page(self.status);
        response.headers_mut().insert(LOCATION, location.parse().map_err(|_| StatusCode::BAD_REQUEST)?);
        Ok(response)
    }
}

pub(crate) struct FixedResponse {
    status: StatusCode,
    content_type: HeaderValue,
    body: Bytes,
}

impl FixedResponse {
    fn compile(fixed: &api::FixedResponse) -> Result<Self, ConfigError> {
        let content_type = match fixed.content_type.as_str() {
            "" => "application/octet-stream".to_owned(),
            text if text.starts_with("text/") && !text.contains(';') => format!("{text}; charset=utf-8"),
            other => other.to_owned(),
        };
        let status = parse_status(fixed.status, 200..600)?;
        Ok(Self {
            status,
            content_type: content_type
                .parse()
                .map_err(|_| ConfigError::invalid("content type", &content_type))?,
            body: if status == StatusCode::NO_CONTENT { Bytes::new() } else { fixed.body.clone().into() },
        })
    }

    pub(crate) fn respond(&self) -> Response<Source> {
        let mut response = Response::new(Source::Fixed(self.body.clone()));
        *response.status_mut() = self.status;
        response.headers_mut().insert(CONTENT_TYPE, self.content_type.clone());
        response
    }
}

fn parse_status(code: u32, range: std::ops::Range<u16>) -> Result<StatusCode, ConfigError> {
    let status = u16::try_from(code).ok().filter(|code| range.contains(code));
    status
        .and_then(|code| StatusCode::from_u16(code).ok())
        .ok_or_else(|| ConfigError::invalid("status", &code))
}
