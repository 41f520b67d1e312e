//! Sequencing and retransmission of frames.
//!
//! The transport is reliable, but AWS's plugin drops output that it is not ready for, without acknowledging
//! it, and expects a retransmission.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

/// Maximum number of unacknowledged frames.
const FRAMES_MAX: usize = 256;
/// Retransmission timeout. The plugin uses the same value.
const RETRANSMIT_TIMEOUT: Duration = Duration::from_millis(200);
/// A client that leaves a frame unacknowledged for this long is treated as disconnected. The plugin uses the
/// same value.
const ACK_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The sequence state of both directions.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    next: i64,
    expected: i64,
    unacknowledged: VecDeque<Sent>,
}

#[derive(Debug)]
struct Sent {
    sequence: i64,
    frame: Bytes,
    first_at: Instant,
    last_at: Instant,
}

/// The position of a client frame relative to the expected sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    /// The frame was already accepted.
    Duplicate,
    /// The frame is the next one expected.
    Next,
    /// An earlier frame is missing.
    OutOfOrder,
}

impl Delivery {
    /// Returns the sequence number of the next outgoing frame.
    pub(super) fn next(&self) -> i64 {
        self.next
    }

    /// Tracks an outgoing frame with that number until it is acknowledged.
    pub(super) fn sent(&mut self, frame: Bytes, now: Instant) {
        let sequence = self.next;
        self.next += 1;
        self.unacknowledged.push_back(Sent { sequence, frame, first_at: now, last_at: now });
    }

    pub(super) fn acknowledged(&mut self, sequence: i64) {
        self.unacknowledged.retain(|sent| sent.sequence != sequence);
    }

    /// Returns the frame to retransmit now, if any. Only the oldest is resent, because the client buffers
    /// later ones. Returns `None` once the client has timed out.
    pub(super) fn overdue(&mut self, now: Instant) -> Option<Option<Bytes>> {
        let Some(oldest) = self.unacknowledged.front_mut() else { return Some(None) };
        if now - oldest.first_at >= ACK_TIMEOUT {
            return None;
        }
        if now - oldest.last_at < RETRANSMIT_TIMEOUT {
            return Some(None);
        }
        oldest.last_at = now;
        Some(Some(oldest.frame.clone()))
    }

    /// Returns when the next retransmission is due.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.unacknowledged.front().map(|oldest| oldest.last_at + RETRANSMIT_TIMEOUT)
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.unacknowledged.len() < FRAMES_MAX
    }

    /// Returns whether all frames have been acknowledged.
    pub(super) fn is_fully_acknowledged(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    pub(super) fn position(&self, sequence: i64) -> Position {
        match sequence.cmp(&self.expected) {
            std::cmp::Ordering::Less => Position::Duplicate,
            std::cmp::Ordering::Equal => Position::Next,
            std::cmp::Ordering::Greater => Position::OutOfOrder,
        }
    }

    /// Records that the expected client frame was accepted.
    pub(super) fn accepted(&mut self) {
        self.expected += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retransmits_unacknowledged_frames_until_timeout() {
        let start = Instant::now();
        let mut delivery = Delivery::default();
        for text in ["a", "b", "c"] {
            delivery.sent(Bytes::from_static(text.as_bytes()), start);
        }
        assert_eq!(delivery.overdue(start), Some(None));
        delivery.acknowledged(1);
        let due = delivery.wake_at().unwrap();
        assert_eq!(due, start + RETRANSMIT_TIMEOUT);
        assert_eq!(delivery.overdue(due), Some(Some(Bytes::from_static(b"a"))));
        assert_eq!(
            delivery.overdue(due),
            Some(None),
            "the oldest frame was just resent, and later frames wait for it"
        );
        assert_eq!(delivery.overdue(start + ACK_TIMEOUT), None);
        delivery.acknowledged(0);
        assert_eq!(delivery.overdue(due), Some(Some(Bytes::from_static(b"c"))));
        delivery.acknowledged(2);
        assert!(delivery.is_fully_acknowledged());
    }

    #[test]
    fn accepts_client_frames_in_sequence() {
        let mut delivery = Delivery::default();
        assert_eq!(
            [0, 1].map(|sequence| delivery.position(sequence)),
            [Position::Next, Position::OutOfOrder]
        );
        delivery.accepted();
        assert_eq!([0, 1].map(|sequence| delivery.position(sequence)), [Position::Duplicate, Position::Next]);
    }
}
