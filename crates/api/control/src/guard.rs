//! Authentication, rate limiting and authorization of every call. The wrapped service then acts as the
//! caller's principal.

mod reauthorize;

use std::convert::Infallible;
use std::task::{Context, Poll};
use std::time::{Duration, UNIX_EPOCH};

use barque_identity::{Caller, Peer, Role};
use barque_model::Timestamp;
use barque_operations::Consistency;
use barque_operations::access::{Attempt, Effect, Principal, Requester, Rule};
use barque_operations::call::Call;
use bytes::{Buf, Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost_reflect::{DynamicMessage, Kind, SerializeOptions};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

use crate::access::VOCABULARY;
use crate::call::{Api, MESSAGE_BYTES_MAX};
use crate::error::{ERROR_KEY, status};
use crate::method::{Method, method};
use crate::read_mask::{self, ReadMask};
use reauthorize::Grant;

/// Timeout for the first message of a call.
const FIRST_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Size of the gRPC message prefix: a compression flag and a 4-byte length.
pub(crate) const PREFIX_BYTES: usize = 5;
/// The one RPC that the service kit's pipeline throttles, authorizes and audits, because its action is an input.
const INVOKE_PATH: &str = "/barque.control.v1.Resources/Invoke";

/// The request extension with which a front end in this process, such as the web console, passes the caller that it
/// has authenticated. Remote callers cannot set extensions.
#[derive(Debug, Clone)]
pub struct InProcess(pub Requester);

/// Middleware that authorizes each call and builds the inner service for its caller.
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
        Box::pin(async move {
            let admitted = match authenticate(&request) {
                Ok(requester) => admit(&api, requester, request).await,
                Err(rejection) => Err(rejection),
            };
            let Admitted { principal, request, call, grant } = match admitted {
                Ok(admitted) => admitted,
                Err(rejection) => return Ok(rejection.into_http()),
            };
            let mask = request.extensions().get::<ReadMask>().cloned();
            let serving = make_service(api.with_principal(&principal)).call(request);
            let serving = async {
                match &call {
                    Some(call) => call.execute(serving).await,
                    None => serving.await,
                }
            };
            let response = match grant {
                Some(grant) => reauthorize::serve(grant, serving).await?,
                None => serving.await?,
            };
            let response = match mask {
                Some(mask) => mask.apply(response).await.unwrap_or_else(Status::into_http),
                None => response,
            };
            if let Some(call) = call {
                call.end(error_type(&response));
            }
            Ok(response)
        })
    }
}

/// Returns the error type in a response's headers, if any. The final status of a stream is not known yet at
/// this point.
fn error_type(response: &Response<Body>) -> Option<&str> {
    let text = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    let code = text("grpc-status").filter(|code| *code != "0")?;
    text(ERROR_KEY).or(Some(code))
}

/// Identifies the caller. The listener has already authenticated it; a connection without peer information is
/// rejected.
fn authenticate(request: &Request<Body>) -> Result<Requester, Status> {
    if let Some(InProcess(requester)) = request.extensions().get() {
        return Ok(requester.clone());
    }
    let peer = request.extensions().get::<Peer>();
    let (principal, is_tls) = match peer.map(|peer| &peer.caller) {
        Some(Caller::Unchecked) => (Principal::Root, false),
        Some(Caller::Authenticated(identity)) if identity.role() == Role::Operator => {
            let issued_at = peer.and_then(|peer| peer.issued_at?.duration_since(UNIX_EPOCH).ok());
            let issued_at = Timestamp(issued_at.unwrap_or_default().as_secs().saturating_mul(1000));
            (Principal::Operator(identity.name().to_owned(), issued_at), true)
        }
        Some(Caller::Authenticated(_) | Caller::Expired(_) | Caller::Revoked(_) | Caller::Anonymous)
        | None => {
            return Err(Status::unauthenticated("this call requires an operator certificate"));
        }
    };
    let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
    Ok(Requester { principal, access_key_id: None, source, is_tls })
}

