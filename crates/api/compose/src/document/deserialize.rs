//! Deserializes nodes into the types of `docker-compose-types`.
//!
//! A scalar is converted to whichever type is requested, as Compose does after interpolation. A key that the type
//! lacks is an error, and every error has the line of the innermost value.

use super::{Node, Value};
use crate::diagnostic::{Location, Report, Severity, UNSUPPORTED};
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, IntoDeserializer, Visitor};

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    message: String,
    origin: Option<(Location, String)>,
}

impl de::Error for Error {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        let message = message.to_string();
        // serde's message for an untagged enum names the Rust type.
        let is_internal = message.contains("untagged enum");
        Self {
            message: if is_internal { "the value has the wrong form".into() } else { message },
            origin: None,
        }
    }
}

impl Node {
    /// Converts the value, or reports why that is impossible.
    pub(crate) fn parse<T: DeserializeOwned>(&self, report: &mut Report) -> Option<T> {
        let failure = |Error { message, origin }| {
            let (location, key) = origin.unwrap_or_else(|| (self.location.clone(), self.key.clone()));
            report.add(Severity::Error, &location, &key, message);
        };
        T::deserialize(self).map_err(failure).ok()
    }

    /// Removes a key and converts its value.
    pub(crate) fn read<T: DeserializeOwned>(&mut self, key: &str, report: &mut Report) -> Option<T> {
        self.take(key)?.parse(report)
    }

    fn locate(&self, mut error: Error) -> Error {
        error.origin.get_or_insert_with(|| (self.location.clone(), self.key.clone()));
        error
    }

    fn error(&self, message: &str) -> Error {
        self.locate(de::Error::custom(message))
    }
}

impl IntoDeserializer<'_, Error> for &Node {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! numbers {
    ($visit:ident: $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            let number = self.as_str().and_then(|text| text.trim().parse().ok());
            visitor.$visit(number.ok_or_else(|| self.error("expected a number"))?).map_err(|it| self.locate(it))
        }
    )*};
}

impl<'de> de::Deserializer<'de> for &Node {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let result = match &self.value {
            Value::Null => visitor.visit_unit(),
            Value::Scalar(text) => visitor.visit_str(text),
            Value::List(items) => visitor.visit_seq(SeqDeserializer::new(items.iter())),
            Value::Map(entries) => {
                visitor.visit_map(MapDeserializer::new(entries.iter().map(|(name, it)| (name.as_str(), it))))
            }
        };
        result.map_err(|error| self.locate(error))
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.as_str().unwrap_or_default().to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => visitor.visit_bool(true),
            "false" | "no" | "n" | "off" => visitor.visit_bool(false),
            _ => Err(self.error("expected true or false")),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if !self.is_map() && !self.is_null() {
            return Err(self.error("expected a mapping"));
        }
        let entries = self.entries().iter().filter(|(name, _)| !name.starts_with("x-"));
        if let Some((_, child)) = entries.clone().find(|(name, _)| !fields.contains(&name.as_str())) {
            return Err(child.error(UNSUPPORTED));
        }
        let entries = entries.filter(|(_, child)| !child.is_null()).map(|(name, it)| (name.as_str(), it));
        visitor.visit_map(MapDeserializer::new(entries)).map_err(|error| self.locate(error))
    }

    numbers!(visit_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64);
    numbers!(visit_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    numbers!(visit_f64: deserialize_f32 deserialize_f64);

    serde::forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct newtype_struct seq tuple tuple_struct map enum identifier
        ignored_any
    }
}
