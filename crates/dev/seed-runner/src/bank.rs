//! A workload for the resource store, whose invariants hold only if commits are atomic and serializable.
//!
//! Accounts transfer money between each other. A transfer leaves a receipt, which is deleted with its account,
//! and a hold prevents its account from being closed.

use barque_rng::Random;
use barque_store::{BASE_LEVEL, Commit, IndexEntry, Key, Reference, Row, Selector, Store, Write};
use std::sync::Arc;

const ACCOUNT: &str = "bank:account";
const RECEIPT: &str = "bank:receipt";
const HOLD: &str = "bank:hold";
/// The sum of all balances.
const TOTAL: u64 = 1_000_000;
const ACCOUNTS_MAX: u64 = 4;
/// Enforced by the store's quota.
const RECEIPTS_MAX: u32 = 12;
/// Enforced by a condition on all holds.
const HOLDS_MAX: u64 = 1;

/// Returns a random commit based on `store`, which may be stale by the time the commit is applied.
pub fn next_commit(store: &Store, random: &mut Random) -> Commit {
    let [from, to] = [(); 2].map(|()| Key::new(ACCOUNT, random.below(ACCOUNTS_MAX).to_string()));
    let new_key = Key::new(RECEIPT, format!("{:016x}", random.next_u64()));
    let mut reads = vec![Selector::Key(from.clone()), Selector::Key(to.clone())];
    let writes = match (balance(store, &from), balance(store, &to)) {
        _ if store.count(ACCOUNT) == 0 => {
            reads = vec![all(ACCOUNT)];
            vec![account(from, TOTAL, random)]
        }
        (None, _) => vec![account(from, 0, random)],
        (Some(source), Some(target)) if from != to && random.chance(150) => {
            vec![account(to, source + target, random), Write::Delete(from)]
        }
        (Some(source), Some(target)) if from != to => {
            let amount = random.below(source + 1);
            let mut writes =
                vec![account(from, source - amount, random), account(to.clone(), target + amount, random)];
            if store.count(RECEIPT) < u64::from(RECEIPTS_MAX) {
                writes.push(dependent(new_key, Reference::cascade(to), RECEIPTS_MAX));
            }
            writes
        }
        (Some(_), _) if store.count(HOLD) < HOLDS_MAX => {
            reads = vec![all(HOLD)];
            vec![dependent(Key::new(HOLD, new_key.id), Reference::restrict(from), u32::MAX)]
        }
        (Some(_), _) => {
            store.select(&all(HOLD), None).map(|hold| Write::Delete(hold.row.key.clone())).collect()
        }
    };
    let conditions = reads.into_iter().map(|read| store.condition(read)).collect();
    Commit { level: BASE_LEVEL, conditions, writes }
}

/// Returns the first violated invariant of the workload and what was observed.
#[must_use]
pub fn find_violation(store: &Store) -> Option<(&'static str, String)> {
    let total: u64 = store.select(&all(ACCOUNT), None).filter_map(|each| balance(store, &each.row.key)).sum();
    let holds = store.count(HOLD);
    let receipts = store.count(RECEIPT);
    if store.count(ACCOUNT) > 0 && total != TOTAL || holds > HOLDS_MAX {
        return Some(("commits are serializable", format!("a total balance of {total} and {holds} holds")));
    }
    let over_quota = (receipts > u64::from(RECEIPTS_MAX)).then(|| format!("{receipts} receipts"));
    over_quota.or_else(|| store.check().pop()).map(|found| ("the store's constraints hold", found))
}

fn all(kind: &str) -> Selector {
    Selector::Prefix(Key::new(kind, ""))
}

fn balance(store: &Store, account: &Key) -> Option<u64> {
    Some(u64::from_be_bytes(store.get(account)?.row.body.as_slice().try_into().ok()?))
}

/// Writes an account with a random unique alias, which sometimes collides with that of another account.
fn account(key: Key, balance: u64, random: &mut Random) -> Write {
    let indexes = vec![IndexEntry::unique("alias", random.below(40).to_string())];
    Write::Put {
        row: Arc::new(Row { indexes, ..Row::new(key, balance.to_be_bytes().into()) }),
        quota: u32::MAX,
    }
}

fn dependent(key: Key, reference: Reference, quota: u32) -> Write {
    Write::Put { row: Arc::new(Row { references: vec![reference], ..Row::new(key, Vec::new()) }), quota }
}
