//! The limits of the faults in tasks, which masters and agents both enforce.

use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{Destinations, Kind};
use ipnet::Ipv4Net;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::time::Duration;
use thiserror::Error;

/// Maximum duration of a fault in a task, as in FIS.
pub const DURATION_MAX: Duration = Duration::from_hours(12);
/// Maximum number of destinations in a list. Each becomes a rule that every packet passes. The limit admits a zone of
/// a fleet of 5,000 instances.
const DESTINATIONS_MAX: usize = 4096;
/// Maximum length of a domain name.
const NAME_BYTES_MAX: usize = 253;

/// The reason that a fault is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidFault {
    /// The message has no fault, or one that this release does not know.
    #[error("the kind of fault is missing or unknown")]
    MissingKind,
    /// A number or a length is out of range.
    #[error("{name} must be between {} and {}", range.start(), range.end())]
    OutOfRange {
        /// What the number describes.
        name: &'static str,
        /// The allowed values.
        range: RangeInclusive<u64>,
    },
    /// A destination is malformed.
    #[error("'{0:.64}' is not an IPv4 address, a CIDR block, a domain name or a zone")]
    Destination(String),
}

/// Checks the limits that `barque.types.v1.TaskFault` documents, and returns the fault.
///
/// # Errors
///
/// Returns the first limit that the fault exceeds.
pub fn validate(fault: &TaskFault) -> Result<&Kind, InvalidFault> {
    let kind = fault.kind.as_ref().ok_or(InvalidFault::MissingKind)?;

    match kind {
        Kind::KillProcess(kill) => {
            check("the length of the process name", kill.process_name.len() as u64, 1..=255)?;
        }
        Kind::CpuStress(stress) => {
            check("the load in percent", stress.percent.into(), 0..=100)?;
            check("the number of workers", stress.workers.into(), 0..=256)?;
        }
        Kind::BlackholePort(blackhole) => {
            check("the port", blackhole.port.into(), 1..=65535)?;
            check_list(&blackhole.excluded)?;
        }
        Kind::PacketLoss(loss) => {
            check("the loss in percent", loss.percent.into(), 0..=100)?;
            loss.destinations.iter().try_for_each(check_destinations)?;
        }
        Kind::Latency(latency) => {
            check("the delay in milliseconds", latency.delay_ms.into(), 0..=60_000)?;
            check("the jitter in milliseconds", latency.jitter_ms.into(), 0..=2000)?;
            latency.destinations.iter().try_for_each(check_destinations)?;
        }
    }
    Ok(kind)
}

/// Returns whether a fault changes the task's network namespace.
#[must_use]
pub const fn is_network_fault(kind: &Kind) -> bool {
    matches!(kind, Kind::BlackholePort(_) | Kind::PacketLoss(_) | Kind::Latency(_))
}

fn check(name: &'static str, value: u64, range: RangeInclusive<u64>) -> Result<(), InvalidFault> {
    if range.contains(&value) { Ok(()) } else { Err(InvalidFault::OutOfRange { name, range }) }
}

fn check_destinations(destinations: &Destinations) -> Result<(), InvalidFault> {
    check("the share of flows in percent", destinations.flows_percent.into(), 0..=100)?;
    check_list(&destinations.included)?;
    check_list(&destinations.excluded)
}

fn check_list(destinations: &[String]) -> Result<(), InvalidFault> {
    check("the number of destinations", destinations.len() as u64, 0..=DESTINATIONS_MAX as u64)?;

    let is_name = |text: &str| {
        text.len() <= NAME_BYTES_MAX
            && text.bytes().any(|byte| byte.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    };
    let is_valid =
        |text: &str| text.parse::<Ipv4Addr>().is_ok() || text.parse::<Ipv4Net>().is_ok() || is_name(text);
    let invalid = destinations.iter().find(|text| !is_valid(text));
    invalid.map_or(Ok(()), |text| Err(InvalidFault::Destination(text.clone())))
}
