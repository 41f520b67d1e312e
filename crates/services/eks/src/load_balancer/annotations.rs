//! Reads the annotations of AWS's load balancer controller. One that nothing reads is refused, because it may promise
//! protection.

use super::objects::Metadata;
use super::spec::Refusal;
use barque_model::Tag;
use barque_routing::elb::attribute::{Definition, Values};
use barque_routing::elb::{Attributes, HealthCheck, Protocol};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

const TEXT_BYTES_MAX: usize = 256;
/// Leaves room for the tags that name the cluster and the object.
const TAGS_MAX: usize = 40;

/// The annotations with one prefix that have yet to be read, by the rest of their keys.
#[derive(Clone)]
pub(super) struct Annotations<'a> {
    pub(super) prefix: &'static str,
    pub(super) unread: BTreeMap<&'a str, &'a str>,
}

/// The keys of the settings of a health check whose names differ between Services and Ingresses.
pub(super) struct HealthCheckKeys {
    pub(super) interval_s: &'static str,
    pub(super) timeout_s: &'static str,
    pub(super) healthy_threshold: &'static str,
    pub(super) unhealthy_threshold: &'static str,
    pub(super) matcher: &'static str,
}

impl<'a> Annotations<'a> {
    /// Collects the annotations of `objects`, of which a later one takes precedence.
    pub(super) fn of(prefix: &'static str, objects: &[&'a Metadata]) -> Self {
        let all = objects.iter().flat_map(|object| &object.annotations);
        Self {
            prefix,
            unread: all
                .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
                .collect(),
        }
    }

    pub(super) fn take(&mut self, key: &str) -> Option<&'a str> {
        self.unread.remove(key)
    }

    /// Returns the value of an annotation, if it is set. It is refused if `parse` returns `None`.
    pub(super) fn parse<T>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<Option<T>, Refusal> {
        self.take(key).map(|value| parse(value.trim()).ok_or_else(|| self.refusal(key, value))).transpose()
    }

    pub(super) fn choice<T: Copy>(&mut self, key: &str, choices: &[(&str, T)]) -> Result<Option<T>, Refusal> {
        self.parse(key, |value| {
            choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(value)).map(|(_, it)| *it)
        })
    }

    pub(super) fn number(&mut self, key: &str, range: RangeInclusive<u32>) -> Result<Option<u32>, Refusal> {
        self.parse(key, |value| value.parse().ok().filter(|number| range.contains(number)))
    }

    /// Reads a list of the form `KEY=VALUE,...` of attributes that `resource` has.
    pub(super) fn attributes(
        &mut self,
        key: &str,
        resource: &impl Attributes,
    ) -> Result<BTreeMap<String, String>, Refusal> {
        let definitions = resource.definitions();
        let is_valid = |(key, value): (&String, &String)| {
            definitions.iter().any(|it| it.key == key && accepts(it, value))
        };

        Ok(self
            .parse(key, |list| pairs(list).filter(|pairs| pairs.iter().all(is_valid)))?
            .unwrap_or_default())
    }

    pub(super) fn tags(&mut self, key: &str) -> Result<BTreeMap<String, String>, Refusal> {
        let are_valid = |pairs: &BTreeMap<String, String>| {
            let tags = Vec::from_iter(
                pairs.iter().map(|(key, value)| Tag { key: key.clone(), value: value.clone() }),
            );
            tags.len() <= TAGS_MAX && barque_model::tag::validate(&tags).is_ok()
        };
        Ok(self.parse(key, |list| pairs(list).filter(are_valid))?.unwrap_or_default())
    }

    /// Returns `check` with the settings of the annotations. Its path and matcher apply if it uses HTTP.
    pub(super) fn health_check(
        &mut self,
        keys: &HealthCheckKeys,
        check: HealthCheck,
    ) -> Result<HealthCheck, Refusal> {
        let protocols = [("HTTP", Protocol::Http), ("HTTPS", Protocol::Https), ("TCP", Protocol::Tcp)];
        let protocol = self.choice("healthcheck-protocol", &protocols)?.unwrap_or(check.protocol());
        let port = self.parse("healthcheck-port", |port| {
            if port == "traffic-port" { Some(0) } else { port.parse::<u16>().ok() }
        })?;

        let is_path = |path: &&str| path.starts_with('/') && is_text(path);
        let path = self.parse("healthcheck-path", |path| Some(path).filter(is_path))?.unwrap_or(&check.path);
        let are_codes =
            |list: &&str| is_text(list) && list.split([',', '-']).all(|code| code.parse::<u16>().is_ok());
        let matcher =
            self.parse(keys.matcher, |list| Some(list).filter(are_codes))?.unwrap_or(&check.matcher);

        let timeout_s = self.number(keys.timeout_s, 2..=120)?.unwrap_or(3);
        Ok(HealthCheck {
            protocol: protocol.into(),
            port: port.map_or(check.port, u32::from),
            path: if protocol.is_http() { path.to_owned() } else { String::new() },
            matcher: if protocol.is_http() { matcher.to_owned() } else { String::new() },
            interval_s: self.number(keys.interval_s, timeout_s.max(5)..=300)?.unwrap_or(timeout_s + 2),
            timeout_s,
            healthy_threshold: self.number(keys.healthy_threshold, 2..=10)?.unwrap_or(2),
            unhealthy_threshold: self.number(keys.unhealthy_threshold, 2..=10)?.unwrap_or(2),
        })
    }

    /// Refuses the first annotation that has not been read.
    pub(super) fn finish(self) -> Result<(), Refusal> {
        self.unread.first_key_value().map_or(Ok(()), |(key, value)| Err(self.refusal(key, value)))
    }

    pub(super) fn refusal(&self, key: &str, value: &str) -> Refusal {
        Refusal::Annotation(format!("{}{key}", self.prefix), format!("{value:.200}"))
    }
}

fn is_text(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn pairs(list: &str) -> Option<BTreeMap<String, String>> {
    let pair = |item: &str| {
        item.split_once('=').map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()))
    };
    list.split(',').filter(|item| !item.trim().is_empty()).map(pair).collect()
}

fn accepts(definition: &Definition, value: &str) -> bool {
    value == definition.default
        || match definition.values {
            Values::DefaultOnly => false,
            Values::Boolean => matches!(value, "true" | "false"),
            Values::Range(min, max) => value.parse().is_ok_and(|number| (min..=max).contains(&number)),
            Values::OneOf(others) => others.contains(&value),
            Values::Text => is_text(value),
        }
}
