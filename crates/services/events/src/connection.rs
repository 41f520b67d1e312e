//! Connections, which hold the credentials of API destinations.

use barque_aws_protocol::shape::Timestamp;
use barque_model::Scope;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Stored, Transaction, View};
use serde_json::Value;

use crate::resource::{self, optional};
use crate::shapes::{self, ConnectionAuthorizationType, ConnectionState, code, op};
use crate::stored::Connection;

/// Each type of authorization, with its member of `AuthParameters` and the values that this must have.
const TYPES: [(&str, &str, &[&str]); 3] = [
    ("BASIC", "BasicAuthParameters", &["/Username", "/Password"]),
    ("API_KEY", "ApiKeyAuthParameters", &["/ApiKeyName", "/ApiKeyValue"]),
    (
        "OAUTH_CLIENT_CREDENTIALS",
        "OAuthParameters",
        &[
            "/AuthorizationEndpoint",
            "/HttpMethod",
            "/ClientParameters/ClientID",
            "/ClientParameters/ClientSecret",
        ],
    ),
];

fn arn(scope: &Scope, connection: &Connection) -> String {
    resource::arn(scope, "events", &format!("connection/{}/{}", connection.name, connection.uuid))
}

/// Requires a permission on a resource whose ARN ends in a UUID. Policies may name it with or without one.
pub(crate) fn access_by_name(scope: &Scope, path: &str, uuid: Option<String>) -> Access {
    let arn = resource::arn(scope, "events", path);
    let uuid = uuid.unwrap_or_else(|| "00000000-0000-0000-0000-000000000000".to_owned());
    Access::on(arn.clone()).alias(format!("{arn}/{uuid}"))
}

pub(crate) fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    let uuid = view.get::<Connection>(name)?.map(|connection| connection.value.uuid);
    Ok(access_by_name(view.scope(), &format!("connection/{name}"), uuid))
}

fn missing(name: &str) -> Error {
    Error::new(code::RESOURCE_NOT_FOUND, format!("Connection '{name}' does not exist."))
}

fn find(view: &View<'_>, name: &str) -> Result<Stored<Connection>, Error> {
    view.get::<Connection>(name)?.ok_or_else(|| missing(name))
}

pub(crate) fn name_in(arn: &str) -> &str {
    arn.split('/').nth(1).unwrap_or_default()
}

pub(crate) fn find_by_arn(view: &View<'_>, text: &str) -> Result<Stored<Connection>, Error> {
    let found = view.get::<Connection>(name_in(text))?;
    found.filter(|connection| arn(view.scope(), connection) == text).ok_or_else(|| missing(text))
}

/// Decrypts the `AuthParameters` of a connection.
pub(crate) fn open(view: &View<'_>, connection: &Stored<Connection>) -> Result<Value, Error> {
    let plaintext = connection.secret.as_ref().map(|secret| view.open(secret)).transpose()?;
    Ok(serde_json::from_slice(&plaintext.unwrap_or_default()).unwrap_or_default())
}

/// Validates the parameters against the connection's type, and stores both.
fn save(tx: &mut Transaction<'_>, connection: &mut Connection, mut parameters: Value) -> Result<(), Error> {
    for (kind, member, required) in TYPES {
        if kind != connection.authorization_type {
            parameters.as_object_mut().and_then(|members| members.remove(member));
        } else if let Some(path) =
            required.iter().find(|path| !parameters[member].pointer(path).is_some_and(Value::is_string))
        {
            return Err(Error::invalid(format!(
                "The authorization type {kind} requires {member}{}.",
                path.replace('/', ".")
            )));
        }
    }
    parameters["OAuthParameters"]
        .get("AuthorizationEndpoint")
        .and_then(Value::as_str)
        .map(crate::call::parse_url)
        .transpose()?;
    let mut public = parameters.clone();
    remove_secrets(&mut public);
    (connection.public_parameters, connection.modified_at_ms) = (public.to_string(), tx.now().0);
    tx.put(connection)?;
    Ok(tx.set_secret::<Connection>(&connection.name, Some(parameters.to_string().as_bytes()))?)
}

fn remove_secrets(value: &mut Value) {
    if let Some(members) = value.as_object_mut() {
        let is_secret = members.get("IsValueSecret") == Some(&Value::Bool(true));
        members.retain(|name, _| {
            !(matches!(name.as_str(), "Password" | "ApiKeyValue" | "ClientSecret")
                || is_secret && name == "Value")
        });
        members.values_mut().for_each(remove_secrets);
    }
    value.as_array_mut().into_iter().flatten().for_each(remove_secrets);
}

