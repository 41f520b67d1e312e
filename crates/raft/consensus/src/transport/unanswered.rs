//! Keeps openraft from mistaking the response to one append for the response to a later one.
//!
//! openraft matches responses to requests by log position, and treats the time at which the matched request
//! was sent as a time at which the follower still followed this leader. A request without entries has the same
//! position as its predecessor. A delayed response to the predecessor would therefore confirm reads that began
//! after the follower had elected another leader. Such a response is withheld; the next one reports the same
//! position.

use parking_lot::Mutex;
use std::collections::VecDeque;

/// The requests on one append stream that have no response yet. A follower answers each, in order.
#[derive(Debug, Default)]
pub(super) struct Unanswered {
    /// Whether each request is empty, oldest first.
    is_empty: Mutex<VecDeque<bool>>,
}

impl Unanswered {
    /// Records a request with `entries` entries.
    pub(super) fn push(&self, entries: usize) {
        self.is_empty.lock().push_back(entries == 0);
    }

    /// Records a response. Returns whether openraft would also attribute it to the next request.
    pub(super) fn pop_is_ambiguous(&self) -> bool {
        let mut is_empty = self.is_empty.lock();
        is_empty.pop_front();
        is_empty.front() == Some(&true)
    }
}

#[cfg(test)]
mod tests;
