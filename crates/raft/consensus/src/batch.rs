//! Questions of many, asked in one call.

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// One who waits for an answer. He may have gone away.
pub(crate) type Waiting<A> = oneshot::Sender<A>;

/// What is to be asked of the leader. One call at a time is under way; what comes meanwhile goes with the next one, so that a call
/// costs the less for each the more there are, and waits for no timer.
///
/// **Invariant:** a question is in no call that began before it came.
pub(crate) struct Batcher<Q, A> {
    state: Mutex<State<Q, A>>,
}

struct State<Q, A> {
    gathered: Vec<(Q, Waiting<A>)>,
    /// Somebody asks, and will see what gathers meanwhile.
    is_asking: bool,
}

impl<Q, A> Default for Batcher<Q, A> {
    fn default() -> Self {
        Self { state: Mutex::new(State { gathered: Vec::new(), is_asking: false }) }
    }
}

impl<Q, A> Batcher<Q, A> {
    /// Adds a question. `ask` is called if nobody is asking: it has to see to it that [`Batcher::next`] is called until there is none.
    pub(crate) fn add(&self, question: Q, ask: impl FnOnce()) -> oneshot::Receiver<A> {
        let (waiting, answer) = oneshot::channel();
        let is_first = {
            let mut state = self.state.lock();
            state.gathered.push((question, waiting));
            !std::mem::replace(&mut state.is_asking, true)
        };
        if is_first {
            ask();
        }
        answer
    }

    /// What has gathered, for one call. With `None` the asking ends.
    pub(crate) fn next(&self) -> Option<Vec<(Q, Waiting<A>)>> {
        let mut state = self.state.lock();
        state.is_asking = !state.gathered.is_empty();
        state.is_asking.then(|| std::mem::take(&mut state.gathered))
    }

    /// Puts back what one call had no room for, before what has come since.
    pub(crate) fn put_back(&self, mut rest: Vec<(Q, Waiting<A>)>) {
        let mut state = self.state.lock();
        rest.append(&mut state.gathered);
        state.gathered = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn questions(batch: Option<Vec<(u32, Waiting<u32>)>>) -> Vec<u32> {
        batch.into_iter().flatten().map(|(question, _)| question).collect()
    }

    #[test]
    fn one_asks_for_all_who_come_meanwhile() {
        let batcher = Batcher::<u32, u32>::default();
        let mut begun = 0;
        let _first = batcher.add(1, || begun += 1);
        assert_eq!(questions(batcher.next()), [1]);
        let _second = batcher.add(2, || begun += 1);
        let _third = batcher.add(3, || begun += 1);
        assert_eq!(questions(batcher.next()), [2, 3], "they are in the next call, not in the one under way");
        assert!(batcher.next().is_none());
        assert_eq!(begun, 1);
        let _fourth = batcher.add(4, || begun += 1);
        assert_eq!((begun, questions(batcher.next())), (2, vec![4]), "after the end somebody begins anew");
    }

    #[test]
    fn what_had_no_room_comes_first_in_the_next_call() {
        let batcher = Batcher::<u32, u32>::default();
        let _answers = [1, 2, 3].map(|question| batcher.add(question, || {}));
        let mut batch = batcher.next().unwrap();
        let rest = batch.split_off(1);
        let _later = batcher.add(4, || {});
        batcher.put_back(rest);
        assert_eq!(questions(batcher.next()), [2, 3, 4]);
    }
}
