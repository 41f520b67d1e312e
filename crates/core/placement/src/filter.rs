//! Placement filters, one per file, cheapest first.

mod attributes;
mod connected;
mod cpu;
mod devices;
mod disks;
mod distinct_instance;
mod fargate;
mod interfaces;
mod member_of;
mod memory;
mod ports;
mod status;
mod subnets;
mod volumes;

pub(crate) use fargate::check as is_open;

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;

/// A placement filter. `check` is called often and does not allocate; `explain` returns the reason for a
/// failure.
struct Filter {
    check: fn(&Request, &Candidate) -> bool,
    explain: fn(&Request, &Candidate) -> Option<FilterFailure>,
}

/// Volumes come first, so that the closest instance is their home. Fit checks come before constraints, as in ECS.
/// [`FilterFailure`] has the same order.
const FILTERS: [Filter; 14] = [
    Filter { check: volumes::check, explain: volumes::explain },
    Filter { check: status::check, explain: status::explain },
    Filter { check: connected::check, explain: connected::explain },
    Filter { check: disks::check, explain: disks::explain },
    Filter { check: cpu::check, explain: cpu::explain },
    Filter { check: memory::check, explain: memory::explain },
    Filter { check: devices::check, explain: devices::explain },
    Filter { check: ports::check, explain: ports::explain },
    Filter { check: interfaces::check, explain: interfaces::explain },
    Filter { check: subnets::check, explain: subnets::explain },
    Filter { check: fargate::check, explain: fargate::explain },
    Filter { check: attributes::check, explain: attributes::explain },
    Filter { check: distinct_instance::check, explain: distinct_instance::explain },
    Filter { check: member_of::check, explain: member_of::explain },
];

/// Returns whether one more task of the request may be placed on the instance.
#[must_use]
pub fn admits(request: &Request, candidate: &Candidate) -> bool {
    FILTERS.iter().all(|filter| (filter.check)(request, candidate))
}

/// Checks that one more task of the request may be placed on an instance that the caller has chosen.
///
/// # Errors
///
/// Returns the reason of the first filter that fails.
pub fn check(request: &Request, candidate: &Candidate) -> Result<(), FilterFailure> {
    match FILTERS.iter().find_map(|filter| (filter.explain)(request, candidate)) {
        None => Ok(()),
        Some(reason) => Err(reason),
    }
}
