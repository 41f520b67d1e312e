//! Calls API destinations. No failure quotes a URL or a response, which may contain secrets.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use barque_context::{Consistency, MasterContext};
use barque_service_kit::{Access, Error, Guard, read};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER};
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value;
use tokio::time::Instant;

use super::network::{parse_url, request, to_failure};
use super::{Call, Failure, Retry};
use crate::{connection, destination};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// The headers that determine the framing and routing of a request. AWS removes them too.
const RESERVED_HEADERS: [&str; 7] =
    ["host", "connection", "content-length", "transfer-encoding", "te", "trailer", "upgrade"];
const TOKEN_RESPONSE_BYTES_MAX: usize = 64 << 10;

#[derive(Default)]
struct Sessions {
    /// When each destination's rate limit allows the next call.
    next_calls: Mutex<HashMap<String, Instant>>,
    /// OAuth access tokens and their expiry, by the version of their connection.
    tokens: Mutex<HashMap<String, (String, Instant)>>,
}

pub(super) async fn invoke(call: &Call<'_>, name: &str) -> Result<(), Failure> {
    let master = call.master;
    let arn = &call.delivery.target_arn;
    let load = read(master, Consistency::Stale, |view| {
        let destination = destination::find_by_arn(view, name, arn)?;
        let connection = connection::find_by_arn(view, &destination.connection_arn)?;
        let version = format!("{}/{}", connection.uuid, connection.modified_at_ms);
        Ok::<_, Error>((destination, version, connection::open(view, &connection)?))
    });
    let guard = Guard {
        master,
        requester: &call.requester,
        action: "events:InvokeApiDestination",
        is_audited: false,
    };
    let access =
        |view: &barque_service_kit::View<'_>| Ok::<Vec<Access>, _>(vec![destination::access(view, name)?]);
    let (destination, version, auth) = guard.run(access, load).await?;

    let shared = &auth["InvocationHttpParameters"];
    // The connection's parameters take precedence over the target's.
    let merged = |member| entries(&call.parameters[member]).chain(pairs(&shared[member]));
    let url =
        with_query(fill_path(&destination.endpoint, &call.parameters)?, merged("QueryStringParameters"));
    let api_key = &auth["ApiKeyAuthParameters"];
    let api_key = api_key["ApiKeyName"].as_str().zip(api_key["ApiKeyValue"].as_str());
    let mut headers =
        to_headers(merged("HeaderParameters").chain(api_key), "application/json; charset=utf-8")?;
    let basic = &auth["BasicAuthParameters"];
    let token = match auth.get("OAuthParameters") {
        Some(oauth) => Some(access_token(master, &version, oauth).await?),
        None => None,
    };
    if token.is_some() || basic.is_object() {
        headers.remove(AUTHORIZATION);
    }
    let mut request = request(master, method(&destination.method), url).await?.headers(headers);
    if let Some(token) = token {
        request = request.bearer_auth(token);
    } else if let Some(user) = basic["Username"].as_str() {
        request = request.basic_auth(user, basic["Password"].as_str());
    }
    if !matches!(destination.method.as_str(), "GET" | "HEAD") {
        request = request.body(body(&call.payload, &shared["BodyParameters"]));
    }
    let sessions = master.local::<Sessions>();
    tokio::time::sleep_until(reserve(&sessions, &destination.uuid, destination.calls_per_second_max)).await;
    let response = send(request).await?;
    if matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::PROXY_AUTHENTICATION_REQUIRED) {
        sessions.tokens.lock().remove(&version);
    }
    check_status("endpoint", &response)
}

/// Returns the time at which the destination's rate limit allows a call.
fn reserve(sessions: &Sessions, destination: &str, calls_per_second: u32) -> Instant {
    let mut next_calls = sessions.next_calls.lock();
    let now = Instant::now();
    next_calls.retain(|_, at| *at > now);
    let next = next_calls.entry(destination.to_owned()).or_insert(now);
    std::mem::replace(next, *next + Duration::from_secs(1) / calls_per_second.max(1))
}

