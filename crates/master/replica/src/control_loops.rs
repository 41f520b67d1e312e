//! The state of the leader's control loops, for operators. Followers receive it with the responses to their liveness
//! reports.

use crate::alarms::{AlarmKind, Alarms};
use barque_proto::control::v1::ControlLoop;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The control loops that run on this master, or else on the leader.
#[derive(Debug)]
pub struct ControlLoops {
    local: Mutex<BTreeMap<&'static str, ControlLoop>>,
    remote: Mutex<Vec<ControlLoop>>,
    /// The alarm message of each loop that has one.
    failures: Mutex<BTreeMap<&'static str, String>>,
    alarms: Arc<Alarms>,
}

impl ControlLoops {
    pub(crate) fn new(alarms: Arc<Alarms>) -> Self {
        Self { local: Mutex::default(), remote: Mutex::default(), failures: Mutex::default(), alarms }
    }

    /// Changes the state of a loop that runs on this master.
    pub fn update(&self, name: &'static str, change: impl FnOnce(&mut ControlLoop)) {
        let new = || ControlLoop { name: name.to_owned(), ..ControlLoop::default() };
        change(self.local.lock().entry(name).or_insert_with(new));
    }

    /// Sets or clears a loop's part of the alarm [`AlarmKind::ControlLoopFailing`].
    pub fn set_alarm(&self, name: &'static str, message: Option<String>) {
        let mut failures = self.failures.lock();
        failures.remove(name);
        failures.extend(message.map(|message| (name, message)));

        let combined = failures.values().cloned().reduce(|all, next| format!("{all}; {next}"));
        self.alarms.set(AlarmKind::ControlLoopFailing, combined);
    }

    /// Forgets a loop that has stopped on this master, and its alarm.
    pub fn remove(&self, name: &'static str) {
        self.local.lock().remove(name);
        self.set_alarm(name, None);
    }

    /// Stores what the leader has reported.
    pub fn record_remote(&self, loops: Vec<ControlLoop>) {
        *self.remote.lock() = loops;
    }

    /// Returns the loops that run on this master, sorted by name.
    #[must_use]
    pub fn local(&self) -> Vec<ControlLoop> {
        self.local.lock().values().cloned().collect()
    }

    /// Returns the leader's loops as far as this master knows them, sorted by name.
    #[must_use]
    pub fn of_leader(&self) -> Vec<ControlLoop> {
        let local = self.local();
        if local.is_empty() { self.remote.lock().clone() } else { local }
    }
}
