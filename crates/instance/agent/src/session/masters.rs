//! Selects the order in which masters are tried.

use rand::Rng;
use rand::seq::SliceRandom;
use tokio::sync::watch;

/// The masters known to the agent.
#[derive(Debug, Clone)]
pub(crate) struct MasterList {
    configured: Vec<String>,
    discovered: Vec<String>,
    /// The master that failed most recently, which is tried last.
    mark_failed: Option<String>,
    observer: watch::Sender<Vec<String>>,
}

impl MasterList {
    /// Creates a list from the configured and the previously discovered addresses.
    pub(crate) fn new(configured: Vec<String>, discovered: Vec<String>) -> Self {
        Self { configured, discovered, mark_failed: None, observer: watch::Sender::default() }
    }

    /// Sends the discovered addresses to `observer`, now and after each update.
    pub(crate) fn with_observer(self, observer: watch::Sender<Vec<String>>) -> Self {
        observer.send_replace(self.discovered.clone());
        Self { observer, ..self }
    }

    /// Replaces the discovered addresses with a list from a master, unless that list is empty.
    pub(crate) fn set_discovered(&mut self, masters: &[String]) {
        if !masters.is_empty() {
            self.discovered = masters.to_vec();
            self.observer.send_replace(masters.to_vec());
        }
    }

    /// Returns the discovered addresses in the order received.
    pub(crate) fn discovered(&self) -> &[String] {
        &self.discovered
    }

    /// Records that a session with `master` was lost or could not be established.
    pub(crate) fn mark_failed(&mut self, master: &str) {
        self.mark_failed = Some(master.to_owned());
    }

    /// Returns each master once, shuffled so that agents spread across masters. Discovered addresses precede
    /// configured ones, which may be stale. The master that failed most recently is last.
    pub(crate) fn order(&self, rng: &mut impl Rng) -> Vec<String> {
        let shuffled = |masters: &[String], rng: &mut _| {
            let mut masters = masters.to_vec();
            masters.shuffle(rng);
            masters
        };
        let mut order = Vec::new();
        for master in [shuffled(&self.discovered, rng), shuffled(&self.configured, rng)].concat() {
            if !order.contains(&master) {
                order.push(master);
            }
        }
        if let Some(index) = self
            .mark_failed
            .as_ref()
            .and_then(|mark_failed| order.iter().position(|master| master == mark_failed))
        {
            let mark_failed = order.remove(index);
            order.push(mark_failed);
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_lists_each_master_once_and_failed_master_last() {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let mut masters = MasterList::new(words("a b"), words("b c d"));
        masters.mark_failed("c");
        for _ in 0..50 {
            let order = masters.order(&mut rand::rng());
            assert_eq!(order.last().map(String::as_str), Some("c"));
            let mut sorted = order.clone();
            sorted.sort();
            assert_eq!(sorted, words("a b c d"));
        }
        masters.set_discovered(&[]);
        assert_eq!(masters.discovered(), words("b c d"), "an empty list should be ignored");
    }
}
