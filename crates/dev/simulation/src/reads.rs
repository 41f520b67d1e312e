//! The masters' read modes and the drift of the clocks on which they measure their leases.
//!
//! Election timers run on virtual time, and a lease clock runs at a percentage of it. Only the ratio of the
//! two matters: 90% corresponds to a leader that is 5% slow and followers that are 5% fast.

use barque_consensus::ReadMode;
use barque_rng::mix;
use clap::Args;

/// Rates of a lease clock within the supported bound. The slowest is the one that can cause stale reads.
const CLOCK_PERCENTS: [u64; 4] = [90, 90, 100, 110];

/// Overrides of the read settings that the seed selects.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct Reads {
    /// Whether all masters use lease reads. By default, all do for a quarter of the seeds and some do for
    /// another quarter.
    #[arg(long, value_name = "BOOL")]
    pub lease_reads: Option<bool>,
    /// Rate of every lease clock relative to the election timers. Rates below 90 exceed the supported drift.
    #[arg(long, value_name = "PERCENT")]
    pub lease_clock_percent: Option<u64>,
    /// Instead of injecting random faults, repeatedly replace the leader without its knowledge.
    #[arg(long)]
    pub lease_drills: bool,
}

impl Reads {
    /// Returns the command-line arguments that select these overrides.
    #[must_use]
    pub fn arguments(self) -> Vec<String> {
        let arguments = [
            self.lease_reads.map(|is_enabled| format!("--lease-reads={is_enabled}")),
            self.lease_clock_percent.map(|percent| format!("--lease-clock-percent={percent}")),
            self.lease_drills.then(|| "--lease-drills".to_owned()),
        ];
        arguments.into_iter().flatten().collect()
    }

    /// Returns the read mode of a master.
    pub(crate) fn mode(self, seed: u64, master: u64) -> ReadMode {
        let by_seed = seed % 4 == 1 || (seed % 4 == 3 && master % 2 == 1);
        if self.lease_reads.unwrap_or(by_seed) { ReadMode::Lease } else { ReadMode::ReadIndex }
    }

    /// Returns the rate of a master's lease clock.
    pub(crate) fn clock_percent(self, seed: u64, master: u64) -> u64 {
        let index =
            usize::try_from(mix(mix(seed) ^ master) % CLOCK_PERCENTS.len() as u64).unwrap_or_default();
        self.lease_clock_percent.unwrap_or(CLOCK_PERCENTS[index])
    }
}