impl Mutation for op::CreateConnection {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "Description",
        "AuthorizationType",
        "AuthParameters.BasicAuthParameters",
        "AuthParameters.ApiKeyAuthParameters",
        "AuthParameters.OAuthParameters",
        "AuthParameters.InvocationHttpParameters",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if tx.get::<Connection>(&input.name)?.is_some() {
            return Err(Error::new(
                code::RESOURCE_ALREADY_EXISTS,
                format!("Connection '{}' already exists.", input.name),
            ));
        }
        let mut connection = Connection {
            name: input.name.clone(),
            uuid: tx.uuid(),
            description: input.description.clone().unwrap_or_default(),
            authorization_type: input.authorization_type.as_str().to_owned(),
            created_at_ms: tx.now().0,
            ..Connection::default()
        };
        save(tx, &mut connection, input.auth_parameters.clone())?;
        Ok(shapes::CreateConnectionResponse {
            connection_arn: Some(arn(tx.scope(), &connection)),
            connection_state: Some(ConnectionState::Authorized),
            creation_time: Some(Timestamp::from_ms(connection.created_at_ms)),
            last_modified_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
        })
    }
}

impl Mutation for op::UpdateConnection {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "Description",
        "AuthorizationType",
        "AuthParameters.BasicAuthParameters",
        "AuthParameters.ApiKeyAuthParameters",
        "AuthParameters.OAuthParameters",
        "AuthParameters.InvocationHttpParameters",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let stored = find(tx, &input.name)?;
        // Each member is replaced as a whole, so a stored secret cannot be directed to another authorization endpoint.
        let old = open(tx, &stored)?;
        let new = input.auth_parameters.clone().unwrap_or_default();
        let members = [old, new].into_iter().flat_map(|each| each.as_object().cloned().unwrap_or_default());
        let parameters = members.filter(|(_, member)| !member.is_null()).collect();
        let mut connection = stored.value;
        connection.description = input.description.clone().unwrap_or(connection.description);
        if let Some(kind) = input.authorization_type {
            kind.as_str().clone_into(&mut connection.authorization_type);
        }
        save(tx, &mut connection, parameters)?;
        Ok(shapes::UpdateConnectionResponse {
            connection_arn: Some(arn(tx.scope(), &connection)),
            connection_state: Some(ConnectionState::Authorized),
            creation_time: Some(Timestamp::from_ms(connection.created_at_ms)),
            last_modified_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
            last_authorized_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
        })
    }
}

impl Mutation for op::DeleteConnection {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let connection = find(tx, &input.name)?;
        tx.delete::<Connection>(&input.name)?;
        Ok(shapes::DeleteConnectionResponse {
            connection_arn: Some(arn(tx.scope(), &connection)),
            connection_state: Some(ConnectionState::Deleting),
            creation_time: Some(Timestamp::from_ms(connection.created_at_ms)),
            last_modified_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
            last_authorized_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
        })
    }
}

impl Query for op::DescribeConnection {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let connection = find(view, &input.name)?;
        Ok(shapes::DescribeConnectionResponse {
            name: Some(connection.name.clone()),
            description: optional(&connection.description),
            authorization_type: ConnectionAuthorizationType::parse(&connection.authorization_type),
            auth_parameters: serde_json::from_str(&connection.public_parameters).ok(),
            connection_arn: Some(arn(view.scope(), &connection)),
            connection_state: Some(ConnectionState::Authorized),
            creation_time: Some(Timestamp::from_ms(connection.created_at_ms)),
            last_modified_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
            last_authorized_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
            ..Default::default()
        })
    }
}

impl Query for op::ListConnections {
    const FIELDS: &'static [&'static str] = &["NamePrefix", "ConnectionState", "NextToken", "Limit"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = Page::new("connections", input.next_token.as_deref(), input.limit.unwrap_or(100))?;
        let listed = view.list::<Connection>(input.name_prefix.as_deref().unwrap_or_default(), page.after());
        let (connections, next_token) = page.collect(listed, |connection| {
            let shape = shapes::Connection {
                name: Some(connection.name.clone()),
                authorization_type: ConnectionAuthorizationType::parse(&connection.authorization_type),
                state_reason: None,
                connection_arn: Some(arn(view.scope(), connection)),
                connection_state: Some(ConnectionState::Authorized),
                creation_time: Some(Timestamp::from_ms(connection.created_at_ms)),
                last_modified_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
                last_authorized_time: Some(Timestamp::from_ms(connection.modified_at_ms)),
            };
            Ok(input
                .connection_state
                .is_none_or(|state| state == ConnectionState::Authorized)
                .then_some(shape))
        })?;
        Ok(shapes::ListConnectionsResponse { connections: Some(connections), next_token })
    }
}
