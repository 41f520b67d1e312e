//! The conditions of rules.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Condition, Field, QueryPair};
use barque_service_kit::Error;
use ipnet::IpNet;

use super::shapes::{
    HostHeaderConditionConfig, HttpHeaderConditionConfig, HttpRequestMethodConditionConfig,
    PathPatternConditionConfig, QueryStringConditionConfig, QueryStringKeyValuePair, RuleCondition,
    SourceIpConditionConfig,
};
use super::{list, non_empty};
use crate::attributes::is_token;

/// The maximum number of values in all conditions of a rule.
pub(super) const VALUES_MAX: usize = 5;
/// The maximum number of wildcards in all conditions of a rule.
pub(super) const WILDCARDS_MAX: usize = 5;
const VALUE_BYTES_MAX: usize = 128;
const NAME_BYTES_MAX: usize = 40;
/// The limit for a compiled regular expression. It is below that of the proxy, which must accept every stored rule.
const REGEX_BYTES_MAX: usize = 512 * 1024;

const FIELDS: [(Field, &str); 6] = [
    (Field::HostHeader, "host-header"),
    (Field::PathPattern, "path-pattern"),
    (Field::HttpHeader, "http-header"),
    (Field::HttpRequestMethod, "http-request-method"),
    (Field::QueryString, "query-string"),
    (Field::SourceIp, "source-ip"),
];

fn name_of(field: Field) -> &'static str {
    FIELDS.iter().find(|(each, _)| *each == field).map_or("", |(_, name)| name)
}

/// Validates the conditions of a rule.
pub(super) fn parse(shapes: &[RuleCondition]) -> Result<Vec<Condition>, Error> {
    let too_many =
        || Error::invalid(format!("A rule can only have '{VALUES_MAX}' condition values and regex values"));
    if shapes.is_empty() {
        return Err(Error::invalid("A rule must have at least one condition"));
    }
    let conditions = shapes.iter().map(convert).collect::<Result<Vec<_>, _>>()?;
    let count = |it: &Condition| it.values.len() + it.regex_values.len() + it.query_pairs.len();
    if conditions.iter().map(count).sum::<usize>() > VALUES_MAX {
        return Err(too_many());
    }
    for (index, condition) in conditions.iter().enumerate() {
        let name = name_of(condition.field());
        if count(condition) == 0 {
            return Err(Error::invalid(format!("A '{name}' condition must have at least one value")));
        }
        let can_repeat = matches!(condition.field(), Field::HttpHeader | Field::QueryString);
        if !can_repeat && conditions[..index].iter().any(|other| other.field == condition.field) {
            return Err(Error::invalid(format!("A rule can only have one '{name}' condition")));
        }
        check(condition)?;
    }
    let pairs = conditions.iter().flat_map(|it| &it.query_pairs).flat_map(|pair| [&pair.key, &pair.value]);
    let patterns = conditions.iter().flat_map(|it| &it.values).chain(pairs);
    if patterns.map(|pattern| pattern.matches(['*', '?']).count()).sum::<usize>() > WILDCARDS_MAX {
        return Err(Error::invalid(format!("A rule can only have '{WILDCARDS_MAX}' wildcard characters")));
    }
    Ok(conditions)
}

fn convert(shape: &RuleCondition) -> Result<Condition, Error> {
    let name = shape.field.as_deref().unwrap_or_default();
    let unknown = || Error::invalid(format!("The condition field '{}' is not valid", shorten(name)));
    let (field, _) = *FIELDS.iter().find(|(_, each)| *each == name).ok_or_else(unknown)?;
    let new = |field: Field, values: &Option<Vec<String>>, regex_values: &Option<Vec<String>>| Condition {
        field: field.into(),
        values: list(values).to_vec(),
        regex_values: list(regex_values).to_vec(),
        ..Default::default()
    };
    let pair = |pair: &QueryStringKeyValuePair| QueryPair {
        key: pair.key.clone().unwrap_or_default(),
        value: pair.value.clone().unwrap_or_default(),
    };
    // Responses contain both the configuration and the older `Values`, and clients send them back.
    let short_form = Some(new(field, &shape.values, &shape.regex_values))
        .filter(|it| !it.values.is_empty() || !it.regex_values.is_empty());
    let has_invalid_short_form =
        short_form.is_some() && !matches!(field, Field::HostHeader | Field::PathPattern);
    let forms = [
        short_form,
        shape.host_header_config.as_ref().map(|it| new(Field::HostHeader, &it.values, &it.regex_values)),
        shape.path_pattern_config.as_ref().map(|it| new(Field::PathPattern, &it.values, &it.regex_values)),
        shape.http_request_method_config.as_ref().map(|it| new(Field::HttpRequestMethod, &it.values, &None)),
        shape.source_ip_config.as_ref().map(|it| new(Field::SourceIp, &it.values, &None)),
        shape.http_header_config.as_ref().map(|it| Condition {
            header_name: it.http_header_name.clone().unwrap_or_default(),
            ..new(Field::HttpHeader, &it.values, &it.regex_values)
        }),
        shape.query_string_config.as_ref().map(|it| Condition {
            query_pairs: list(&it.values).iter().map(pair).collect(),
            ..new(Field::QueryString, &None, &None)
        }),
    ];
    let mut forms = forms.into_iter().flatten();
    let condition = forms.next().filter(|first| first.field() == field && forms.all(|other| other == *first));
    condition.filter(|_| !has_invalid_short_form).ok_or_else(|| {
        Error::invalid(format!("A '{name}' condition must have its own configuration and no other"))
    })
}

