//! Authentication, rate limiting and auditing of every call. The wrapped service then acts for the caller, and its
//! operations authorize the call.

mod authenticate;
mod reauthorize;

use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::Duration;

use barque_operations::access::{Authorizer, EARLY_REFUSAL_BYTES, Requester};
use barque_operations::call::Call;
use bytes::{Buf, Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tower::Service;

use crate::call::{Api, MESSAGE_BYTES_MAX};
use crate::error::{ERROR_KEY, status};
use crate::intake::elements;
use crate::method::{Method, method};

/// Timeout for the first message of a call.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of strings and nested messages in a request. A task definition of the maximum size has fewer.
const ELEMENTS_MAX: usize = 20_000;
/// Size of the gRPC message prefix: a compression flag and a 4-byte length.
pub(crate) const PREFIX_BYTES: usize = 5;
/// The one RPC that the service kit's pipeline throttles, authorizes and audits, because its action is an input.
const INVOKE_PATH: &str = "/barque.control.v1.ResourceService/Invoke";

/// The request extension with which a front end in this process, such as the web console, passes the caller that it
/// has authenticated. Remote callers cannot set extensions.
#[derive(Debug, Clone)]
pub struct InProcess(pub Requester);

/// Middleware that begins each call and builds the inner service for its caller.
pub(crate) struct Guard<S> {
    api: Api,
    make_service: fn(Api) -> S,
}

impl<S> Guard<S> {
    pub(crate) const fn new(api: Api, make_service: fn(Api) -> S) -> Self {
        Self { api, make_service }
    }
}

impl<S> Clone for Guard<S> {
    fn clone(&self) -> Self {
        Self { api: self.api.clone(), make_service: self.make_service }
    }
}

impl<S: NamedService> NamedService for Guard<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for Guard<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let api = self.api.clone();
        let make_service = self.make_service;
        Box::pin(async move { Ok(serve(api, make_service, request).await.unwrap_or_else(Status::into_http)) })
    }
}

async fn serve<S>(
    api: Api,
    make_service: fn(Api) -> S,
    request: Request<Body>,
) -> Result<Response<Body>, Status>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    let (mut parts, body) = request.into_parts();
    let requester = authenticate::requester(&api, &parts).await?;
    parts.extensions.insert(requester.clone());
    let method =
        method(parts.uri.path()).ok_or_else(|| Status::unimplemented("this master has no such method"))?;
    let (message, body) = first_message(body).await?;

    let operations = &api.operations;
    let call = match method.mutating_action {
        Some(action) => operations.begin_action(&requester, action, Vec::new()),
        None => operations.begin_read(),
    };
    let caller_api = api.for_call(call.handle(requester.clone()));
    if parts.uri.path() == INVOKE_PATH {
        let Ok(response) = make_service(caller_api).call(Request::from_parts(parts, body)).await;
        return Ok(response);
    }

    let served = async {
        screen(&api, &requester, method, &message).await?;
        let mask = method.maskable.as_ref().map(|maskable| maskable.parse(&message)).transpose()?.flatten();
        if let Some(mask) = &mask {
            parts.extensions.insert(mask.clone());
        }

        let caller_operations = caller_api.operations.clone();
        let serving = call.serve(make_service(caller_api).call(Request::from_parts(parts, body)));
        let Ok(response) = if method.is_stream {
            reauthorize::serve(caller_operations, requester.principal.expires_at(), serving).await
        } else {
            serving.await
        };
        check_admission(&api, &requester, method, &call, &response)?;

        match mask {
            Some(mask) => mask.apply(response).await,
            None => Ok(response),
        }
    };
    let response = served.await.unwrap_or_else(Status::into_http);
    call.end(error_type(&response));
    Ok(response)
}

/// Applies the rate limit, and refuses a large message before it is decoded if that would be in vain or too costly.
async fn screen(api: &Api, requester: &Requester, method: &Method, message: &[u8]) -> Result<(), Status> {
    let action = method.actions.first().copied().unwrap_or(&method.name);
    api.operations.check_rate_limit(&requester.principal, action).map_err(status)?;
    if message.len() <= EARLY_REFUSAL_BYTES {
        return Ok(());
    }

    let authorizer = Authorizer::load(&api.operations, requester).await.map_err(status)?;
    require_any_action(&authorizer, method)?;
    elements::check(Some(method.descriptor.input()), message, ELEMENTS_MAX)
}

/// Refuses a caller that has no `Allow` for any action of the RPC.
fn require_any_action(authorizer: &Authorizer<'_>, method: &Method) -> Result<(), Status> {
    let results = method.actions.iter().map(|action| authorizer.require_any_allow(action));
    results.reduce(|first, next| next.or(first)).unwrap_or(Ok(())).map_err(status)
}

/// Replaces the response of a call that no operation has authorized, unless it is an error that reveals nothing.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other codes are errors that reveal nothing")]
fn check_admission(
    api: &Api,
    requester: &Requester,
    method: &Method,
    call: &Call,
    response: &Response<Body>,
) -> Result<(), Status> {
    let Err(defect) = call.require_admission() else { return Ok(()) };
    match Status::from_header_map(response.headers()).map_or(Code::Ok, |status| status.code()) {
        Code::Ok => Err(status(defect)),
        Code::InvalidArgument => {
            require_any_action(&Authorizer::local(&api.operations, requester).map_err(status)?, method)
        }
        // tonic reports a malformed message as an error of the server.
        Code::Internal if !response.headers().contains_key(ERROR_KEY) => {
            Err(Status::invalid_argument("failed to decode the request message"))
        }
        _ => Ok(()),
    }
}

/// Returns the error type in a response's headers, if any. The final status of a stream is not known yet at
/// this point.
fn error_type(response: &Response<Body>) -> Option<&str> {
    let text = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    let code = text("grpc-status").filter(|code| *code != "0")?;
    text(ERROR_KEY).or(Some(code))
}

async fn first_message(body: Body) -> Result<(Bytes, Body), Status> {
    let first = tokio::time::timeout(FIRST_MESSAGE_TIMEOUT, peek(body)).await;
    first.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))?
}

/// Returns the first message of a call, and a body that replays the whole request.
async fn peek(mut body: Body) -> Result<(Bytes, Body), Status> {
    let mut buffer = BytesMut::new();
    let message = loop {
        if let Some(mut prefix) = buffer.get(..PREFIX_BYTES) {
            let is_compressed = prefix.get_u8() != 0;
            let length = prefix.get_u32() as usize;
            if is_compressed || length > MESSAGE_BYTES_MAX {
                return Err(Status::out_of_range("the message is compressed or too large"));
            }
            if let Some(message) = buffer.get(PREFIX_BYTES..PREFIX_BYTES + length) {
                break Bytes::copy_from_slice(message);
            }
        }
        match body.frame().await.transpose()?.map(Frame::into_data) {
            Some(Ok(data)) => buffer.extend_from_slice(&data),
            Some(Err(_)) | None => return Err(Status::invalid_argument("the request has no message")),
        }
    };
    let replay = futures::stream::iter([Ok(Frame::data(buffer.freeze()))]);
    Ok((message, Body::new(StreamBody::new(replay.chain(BodyStream::new(body))))))
}
