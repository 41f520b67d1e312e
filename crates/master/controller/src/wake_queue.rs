//! Schedules which keys to reconcile, and when. Pure: the caller supplies the time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use barque_model::Timestamp;

/// A FIFO queue of keys that are due now, and timers for keys that are due later. A key is taken once however often it
/// is woken, and never while it is in progress or in cooldown.
#[derive(Debug)]
pub(crate) struct WakeQueue<K> {
    /// The woken keys that can be taken.
    ready: VecDeque<K>,
    woken: BTreeSet<K>,
    in_progress: BTreeSet<K>,
    timers: Deadlines<K>,
    cooldowns: Deadlines<K>,
    /// The cooldowns of woken keys. The others need no timer.
    held: Deadlines<K>,
}

impl<K> Default for WakeQueue<K> {
    fn default() -> Self {
        Self {
            ready: VecDeque::new(),
            woken: BTreeSet::new(),
            in_progress: BTreeSet::new(),
            timers: Deadlines::new(),
            cooldowns: Deadlines::new(),
            held: Deadlines::new(),
        }
    }
}

impl<K: Ord + Clone> WakeQueue<K> {
    /// Marks keys as due now.
    pub(crate) fn wake(&mut self, keys: impl IntoIterator<Item = K>) {
        for key in keys {
            if self.woken.insert(key.clone()) && !self.in_progress.contains(&key) {
                self.enqueue(key);
            }
        }
    }

    fn enqueue(&mut self, key: K) {
        match self.cooldowns.by_key.get(&key) {
            Some(until) => self.held.set(&key, Some(*until)),
            None => self.ready.push_back(key),
        }
    }

    /// Fires the timers and ends the cooldowns that are due at `now`.
    pub(crate) fn advance(&mut self, now: Timestamp) {
        self.cooldowns.take_due(now);
        self.ready.extend(self.held.take_due(now));

        let fired = self.timers.take_due(now);
        self.wake(fired);
    }

    /// Takes the key that has been due for longest, and clears its timer.
    pub(crate) fn take(&mut self) -> Option<K> {
        let key = self.ready.pop_front()?;
        self.woken.remove(&key);
        self.timers.set(&key, None);
        self.in_progress.insert(key.clone());
        Some(key)
    }

    /// Keeps a key that is in progress from being taken again before `until`.
    pub(crate) fn cool_down(&mut self, key: K, until: Timestamp) {
        self.cooldowns.set(&key, Some(until));
    }

    /// Returns a key that was taken, and sets its timer.
    pub(crate) fn finish(&mut self, key: K, wake_at: Option<Timestamp>) {
        self.in_progress.remove(&key);
        self.timers.set(&key, wake_at);

        if self.woken.contains(&key) {
            self.enqueue(key);
        }
    }

    /// Returns the number of keys that are due or in progress.
    pub(crate) fn len(&self) -> usize {
        self.ready.len() + self.held.by_key.len() + self.in_progress.len()
    }

    pub(crate) fn cooldown_count(&self) -> usize {
        self.cooldowns.by_key.len()
    }

    /// Returns when the next timer fires or the cooldown of a due key ends.
    pub(crate) fn next_at(&self) -> Option<Timestamp> {
        [&self.timers, &self.held]
            .into_iter()
            .filter_map(|deadlines| Some(deadlines.by_time.first()?.0))
            .min()
    }
}

/// At most one time for each key.
#[derive(Debug)]
struct Deadlines<K> {
    by_key: BTreeMap<K, Timestamp>,
    by_time: BTreeSet<(Timestamp, K)>,
}

impl<K> Deadlines<K> {
    const fn new() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Ord + Clone> Deadlines<K> {
    fn set(&mut self, key: &K, at: Option<Timestamp>) {
        if let Some((key, before)) = self.by_key.remove_entry(key) {
            self.by_time.remove(&(before, key));
        }
        if let Some(at) = at {
            self.by_time.insert((at, key.clone()));
            self.by_key.insert(key.clone(), at);
        }
    }

    fn take_due(&mut self, now: Timestamp) -> Vec<K> {
        let due: Vec<K> =
            self.by_time.iter().take_while(|(at, _)| *at <= now).map(|(_, key)| key.clone()).collect();
        due.iter().for_each(|key| self.set(key, None));
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(queue: &mut WakeQueue<&'static str>, now: u64) -> Option<&'static str> {
        queue.advance(Timestamp(now));
        queue.take()
    }

    #[test]
    fn key_woken_twice_is_taken_once() {
        let mut queue = WakeQueue::default();
        queue.wake(["web", "web"]);
        assert_eq!(queue.take(), Some("web"));

        queue.finish("web", None);
        assert_eq!(queue.take(), None);
    }

    #[test]
    fn each_pass_replaces_the_timer() {
        let mut queue = WakeQueue::default();
        for at in [10, 20] {
            queue.wake(["web"]);
            queue.take();
            queue.finish("web", Some(Timestamp(at)));
        }

        assert_eq!(queue.next_at(), Some(Timestamp(20)));
        assert_eq!(take(&mut queue, 19), None);
        assert_eq!(take(&mut queue, 20), Some("web"));
        assert_eq!(queue.next_at(), None);
    }

    #[test]
    fn cooldown_coalesces_wakeups() {
        let mut queue = WakeQueue::default();
        queue.cool_down("fleet", Timestamp(10));
        assert_eq!(queue.next_at(), None, "nothing is due");

        queue.wake(["fleet", "web", "fleet"]);
        assert_eq!(take(&mut queue, 9), Some("web"));
        assert_eq!((take(&mut queue, 9), queue.next_at()), (None, Some(Timestamp(10))));
        assert_eq!(take(&mut queue, 10), Some("fleet"));
        assert_eq!((take(&mut queue, 10), queue.next_at()), (None, None));
    }

    #[test]
    fn key_woken_in_progress_follows_the_others() {
        let mut queue = WakeQueue::default();
        queue.wake(["busy"]);
        queue.take();

        queue.wake(["busy", "quiet"]);
        assert_eq!([queue.take(), queue.take()], [Some("quiet"), None]);

        queue.finish("busy", None);
        assert_eq!(queue.take(), Some("busy"));
    }
}
