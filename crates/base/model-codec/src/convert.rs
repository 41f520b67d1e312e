//! The two directions between the model and its messages.

use barque_model::Timestamp;

use crate::error::DecodeError;

/// Marks the conversions that this crate implements.
///
/// The orphan rule forbids another crate to implement [`ToProto`] or [`FromProto`] for a foreign type, unless it passes a
/// local type as `Marker`. `barque-codec` does so for the types of `barque-state`. Callers never name the marker, because
/// each type has exactly one implementation.
#[derive(Debug)]
pub enum Model {}

/// A value that has a message.
pub trait ToProto<Marker = Model> {
    /// The message.
    type Proto;

    /// The value as its message.
    fn to_proto(&self) -> Self::Proto;
}

/// A value that can be read from a message.
pub trait FromProto<Marker = Model>: Sized {
    /// The message.
    type Proto;

    /// The value of a message.
    ///
    /// # Errors
    /// [`DecodeError`] that names the field which is missing, malformed or not known to this release.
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

/// A message that must be there.
pub fn required<Marker, T: FromProto<Marker>>(
    proto: Option<T::Proto>,
    field: &'static str,
) -> Result<T, DecodeError> {
    T::from_proto(proto.ok_or(DecodeError::Missing { field })?)
}

/// One word of an enumeration of ECS.
pub fn word<T>(
    text: &str,
    field: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, DecodeError> {
    parse(text).ok_or_else(|| DecodeError::UnknownWord { field, word: text.to_owned() })
}

/// One word of an enumeration of ECS, or none if it is empty.
pub fn maybe_word<T>(
    text: &str,
    field: &'static str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, DecodeError> {
    if text.is_empty() { Ok(None) } else { word(text, field, parse).map(Some) }
}

/// Both directions for a value whose message has the same fields of the same types.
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

/// Milliseconds, 0 for "not yet". A point in time of exactly 0 is therefore "not yet" too: the log knows no 1970.
pub fn time_to_proto(time: Option<Timestamp>) -> u64 {
    time.map_or(0, |time| time.0)
}

/// The reverse of [`time_to_proto`].
pub fn time_from_proto(ms: u64) -> Option<Timestamp> {
    (ms != 0).then_some(Timestamp(ms))
}
