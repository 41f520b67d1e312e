//! AWS's policy documents: what may stand in one, and whether those of a user allow a call.
//!
//! ```text
//! JSON --Document::parse--> Document --Rights::new, once per user and change--> Rights --decide, each call--> Decision
//! ```
//!
//! The judgement itself is `iam-rs`'s. Here is what it leaves to its caller: a document is refused if anything in it would be
//! passed over in silence; variables get their values before patterns are read, so that a value cannot become a pattern; and
//! operators that AWS takes for the same are the same.
//!
//! **Invariants**
//! - What is not allowed is denied, and a `Deny` counts more than any `Allow`.
//! - A document that names a condition key, an operator, a variable or an element that is not known here is refused, never read
//!   without it.
//! - An `Allow` whose variable has no value allows nothing.
//!
//! **Not here**: who has which policies (`barque-state`), which action and resources a call stands for (`barque-operations` and the
//! surfaces), policies of resources and roles.

mod document;
mod json;
mod key;
mod rights;
mod variable;

pub use document::{Document, Malformed};
pub use rights::{Decision, Fact, Facts, Principal, Rights};
