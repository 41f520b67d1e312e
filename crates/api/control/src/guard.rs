//! Before every call: who makes it, and may he? What is behind the guard acts in his name.

mod lasting;

use std::convert::Infallible;
use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::Duration;

use barque_identity::{Caller, Peer, Role};
use barque_operations::Consistency;
use barque_operations::access::{Asker, Attempt, Effect, Principal, Rule};
use barque_operations::call::Call;
use bytes::{Buf, Bytes, BytesMut};
use futures::StreamExt;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, SerializeOptions,
};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;

use crate::access::{VOCABULARY, rules};
use crate::call::{Api, MESSAGE_BYTES_MAX};
use crate::error::{ERROR_KEY, status};
use lasting::Right;

/// How long a caller may wait with the first message of a call.
const FIRST_MESSAGE_TIME_MAX: Duration = Duration::from_secs(10);
/// Before each message: a byte that says whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;

static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(barque_proto::DESCRIPTORS)
        .expect("the descriptors were made when this was built, and a test reads them")
});

/// A service that is made anew for each caller.
pub(crate) struct Guard<S> {
    api: Api,
    serve: fn(Api) -> S,
}

impl<S> Guard<S> {
    pub(crate) const fn new(api: Api, serve: fn(Api) -> S) -> Self {
        Self { api, serve }
    }
}

impl<S> Clone for Guard<S> {
    fn clone(&self) -> Self {
        Self { api: self.api.clone(), serve: self.serve }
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
        let (api, serve) = (self.api.clone(), self.serve);
        Box::pin(async move {
            let admitted = match asker(&request) {
                Ok(asker) => admit(&api, asker, request).await,
                Err(refusal) => Err(refusal),
            };
            let Admitted { principal, request, call, right } = match admitted {
                Ok(admitted) => admitted,
                Err(refusal) => return Ok(refusal.into_http()),
            };
            let serving = serve(api.in_the_name_of(&principal)).call(request);
            let serving = async {
                match &call {
                    Some(call) => call.carry_out(serving).await,
                    None => serving.await,
                }
            };
            let response = match right {
                Some(right) => lasting::serve(right, serving).await?,
                None => serving.await?,
            };
            if let Some(call) = call {
                call.end(error(&response));
            }
            Ok(response)
        })
    }
}

/// The type of error that a response has, if it has any. What a stream ends with is not known yet.
fn error(response: &Response<Body>) -> Option<&str> {
    let text = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    let code = text("grpc-status").filter(|code| *code != "0")?;
    text(ERROR_KEY).or(Some(code))
}

/// Who makes a call. The gate has let him in; here a connection of unknown make is nobody's either.
fn asker(request: &Request<Body>) -> Result<Asker, Status> {
    let peer = request.extensions().get::<Peer>();
    let (principal, is_tls) = match peer.map(|peer| &peer.caller) {
        Some(Caller::Unchecked) => (Principal::Root, false),
        Some(Caller::Known(identity)) if identity.role() == Role::Operator => {
            (Principal::Operator(identity.name().to_owned()), true)
        }
        Some(Caller::Known(_) | Caller::Expired(_) | Caller::Revoked(_) | Caller::Anonymous) | None => {
            return Err(Status::unauthenticated("only operators may call this"));
        }
    };
    let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
    Ok(Asker { principal, access_key_id: None, source, is_tls })
}

/// A call that was let in.
struct Admitted {
    /// In whose name it acts.
    principal: Principal,
    request: Request<Body>,
    /// None where policies do not bind the caller, and nothing is changed or goes on.
    call: Option<Call>,
    /// Looked at again for as long as it goes on, if it does: policies can come to bind him meanwhile.
    right: Option<Right>,
}

