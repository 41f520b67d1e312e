//! Conversion traits between model types and protobuf messages.

use barque_model::Timestamp;

use crate::error::DecodeError;

/// Marks the conversions that this crate implements.
///
/// The orphan rule prevents another crate from implementing [`ToProto`] or [`FromProto`] for a foreign type,
/// unless it passes a local type as `Marker`. `barque-codec` does so for the types of `barque-state`. Callers
/// never name the marker, because each type has exactly one implementation.
#[derive(Debug)]
pub enum Model {}

/// A value that can be converted to a protobuf message.
pub trait ToProto<Marker = Model> {
    /// The protobuf message type.
    type Proto;

    /// Converts the value to its message.
    fn to_proto(&self) -> Self::Proto;
}

/// A value that can be decoded from a protobuf message.
pub trait FromProto<Marker = Model>: Sized {
    /// The protobuf message type.
    type Proto;

    /// Converts a message to a value.
    ///
    /// # Errors
    ///
    /// Returns a [`DecodeError`] naming the field that is missing, malformed or unknown to this release.
    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError>;
}

impl<Marker, T: ToProto<Marker>> ToProto<Marker> for [T] {
    type Proto = Vec<T::Proto>;

    fn to_proto(&self) -> Self::Proto {
        self.iter().map(T::to_proto).collect()
    }
}

impl<Marker, T: ToProto<Marker>> ToProto<Marker> for Option<T> {
    type Proto = Option<T::Proto>;

    fn to_proto(&self) -> Self::Proto {
        self.as_ref().map(T::to_proto)
    }
}

impl<Marker, T: FromProto<Marker>> FromProto<Marker> for Vec<T> {
    type Proto = Vec<T::Proto>;

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        proto.into_iter().map(T::from_proto).collect()
    }
}

impl<Marker, T: FromProto<Marker>> FromProto<Marker> for Option<T> {
    type Proto = Option<T::Proto>;

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        proto.map(T::from_proto).transpose()
    }
}

/// Decodes a required message field.
pub fn required<Marker, T: FromProto<Marker>>(
    proto: Option<T::Proto>,
    field: &'static str,
) -> Result<T, DecodeError> {
    T::from_proto(proto.ok_or(DecodeError::Missing { field })?)
}

/// Parses an ECS enum value.
pub fn parse_enum<T>(
    text: &str,
    field: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, DecodeError> {
    parse(text).ok_or_else(|| DecodeError::UnknownValue { field, value: text.to_owned() })
}

/// Parses an ECS enum value; the empty string decodes to `None`.
pub fn parse_optional_enum<T>(
    text: &str,
    field: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, DecodeError> {
    if text.is_empty() { Ok(None) } else { parse_enum(text, field, parse).map(Some) }
}

/// Implements both conversions for a type whose message has identical field names and types.
macro_rules! same_fields {
    ($name:ident { $($field:ident),+ $(,)? }) => {
        impl $crate::convert::ToProto for $name {
            type Proto = barque_proto::types::v1::$name;

            fn to_proto(&self) -> Self::Proto {
                let Self { $($field),+ } = self.clone();
                barque_proto::types::v1::$name { $($field),+ }
            }
        }

        impl $crate::convert::FromProto for $name {
            type Proto = barque_proto::types::v1::$name;

            fn from_proto(proto: Self::Proto) -> Result<Self, $crate::error::DecodeError> {
                let barque_proto::types::v1::$name { $($field),+ } = proto;
                Ok(Self { $($field),+ })
            }
        }
    };
}
pub(crate) use same_fields;

/// Encodes a time in milliseconds, with 0 for `None`. A timestamp of exactly 0 therefore decodes to `None`;
/// the log never contains one.
pub fn time_to_proto(time: Option<Timestamp>) -> u64 {
    time.map_or(0, |time| time.0)
}

/// The inverse of [`time_to_proto`].
pub fn time_from_proto(ms: u64) -> Option<Timestamp> {
    (ms != 0).then_some(Timestamp(ms))
}
