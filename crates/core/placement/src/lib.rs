//! Task placement and scale-in selection.
//!
//! ```text
//! Request + View --(filters: fit, then constraints)--> feasible instances --(strategies in order)--> pick, charge
//!                                  \--> a reason for every instance that did not fit
//! ```
//!
//! [`place`] assigns a batch of identical tasks to instances, and [`scale_in`] chooses which tasks to stop.
//! Both follow the documented order of Amazon ECS: CPU, memory, ports and attributes must fit, constraints
//! are mandatory, and strategies are preferences in the order given. Ties, which ECS leaves unspecified, are
//! broken by a seed so that decisions are reproducible.
//!
//! **Invariants**
//! - A task is never placed on an instance that fails a filter, and each placement is charged to the view
//!   before the next, so the results of [`place`] fit together.
//! - The same request, view and seed give the same result.
//! - An unplaced task comes with a reason for every instance of the view that is visible to it.
//! - With an indexed view ([`View::indexed`]), placing a few tasks does not scan the fleet. It costs about
//!   the square root of the number of instances, unless a constraint leaves only a few of them. A larger batch,
//!   or one with outgoing tasks or penalties, ranks a number of instances in proportion to those. The result
//!   equals that of a full scan.
//! - With any other view, a batch of `k` tasks over `n` instances costs one scan and `k` steps of
//!   `log n + b`, where `b` is the number of distinct values of the spread attributes (usually the zones).
//!
//! **Not here**: services and deployments (`barque-reconcile`), building views (`barque_reconcile::view`),
//! and the final check: `barque-state` validates every placement again against the current state.
//!
//! **Modules**
//! - Input and output: [`request`], [`view`], and [`failure`] for the reasons why an instance does not fit.
//! - Decisions: `place` and `scale_in`, with one file per filter in `filter/`, `ranking` for the order of
//!   feasible instances and `seed` for ties.
//! - Indexed search: `search` and `shortlist`, backed by `index`, `membership` and `order`.
//! - Devices: [`devices`] such as GPUs, and [`fragmentation`] to keep them usable.
//!
//! # Examples
//! Place three tasks of 512 MiB on an instance that has enough memory for two.
//!
//! ```
//! use barque_model::task_definition::TaskDefinitionSpec;
//! use barque_model::{ContainerDefinition, Family};
//! use barque_placement::{Candidate, Request, View, place};
//! # use barque_model::{ClusterName, ContainerInstance, InstanceId, InstanceStatus, Resources, Timestamp};
//! # let instance = std::sync::Arc::new(ContainerInstance {
//! #     id: InstanceId(1),
//! #     cluster: ClusterName::new("default").unwrap(),
//! #     name: "host-1".into(),
//! #     status: InstanceStatus::Active,
//! #     connected: true,
//! #     connectivity_changed_at: Timestamp(0),
//! #     registered: Resources { cpu_units: 1024, memory_mib: 1024 },
//! #     reserved_ports: Vec::new(),
//! #     devices: Vec::new(),
//! #     attributes: Vec::new(),
//! #     verbatim: barque_model::Verbatim::default(),
//! #     agent_version: String::new(),
//! #     runtime_version: String::new(),
//! #     registered_at: Timestamp(0),
//! #     version: 1,
//! #     tags: Vec::new(),
//! # });
//!
//! let container = ContainerDefinition { memory_mib: Some(512), ..ContainerDefinition::default() };
//! let spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![container]);
//! let request = Request::new(&spec, "family:web", 3).unwrap();
//!
//! let mut view = View::new([Candidate::empty(instance)]);
//! let seed = 7;
//! let placement = place(&request, &mut view, seed);
//!
//! assert_eq!(placement.placed.len(), 2);
//! assert_eq!(placement.unplaced.unwrap().count, 1);
//! ```
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

mod candidate;
pub mod devices;
pub mod failure;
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
mod shortlist;
pub mod view;
mod workload;

pub use candidate::{Candidate, GroupCount};
pub use devices::Devices;
pub use failure::{FilterFailure, PlacementFailure};
pub use filter::{admits, check};
pub use place::{Placed, Placement, place};
pub use request::{Request, RequiredGroups, queries_task_groups, service_strategies};
pub use scale_in::{Stoppable, scale_in};
pub use view::View;
pub use workload::Workload;
