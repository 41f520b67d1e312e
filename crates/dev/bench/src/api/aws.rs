//! Signed calls to the AWS endpoint.

use super::operation::Operation;
use crate::peers::Access;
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
use serde_json::json;
use std::time::SystemTime;

const TARGET: &str = "AmazonEC2ContainerServiceV20141113";

/// A client that repeats one request. It signs only once, because signatures stay valid for minutes and
/// signing is not being measured.
pub(super) struct Client {
    http: HttpClient<HttpConnector, Full<Bytes>>,
    request: Request<Full<Bytes>>,
}

impl Client {
    pub(super) async fn connect(
        access: &Access,
        number: usize,
        operation: Operation,
        task: &str,
    ) -> anyhow::Result<Self> {
        let address = access.aws.get(number % access.aws.len().max(1)).context("no master is available")?;
        let body = match operation {
            Operation::DescribeTasks => json!({ "tasks": [task] }),
            Operation::ListTasks => json!({ "serviceName": SERVICE }),
            Operation::RunTask => json!({ "taskDefinition": FAMILY }),
        };
        let request = signed(access, &format!("{address}/"), operation, body.to_string())?;
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let client = Self { http: HttpClient::builder(TokioExecutor::new()).build(connector), request };
        // Opens the connection before measuring starts, and surfaces a rejection early.
        if operation != Operation::RunTask {
            client.call().await?;
        }
        Ok(client)
    }

    pub(super) async fn call(&self) -> anyhow::Result<()> {
        let response = self.http.request(self.request.clone()).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        if status == StatusCode::OK {
            return Ok(());
        }
        Err(anyhow!("the AWS endpoint rejected a call: {status}: {}", String::from_utf8_lossy(&body)))
    }
}

fn signed(
    access: &Access,
    url: &str,
    operation: Operation,
    body: String,
) -> anyhow::Result<Request<Full<Bytes>>> {
    let target = format!("{TARGET}.{operation:?}");
    let headers = [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", &target)];
    let identity =
        Credentials::new(&access.access_key_id, &access.secret_access_key, None, None, "bench").into();
    let params = SigningParams::builder()
        .identity(&identity)
        .region(&access.region)
        .name("ecs")
        .time(SystemTime::now())
        .settings(SigningSettings::default())
        .build()?
        .into();
    let signable =
        SignableRequest::new("POST", url, headers.into_iter(), SignableBody::Bytes(body.as_bytes()));
    let signed = signable.and_then(|request| sign(request, &params))?;
    let (signature, _) = signed.into_parts();
    let mut request = Request::post(url);
    for (name, value) in headers.into_iter().chain(signature.headers()) {
        request = request.header(name, value);
    }
    request.body(Full::new(body.into())).map_err(anyhow::Error::from)
}
