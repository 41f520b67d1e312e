//! The sessions that this master holds.

use barque_model::InstanceId;
use barque_model_codec::batch;
use barque_proto::agent::v1::{MasterMessage, TaskUsage, master_message};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

/// One session, as others see it.
#[derive(Debug, Clone)]
pub(crate) struct SessionHandle {
    /// Counts the agent's sessions.
    pub(crate) number: u64,
    /// Messages to the agent. Full means the agent does not read.
    pub(crate) down: mpsc::Sender<Result<MasterMessage, tonic::Status>>,
    /// Something of the instance changed in the state.
    pub(crate) changed: Arc<Notify>,
    /// Ends the session.
    pub(crate) end: CancellationToken,
    /// When the last message arrived.
    pub(crate) heard_at: Arc<Mutex<Instant>>,
    /// What the instance's containers use, as its agent said last.
    pub(crate) usage: Arc<Mutex<Vec<TaskUsage>>>,
    /// Places for streams that the agent is asked to attach for: what else it is told must find room beside them.
    pub(crate) opening: Arc<Semaphore>,
    /// When each other incarnation first asked for this instance during the session.
    pub(crate) contenders: Arc<Mutex<BTreeMap<String, Instant>>>,
}

/// Streams that an agent is asked to attach for at a time. Less than its session has room for.
pub(crate) const OPENING_MAX: usize = 32;

/// All sessions of this master, by instance.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_instance: Mutex<BTreeMap<InstanceId, SessionHandle>>,
}

impl Sessions {
    /// Takes a session in. An older one of the same instance ends; if a newer one is here, this one is refused.
    pub(crate) fn insert(&self, instance: InstanceId, session: SessionHandle) -> bool {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|other| other.number > session.number) {
            return false;
        }
        if let Some(older) = by_instance.insert(instance, session) {
            older.end.cancel();
        }
        true
    }

    /// Takes a session out, unless another one has taken its place: even one of the same number.
    pub(crate) fn remove(&self, instance: InstanceId, session: &SessionHandle) {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|other| Arc::ptr_eq(&other.changed, &session.changed)) {
            by_instance.remove(&instance);
        }
    }

    pub(crate) fn get(&self, instance: InstanceId) -> Option<SessionHandle> {
        self.by_instance.lock().get(&instance).cloned()
    }

    /// Wakes the session of an instance, if it is here.
    pub(crate) fn wake(&self, instance: InstanceId) {
        if let Some(session) = self.by_instance.lock().get(&instance) {
            session.changed.notify_one();
        }
    }

    /// Wakes all sessions.
    pub(crate) fn wake_all(&self) {
        for session in self.by_instance.lock().values() {
            session.changed.notify_one();
        }
    }

    /// Each instance with the time it was last heard of and the number of its session.
    pub(crate) fn heard(&self) -> Vec<(InstanceId, Instant, u64)> {
        let by_instance = self.by_instance.lock();
        by_instance.iter().map(|(id, session)| (*id, *session.heard_at.lock(), session.number)).collect()
    }

    /// Usage of the instances after `after`, until `bytes_max` is reached. Also returns the last instance if the page is full.
    pub(crate) fn usage(
        &self,
        after: Option<InstanceId>,
        bytes_max: usize,
    ) -> (Vec<TaskUsage>, Option<InstanceId>) {
        let (mut tasks, mut bytes) = (Vec::new(), 0);
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        for (instance, session) in self.by_instance.lock().range((start, Bound::Unbounded)) {
            let usage = session.usage.lock();
            bytes += usage.iter().map(batch::element_bytes).sum::<usize>();
            tasks.extend_from_slice(&usage);
            if bytes >= bytes_max {
                return (tasks, Some(*instance));
            }
        }
        (tasks, None)
    }

    /// Ends the session of an instance if it still is the one of this number: the agent may have come back since somebody
    /// decided that it should end.
    pub(crate) fn end(&self, instance: InstanceId, number: u64) {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|session| session.number == number)
            && let Some(session) = by_instance.remove(&instance)
        {
            session.end.cancel();
        }
    }

    /// Tells all agents. One that does not read what it is sent is not told: it is about to be cut off anyway.
    pub(crate) fn tell_all(&self, message: &master_message::Message) {
        for session in self.by_instance.lock().values() {
            let _ = session.down.try_send(Ok(MasterMessage { message: Some(message.clone()) }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: InstanceId = InstanceId(1);

    fn session(number: u64) -> SessionHandle {
        SessionHandle {
            number,
            down: mpsc::channel(1).0,
            changed: Arc::default(),
            end: CancellationToken::new(),
            heard_at: Arc::new(Mutex::new(Instant::now())),
            usage: Arc::default(),
            opening: Arc::new(Semaphore::new(OPENING_MAX)),
            contenders: Arc::default(),
        }
    }

    #[test]
    fn the_greater_number_lives() {
        let sessions = Sessions::default();
        let (first, second) = (session(1), session(2));
        assert!(sessions.insert(A, first.clone()));
        assert!(sessions.insert(A, second.clone()));
        assert!(first.end.is_cancelled() && !second.end.is_cancelled());
        assert!(!sessions.insert(A, first));
    }

    #[test]
    fn a_session_that_ends_does_not_take_its_successor_with_it() {
        let sessions = Sessions::default();
        let (first, second) = (session(7), session(7));
        sessions.insert(A, first.clone());
        sessions.insert(A, second.clone());
        sessions.remove(A, &first);
        assert!(sessions.get(A).is_some(), "of the same number, but another one");
        sessions.remove(A, &second);
        assert!(sessions.get(A).is_none());
    }

    #[test]
    fn a_verdict_on_an_older_session_spares_the_newer_one() {
        let sessions = Sessions::default();
        let newer = session(8);
        sessions.insert(A, newer.clone());
        sessions.end(A, 7);
        assert!(!newer.end.is_cancelled());
        sessions.end(A, 8);
        assert!(newer.end.is_cancelled());
    }

    #[test]
    fn usage_is_paged_by_size() {
        let sessions = Sessions::default();
        for id in 1..=3 {
            let session = session(1);
            *session.usage.lock() = vec![TaskUsage { task: vec![0; 100].into(), containers: Vec::new() }];
            sessions.insert(InstanceId(id), session);
        }
        let (first, last) = sessions.usage(None, 200);
        assert_eq!((first.len(), last), (2, Some(InstanceId(2))));
        let (rest, last) = sessions.usage(last, 200);
        assert_eq!((rest.len(), last), (1, None));
    }
}
