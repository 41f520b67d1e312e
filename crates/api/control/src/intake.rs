//! Charges the memory of incoming gRPC messages to their senders, for every service of a master's gRPC port.
//!
//! A decoder buffers a message until its last byte arrives, which a sender can withhold on any number of streams. This
//! layer does that buffering instead, from a pool that evicts from its largest user, and passes on whole messages.

pub(crate) mod elements;

use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use barque_identity::{Caller, CallerLimiter, CallerPermit, Peer, Role};
use bytes::{Buf, Bytes, BytesMut};
use http::Request;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost_reflect::MessageDescriptor;
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

use crate::guard::PREFIX_BYTES;
use crate::method::method;

/// The bytes of unfinished messages that one sender, and all senders together, may have.
const SENDER_BYTES_MAX: usize = 32 << 20;
const TOTAL_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a message without a valid certificate. The largest is a signing request with a join token.
const ANONYMOUS_BYTES_MAX: usize = 16 << 10;
/// A message may have this many elements, or one for each [`ELEMENT_BYTES`] if that is more.
const ELEMENTS_MAX: usize = 50_000;
const ELEMENT_BYTES: usize = 8;

/// The layer. Its clones share one pool.
#[derive(Debug, Clone)]
pub struct IntakeLayer(CallerLimiter);

impl Default for IntakeLayer {
    fn default() -> Self {
        Self(CallerLimiter::new(SENDER_BYTES_MAX, TOTAL_BYTES_MAX))
    }
}

impl<S> Layer<S> for IntakeLayer {
    type Service = Intake<S>;

    fn layer(&self, inner: S) -> Intake<S> {
        Intake { inner, pool: self.0.clone() }
    }
}

/// The service created by [`IntakeLayer`].
#[derive(Debug, Clone)]
pub struct Intake<S> {
    inner: S,
    pool: CallerLimiter,
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for Intake<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> S::Future {
        let Some(sender) = Sender::of(&request) else { return self.inner.call(request) };
        if let Sender::Bearer(signer) = &sender {
            request.extensions_mut().insert(signer.clone());
        }

        let descriptor = method(request.uri().path()).map(|method| method.descriptor.input());
        let pool = self.pool.clone();
        self.inner.call(request.map(|body| {
            let reader = Reader { body, rest: Bytes::new(), sender, pool, descriptor };
            let messages = futures::stream::try_unfold(reader, async |mut reader| {
                Ok::<_, Status>(reader.next().await?.map(|message| (Frame::data(message), reader)))
            });
            Body::new(StreamBody::new(messages))
        }))
    }
}

/// The request extension in which the guard names the signer of a token, before it reads the body.
#[derive(Clone, Default)]
pub(crate) struct SignerCell(pub(crate) Arc<OnceLock<String>>);

/// The party that is charged for a call.
enum Sender {
    Certified(String),
    /// The signer of a token, so that an agent and each role of its tasks keep their own shares.
    Bearer(SignerCell),
    Anonymous(String),
}

impl Sender {
    /// Returns `None` for masters, for a port without TLS, and for the AWS endpoint, which has limits of its own.
    fn of(request: &Request<Body>) -> Option<Self> {
        let peer = request.extensions().get::<Peer>()?;
        let address = || CallerLimiter::caller_at(peer.address.map(|address| address.ip()));
        match &peer.caller {
            _ if request.uri().path().starts_with(barque_identity::authorization::AWS_PATH) => None,
            Caller::Unchecked => None,
            _ if barque_identity::authorization::has_token(request) => {
                Some(Self::Bearer(SignerCell::default()))
            }
            Caller::Authenticated(identity) if identity.role() == Role::Master => None,
            Caller::Authenticated(identity) => Some(Self::Certified(identity.to_string())),
            Caller::Anonymous | Caller::Expired(_) | Caller::Revoked(_) => Some(Self::Anonymous(address())),
        }
    }
}

/// Splits a request body into messages.
struct Reader {
    body: Body,
    /// The unread part of the last frame.
    rest: Bytes,
    sender: Sender,
    pool: CallerLimiter,
    descriptor: Option<MessageDescriptor>,
}

impl Reader {
    /// Returns the next message with its prefix, or `None` at the end of the body.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut buffer = BytesMut::new();
        if !self.fill(&mut buffer, PREFIX_BYTES).await? {
            return if buffer.is_empty() { Ok(None) } else { Err(truncated()) };
        }

        let length = (&buffer[1..]).get_u32() as usize;
        if matches!(self.sender, Sender::Anonymous(_)) && length > ANONYMOUS_BYTES_MAX {
            return Err(Status::out_of_range("the message is too large for a caller without a certificate"));
        }

        if length <= self.rest.len() {
            buffer.extend_from_slice(&self.rest.split_to(length));
        } else {
            let permit = self.acquire(length)?;
            let filled = permit.run(self.fill(&mut buffer, PREFIX_BYTES + length)).await;
            filled.ok_or_else(exhausted)??.then_some(()).ok_or_else(truncated)?;
        }

        if length > ELEMENTS_MAX {
            let elements_max = ELEMENTS_MAX.max(length / ELEMENT_BYTES);
            elements::check(self.descriptor.clone(), &buffer[PREFIX_BYTES..], elements_max)?;
        }
        Ok(Some(buffer.freeze()))
    }

    fn acquire(&self, length: usize) -> Result<CallerPermit, Status> {
        let name = match &self.sender {
            Sender::Certified(name) | Sender::Anonymous(name) => name,
            Sender::Bearer(SignerCell(signer)) => {
                signer.get().ok_or_else(|| Status::unauthenticated("the token has not been verified"))?
            }
        };
        self.pool.acquire(name, length).ok_or_else(exhausted)
    }

    /// Reads until `buffer` has `length` bytes. Returns `false` if the body ends first.
    async fn fill(&mut self, buffer: &mut BytesMut, length: usize) -> Result<bool, Status> {
        while buffer.len() < length {
            if self.rest.is_empty() {
                let Some(frame) = self.body.frame().await.transpose()? else { return Ok(false) };
                self.rest = frame.into_data().unwrap_or_default();
            }
            let taken = self.rest.split_to(self.rest.len().min(length - buffer.len()));
            buffer.extend_from_slice(&taken);
        }
        Ok(true)
    }
}

fn truncated() -> Status {
    Status::invalid_argument("the request ends inside a message")
}

fn exhausted() -> Status {
    Status::resource_exhausted(
        "the caller has too many unfinished messages: send fewer large requests at once",
    )
}

#[cfg(test)]
mod tests;
