//! Validation and evaluation of AWS IAM policy documents, used for the authorization of API calls.
//!
//! ```text
//! JSON --Document::parse_as, once per text--> Document --Permissions::evaluate, per request--> allowed or Denial
//! ```
//!
//! `iam-rs` matches actions, resources and conditions. This crate adds what that library leaves to its caller: it
//! rejects documents with elements that would be silently ignored, substitutes variables so that a value cannot
//! become a pattern, normalizes operators that AWS treats as equivalent, matches principals, and combines the
//! types of policies.
//!
//! **Invariants**
//! - A `Deny` in any policy overrides every `Allow`.
//! - The identity-based policies, the permissions boundary and the session policies must each allow a request. An
//!   `Allow` in the resource's policy replaces only the first, and only if it names the caller or `*`.
//! - A trust policy must always allow, and trusts a user or role only under the unique ID that it was written for.
//! - A `Deny` that covers a served action is rejected if it depends on a condition key that Barque does not supply.
//!   In any other statement, such a key is absent from every request.
//! - A document with an operator or element that would not be evaluated is rejected, unless its statement covers no
//!   served action.
//! - The cost of an evaluation is known before it starts ([`Permissions::cost`]).
//! - An `Allow` with an unset variable allows nothing.
//!
//! **Not here**: policy attachments (`barque-iam`); the mapping of calls to actions and resources
//! (`barque-context` and the API crates).

mod action;
mod condition;
mod cost;
mod document;
mod exposure;
mod json;
mod key;
mod permissions;
mod principal;
mod variable;

pub use action::served_actions;
pub use document::{Document, Malformed, PolicyKind, document_length};
pub use permissions::{
    ConditionValue, Decision, Denial, Permissions, Request, RequestContext, ResourcePolicy,
};
pub use principal::{NamedPrincipal, Principal, PrincipalKind};
