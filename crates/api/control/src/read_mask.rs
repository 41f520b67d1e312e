//! Partial responses of lists, as in <https://google.aip.dev/157>.
//!
//! An RPC supports them if its request has a `google.protobuf.FieldMask read_mask` and field 1 of its response has
//! the items. The guard removes the unselected fields from the encoded response, so a handler needs no code for this.
//! A handler with large items can also take the [`ReadMask`] from the request's extensions and skip building them.

mod selection;
mod wire;

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use http::Response;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use tonic::Status;
use tonic::body::Body;

use crate::guard::PREFIX_BYTES;
use crate::input::invalid;
pub(crate) use selection::Selection;

/// The name of the request field.
pub(crate) const FIELD_NAME: &str = "read_mask";
/// The number of the response field that has the items.
const ITEMS_NUMBER: u32 = 1;
/// Maximum paths in a mask, which is more than any item has fields.
const PATHS_MAX: usize = 512;

/// An RPC that accepts a read mask.
pub(crate) struct Maskable {
    mask_number: u32,
    item: MessageDescriptor,
}

impl Maskable {
    pub(crate) fn of(method: &MethodDescriptor) -> Option<Self> {
        let mask_number = method.input().get_field_by_name(FIELD_NAME)?.number();
        let item = method.output().get_field(ITEMS_NUMBER)?.kind().as_message()?.clone();
        Some(Self { mask_number, item })
    }

    /// Returns the mask in an encoded request, or `None` if it selects every field.
    pub(crate) fn parse(&self, request: &[u8]) -> Result<Option<ReadMask>, Status> {
        let malformed = || invalid("failed to decode the request message");
        let mut selection = Selection::none();
        let mut count = 0;
        for field in wire::fields(request) {
            let mask = field.map_err(|_| malformed())?;
            if mask.number != self.mask_number {
                continue;
            }
            for field in wire::fields(mask.content) {
                let path = field.map_err(|_| malformed())?;
                // `FieldMask.paths`
                if path.number != 1 {
                    continue;
                }
                count += 1;
                if count > PATHS_MAX {
                    return Err(invalid(format!("{FIELD_NAME}: a mask has at most {PATHS_MAX} paths")));
                }
                let path = std::str::from_utf8(path.content).map_err(|_| malformed())?;
                selection.add(&self.item, path).map_err(|error| invalid(format!("{FIELD_NAME}: {error}")))?;
            }
        }
        Ok((count > 0 && !selection.is_all()).then(|| ReadMask(Arc::new(selection))))
    }
}

/// The fields of each item that a request selects.
#[derive(Clone)]
pub(crate) struct ReadMask(Arc<Selection>);

impl ReadMask {
    /// Returns the fields that a request selects.
    pub(crate) fn selection(mask: Option<&Self>) -> &Selection {
        mask.map_or(&Selection::All, |mask| &mask.0)
    }

    /// Removes the unselected fields from the response of a unary call.
    pub(crate) async fn apply(&self, response: Response<Body>) -> Result<Response<Body>, Status> {
        // An error has its status in the headers, and no body.
        if response.headers().contains_key("grpc-status") {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let body = body.collect().await?;
        let trailers = body.trailers().cloned().map(Frame::trailers);
        let data = body.to_bytes();
        let message = data.get(PREFIX_BYTES..).map(|message| self.filter(message)).transpose()?;
        let frames = message.map(Frame::data).into_iter().chain(trailers).map(Ok::<_, Status>);
        Ok(Response::from_parts(parts, Body::new(StreamBody::new(futures::stream::iter(frames)))))
    }

    /// Returns the filtered response message with its gRPC prefix.
    fn filter(&self, response: &[u8]) -> Result<Bytes, Status> {
        let internal = || Status::internal("failed to apply the read mask to the response");
        let mut output = vec![0; PREFIX_BYTES];
        for field in wire::fields(response) {
            let field = field.map_err(|_| internal())?;
            let selection = if field.number == ITEMS_NUMBER { &self.0 } else { &Selection::All };
            wire::copy(&field, selection, &mut output).map_err(|_| internal())?;
        }
        let length = u32::try_from(output.len() - PREFIX_BYTES).map_err(|_| internal())?;
        (&mut output[1..PREFIX_BYTES]).put_u32(length);
        Ok(output.into())
    }
}

#[cfg(test)]
mod tests;
