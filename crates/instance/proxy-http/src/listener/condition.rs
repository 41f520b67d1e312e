//! The conditions of rules.

use super::pattern;
use crate::ConfigError;
use crate::request::Request;
use barque_proxy_api::{self as api, Field};
use http::HeaderName;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use regex::bytes::{Regex, RegexBuilder};
use std::borrow::Cow;
use std::net::IpAddr;

const REGEX_BYTES_MAX: usize = 1 << 20;

/// A request in the form in which conditions test it.
pub(super) struct Subject<'a> {
    request: &'a Request,
    host: Cow<'a, str>,
    path: Cow<'a, [u8]>,
    source: IpAddr,
}

impl<'a> Subject<'a> {
    pub(super) fn new(request: &'a Request, source: IpAddr) -> Self {
        let path = pattern::normalize_path(request.head.uri.path());
        Self { request, host: request.host.canonical_name(), path, source }
    }
}

pub(super) enum Condition {
    Host(Patterns),
    Path(Patterns),
    Header(HeaderName, Patterns),
    Method(Vec<String>),
    Query(Vec<api::QueryPair>),
    Source(Vec<IpNet>),
}

impl Condition {
    pub(super) fn compile(condition: &api::Condition) -> Result<Self, ConfigError> {
        Ok(match condition.field() {
            Field::HostHeader => Self::Host(Patterns::compile(condition, true)?),
            Field::PathPattern => Self::Path(Patterns::compile(condition, false)?),
            Field::HttpHeader => {
                let name = &condition.header_name;
                let name = name.parse().map_err(|_| ConfigError::invalid("header name", name))?;
                Self::Header(name, Patterns::compile(condition, true)?)
            }
            Field::HttpRequestMethod => Self::Method(condition.values.clone()),
            Field::QueryString => Self::Query(condition.query_pairs.clone()),
            Field::SourceIp => {
                let parse = |range: &String| {
                    range.parse().map_err(|_| ConfigError::invalid("source-ip range", range))
                };
                Self::Source(condition.values.iter().map(parse).collect::<Result<_, _>>()?)
            }
            Field::Unspecified => return Err(ConfigError::invalid("condition field", &condition.field)),
        })
    }

    pub(super) fn matches(&self, subject: &Subject<'_>) -> bool {
        let head = &subject.request.head;
        match self {
            Self::Host(patterns) => patterns.matches(subject.host.as_bytes()),
            Self::Path(patterns) => patterns.matches(&subject.path),
            Self::Header(name, patterns) => {
                head.headers.get_all(name).iter().any(|value| patterns.matches(value.as_bytes()))
            }
            Self::Method(methods) => methods.iter().any(|method| method == head.method.as_str()),
            Self::Query(pairs) => head.uri.query().is_some_and(|query| matches_query(pairs, query)),
            Self::Source(ranges) => ranges.iter().any(|range| range.contains(&subject.source)),
        }
    }
}

fn matches_query(pairs: &[api::QueryPair], query: &str) -> bool {
    let matches = |pattern: &str, text: &str| {
        pattern::matches(pattern, text.as_bytes(), true)
            || (text.contains('%') && pattern::matches(pattern, &Cow::from(percent_decode_str(text)), true))
    };
    query.split('&').any(|parameter| {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        pairs
            .iter()
            .any(|pair| (pair.key.is_empty() || matches(&pair.key, key)) && matches(&pair.value, value))
    })
}

/// Alternative wildcard patterns and regular expressions.
pub(super) struct Patterns {
    wildcards: Vec<String>,
    regexes: Vec<Regex>,
    ignores_case: bool,
}

impl Patterns {
    fn compile(condition: &api::Condition, ignores_case: bool) -> Result<Self, ConfigError> {
        let compile = |source: &String| {
            RegexBuilder::new(source).case_insensitive(ignores_case).size_limit(REGEX_BYTES_MAX).build()
        };
        let regexes = condition.regex_values.iter().map(compile).collect::<Result<_, _>>()?;
        Ok(Self { wildcards: condition.values.clone(), regexes, ignores_case })
    }

    fn matches(&self, text: &[u8]) -> bool {
        self.wildcards.iter().any(|wildcard| pattern::matches(wildcard, text, self.ignores_case))
            || self.regexes.iter().any(|regex| regex.is_match(text))
    }
}