/// An authorized call.
struct Admitted {
    /// The principal that the call acts as.
    principal: Principal,
    request: Request<Body>,
    /// `None` for a unary read by an unrestricted caller, which needs neither authorization nor an audit
    /// record.
    call: Option<Call>,
    /// Set for streams, which are reauthorized periodically because policies can change while they are open.
    grant: Option<Grant>,
}

/// Applies the rate limit and authorizes the call. The first message is always awaited here, under a timeout,
/// but is decoded only if authorization or the audit trail needs it.
async fn admit(api: &Api, requester: Requester, request: Request<Body>) -> Result<Admitted, Status> {
    let (mut parts, body) = request.into_parts();
    parts.extensions.insert(requester.clone());
    if parts.uri.path() == INVOKE_PATH {
        let (_, body) = first_message(body).await?;
        let principal = requester.principal;
        return Ok(Admitted {
            principal,
            request: Request::from_parts(parts, body),
            call: None,
            grant: None,
        });
    }
    let path = parts.uri.path();
    let is_limited = api.operations.is_limited(&requester.principal);
    let method = method(path);
    let rules = method.and_then(|method| method.rules);
    if rules.is_none() && is_limited {
        return Err(Status::permission_denied(format!("{path} is for administrators only")));
    }
    let action = rules.and_then(<[Rule]>::first).map_or(path, |rule| rule.action);
    let rate_check = api.operations.check_rate_limit(&requester.principal, action).map_err(status);
    let (message, body) = first_message(body).await?;
    let mutates = |rules: &[Rule]| rules.iter().any(|rule| rule.effect == Effect::Changes);
    let is_streaming = method.is_some_and(|method| method.is_stream);
    let into_request = |mut parts: Parts| {
        let maskable = method.and_then(|method| method.maskable.as_ref());
        if let Some(mask) = maskable.map(|maskable| maskable.parse(&message)).transpose()?.flatten() {
            parts.extensions.insert(mask);
        }
        Ok::<_, Status>(Request::from_parts(parts, body))
    };
    let Some(rules) = rules.filter(|rules| is_limited || is_streaming || mutates(rules)) else {
        rate_check?;
        let principal = requester.principal;
        let request = into_request(parts)?;
        return Ok(Admitted { principal, request, call: None, grant: None });
    };
    let input = method
        .and_then(|method| decode_to_json(method, &message))
        .ok_or_else(|| Status::invalid_argument("failed to decode the request message"))?;
    let rules: Vec<&'static Rule> = Rule::applicable(rules, &input).collect();
    let attempt = |rule: &&'static Rule| Attempt {
        requester: &requester,
        rule,
        vocabulary: &VOCABULARY,
        input: &input,
    };
    let attempts: Vec<Attempt<'_>> = rules.iter().map(attempt).collect();
    let call = api.operations.begin(&attempts);
    // A stale read is authorized against the same stale state, so it returns nothing newer than the
    // permission that allowed it.
    let is_stale = input["stale"] == true && rules.iter().all(|rule| rule.effect == Effect::Reads);
    let consistency = if is_stale { Consistency::Stale } else { Consistency::Linearizable };
    let admitted = match rate_check {
        Ok(()) => call.admit(&attempts, consistency).await.map_err(status),
        Err(rejection) => Err(rejection),
    };
    if let Err(rejection) = admitted {
        call.end(rejection.metadata().get(ERROR_KEY).and_then(|kind| kind.to_str().ok()));
        return Err(rejection);
    }
    let principal = requester.principal.clone();
    let operations = api.operations.clone();
    let grant = is_streaming.then(|| Grant { operations, requester, rules, input });
    Ok(Admitted { principal, request: into_request(parts)?, call: Some(call), grant })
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

/// Decodes a request to JSON, omitting its `bytes` fields, and its read mask, whose paths may have no JSON form.
fn decode_to_json(method: &Method, message: &[u8]) -> Option<Value> {
    let input = method.descriptor.input();
    let mut message = DynamicMessage::decode(input.clone(), message).ok()?;
    for field in
        input.fields().filter(|field| field.kind() == Kind::Bytes || field.name() == read_mask::FIELD_NAME)
    {
        message.clear_field(&field);
    }
    let options = SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
    message.serialize_with_options(serde_json::value::Serializer, &options).ok()
}
