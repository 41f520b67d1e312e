//! Which services to plan, and when. Pure: time comes in.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use barque_model::Timestamp;

/// Keys that are due now, first come, first served, and keys that are due later. A key is at most once in each.
#[derive(Debug)]
pub(crate) struct WakeQueue<K> {
    due: VecDeque<K>,
    in_due: BTreeSet<K>,
    later: BTreeSet<(Timestamp, K)>,
    at: BTreeMap<K, Timestamp>,
    /// Keys that are not taken before then, whatever wakes them.
    resting: BTreeMap<K, Timestamp>,
}

impl<K> Default for WakeQueue<K> {
    fn default() -> Self {
        Self {
            due: VecDeque::new(),
            in_due: BTreeSet::new(),
            later: BTreeSet::new(),
            at: BTreeMap::new(),
            resting: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> WakeQueue<K> {
    /// The key is due now.
    pub(crate) fn wake(&mut self, key: K) {
        if self.in_due.insert(key.clone()) {
            self.due.push_back(key);
        }
    }

    /// The key is due at `at`; this replaces what was said of it before.
    pub(crate) fn wake_at(&mut self, key: K, at: Option<Timestamp>) {
        if let Some(before) = self.at.remove(&key) {
            self.later.remove(&(before, key.clone()));
        }
        if let Some(at) = at {
            self.later.insert((at, key.clone()));
            self.at.insert(key, at);
        }
    }

    /// The key is not taken before `until`: what wakes it in the meantime gathers.
    pub(crate) fn rest(&mut self, key: K, until: Timestamp) {
        self.resting.insert(key, until);
    }

    /// How many keys rested when one was taken last.
    pub(crate) fn resting(&self) -> usize {
        self.resting.len()
    }

    /// Takes the key that has been due longest of those that pass `free`.
    pub(crate) fn take(&mut self, now: Timestamp, free: impl Fn(&K) -> bool) -> Option<K> {
        while let Some((at, key)) = self.later.first().cloned() {
            if at > now {
                break;
            }
            self.wake_at(key.clone(), None);
            self.wake(key);
        }
        self.resting.retain(|_, until| *until > now);
        let place = self.due.iter().position(|key| !self.resting.contains_key(key) && free(key))?;
        let key = self.due.remove(place)?;
        self.in_due.remove(&key);
        Some(key)
    }

    /// When the next key that is not due yet will be, or can be taken again.
    pub(crate) fn next_at(&self) -> Option<Timestamp> {
        let rested =
            self.resting.iter().filter(|(key, _)| self.in_due.contains(key)).map(|(_, until)| *until);
        rested.chain(self.later.first().map(|(at, _)| *at)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(queue: &mut WakeQueue<&'static str>, now: u64) -> Option<&'static str> {
        queue.take(Timestamp(now), |_| true)
    }

    #[test]
    fn a_key_woken_twice_is_taken_once() {
        let mut queue = WakeQueue::default();
        queue.wake("web");
        queue.wake("web");
        assert_eq!(take(&mut queue, 0), Some("web"));
        assert_eq!(take(&mut queue, 0), None);
    }

    #[test]
    fn a_later_key_is_taken_when_its_time_has_come() {
        let mut queue = WakeQueue::default();
        queue.wake_at("web", Some(Timestamp(10)));
        assert_eq!(queue.next_at(), Some(Timestamp(10)));
        assert_eq!(take(&mut queue, 9), None);
        assert_eq!(take(&mut queue, 10), Some("web"));
        assert_eq!(queue.next_at(), None);
    }

    #[test]
    fn the_last_word_on_a_time_counts() {
        let mut queue = WakeQueue::default();
        queue.wake_at("web", Some(Timestamp(10)));
        queue.wake_at("web", Some(Timestamp(20)));
        assert_eq!(take(&mut queue, 15), None);
        queue.wake_at("web", None);
        assert_eq!(take(&mut queue, 30), None);
    }

    #[test]
    fn a_key_that_rests_is_taken_once_for_all_that_woke_it() {
        let mut queue = WakeQueue::default();
        queue.rest("fleet", Timestamp(10));
        assert_eq!(queue.next_at(), None, "nothing is due");
        for key in ["fleet", "web", "fleet"] {
            queue.wake(key);
        }
        assert_eq!(take(&mut queue, 9), Some("web"));
        assert_eq!((take(&mut queue, 9), queue.next_at()), (None, Some(Timestamp(10))));
        assert_eq!(take(&mut queue, 10), Some("fleet"));
        assert_eq!((take(&mut queue, 10), queue.next_at()), (None, None));
    }

    #[test]
    fn a_key_in_hand_stays_due() {
        let mut queue = WakeQueue::default();
        queue.wake("web");
        assert_eq!(queue.take(Timestamp(0), |_| false), None);
        assert_eq!(take(&mut queue, 0), Some("web"));
    }

    #[test]
    fn a_key_that_is_woken_all_the_time_keeps_no_other_waiting() {
        let mut queue = WakeQueue::default();
        for key in ["busy", "quiet"] {
            queue.wake(key);
        }
        assert_eq!(take(&mut queue, 0), Some("busy"));
        queue.wake("busy");
        assert_eq!(take(&mut queue, 0), Some("quiet"));
    }
}