/// Lets in a call that its caller may make, and not too often for now. What its message says is looked at only to judge that, or to
/// record what is to change; that it comes at all is waited for here, where there is an end to it.
async fn admit(api: &Api, asker: Asker, request: Request<Body>) -> Result<Admitted, Status> {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path();
    let is_limited = api.operations.is_limited(&asker.principal);
    let rules = rules(path);
    if rules.is_none() && is_limited {
        return Err(Status::permission_denied(format!("{path} is for administrators only")));
    }
    let action = rules.and_then(<[Rule]>::first).map_or(path, |rule| rule.action);
    let counted = api.operations.count_call(&asker.principal, action).map_err(status);
    let first = tokio::time::timeout(FIRST_MESSAGE_TIME_MAX, peek(body)).await;
    let (message, body) =
        first.map_err(|_| Status::deadline_exceeded("the first message did not come"))??;
    let changes = |rules: &[Rule]| rules.iter().any(|rule| rule.effect == Effect::Changes);
    let goes_on = is_stream(path);
    let Some(rules) = rules.filter(|rules| is_limited || goes_on || changes(rules)) else {
        let (principal, request) = (asker.principal, Request::from_parts(parts, body));
        return counted.map(|()| Admitted { principal, request, call: None, right: None });
    };
    let input = read(path, &message).ok_or_else(|| Status::invalid_argument("the message cannot be read"))?;
    let rules: Vec<&'static Rule> = Rule::holding(rules, &input).collect();
    let attempt =
        |rule: &&'static Rule| Attempt { asker: &asker, rule, vocabulary: &VOCABULARY, input: &input };
    let attempts: Vec<Attempt<'_>> = rules.iter().map(attempt).collect();
    let call = api.operations.begin(&attempts);
    // Who reads an old state is judged by that: he sees nothing that is newer than his right to see it.
    let is_stale = input["stale"] == true && rules.iter().all(|rule| rule.effect == Effect::Reads);
    let consistency = if is_stale { Consistency::Stale } else { Consistency::Linearizable };
    let admitted = match counted {
        Ok(()) => call.admit(&attempts, consistency).await.map_err(status),
        Err(refusal) => Err(refusal),
    };
    if let Err(refusal) = admitted {
        call.end(refusal.metadata().get(ERROR_KEY).and_then(|kind| kind.to_str().ok()));
        return Err(refusal);
    }
    let (principal, operations) = (asker.principal.clone(), api.operations.clone());
    let right = goes_on.then(|| Right { operations, asker, rules, input });
    Ok(Admitted { principal, request: Request::from_parts(parts, body), call: Some(call), right })
}

/// The first message of a call, and the whole body as it came.
async fn peek(mut body: Body) -> Result<(Bytes, Body), Status> {
    let mut held = BytesMut::new();
    let message = loop {
        if let Some(mut prefix) = held.get(..PREFIX_BYTES) {
            let (is_compressed, length) = (prefix.get_u8() != 0, prefix.get_u32() as usize);
            if is_compressed || length > MESSAGE_BYTES_MAX {
                return Err(Status::out_of_range("the message is compressed or too large"));
            }
            if let Some(message) = held.get(PREFIX_BYTES..PREFIX_BYTES + length) {
                break Bytes::copy_from_slice(message);
            }
        }
        match body.frame().await.transpose()?.map(Frame::into_data) {
            Some(Ok(data)) => held.extend_from_slice(&data),
            Some(Err(_)) | None => return Err(Status::invalid_argument("the call has no message")),
        }
    };
    let begun = futures::stream::iter([Ok(Frame::data(held.freeze()))]);
    Ok((message, Body::new(StreamBody::new(begun.chain(BodyStream::new(body))))))
}

/// A message as JSON, without what it has of bytes.
fn read(path: &str, message: &[u8]) -> Option<Value> {
    let input: MessageDescriptor = method(path)?.input();
    let mut message = DynamicMessage::decode(input.clone(), message).ok()?;
    for field in input.fields().filter(|field| field.kind() == Kind::Bytes) {
        message.clear_field(&field);
    }
    let options = SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
    message.serialize_with_options(serde_json::value::Serializer, &options).ok()
}

/// Whether either side of a call may say more than one thing.
fn is_stream(path: &str) -> bool {
    method(path).is_some_and(|method| method.is_client_streaming() || method.is_server_streaming())
}

fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, call) = path.strip_prefix('/')?.split_once('/')?;
    DESCRIPTORS.get_service_by_name(service)?.methods().find(|method| method.name() == call)
}
