//! The registry of this master's agent sessions.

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

/// A handle to one session, for use by other tasks.
#[derive(Debug, Clone)]
pub(crate) struct SessionHandle {
    /// The agent's session number, which increases with each session.
    pub(crate) number: u64,
    /// Queue of messages to the agent. It fills up only if the agent is not reading.
    pub(crate) outbound: mpsc::Sender<Result<MasterMessage, tonic::Status>>,
    /// Notified when the state of the instance changes.
    pub(crate) changed: Arc<Notify>,
    /// Ends the session.
    pub(crate) end: CancellationToken,
    /// When the last message arrived.
    pub(crate) last_seen_at: Arc<Mutex<Instant>>,
    /// The container resource usage that the agent last reported.
    pub(crate) usage: Arc<Mutex<Vec<TaskUsage>>>,
    /// Limits pending stream requests, so that they leave capacity in the queue for other messages.
    pub(crate) stream_permits: Arc<Semaphore>,
    /// When each other incarnation first tried to register as this instance during the session.
    pub(crate) contenders: Arc<Mutex<BTreeMap<String, Instant>>>,
}

/// Maximum number of pending stream requests per agent. It is below the session's queue capacity.
pub(crate) const PENDING_STREAMS_MAX: usize = 32;

/// All sessions of this master, by instance.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    by_instance: Mutex<BTreeMap<InstanceId, SessionHandle>>,
}

impl Sessions {
    /// Registers a session and ends any older one of the same instance. Returns `false` if a newer one
    /// exists.
    pub(crate) fn insert(&self, instance: InstanceId, session: SessionHandle) -> bool {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|other| other.number > session.number) {
            return false;
        }
        if let Some(older) = by_instance.insert(instance, session) {
            older.end.cancel();
        }
        if let Some(metrics) = barque_telemetry::metrics::master() {
            metrics.sessions_opened.inc();
        }
        true
    }

    pub(crate) fn count(&self) -> usize {
        self.by_instance.lock().len()
    }

    /// Removes a session unless another has replaced it, even one with the same number.
    pub(crate) fn remove(&self, instance: InstanceId, session: &SessionHandle) {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|other| Arc::ptr_eq(&other.changed, &session.changed)) {
            by_instance.remove(&instance);
        }
    }

    pub(crate) fn get(&self, instance: InstanceId) -> Option<SessionHandle> {
        self.by_instance.lock().get(&instance).cloned()
    }

    /// Wakes the session of an instance, if this master has it.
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

    /// Returns each instance with the time of its last message and its session number.
    pub(crate) fn last_seen(&self) -> Vec<(InstanceId, Instant, u64)> {
        let by_instance = self.by_instance.lock();
        by_instance.iter().map(|(id, session)| (*id, *session.last_seen_at.lock(), session.number)).collect()
    }

    /// Returns the usage of the instances after `after`, until `bytes_max` is reached. Also returns the last
    /// instance if the page is full.
    pub(crate) fn usage(
        &self,
        after: Option<InstanceId>,
        bytes_max: usize,
    ) -> (Vec<TaskUsage>, Option<InstanceId>) {
        let mut tasks = Vec::new();
        let mut bytes = 0;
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

    /// Ends an instance's session if it still has this number. The agent may have reconnected since the
    /// decision was made.
    pub(crate) fn end(&self, instance: InstanceId, number: u64) {
        let mut by_instance = self.by_instance.lock();
        if by_instance.get(&instance).is_some_and(|session| session.number == number)
            && let Some(session) = by_instance.remove(&instance)
        {
            session.end.cancel();
        }
    }

    /// Sends a message to all agents, skipping any whose queue is full, since it is about to be disconnected.
    pub(crate) fn broadcast(&self, message: &master_message::Message) {
        for session in self.by_instance.lock().values() {
            let _ = session.outbound.try_send(Ok(MasterMessage { message: Some(message.clone()) }));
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
            outbound: mpsc::channel(1).0,
            changed: Arc::default(),
            end: CancellationToken::new(),
            last_seen_at: Arc::new(Mutex::new(Instant::now())),
            usage: Arc::default(),
            stream_permits: Arc::new(Semaphore::new(PENDING_STREAMS_MAX)),
            contenders: Arc::default(),
        }
    }

    #[test]
    fn higher_session_number_wins() {
        let sessions = Sessions::default();
        let first = session(1);
        let second = session(2);
        assert!(sessions.insert(A, first.clone()));
        assert!(sessions.insert(A, second.clone()));
        assert!(first.end.is_cancelled() && !second.end.is_cancelled());
        assert!(!sessions.insert(A, first));
    }

    #[test]
    fn removing_session_keeps_its_replacement() {
        let sessions = Sessions::default();
        let first = session(7);
        let second = session(7);
        sessions.insert(A, first.clone());
        sessions.insert(A, second.clone());
        sessions.remove(A, &first);
        assert!(sessions.get(A).is_some(), "a different session with the same number should remain");
        sessions.remove(A, &second);
        assert!(sessions.get(A).is_none());
    }

    #[test]
    fn ending_older_session_keeps_newer_one() {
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
