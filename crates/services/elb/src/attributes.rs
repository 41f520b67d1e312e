//! Validation of attributes against the tables in `barque-routing`.

use barque_service_kit::recorded::Setting;
use barque_service_kit::{Resource, View};
use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::Attributes;
use barque_routing::elb::attribute::{Definition, Values};
use barque_service_kit::Error;

use crate::code;

const TEXT_BYTES_MAX: usize = 1024;

/// Returns the stored attributes of `resource` after `changes`. `noun` starts the error for an unknown key.
pub(crate) fn modified<'a>(
    resource: &impl Attributes,
    noun: &str,
    changes: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<BTreeMap<String, String>, Error> {
    let definitions = resource.definitions();
    let mut stored = resource.overrides().clone();
    for (key, value) in changes {
        let unknown = || Error::invalid(format!("{noun} attribute key '{}' is not recognized", shorten(key)));
        let definition = definitions.iter().find(|each| each.key == key).ok_or_else(unknown)?;
        if value == definition.default {
            stored.remove(key);
        } else {
            check(definition, value)?;
            stored.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(stored)
}

/// Returns the key and value of every attribute of `resource`.
pub(crate) fn all(resource: &impl Attributes) -> impl Iterator<Item = (String, String)> {
    resource.definitions().into_iter().map(|Definition { key, default, .. }| {
        (key.to_owned(), resource.overrides().get(key).map_or(default, String::as_str).to_owned())
    })
}

/// Finds the attributes in use that are only recorded.
pub(crate) fn recorded<R: Resource + Attributes>(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let mut settings = Vec::new();
    for resource in view.list::<R>("", None) {
        let resource = resource?.value;
        for definition in
            resource.definitions().iter().filter(|each| resource.overrides().contains_key(each.key))
        {
            let setting =
                |consequence| Setting { kind: R::KIND, id: resource.id(), name: definition.key, consequence };
            settings.extend(definition.consequence.map(setting));
        }
    }
    Ok(settings)
}

/// Checks a value that differs from the default.
fn check(&Definition { key, default, values, .. }: &Definition, value: &str) -> Result<(), Error> {
    let (is_valid, expected) = match values {
        Values::DefaultOnly => {
            let message = format!(
                "The value '{}' of the attribute '{key}' is not supported by this server. Only the default, \
                 '{default}', is accepted.",
                shorten(value)
            );
            return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
        }
        Values::Boolean => (matches!(value, "true" | "false"), "'true' or 'false'".to_owned()),
        Values::Range(min, max) => {
            (value.parse().is_ok_and(|number| (min..=max).contains(&number)), format!("from {min} to {max}"))
        }
        Values::OneOf(others) => {
            (others.contains(&value), format!("one of '{default}', '{}'", others.join("', '")))
        }
        Values::Text => (value.len() <= TEXT_BYTES_MAX, format!("at most {TEXT_BYTES_MAX} bytes long")),
    };
    let message = || format!("The value of '{key}' must be {expected}, but was '{}'", shorten(value));
    is_valid.then_some(()).ok_or_else(|| Error::invalid(message()))
}

/// Returns whether `text` is an HTTP token, as the names of headers and cookies are.
pub(crate) fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
}

/// Checks the name of an application's stickiness cookie.
pub(crate) fn check_cookie_name(name: &str) -> Result<(), Error> {
    if is_token(name) && name.len() <= 256 && !name.starts_with("AWSALB") {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "The cookie name '{}' is not valid. Specify an HTTP token that does not begin with 'AWSALB'.",
        shorten(name)
    )))
}
