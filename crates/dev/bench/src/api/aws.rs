//! Signed calls to the AWS endpoint.

use super::operation::Operation;
use crate::peers::{Access, CLUSTER, value};
use crate::population::{FAMILY, SERVICE};
use anyhow::{Context, anyhow};
use aws_credential_types::Credentials;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};
use std::time::SystemTime;

const TARGET: &str = "AmazonEC2ContainerServiceV20141113";

type Http = HttpClient<HttpConnector, Full<Bytes>>;

/// A client that alternates between two requests, which differ only if they set a tag. It signs them only once,
/// because signatures stay valid for minutes and signing is not being measured.
pub(super) struct Client {
    http: Http,
    requests: [Request<Full<Bytes>>; 2],
}

impl Client {
    pub(super) async fn connect(
        access: &Access,
        credentials: &Credentials,
        number: usize,
        operation: Operation,
        task: &str,
    ) -> anyhow::Result<Self> {
        let address = access.aws.get(number % access.aws.len().max(1)).context("no master is available")?;
        let body = |turn: u64| match operation {
            Operation::DescribeTasks => json!({ "tasks": [task] }),
            Operation::ListTasks => json!({ "serviceName": SERVICE }),
            Operation::TagResource => {
                let tag = json!({ "key": "value", "value": value(2 * number as u64 + turn) });
                json!({ "resourceArn": CLUSTER, "tags": [tag] })
            }
            Operation::RunTask => json!({ "taskDefinition": FAMILY }),
        };
        let action = format!("{operation:?}");
        let request = |turn| ecs_request(credentials, &access.region, address, &action, &body(turn));
        let client = Self { http: connect(), requests: [request(0)?, request(1)?] };
        // Opens the connection before measuring starts, and surfaces a rejection early.
        if operation != Operation::RunTask {
            client.call(1).await?;
        }
        Ok(client)
    }

    pub(super) async fn call(&self, number: u64) -> anyhow::Result<()> {
        send(&self.http, self.requests[usize::from(number % 2 == 1)].clone()).await.map(drop)
    }
}

/// Returns a signed request for an ECS action, such as `RunTask`.
pub(crate) fn ecs_request(
    credentials: &Credentials,
    region: &str,
    address: &str,
    action: &str,
    body: &Value,
) -> anyhow::Result<Request<Full<Bytes>>> {
    let target = format!("{TARGET}.{action}");
    let headers = [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", &target)];
    signed(credentials, (region, "ecs"), address, &headers, body.to_string())
}

/// Returns a client that connects on its first request.
pub(super) fn connect() -> Http {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    HttpClient::builder(TokioExecutor::new()).build(connector)
}

/// Returns the body of a successful response.
pub(super) async fn send(http: &Http, request: Request<Full<Bytes>>) -> anyhow::Result<Bytes> {
    let response = http.request(request).await?;
    let status = response.status();
    let body = response.into_body().collect().await?.to_bytes();
    if status == StatusCode::OK {
        return Ok(body);
    }
    Err(anyhow!("the AWS endpoint rejected a call: {status}: {}", String::from_utf8_lossy(&body)))
}

pub(super) fn signed(
    credentials: &Credentials,
    (region, service): (&str, &str),
    address: &str,
    headers: &[(&str, &str)],
    body: String,
) -> anyhow::Result<Request<Full<Bytes>>> {
    let url = format!("{address}/");
    let identity = credentials.clone().into();
    let params = SigningParams::builder()
        .identity(&identity)
        .region(region)
        .name(service)
        .time(SystemTime::now())
        .settings(SigningSettings::default())
        .build()?
        .into();
    let signable =
        SignableRequest::new("POST", &url, headers.iter().copied(), SignableBody::Bytes(body.as_bytes()));
    let signed = signable.and_then(|request| sign(request, &params))?;
    let (signature, _) = signed.into_parts();
    let mut request = Request::post(&url);
    for (name, value) in headers.iter().copied().chain(signature.headers()) {
        request = request.header(name, value);
    }
    request.body(Full::new(body.into())).map_err(anyhow::Error::from)
}
