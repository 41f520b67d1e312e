//! Which master to try next.

use rand::Rng;
use rand::seq::SliceRandom;

/// The masters that the agent knows.
#[derive(Debug, Clone)]
pub(crate) struct MasterList {
    configured: Vec<String>,
    learnt: Vec<String>,
    /// The one that failed last is tried last.
    failed: Option<String>,
}

impl MasterList {
    /// Begins with those of the configuration and those remembered.
    pub(crate) fn new(configured: Vec<String>, learnt: Vec<String>) -> Self {
        Self { configured, learnt, failed: None }
    }

    /// A master told where all are.
    pub(crate) fn learn(&mut self, masters: &[String]) {
        if !masters.is_empty() {
            self.learnt = masters.to_vec();
        }
    }

    /// Those learnt, as they were told.
    pub(crate) fn learnt(&self) -> &[String] {
        &self.learnt
    }

    /// A session with this one could not be had, or was lost.
    pub(crate) fn failed(&mut self, master: &str) {
        self.failed = Some(master.to_owned());
    }

    /// All of them, each once: shuffled, so that agents spread over the masters; those learnt before those only configured,
    /// which may be old; the one that failed last at the end.
    pub(crate) fn order(&self, rng: &mut impl Rng) -> Vec<String> {
        let shuffled = |masters: &[String], rng: &mut _| {
            let mut masters = masters.to_vec();
            masters.shuffle(rng);
            masters
        };
        let mut order = Vec::new();
        for master in [shuffled(&self.learnt, rng), shuffled(&self.configured, rng)].concat() {
            if !order.contains(&master) {
                order.push(master);
            }
        }
        if let Some(at) =
            self.failed.as_ref().and_then(|failed| order.iter().position(|master| master == failed))
        {
            let failed = order.remove(at);
            order.push(failed);
        }
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_tried_once_and_the_failed_one_last() {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let mut masters = MasterList::new(words("a b"), words("b c d"));
        masters.failed("c");
        for _ in 0..50 {
            let order = masters.order(&mut rand::rng());
            assert_eq!(order.last().map(String::as_str), Some("c"));
            let mut sorted = order.clone();
            sorted.sort();
            assert_eq!(sorted, words("a b c d"));
        }
        masters.learn(&[]);
        assert_eq!(masters.learnt(), words("b c d"), "a master that knows nobody teaches nothing");
    }
}