/// Returns a cached access token, or requests one with the client credentials.
async fn access_token(master: &MasterContext, version: &str, oauth: &Value) -> Result<String, Failure> {
    let sessions = master.local::<Sessions>();
    sessions.tokens.lock().retain(|_, (_, expiry)| *expiry > Instant::now());
    if let Some((token, _)) = sessions.tokens.lock().get(version) {
        return Ok(token.clone());
    }
    let parameters = &oauth["OAuthHttpParameters"];
    let client_id = &oauth["ClientParameters"]["ClientID"];
    let url = parse_url(oauth["AuthorizationEndpoint"].as_str().unwrap_or_default())?;
    let url = with_query(url, pairs(&parameters["QueryStringParameters"]));
    let fields =
        [("grant_type", "client_credentials")].into_iter().chain(pairs(&parameters["BodyParameters"]));
    let encode = |(key, value)| {
        format!("{}={}", utf8_percent_encode(key, ESCAPED), utf8_percent_encode(value, ESCAPED))
    };
    let form: Vec<_> = fields.collect::<BTreeMap<_, _>>().into_iter().map(encode).collect();
    let request = request(master, method(oauth["HttpMethod"].as_str().unwrap_or_default()), url).await?;
    let request = request
        .headers(to_headers(pairs(&parameters["HeaderParameters"]), "application/x-www-form-urlencoded")?)
        .basic_auth(
            client_id.as_str().unwrap_or_default(),
            oauth["ClientParameters"]["ClientSecret"].as_str(),
        );
    let response = send(request.body(form.join("&"))).await?;
    check_status("authorization endpoint", &response)?;
    let bytes = barque_outbound::read(response, TOKEN_RESPONSE_BYTES_MAX).await.map_err(to_failure)?;
    let grant: Value = serde_json::from_slice(&bytes).unwrap_or_default();
    let token = grant["access_token"]
        .as_str()
        .ok_or_else(|| Failure::transient("The authorization endpoint returned no access token."))?;
    let lifetime_s = grant["expires_in"].as_u64().unwrap_or(3600).min(86_400).saturating_sub(60);
    sessions
        .tokens
        .lock()
        .insert(version.to_owned(), (token.to_owned(), Instant::now() + Duration::from_secs(lifetime_s)));
    Ok(token.to_owned())
}

/// Iterates over a target's parameters, which are a map.
fn entries(map: &Value) -> impl Iterator<Item = (&str, &str)> {
    map.as_object().into_iter().flatten().filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
}

/// Iterates over a connection's parameters, which are a list.
fn pairs(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    list.as_array().into_iter().flatten().filter_map(|pair| pair["Key"].as_str().zip(pair["Value"].as_str()))
}

fn method(name: &str) -> Method {
    name.parse().unwrap_or(Method::POST)
}

/// Replaces the wildcards in the endpoint's path with the target's values.
fn fill_path(endpoint: &str, parameters: &Value) -> Result<Url, Failure> {
    let mut url = parse_url(endpoint)?;
    let mut path = url.path().to_owned();
    for value in parameters["PathParameterValues"].as_array().into_iter().flatten().filter_map(Value::as_str)
    {
        if matches!(value, "." | "..") {
            return Err(Failure::permanent("A path parameter must not be '.' or '..'."));
        }
        path = path.replacen('*', &utf8_percent_encode(value, ESCAPED).to_string(), 1);
    }
    url.set_path(&path);
    Ok(url)
}

fn with_query<'a>(mut url: Url, parameters: impl Iterator<Item = (&'a str, &'a str)>) -> Url {
    for (key, value) in parameters.collect::<BTreeMap<_, _>>() {
        url.query_pairs_mut().append_pair(key, value);
    }
    url
}

fn to_headers<'a>(
    parameters: impl Iterator<Item = (&'a str, &'a str)>,
    content_type: &'static str,
) -> Result<HeaderMap, Failure> {
    let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
    for (name, value) in parameters {
        let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
        let (name, value) =
            header.ok_or_else(|| Failure::permanent(format!("The header {name} is not valid.")))?;
        if !RESERVED_HEADERS.contains(&name.as_str()) {
            headers.insert(name, value);
        }
    }
    Ok(headers)
}

/// Adds the connection's body parameters to a payload that is a JSON object.
fn body(payload: &[u8], parameters: &Value) -> Vec<u8> {
    let object =
        pairs(parameters).next().and_then(|_| serde_json::from_slice::<serde_json::Map<_, _>>(payload).ok());
    let Some(mut object) = object else { return payload.to_vec() };
    object.extend(pairs(parameters).map(|(key, value)| (key.to_owned(), value.into())));
    Value::Object(object).to_string().into_bytes()
}

async fn send(request: RequestBuilder) -> Result<Response, Failure> {
    request.send().await.map_err(to_failure)
}

pub(super) fn check_status(subject: &str, response: &Response) -> Result<(), Failure> {
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let parse = |text: &str| {
        let date = || jiff::fmt::rfc2822::parse(text).ok().map(|date| date.timestamp().as_second());
        text.parse::<i64>().ok().or_else(|| Some((date()? - jiff::Timestamp::now().as_second()).max(0)))
    };
    let delay_s =
        response.headers().get(RETRY_AFTER).and_then(|value| parse(value.to_str().ok()?)).unwrap_or_default();
    // As on AWS, a negative delay ends the retries.
    let retry = match u64::try_from(delay_s) {
        Ok(delay_s) if status.is_server_error() || matches!(status.as_u16(), 401 | 407 | 409 | 429) => {
            Retry::After { delay_ms_min: delay_s.saturating_mul(1000) }
        }
        _ => Retry::Never,
    };
    Err(Failure { cause: format!("The {subject} responded with {status}."), retry })
}
