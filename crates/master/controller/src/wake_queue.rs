//! Schedules which services to plan, and when. Pure: the caller supplies the time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use barque_model::Timestamp;

/// A FIFO queue of keys that are due now, and a timer set of keys that are due later. A key appears at most
/// once in each.
#[derive(Debug)]
pub(crate) struct WakeQueue<K> {
    due: VecDeque<K>,
    in_due: BTreeSet<K>,
    later: BTreeSet<(Timestamp, K)>,
    at: BTreeMap<K, Timestamp>,
    /// Keys in cooldown, which are not taken before the given time even if woken.
    cooldowns: BTreeMap<K, Timestamp>,
}

impl<K> Default for WakeQueue<K> {
    fn default() -> Self {
        Self {
            due: VecDeque::new(),
            in_due: BTreeSet::new(),
            later: BTreeSet::new(),
            at: BTreeMap::new(),
            cooldowns: BTreeMap::new(),
        }
    }
}

impl<K: Ord + Clone> WakeQueue<K> {
    /// Marks a key as due now.
    pub(crate) fn wake(&mut self, key: K) {
        if self.in_due.insert(key.clone()) {
            self.due.push_back(key);
        }
    }

    /// Sets or clears the key's timer, replacing any earlier one.
    pub(crate) fn wake_at(&mut self, key: K, at: Option<Timestamp>) {
        if let Some(before) = self.at.remove(&key) {
            self.later.remove(&(before, key.clone()));
        }
        if let Some(at) = at {
            self.later.insert((at, key.clone()));
            self.at.insert(key, at);
        }
    }

    /// Puts a key in cooldown until `until`. Wakeups in the meantime are coalesced.
    pub(crate) fn cool_down(&mut self, key: K, until: Timestamp) {
        self.cooldowns.insert(key, until);
    }

    /// Returns the number of keys in cooldown as of the last `take`.
    pub(crate) fn cooldown_count(&self) -> usize {
        self.cooldowns.len()
    }

    /// Takes the longest-due key that satisfies `is_available`.
    pub(crate) fn take(&mut self, now: Timestamp, is_available: impl Fn(&K) -> bool) -> Option<K> {
        while let Some((at, key)) = self.later.first().cloned() {
            if at > now {
                break;
            }
            self.wake_at(key.clone(), None);
            self.wake(key);
        }
        self.cooldowns.retain(|_, until| *until > now);
        let position =
            self.due.iter().position(|key| !self.cooldowns.contains_key(key) && is_available(key))?;
        let key = self.due.remove(position)?;
        self.in_due.remove(&key);
        Some(key)
    }

    /// Returns when the next timer fires or the cooldown of a due key ends.
    pub(crate) fn next_at(&self) -> Option<Timestamp> {
        let cooldown_ends =
            self.cooldowns.iter().filter(|(key, _)| self.in_due.contains(key)).map(|(_, until)| *until);
        cooldown_ends.chain(self.later.first().map(|(at, _)| *at)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(queue: &mut WakeQueue<&'static str>, now: u64) -> Option<&'static str> {
        queue.take(Timestamp(now), |_| true)
    }

    #[test]
    fn key_woken_twice_is_taken_once() {
        let mut queue = WakeQueue::default();
        queue.wake("web");
        queue.wake("web");
        assert_eq!(take(&mut queue, 0), Some("web"));
        assert_eq!(take(&mut queue, 0), None);
    }

    #[test]
    fn timer_key_is_taken_when_due() {
        let mut queue = WakeQueue::default();
        queue.wake_at("web", Some(Timestamp(10)));
        assert_eq!(queue.next_at(), Some(Timestamp(10)));
        assert_eq!(take(&mut queue, 9), None);
        assert_eq!(take(&mut queue, 10), Some("web"));
        assert_eq!(queue.next_at(), None);
    }

    #[test]
    fn later_timer_replaces_earlier() {
        let mut queue = WakeQueue::default();
        queue.wake_at("web", Some(Timestamp(10)));
        queue.wake_at("web", Some(Timestamp(20)));
        assert_eq!(take(&mut queue, 15), None);
        queue.wake_at("web", None);
        assert_eq!(take(&mut queue, 30), None);
    }

    #[test]
    fn cooldown_coalesces_wakeups() {
        let mut queue = WakeQueue::default();
        queue.cool_down("fleet", Timestamp(10));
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
    fn unavailable_key_stays_due() {
        let mut queue = WakeQueue::default();
        queue.wake("web");
        assert_eq!(queue.take(Timestamp(0), |_| false), None);
        assert_eq!(take(&mut queue, 0), Some("web"));
    }

    #[test]
    fn busy_key_does_not_starve_others() {
        let mut queue = WakeQueue::default();
        for key in ["busy", "quiet"] {
            queue.wake(key);
        }
        assert_eq!(take(&mut queue, 0), Some("busy"));
        queue.wake("busy");
        assert_eq!(take(&mut queue, 0), Some("quiet"));
    }
}
