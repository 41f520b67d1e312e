//! Metrics, request IDs and spans, shared by all components of masters and agents.
//!
//! ```text
//! API request --> RequestId --> ID of its log entries --> every master --> assignment --> agent's log
//!                     '-------> trace ID of the spans of masters and agents
//! ```
//!
//! **Invariants**
//! - Metrics and spans are recorded only after the binary has installed them. Until then, recording reads no
//!   clock, generates no random number and allocates nothing, so the simulators stay deterministic.
//! - Nothing that is recorded here influences a decision.
//! - Every metric that components record has a bounded number of series, whatever clients send.
//! - Barque generates every request ID. A client cannot choose it, because it also deduplicates log entries.
//!
//! **Not here**: the `/metrics` endpoint, values that are read at scrape time and the OTLP exporter
//! (`barque`), attribution of tasks to requests (`barque-replica`).

pub mod metrics;
mod request;
mod request_id;
pub mod trace;

pub use request::{ApiRequest, Outcome, Proposal, UNKNOWN_OPERATION};
pub use request_id::RequestId;
