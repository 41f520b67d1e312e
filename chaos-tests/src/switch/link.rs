//! Fault model of a one-way link between two processes.

use rand::Rng;
use std::collections::BTreeMap;
use std::time::Duration;

/// Initial TCP retransmission timeout, which doubles with each loss.
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);

/// A one-way link between two processes. The default injects no faults.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Link {
    /// Whether all data is held back until the link changes.
    pub is_cut: bool,
    /// The sender cannot open connections, and those that it opened break. Connections opened by the other
    /// side still work.
    pub blocks_connections: bool,
    /// Minimum and maximum latency in milliseconds.
    pub delay_ms: (u64, u64),
    /// Packet loss per thousand transmissions. A lost segment is retransmitted and delays those behind it.
    pub lost_per_mille: u32,
    /// Segments per thousand in the middle of which the connection is reset.
    pub reset_per_mille: u32,
    /// Bandwidth limit. 0 means unlimited.
    pub bytes_per_s: u32,
}

impl Link {
    /// A link that delivers nothing.
    pub const CUT: Self = Self {
        is_cut: true,
        blocks_connections: false,
        delay_ms: (0, 0),
        lost_per_mille: 0,
        reset_per_mille: 0,
        bytes_per_s: 0,
    };

    /// Samples the latency of one segment, including retransmissions.
    pub(super) fn latency(&self) -> Duration {
        let (min_ms, max_ms) = self.delay_ms;
        let mut latency = Duration::from_millis(rand::rng().random_range(min_ms..=max_ms.max(min_ms)));
        let mut retransmission_timeout = RETRANSMISSION_TIMEOUT;
        while chance(self.lost_per_mille) {
            latency += retransmission_timeout;
            retransmission_timeout *= 2;
        }
        latency
    }

    /// Returns the time needed to transmit `bytes`.
    pub(super) fn transmission_time(&self, bytes: usize) -> Duration {
        match self.bytes_per_s {
            0 => Duration::ZERO,
            rate => Duration::from_secs(bytes as u64) / rate,
        }
    }

    /// Samples whether the connection is reset in the middle of a segment.
    pub(super) fn should_reset(&self) -> bool {
        chance(self.reset_per_mille)
    }
}

fn chance(per_mille: u32) -> bool {
    // Capped so that retransmission terminates. Use `is_cut` for total loss.
    per_mille > 0 && rand::rng().random_range(0..1000) < per_mille.min(900)
}

/// Links with faults, keyed by (sender, receiver).
#[derive(Debug, Default)]
pub(super) struct Links(BTreeMap<(String, String), Link>);

impl Links {
    /// Sets a link. Links from a process to itself are ignored.
    pub(super) fn set(&mut self, from: &str, to: &str, link: Link) {
        if from != to {
            self.0.insert((from.to_owned(), to.to_owned()), link);
        }
    }

    pub(super) fn between(&self, ends: &(String, String)) -> Link {
        self.0.get(ends).copied().unwrap_or_default()
    }
}
