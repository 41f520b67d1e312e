//! ARNs, and the permissions on groups and streams.

use barque_service_kit::{Access, Error, View, tags};

use crate::policy;
use crate::stored::Group;

/// Returns a group's ARN without the suffix `:*`.
pub(crate) fn arn(view: &View<'_>, group: &str) -> String {
    view.scope().arn("logs", format_args!("log-group:{group}"))
}

pub(crate) fn stream_arn(view: &View<'_>, group: &str, stream: &str) -> String {
    format!("{}:log-stream:{stream}", arn(view, group))
}

/// Returns the name in the ARN of one of this account's groups.
pub(crate) fn name_in_arn<'a>(view: &View<'_>, text: &'a str) -> Result<&'a str, Error> {
    let name = text.strip_prefix(&arn(view, "")).filter(|name| !name.is_empty() && !name.contains(':'));
    name.ok_or_else(|| Error::invalid(format!("Expected a log group ARN of the form {}.", arn(view, "NAME"))))
}

/// Returns the name of the group that a name or an ARN identifies.
pub(crate) fn identified<'a>(view: &View<'_>, identifier: &'a str) -> Result<&'a str, Error> {
    if identifier.contains(':') { name_in_arn(view, identifier) } else { Ok(identifier) }
}

/// Returns the group of a request that has both `logGroupName` and `logGroupIdentifier`.
pub(crate) fn requested<'a>(
    view: &View<'_>,
    name: Option<&'a String>,
    identifier: Option<&'a String>,
) -> Result<&'a str, Error> {
    match (name, identifier) {
        (Some(name), None) => Ok(name),
        (None, Some(identifier)) => identified(view, identifier),
        _ => Err(Error::invalid("Specify exactly one of logGroupName and logGroupIdentifier.")),
    }
}

/// As on AWS, policies can name a group as `log-group:NAME`, `log-group:NAME:*` or `log-group:NAME:log-stream:*`.
pub(crate) fn on_group(view: &View<'_>, group: &str) -> Result<Access, Error> {
    Ok(on_stream(view, group, "")?.alias(arn(view, group)))
}

pub(crate) fn on_stream(view: &View<'_>, group: &str, stream: &str) -> Result<Access, Error> {
    Ok(Access::on(stream_arn(view, group, stream)).resource_tags(tags::of::<Group>(view, group)?))
}

/// The permission to create or write to a stream, which resource policies can grant to services.
pub(crate) fn to_write(view: &View<'_>, group: &str, stream: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![on_stream(view, group, stream)?.resource_policy(policy::combined(view)?)])
}
