//! The operations, and the errors, names and client tokens that they share.

mod access_entry;
mod access_policy;
mod addon;
mod cluster;
mod create_cluster;
mod create_nodegroup;
mod logging;
mod network;
mod nodegroup;
mod nodegroup_settings;
mod pod_identity;
pub(crate) mod recorded;
mod tags;
mod update;
mod update_cluster;
mod update_nodegroup;
mod versions;

use crate::shapes::code;
use crate::stored::ClientToken;
use barque_aws_protocol::protocol::shorten;
use barque_context::role_session::ServiceRole;
use barque_context::{ErrorKind, OperationError};
use barque_service_kit::code::from_operation;
use barque_service_kit::{Error, Page, View};
use ring::digest::{Context, SHA256};
use std::collections::BTreeMap;

/// The service principal to which callers pass roles.
const SERVICE_PRINCIPAL: &str = "eks.amazonaws.com";
/// The `platformVersion` of all clusters.
const PLATFORM_VERSION: &str = "eks.1";
/// The default and maximum number of items in a page.
const PAGE_SIZE: i32 = 100;
/// Maximum length of a `clientRequestToken`.
const TOKEN_LENGTH_MAX: usize = 126;
/// Maximum length of the ARN of a user or a role.
const ARN_LENGTH_MAX: usize = 2048;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_PARAMETER, message)
}

fn invalid_request(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_REQUEST, message)
}

fn not_found(message: impl Into<String>) -> Error {
    Error::new(code::RESOURCE_NOT_FOUND, message)
}

fn in_use(message: impl Into<String>) -> Error {
    Error::new(code::RESOURCE_IN_USE, message)
}

/// Returns the ARN of `resource`, such as `cluster/NAME`.
fn arn(view: &View<'_>, resource: &str) -> String {
    view.scope().arn("eks", resource)
}

fn page(list: &str, token: Option<&String>, size: Option<i32>) -> Result<Page, Error> {
    Page::new(list, token.map(String::as_str), size.unwrap_or(PAGE_SIZE))
}

/// Checks the name of a cluster or a node group. The model's pattern constrains only its first character.
fn check_name(member: &str, name: &str, length_max: usize) -> Result<(), Error> {
    let is_valid = name.len() <= length_max
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    is_valid.then_some(()).ok_or_else(|| {
        invalid(format!(
            "The {member} '{}' is invalid. It must begin with a letter or a digit, and consist of at most \
             {length_max} letters, digits, hyphens and underscores.",
            shorten(name)
        ))
    })
}

/// Checks that `role` is the ARN of a role that `service` can assume for the resource `source_arn`.
fn check_role(view: &View<'_>, role: &str, service: &str, source_arn: &str) -> Result<(), Error> {
    let prefix = view.scope().global_arn("iam", "role/");
    if !role.starts_with(&prefix) || role.len() > ARN_LENGTH_MAX {
        return Err(invalid(format!("'{}' is not the ARN of a role of this account.", shorten(role))));
    }
    let Some(master) = view.master() else { return Ok(()) };
    let role = ServiceRole::Other { service, role };
    let checked = master.replica().with_state(|state| master.check_service_trust(state, role, source_arn));
    checked.map(drop).map_err(|error: OperationError| {
        if error.kind == ErrorKind::AccessDenied { invalid(error.message) } else { from_operation(error) }
    })
}

/// Returns the token of a request that creates `resource` with `tags`. The resource must not have its generated
/// fields yet.
fn client_token(
    token: Option<&String>,
    resource: &impl prost::Message,
    tags: Option<&BTreeMap<String, String>>,
) -> Result<Option<ClientToken>, Error> {
    let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(None) };
    if token.len() > TOKEN_LENGTH_MAX {
        return Err(invalid(format!(
            "The clientRequestToken can have at most {TOKEN_LENGTH_MAX} characters."
        )));
    }
    let mut digest = Context::new(&SHA256);
    digest.update(&resource.encode_length_delimited_to_vec());
    for text in tags.into_iter().flatten().flat_map(<[&String; 2]>::from) {
        digest.update(&prost::Message::encode_length_delimited_to_vec(text));
    }
    Ok(Some(ClientToken { token: token.clone(), request_sha256: digest.finish().as_ref().to_vec() }))
}

/// Returns whether a request repeats the one that created a resource.
///
/// # Errors
///
/// Returns an error if it has that request's token, but other parameters.
fn is_retry(request: Option<&ClientToken>, original: Option<&ClientToken>) -> Result<bool, Error> {
    match request.zip(original).filter(|(request, original)| request.token == original.token) {
        Some((request, original)) if request != original => {
            Err(invalid("The clientRequestToken was already used for a request with other parameters."))
        }
        pair => Ok(pair.is_some()),
    }
}
