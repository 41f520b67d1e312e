//! The rpcv2Cbor protocol: the operation is in the path, and both bodies are CBOR (RFC 8949).

use super::{OBJECT_VALUES, VALUES_MAX};
use std::convert::Infallible;

use http::request::Parts;
use minicbor::data::{IanaTag, Type};
use minicbor::decode::Error as DecodeError;
use minicbor::encode::Error as EncodeError;
use minicbor::{Decoder, Encoder};
use serde_json::{Map, Number, Value};

use super::query::malformed;
use super::{Call, Encoded, Input};
use crate::error::{Code, Error};
use crate::schema::{Kind, Schema, ShapeId};
use crate::shape::Blob;

/// Maximum nesting of a body, which bounds the recursion.
const DEPTH_MAX: usize = 64;

/// Returns the service and the operation of the path `PREFIX/service/SERVICE/operation/OPERATION`.
pub(super) fn target(parts: &Parts) -> Option<(&str, &str)> {
    let (service, operation) = parts.uri.path().rsplit_once("/operation/")?;
    let (_, service) = service.rsplit_once("/service/")?;
    // The service may be qualified by its namespace.
    Some((service.rsplit('.').next()?, operation))
}

pub(super) fn decode(parts: &Parts, body: &[u8]) -> Result<Call, Error> {
    let Some((service, operation)) = target(parts) else {
        return Err(Error::new(Code::UnknownOperation, "The path names no operation."));
    };
    let input = Input(Encoded::Json(document(body)?));
    Ok(Call { api: Some(service.to_owned()), operation: operation.to_owned(), input })
}

/// Parses the body. An operation without input has none.
fn document(body: &[u8]) -> Result<Value, Error> {
    if body.is_empty() {
        return Ok(Value::Object(Map::new()));
    }
    let mut reader = Reader { decoder: Decoder::new(body), items: 0 };
    let document =
        reader.value(0).map_err(|error| malformed(format!("The body is not valid CBOR: {error}.")))?;
    if !document.is_object() || reader.decoder.position() < body.len() {
        return Err(malformed("The body must be one CBOR map."));
    }
    Ok(document)
}

struct Reader<'a> {
    decoder: Decoder<'a>,
    items: usize,
}

impl Reader<'_> {
    fn value(&mut self, depth: usize) -> Result<Value, DecodeError> {
        self.items += 1;
        if depth > DEPTH_MAX || self.items > VALUES_MAX {
            return Err(DecodeError::message("too many items, or too deeply nested"));
        }
        let decoder = &mut self.decoder;
        match decoder.datatype()? {
            Type::Bool => decoder.bool().map(Value::Bool),
            Type::Null | Type::Undefined => decoder.skip().map(|()| Value::Null),
            Type::U8 | Type::U16 | Type::U32 | Type::U64 => decoder.u64().map(Value::from),
            Type::I8 | Type::I16 | Type::I32 | Type::I64 | Type::Int => decoder.i64().map(Value::from),
            Type::F16 | Type::F32 | Type::F64 => Number::from_f64(decoder.f64()?)
                .map(Value::Number)
                .ok_or_else(|| DecodeError::message("numbers must be finite")),
            Type::String | Type::StringIndef => self.text().map(Value::String),
            Type::Bytes | Type::BytesIndef => {
                let mut blob = Blob::default();
                for chunk in decoder.bytes_iter()? {
                    blob.0.extend(chunk?);
                }
                Ok(blob.to_base64().into())
            }
            Type::Array | Type::ArrayIndef => {
                let mut remaining = decoder.array()?;
                let mut elements = Vec::new();
                while self.has_next(&mut remaining)? {
                    elements.push(self.value(depth + 1)?);
                }
                Ok(Value::Array(elements))
            }
            Type::Map | Type::MapIndef => {
                let mut remaining = decoder.map()?;
                self.items += OBJECT_VALUES - 1;
                let mut object = Map::new();
                while self.has_next(&mut remaining)? {
                    if object.insert(self.text()?, self.value(depth + 1)?).is_some() {
                        return Err(DecodeError::message("duplicate key"));
                    }
                }
                Ok(Value::Object(object))
            }
            // A timestamp is a tagged number of seconds, and a document has the same number without the tag.
            Type::Tag if decoder.tag()? == IanaTag::Timestamp.tag() => self.value(depth + 1),
            other @ (Type::Tag | Type::Simple | Type::Break | Type::Unknown(_)) => {
                Err(DecodeError::type_mismatch(other))
            }
        }
    }

    fn text(&mut self) -> Result<String, DecodeError> {
        self.decoder.str_iter()?.collect()
    }

    /// Advances in an array or map with `remaining` entries. `None` stands for an indefinite length.
    fn has_next(&mut self, remaining: &mut Option<u64>) -> Result<bool, DecodeError> {
        match remaining {
            Some(0) => return Ok(false),
            Some(count) => *count -= 1,
            None if self.decoder.datatype()? == Type::Break => {
                self.decoder.set_position(self.decoder.position() + 1);
                return Ok(false);
            }
            None => {}
        }
        Ok(true)
    }
}

/// Encodes a document. Its shape, if known, distinguishes timestamps, doubles and blobs from other numbers and
/// strings.
pub(super) fn encode(shape: Option<(&Schema, ShapeId)>, document: &Value) -> Vec<u8> {
    let mut encoder = Encoder::new(Vec::new());
    // Writing to a vector cannot fail.
    let _ = write(&mut encoder, shape, document);
    encoder.into_writer()
}

fn write(
    encoder: &mut Encoder<Vec<u8>>,
    shape: Option<(&Schema, ShapeId)>,
    value: &Value,
) -> Result<(), EncodeError<Infallible>> {
    let (schema, kind) = shape.map(|(schema, id)| (schema, &schema.shape(id).kind)).unzip();
    let inner = |name: &str| {
        let id = match kind {
            Some(Kind::Structure { members }) => members.get(name).map(|member| member.shape),
            Some(Kind::List { member: id, .. } | Kind::Map { value: id, .. }) => Some(*id),
            _ => None,
        };
        schema.zip(id)
    };
    match value {
        Value::Null => encoder.null()?,
        Value::Bool(flag) => encoder.bool(*flag)?,
        Value::Number(number) => match (kind, number.as_i64(), number.as_f64().unwrap_or_default()) {
            (Some(Kind::Timestamp), _, seconds) => encoder.tag(IanaTag::Timestamp)?.f64(seconds)?,
            (Some(Kind::Double { .. }), _, double) | (_, None, double) => encoder.f64(double)?,
            (_, Some(integer), _) => encoder.i64(integer)?,
        },
        Value::String(text) if matches!(kind, Some(Kind::Blob { .. })) => {
            encoder.bytes(&Blob::from_base64(text).unwrap_or_default().0)?
        }
        Value::String(text) => encoder.str(text)?,
        Value::Array(elements) => {
            encoder.array(elements.len() as u64)?;
            return elements.iter().try_for_each(|element| write(encoder, inner(""), element));
        }
        Value::Object(object) => {
            encoder.map(object.len() as u64)?;
            return object.iter().try_for_each(|(name, value)| write(encoder.str(name)?, inner(name), value));
        }
    };
    Ok(())
}
