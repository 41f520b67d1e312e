//! Validation and evaluation of AWS IAM policy documents, used for the authorization of API calls.
//!
//! ```text
//! JSON --Document::parse--> Document --Permissions::new, once per user and change--> Permissions --decide, per call--> Decision
//! ```
//!
//! `iam-rs` performs the evaluation. This crate adds what that library leaves to its caller: it rejects
//! documents with elements that would be silently ignored, substitutes variables before patterns are parsed
//! so that a value cannot become a pattern, and normalizes operators that AWS treats as equivalent.
//!
//! **Invariants**
//! - Anything not explicitly allowed is denied, and a `Deny` overrides any `Allow`.
//! - A document with an unknown condition key, operator, variable or element is rejected, never partially
//!   applied.
//! - An `Allow` with an unset variable allows nothing.
//!
//! **Not here**: policy attachments (`barque-state`); the mapping of calls to actions and resources
//! (`barque-operations` and the API crates); resource and role policies.

mod document;
mod json;
mod key;
mod permissions;
mod variable;

pub use document::{Document, Malformed};
pub use permissions::{ConditionValue, Decision, Permissions, Principal, RequestContext};
