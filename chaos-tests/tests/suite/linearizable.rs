//! Checks histories for linearizability twice: against the masters' log, and as a black box.

use chaos_tests::api::Api;
use chaos_tests::history::log::{self, Entry};
use chaos_tests::history::{Call, Clients, Operation, by_index};
use chaos_tests::report;
use porcupine_rs::{CheckResult, Model};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum history length per register that the black-box checker handles in reasonable time.
const OPERATIONS_MAX: usize = 2000;
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// Stops the clients and asserts that their history is linearizable. `masters` are the remaining members, and
/// `start_index` is a log index from before the clients started.
pub(crate) async fn assert_linearizable(clients: Clients, masters: &[Api], start_index: u64) {
    let (writes, reads) = clients.completed();
    let history = clients.stop().await;
    let log = log::read(masters, start_index).await;
    by_index::check(&history, &log).unwrap();
    let registers = check_black_box(&history).unwrap();
    let unknown = history.iter().filter(|operation| operation.ended.is_none()).count();
    report::print(&format!(
        "figure: {writes} writes and {reads} reads of {registers} registers are linearizable; \
         {unknown} writes without a response"
    ));
}

/// Sequential specification of a register.
#[derive(Debug, Clone)]
struct Register;

impl Model for Register {
    type State = Option<u64>;
    type Op = Call;
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, call: &Call) -> (bool, Self::State) {
        match call {
            Call::Write(number) => (true, Some(*number)),
            Call::Read(seen) => (seen == state, *state),
        }
    }
}

/// Searches for a linearization of each register without using the log. Returns the number of registers.
fn check_black_box(history: &[Operation]) -> Result<usize, String> {
    let mut registers: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        registers.entry(&operation.register).or_default().push(operation);
    }
    for (register, operations) in &registers {
        assert!(operations.len() <= OPERATIONS_MAX, "{} calls of {register}", operations.len());
        let calls: Vec<_> =
            operations.iter().filter_map(|operation| to_checker_operation(operation, operations)).collect();
        match porcupine_rs::check_operations_timeout::<Register>(&calls, CHECK_TIMEOUT) {
            CheckResult::Ok => {}
            CheckResult::Illegal => return Err(format!("the history of {register} is not linearizable")),
            CheckResult::Unknown => return Err(format!("the check of {register} timed out")),
        }
    }
    Ok(registers.len())
}

/// Converts an operation for the checker. An incomplete write ends when it was first read, and is dropped if
/// it was never read.
fn to_checker_operation(
    operation: &Operation,
    register_operations: &[&Operation],
) -> Option<porcupine_rs::Operation<Register>> {
    let seen = || {
        let Call::Write(number) = operation.call else { return None };
        let reads = register_operations.iter().filter(|other| other.call == Call::Read(Some(number)));
        reads.filter_map(|read| read.ended).min()
    };
    let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap();
    Some(porcupine_rs::Operation {
        client_id: None,
        call_time: nanos(operation.began),
        return_time: nanos(operation.ended.or_else(seen)?),
        op: operation.call,
        metadata: None,
    })
}

/// Builds the history of one register from (call, start, end, response index) tuples.
fn history(calls: &[(Call, u64, Option<u64>, u64)]) -> Vec<Operation> {
    let operation = |(call, began, ended, index): &(Call, u64, Option<u64>, u64)| Operation {
        register: "r".into(),
        call: *call,
        began: Duration::from_secs(*began),
        ended: ended.map(Duration::from_secs),
        index: *index,
    };
    calls.iter().map(operation).collect()
}

fn entries(numbers: &[(u64, u64)]) -> Vec<Entry> {
    let entry = |(index, number): &(u64, u64)| Entry { index: *index, register: "r".into(), number: *number };
    numbers.iter().map(entry).collect()
}

#[test]
fn accepts_linearizable_history() {
    use Call::{Read, Write};
    let calls = history(&[
        (Read(None), 0, Some(1), 4),
        (Write(1), 1, Some(4), 4),
        // Both values are valid while the write is in flight.
        (Read(None), 2, Some(3), 4),
        (Read(Some(1)), 2, Some(5), 5),
        // This write took effect but was never acknowledged.
        (Write(2), 5, None, 0),
        (Read(Some(2)), 6, Some(7), 9),
        // This write never took effect.
        (Write(3), 6, None, 0),
    ]);
    by_index::check(&calls, &entries(&[(5, 1), (8, 2)])).unwrap();
    assert_eq!(check_black_box(&calls), Ok(1));
}

#[test]
fn both_checkers_detect_stale_read_and_lost_write() {
    use Call::{Read, Write};
    let stale = history(&[
        (Write(1), 0, Some(1), 4),
        (Write(2), 2, Some(3), 5),
        // The second write was acknowledged before this read began.
        (Read(Some(1)), 4, Some(5), 5),
    ]);
    let error = by_index::check(&stale, &entries(&[(5, 1), (6, 2)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::Reordered { .. }), "{error}");
    assert!(check_black_box(&stale).is_err());

    let lost = history(&[(Write(1), 0, Some(1), 4), (Read(None), 2, Some(3), 5)]);
    let error = by_index::check(&lost, &[]).unwrap_err();
    assert!(matches!(error, by_index::Violation::LostWrite(_)), "{error}");
    assert!(check_black_box(&lost).is_err());

    let reverted = history(&[
        (Write(1), 0, None, 0),
        (Read(Some(1)), 1, Some(2), 5),
        // A value that was observed cannot disappear.
        (Read(None), 3, Some(4), 4),
    ]);
    assert!(by_index::check(&reverted, &entries(&[(5, 1)])).is_err());
    assert!(check_black_box(&reverted).is_err());
}

#[test]
fn log_checker_detects_wrong_index_and_duplicate_write() {
    use Call::{Read, Write};
    let wrong_index = history(&[(Write(1), 0, Some(3), 4), (Read(None), 1, Some(2), 7)]);
    let error = by_index::check(&wrong_index, &entries(&[(5, 1)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::StaleValue(_)), "{error}");
    assert_eq!(check_black_box(&wrong_index), Ok(1));

    let twice = history(&[(Write(1), 0, Some(1), 4), (Read(Some(1)), 2, Some(3), 6)]);
    let error = by_index::check(&twice, &entries(&[(5, 1), (6, 1)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::DuplicateWrite { first: 5, second: 6, .. }), "{error}");
}