fn check(condition: &Condition) -> Result<(), Error> {
    let field = condition.field();
    let name = name_of(condition.field());
    let is_text =
        |text: &str| text.len() <= VALUE_BYTES_MAX && text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    let is_valid = |value: &str| match field {
        Field::HostHeader => {
            value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._*?".contains(&byte))
        }
        Field::PathPattern => !value.contains(' '),
        Field::HttpRequestMethod => {
            value.len() <= NAME_BYTES_MAX
                && value.bytes().all(|byte| byte.is_ascii_uppercase() || b"-_".contains(&byte))
        }
        Field::SourceIp => value.parse::<IpNet>().is_ok(),
        Field::HttpHeader | Field::QueryString | Field::Unspecified => true,
    };
    let invalid =
        |value: &str| format!("The value '{}' is not valid for a '{name}' condition", shorten(value));
    let mut values = condition.values.iter().chain(condition.query_pairs.iter().map(|pair| &pair.value));
    let value = values.find(|value| value.is_empty() || !is_text(value) || !is_valid(value));
    let mut others = condition.query_pairs.iter().map(|pair| &pair.key).chain(&condition.regex_values);
    if let Some(value) = value.or_else(|| others.find(|text| !is_text(text))) {
        return Err(Error::invalid(invalid(value)));
    }
    for pattern in &condition.regex_values {
        regex::RegexBuilder::new(pattern)
            .size_limit(REGEX_BYTES_MAX)
            .build()
            .map_err(|error| Error::invalid(format!("{}: {error}", invalid(pattern))))?;
    }
    let header = &condition.header_name;
    if field == Field::HttpHeader
        && (!is_token(header) || header.len() > NAME_BYTES_MAX || header.eq_ignore_ascii_case("host"))
    {
        return Err(Error::invalid(format!("The HttpHeaderName '{}' is not valid", shorten(header))));
    }
    Ok(())
}

pub(super) fn describe(condition: &Condition) -> RuleCondition {
    let some = |values: &Vec<String>| Some(values.clone()).filter(|values| !values.is_empty());
    let values = some(&condition.values);
    let regex_values = some(&condition.regex_values);
    let mut shape =
        RuleCondition { field: Some(name_of(condition.field()).to_owned()), ..Default::default() };
    match condition.field() {
        Field::HostHeader => {
            shape.values.clone_from(&values);
            shape.host_header_config = Some(HostHeaderConditionConfig { regex_values, values });
        }
        Field::PathPattern => {
            shape.values.clone_from(&values);
            shape.path_pattern_config = Some(PathPatternConditionConfig { regex_values, values });
        }
        Field::HttpHeader => {
            let http_header_name = Some(condition.header_name.clone());
            shape.http_header_config =
                Some(HttpHeaderConditionConfig { http_header_name, regex_values, values });
        }
        Field::HttpRequestMethod => {
            shape.http_request_method_config = Some(HttpRequestMethodConditionConfig { values })
        }
        Field::SourceIp => {
            shape.source_ip_config = Some(SourceIpConditionConfig { values, ip_address_type: None })
        }
        Field::QueryString => {
            let pair = |it: &QueryPair| QueryStringKeyValuePair {
                key: non_empty(&it.key),
                value: non_empty(&it.value),
            };
            let values = Some(condition.query_pairs.iter().map(pair).collect());
            shape.query_string_config = Some(QueryStringConditionConfig { values });
        }
        Field::Unspecified => {}
    }
    shape
}
