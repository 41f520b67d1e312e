//! Where tasks go, and which tasks go away.
//!
//! ```text
//! Request + View --(filters: fit, then constraints)--> feasible instances --(strategies in order)--> pick, charge
//!                                  \--> a verdict for every instance that did not fit
//! ```
//!
//! [`place`] puts a batch of like tasks on instances, [`scale_in`] chooses which of a set of tasks to stop. Both follow
//! the documented order of Amazon ECS: CPU, memory, ports and attributes must fit, constraints bind, strategies are
//! preferences in the order given. What ECS leaves open (ties) is decided by a seed, so that a decision can be repeated.
//!
//! **Invariants**
//! - A task is never placed on an instance that fails a filter, and each task placed is charged to the view before the
//!   next one is: what [`place`] answers fits together.
//! - The same request, view and seed give the same answer.
//! - A task that is not placed comes with a verdict for every instance of the view that is open to it.
//! - In a view that is kept ([`View::kept`]) a decision for a few tasks does not look through the fleet: it costs about
//!   the square root of the number of instances, unless a constraint leaves only a few of them or the request
//!   has outgoing tasks or penalties. It is the same decision
//!   that a look at all of them gives.
//! - A batch of `k` tasks over `n` instances of any other view costs one look at each instance and `k` steps of
//!   `log n + b`, where `b` is the number of distinct values of the attributes spread over (the zones, as a rule).
//!
//! **Not here**: services and deployments (`barque-reconcile`), where a view comes from (`barque_reconcile::view`), the
//! final word: `barque-state` checks every placement again against the true state.
//!
//! Map: [`request`] what to place, [`view`] where it could go, `filter/` one file per reason not to, [`verdict`] how
//! that is said, `place` and `scale_in` the two decisions, `ranking` the order of all that fit, `search` the best one
//! without a look at all, `index`, `membership` and `order` what it knows of them, [`devices`] GPUs and
//! the like, [`fragmentation`] how they stay usable, `seed` the ties.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

mod candidate;
pub mod devices;
mod filter;
pub mod fragmentation;
mod index;
mod membership;
mod order;
mod place;
mod ranking;
pub mod request;
mod scale_in;
mod search;
mod seed;
pub mod verdict;
pub mod view;
mod workload;

pub use candidate::{Candidate, GroupCount};
pub use devices::Devices;
pub use filter::check;
pub use place::{Placed, Placement, place};
pub use request::{GroupsWanted, Request, service_strategies};
pub use scale_in::{Stoppable, scale_in};
pub use verdict::{Refusal, Verdict};
pub use view::View;
pub use workload::Workload;
