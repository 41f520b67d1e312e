//! What the codec promises, against arbitrary values, arbitrary bytes, and bytes that were written once and for ever.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod arbitrary;
mod arbitrary_definition;
mod golden;
mod later_release;
mod recorded_log;
mod round_trip;
mod sample_definition;
mod samples;
