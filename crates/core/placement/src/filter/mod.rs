//! Reasons not to place a task on an instance: one file each, the cheap ones first.

mod attributes;
mod connected;
mod cpu;
mod devices;
mod disks;
mod distinct_instance;
mod interfaces;
mod member_of;
mod memory;
mod ports;
mod provided;
mod status;
mod subnets;

pub(crate) use provided::check as is_open;

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;

/// A filter says whether an instance would do (often, so without allocating), and if not, what is missing.
struct Filter {
    check: fn(&Request, &Candidate) -> bool,
    explain: fn(&Request, &Candidate) -> Option<Verdict>,
}

/// What must fit comes before what is constrained, as in ECS; [`Verdict`] is ordered the same way.
const FILTERS: [Filter; 13] = [
    Filter { check: status::check, explain: status::explain },
    Filter { check: connected::check, explain: connected::explain },
    Filter { check: disks::check, explain: disks::explain },
    Filter { check: cpu::check, explain: cpu::explain },
    Filter { check: memory::check, explain: memory::explain },
    Filter { check: devices::check, explain: devices::explain },
    Filter { check: ports::check, explain: ports::explain },
    Filter { check: interfaces::check, explain: interfaces::explain },
    Filter { check: subnets::check, explain: subnets::explain },
    Filter { check: provided::check, explain: provided::explain },
    Filter { check: attributes::check, explain: attributes::explain },
    Filter { check: distinct_instance::check, explain: distinct_instance::explain },
    Filter { check: member_of::check, explain: member_of::explain },
];

/// Whether one more task of the request may go on the instance.
pub(crate) fn admits(request: &Request, candidate: &Candidate) -> bool {
    FILTERS.iter().all(|filter| (filter.check)(request, candidate))
}

/// Whether one more task of the request may go on the instance: for callers that name the instance themselves.
///
/// # Errors
/// The first thing that does not fit.
pub fn check(request: &Request, candidate: &Candidate) -> Result<(), Verdict> {
    match FILTERS.iter().find_map(|filter| (filter.explain)(request, candidate)) {
        None => Ok(()),
        Some(verdict) => Err(verdict),
    }
}
