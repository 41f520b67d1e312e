//! Order and delivery of frames.
//!
//! The socket loses nothing, but the client does: AWS's plugin passes over output for which it is not ready yet, without an
//! acknowledgement, and expects it again.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

/// Frames that may be under way to the client.
const FRAMES_MAX: usize = 256;
/// What is not acknowledged by then is said again. The plugin waits as long with its own.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// A client that has acknowledged nothing for so long is gone, as it is for the plugin the other way round.
const GONE_AFTER: Duration = Duration::from_secs(5 * 60);

/// What is known of the frames of both directions.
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

/// Where a frame of the client is in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// It was taken before.
    Repeated,
    /// It is the next one.
    Next,
    /// One before it is missing.
    Early,
}

impl Delivery {
    /// The number of the next frame to the client.
    pub(super) fn next(&self) -> i64 {
        self.next
    }

    /// Remembers a frame with that number until it is acknowledged.
    pub(super) fn sent(&mut self, frame: Bytes, now: Instant) {
        let sequence = self.next;
        self.next += 1;
        self.unacknowledged.push_back(Sent { sequence, frame, first_at: now, last_at: now });
    }

    pub(super) fn acknowledged(&mut self, sequence: i64) {
        self.unacknowledged.retain(|sent| sent.sequence != sequence);
    }

    /// What must be said again now: the oldest frame, for the client keeps those after it. `None` once the client counts as
    /// gone.
    pub(super) fn overdue(&mut self, now: Instant) -> Option<Option<Bytes>> {
        let Some(oldest) = self.unacknowledged.front_mut() else { return Some(None) };
        if now - oldest.first_at >= GONE_AFTER {
            return None;
        }
        if now - oldest.last_at < AGAIN_AFTER {
            return Some(None);
        }
        oldest.last_at = now;
        Some(Some(oldest.frame.clone()))
    }

    /// When to look for what is overdue.
    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.unacknowledged.front().map(|oldest| oldest.last_at + AGAIN_AFTER)
    }

    pub(super) fn has_room(&self) -> bool {
        self.unacknowledged.len() < FRAMES_MAX
    }

    /// Whether everything has arrived.
    pub(super) fn is_settled(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    pub(super) fn place(&self, sequence: i64) -> Place {
        match sequence.cmp(&self.expected) {
            std::cmp::Ordering::Less => Place::Repeated,
            std::cmp::Ordering::Equal => Place::Next,
            std::cmp::Ordering::Greater => Place::Early,
        }
    }

    /// The next frame of the client was taken.
    pub(super) fn taken(&mut self) {
        self.expected += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_acknowledged_is_said_again_until_the_client_counts_as_gone() {
        let begin = Instant::now();
        let mut delivery = Delivery::default();
        for text in ["a", "b", "c"] {
            delivery.sent(Bytes::from_static(text.as_bytes()), begin);
        }
        assert_eq!(delivery.overdue(begin), Some(None));
        delivery.acknowledged(1);
        let late = delivery.wake_at().unwrap();
        assert_eq!(late, begin + AGAIN_AFTER);
        assert_eq!(delivery.overdue(late), Some(Some(Bytes::from_static(b"a"))));
        assert_eq!(delivery.overdue(late), Some(None), "it was just said, and the others wait for it");
        assert_eq!(delivery.overdue(begin + GONE_AFTER), None);
        delivery.acknowledged(0);
        assert_eq!(delivery.overdue(late), Some(Some(Bytes::from_static(b"c"))));
        delivery.acknowledged(2);
        assert!(delivery.is_settled());
    }

    #[test]
    fn the_frames_of_a_client_are_taken_in_their_order() {
        let mut delivery = Delivery::default();
        assert_eq!([0, 1].map(|sequence| delivery.place(sequence)), [Place::Next, Place::Early]);
        delivery.taken();
        assert_eq!([0, 1].map(|sequence| delivery.place(sequence)), [Place::Repeated, Place::Next]);
    }
}
