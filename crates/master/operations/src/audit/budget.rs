//! How many refused calls of one caller are in the trail. It keeps so many records, and whoever is refused costs nobody
//! anything: without a bound he would push out all that others have done.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Refused calls of a caller that are written down as they come.
pub(super) const AT_ONCE: u32 = 100;
/// After so long he has one more. Seven masters that are stormed take three weeks to fill a trail of 250 000 records.
const EVERY: Duration = Duration::from_secs(60);
/// Callers who have a budget of their own. All others share the one of those who do not say who they are.
const CALLERS_MAX: usize = 1000;

/// What is left of each caller's budget.
#[derive(Debug, Default)]
pub(super) struct Budget(BTreeMap<String, Account>);

#[derive(Debug)]
struct Account {
    /// When he has all of it again.
    whole_at: Instant,
    /// Calls that were not written down since.
    left_out: u32,
}

impl Budget {
    /// Whether one more refused call of this principal is to be written down. If not, it is counted.
    pub(super) fn spend(&mut self, principal: &str, now: Instant) -> bool {
        let caller = caller(principal);
        if self.0.len() >= CALLERS_MAX {
            self.0.retain(|_, account| account.left_out > 0 || account.whole_at > now);
        }
        let has_own = self.0.len() < CALLERS_MAX || self.0.contains_key(caller);
        let key = if has_own { caller } else { "" };
        let account = self.0.entry(key.to_owned()).or_insert(Account { whole_at: now, left_out: 0 });
        // What was left out is told first.
        let is_in_it = account.left_out == 0 && account.spend(now);
        account.left_out += u32::from(!is_in_it && account.left_out < u32::MAX);
        is_in_it
    }

    /// Whose calls were left out, and how many: of those who have something to spend again; with `None` of all.
    pub(super) fn left_out(&mut self, now: Option<Instant>) -> Vec<(String, u32)> {
        let mut told = Vec::new();
        for (caller, account) in self.0.iter_mut().filter(|(_, account)| account.left_out > 0) {
            if now.is_none_or(|now| account.spend(now)) {
                told.push((caller.clone(), std::mem::take(&mut account.left_out)));
            }
        }
        told
    }

    /// When there is something to tell of those.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.0.values().filter(|account| account.left_out > 0).map(Account::spends_again_at).min()
    }
}

impl Account {
    fn spends_again_at(&self) -> Instant {
        let saved = EVERY * (AT_ONCE - 1);
        self.whole_at.checked_sub(saved).unwrap_or(self.whole_at)
    }

    fn spend(&mut self, now: Instant) -> bool {
        let can = self.spends_again_at() <= now;
        if can {
            self.whole_at = self.whole_at.max(now) + EVERY;
        }
        can
    }
}

/// The tasks of a role are one caller, and so are all machines: else whoever has many of them, or a join token for as many as he
/// likes, has many budgets.
fn caller(principal: &str) -> &str {
    if principal.starts_with("agent/") {
        return "agent";
    }
    let role = principal.contains(":assumed-role/").then(|| principal.rsplit_once('/')).flatten();
    role.map_or(principal, |(role, _)| role)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of so many refused calls at one moment are written down.
    fn written(budget: &mut Budget, principal: &str, count: u32, now: Instant) -> u32 {
        (0..count).map(|_| u32::from(budget.spend(principal, now))).sum()
    }

    #[test]
    fn whoever_storms_the_masters_fills_a_record_a_minute() {
        let (mut budget, begin) = (Budget::default(), Instant::now());
        assert_eq!(written(&mut budget, "", 100_000, begin), AT_ONCE);
        let mut records = 0;
        for minute in 1..=60 * 24 {
            let now = begin + EVERY * minute;
            assert_eq!(budget.due_at().map(|due| due <= now), Some(true));
            records += budget.left_out(Some(now)).len();
            assert_eq!(written(&mut budget, "", 1000, now), 0);
        }
        assert_eq!(records, 60 * 24);
        assert_eq!(written(&mut budget, "ann", 3, begin), 3, "others are not concerned");
    }

    #[test]
    fn every_refused_call_is_counted_somewhere() {
        let (mut budget, now) = (Budget::default(), Instant::now());
        let roles = ["arn:aws:sts::1:assumed-role/web/a", "arn:aws:sts::1:assumed-role/web/b"];
        let sum =
            |budget: &mut Budget| roles.map(|role| written(budget, role, AT_ONCE, now)).iter().sum::<u32>();
        assert_eq!(sum(&mut budget), AT_ONCE);
        assert_eq!(budget.left_out(Some(now)), []);
        assert_eq!(budget.left_out(None), [("arn:aws:sts::1:assumed-role/web".to_owned(), AT_ONCE)]);
        assert_eq!((budget.left_out(None), budget.due_at()), (Vec::new(), None));
    }

    /// Whoever has a join token can have as many of them as he likes.
    #[test]
    fn machines_share_a_budget() {
        let (mut budget, now) = (Budget::default(), Instant::now());
        let sum: u32 = (0..5).map(|id| written(&mut budget, &format!("agent/{id}"), AT_ONCE, now)).sum();
        assert_eq!(sum, AT_ONCE);
    }

    #[test]
    fn a_budget_is_whole_again_after_a_while_and_then_forgotten() {
        let (mut budget, now) = (Budget::default(), Instant::now());
        for number in 0..CALLERS_MAX + 5 {
            assert!(budget.spend(&number.to_string(), now));
        }
        assert_eq!(budget.0.len(), CALLERS_MAX + 1, "the last ones share one");
        let later = now + EVERY;
        assert_eq!(written(&mut budget, "ann", 2 * AT_ONCE, later), AT_ONCE);
        assert!(budget.0.len() < 5);
    }
}
