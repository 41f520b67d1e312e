//! Lets a pass over many rows continue without a bad one.

use crate::error::contain;
use barque_state::store::Key;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// The cause for each skipped row.
pub(crate) type Skipped = BTreeMap<Key, String>;

tokio::task_local! {
    static SKIPPED: RefCell<Skipped>;
}

/// Reports that the current pass omits a row. The loop's alarm names the row until it is replaced or deleted. The pass
/// does not fail, so it is neither repeated nor delayed. Outside a pass, this has no effect.
pub fn skip_row(key: &Key, cause: &impl Display) {
    let _ = SKIPPED.try_with(|skipped| skipped.borrow_mut().insert(key.clone(), cause.to_string()));
}

/// Runs the work for one row. If it panics, [skips](skip_row) the row and returns `None`.
pub async fn contain_row<F: Future>(key: Key, work: F) -> Option<F::Output> {
    let mut work = pin!(work);
    poll_fn(|context| match contain(|| work.as_mut().poll(context)) {
        Ok(poll) => poll.map(Some),
        Err(panic) => {
            skip_row(&key, &panic);
            Poll::Ready(None)
        }
    })
    .await
}

/// Runs `work`, and adds the rows that it skips to `skipped`.
pub(crate) fn collect<T>(skipped: &mut Skipped, work: impl FnOnce() -> T) -> T {
    SKIPPED.sync_scope(RefCell::default(), || {
        let output = work();
        skipped.extend(SKIPPED.with(RefCell::take));
        output
    })
}
