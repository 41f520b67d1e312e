//! The state transitions of a command and its invocations, as pure functions.

use barque_proto::agent::v1::invocation_status::State as ScriptState;

use crate::instance::NOT_ACCEPTING;
use crate::rate_control::{Decision, Limits, Progress};
use crate::stored::{Command, Invocation, Output, State};

/// How long after a command's expiry the result of a script that reached its time limit may arrive.
const RESULT_GRACE_MS: u64 = 60_000;
/// The exit code that shells report for `SIGKILL`.
const EXIT_KILLED: i32 = 137;

const DEREGISTERED: &str = "The instance has been deregistered.";
const NO_RESULT: &str = "The agent reported no result before the command expired. The script may have run.";
const AGENT_RESTARTED: &str = "The agent restarted and no longer accepts commands. The script may have run.";

/// The condition of an invocation's agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Agent {
    Connected,
    Disconnected,
    /// The agent is too old, or its configuration does not allow commands.
    NotAccepting,
    Deregistered,
}

/// The outcome of one poll of an agent.
#[derive(Default)]
pub(crate) struct Report {
    /// `Unspecified` if the agent did not answer.
    pub(crate) state: ScriptState,
    pub(crate) exit_code: i32,
    pub(crate) started_at_ms: u64,
    pub(crate) ended_at_ms: u64,
    pub(crate) output: Output,
}

/// An invocation with what is known about it outside its row.
pub(crate) struct Observed<'a> {
    pub(crate) invocation: Invocation,
    pub(crate) agent: Agent,
    pub(crate) is_cancelled: bool,
    pub(crate) report: Option<&'a Report>,
}

/// Applies the observations, the timeouts and rate control to a command and all its invocations.
pub(crate) fn advance(command: &mut Command, all: &mut [Observed<'_>], now_ms: u64) {
    all.iter_mut().for_each(|each| each.advance(command, now_ms));
    let limits = Limits::new(&command.max_concurrency, &command.max_errors, all.len());
    let count = |test: fn(&Observed<'_>) -> bool| all.iter().filter(|each| test(each)).count();
    let decision = limits.decide(Progress {
        active: count(|each| each.invocation.state().is_active()),
        // An agent that was lost before it answered must not stall the ramp.
        unacknowledged: count(|each| {
            each.invocation.state() == State::Sent && each.agent == Agent::Connected
        }),
        acknowledged: count(|each| each.invocation.started_at_ms > 0),
        errors: count(|each| is_error(each.invocation.state())),
    });
    let waiting = all.iter_mut().map(|each| &mut each.invocation).filter(|each| each.state().is_waiting());
    match decision {
        Decision::Terminate => waiting.for_each(|each| each.set_state(State::Terminated)),
        Decision::Send(count) => {
            let ready = waiting.filter(|each| each.state() == State::Pending);
            ready.take(count).for_each(|each| each.set_state(State::Sent));
        }
    }
    let states: Vec<State> = all.iter().map(|each| each.invocation.state()).collect();
    let count = |test: fn(State) -> bool| {
        i32::try_from(states.iter().filter(|state| test(**state)).count()).unwrap_or(i32::MAX)
    };
    command.completed_count = count(State::is_final);
    command.error_count = count(is_error);
    command.delivery_timed_out_count = count(|state| state == State::DeliveryTimedOut);
    command.set_state(summarize(&states, decision == Decision::Terminate));
}

/// Returns whether an invocation counts against `MaxErrors`.
fn is_error(state: State) -> bool {
    matches!(state, State::Failed | State::ExecutionTimedOut)
}

/// Returns the state of a command whose invocations are in `states`.
fn summarize(states: &[State], has_too_many_errors: bool) -> State {
    let any = |state| states.contains(&state);
    let all = |state| states.iter().all(|each| *each == state);
    let unfinished = || states.iter().filter(|state| !state.is_final());
    if states.is_empty() {
        State::NoInstancesInTag
    } else if states.iter().all(|state| state.is_waiting()) {
        State::Pending
    } else if unfinished().any(|state| *state != State::Cancelling) {
        State::InProgress
    } else if any(State::Cancelling) {
        State::Cancelling
    } else if has_too_many_errors {
        if any(State::Failed) { State::Failed } else { State::ExecutionTimedOut }
    } else if any(State::Cancelled) {
        State::Cancelled
    } else if all(State::Success) || all(State::DeliveryTimedOut) {
        states[0]
    } else if any(State::Success) {
        State::Incomplete
    } else {
        State::Failed
    }
}

impl Observed<'_> {
    fn advance(&mut self, command: &Command, now_ms: u64) {
        let is_late = now_ms >= command.delivery_deadline_ms();
        if let Some(report) = self.report.filter(|_| self.invocation.state().is_active()) {
            apply_report(&mut self.invocation, report, is_late);
        }
        let current = self.invocation.state();
        if current.is_final() {
            return;
        }
        // A connected agent is polled first, because the masters may have been down while the command expired.
        let is_expired = now_ms >= command.expires_at_ms() + RESULT_GRACE_MS
            && (self.report.is_some() || self.agent == Agent::Disconnected);
        let (state, reason) = match (current.is_waiting(), self.agent) {
            (true, _) if self.is_cancelled => (State::Cancelled, ""),
            (_, Agent::Deregistered) => (State::Undeliverable, DEREGISTERED),
            (true, Agent::NotAccepting) => (State::Undeliverable, NOT_ACCEPTING),
            (true, _) if is_late => (State::DeliveryTimedOut, ""),
            (true, Agent::Connected) => (State::Pending, ""),
            (true, Agent::Disconnected) => (State::Delayed, ""),
            (false, Agent::NotAccepting) => (State::Failed, AGENT_RESTARTED),
            (false, _) if is_expired => (State::DeliveryTimedOut, NO_RESULT),
            (false, _) if self.is_cancelled => (State::Cancelling, ""),
            (false, _) => (current, ""),
        };
        self.invocation.set_state(state);
        reason.clone_into(&mut self.invocation.reason);
    }
}

fn apply_report(invocation: &mut Invocation, report: &Report, is_late: bool) {
    let (state, exit_code) = match report.state {
        ScriptState::Unspecified => return,
        ScriptState::Running => (State::InProgress, None),
        ScriptState::Exited if report.exit_code == 0 => (State::Success, Some(0)),
        ScriptState::Exited => (State::Failed, Some(report.exit_code)),
        ScriptState::TimedOut => (State::ExecutionTimedOut, Some(EXIT_KILLED)),
        ScriptState::Cancelled => (State::Cancelled, Some(EXIT_KILLED)),
        ScriptState::Failed => (State::Failed, None),
        // The agent has lost its record of a script that it started.
        ScriptState::NotStarted if invocation.started_at_ms > 0 => (State::Failed, None),
        ScriptState::NotStarted if invocation.state() == State::Cancelling => (State::Cancelled, None),
        ScriptState::NotStarted if is_late => (State::DeliveryTimedOut, None),
        ScriptState::NotStarted => (State::Undeliverable, None),
    };
    invocation.set_state(state);
    (invocation.exit_code, invocation.ended_at_ms) = (exit_code, report.ended_at_ms);
    if invocation.started_at_ms == 0 {
        invocation.started_at_ms = report.started_at_ms;
    }
}
