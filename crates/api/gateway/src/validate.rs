//! Checks of a request's document against its service's schema, before anything typed is made of it.
//!
//! Three passes, in the order in which AWS reports: [`types`] (is it the right JSON at all: `SerializationException`),
//! [`constraints`] (required, lengths, ranges, patterns, enumerations: all violations in one message), and
//! [`supported`] (does this server know what to do with the field: never dropped in silence).
//!
//! [`response`] checks what goes out: clients of typed languages refuse a document that does not fit.
//!
//! **Invariants:** `null` means absent everywhere, as on AWS. Members that the schema does not know are ignored, as on
//! AWS. A sensitive value never appears in a message. A message is bounded whatever the request holds.

pub(crate) mod constraints;
pub(crate) mod path;
pub(crate) mod response;
pub(crate) mod supported;
pub(crate) mod types;

#[cfg(test)]
mod tests;
