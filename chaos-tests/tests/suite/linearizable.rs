//! Judges histories twice: by the log of the masters, and by what clients saw alone.

use chaos_tests::api::Api;
use chaos_tests::history::log::{self, Entry};
use chaos_tests::history::{Call, Clients, Operation, by_index};
use chaos_tests::report;
use porcupine_rs::{CheckResult, Model};
use std::collections::BTreeMap;
use std::time::Duration;

/// Longer histories of one register would take its checker too long.
const OPERATIONS_MAX: usize = 2000;
const PATIENCE: Duration = Duration::from_secs(60);

/// Ends the clients, and shows that what they were answered could have come from registers that one asks after the other. The masters are
/// those that still are members, and `begin` is a log index from before the clients.
pub(crate) async fn judge(clients: Clients, masters: &[Api], begin: u64) {
    let (writes, reads) = clients.answered();
    let history = clients.end().await;
    let log = log::read(masters, begin).await;
    by_index::check(&history, &log).unwrap();
    let registers = blind(&history).unwrap();
    let unknown = history.iter().filter(|operation| operation.ended.is_none()).count();
    report::say(&format!(
        "figure: {writes} writes and {reads} reads of {registers} registers are linearizable; {unknown} writes without an answer"
    ));
}

/// What one register may answer.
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

/// Searches, for each register by itself, an order in which it could have answered so. Gives how many there are.
fn blind(history: &[Operation]) -> Result<usize, String> {
    let mut registers: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        registers.entry(&operation.register).or_default().push(operation);
    }
    for (register, operations) in &registers {
        assert!(operations.len() <= OPERATIONS_MAX, "{} calls of {register}", operations.len());
        let calls: Vec<_> = operations.iter().filter_map(|operation| known(operation, operations)).collect();
        match porcupine_rs::check_operations_timeout::<Register>(&calls, PATIENCE) {
            CheckResult::Ok => {}
            CheckResult::Illegal => return Err(format!("{register} cannot have answered so")),
            CheckResult::Unknown => return Err(format!("no order of {register} was found in time")),
        }
    }
    Ok(registers.len())
}

/// A write without an answer had happened when somebody read it; what nobody read might as well never have happened.
fn known(operation: &Operation, of_register: &[&Operation]) -> Option<porcupine_rs::Operation<Register>> {
    let seen = || {
        let Call::Write(number) = operation.call else { return None };
        let reads = of_register.iter().filter(|other| other.call == Call::Read(Some(number)));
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

/// Calls of one register, each with its times and the index of its answer.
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
fn a_history_that_can_be_is_believed() {
    use Call::{Read, Write};
    let calls = history(&[
        (Read(None), 0, Some(1), 4),
        (Write(1), 1, Some(4), 4),
        // Both answers are right while it is under way.
        (Read(None), 2, Some(3), 4),
        (Read(Some(1)), 2, Some(5), 5),
        // Nobody was told that it happened.
        (Write(2), 5, None, 0),
        (Read(Some(2)), 6, Some(7), 9),
        // It never did.
        (Write(3), 6, None, 0),
    ]);
    by_index::check(&calls, &entries(&[(5, 1), (8, 2)])).unwrap();
    assert_eq!(blind(&calls), Ok(1));
}

#[test]
fn both_see_an_old_answer_and_a_lost_write() {
    use Call::{Read, Write};
    let old = history(&[
        (Write(1), 0, Some(1), 4),
        (Write(2), 2, Some(3), 5),
        // The second was acknowledged before it asked.
        (Read(Some(1)), 4, Some(5), 5),
    ]);
    let error = by_index::check(&old, &entries(&[(5, 1), (6, 2)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::Reordered { .. }), "{error}");
    assert!(blind(&old).is_err());

    let lost = history(&[(Write(1), 0, Some(1), 4), (Read(None), 2, Some(3), 5)]);
    let error = by_index::check(&lost, &[]).unwrap_err();
    assert!(matches!(error, by_index::Violation::LostWrite(_)), "{error}");
    assert!(blind(&lost).is_err());

    let back = history(&[
        (Write(1), 0, None, 0),
        (Read(Some(1)), 1, Some(2), 5),
        // What somebody has seen stays.
        (Read(None), 3, Some(4), 4),
    ]);
    assert!(by_index::check(&back, &entries(&[(5, 1)])).is_err());
    assert!(blind(&back).is_err());
}

#[test]
fn an_index_that_lies_and_a_write_that_happened_twice_are_in_the_log_alone() {
    use Call::{Read, Write};
    let lies = history(&[(Write(1), 0, Some(3), 4), (Read(None), 1, Some(2), 7)]);
    let error = by_index::check(&lies, &entries(&[(5, 1)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::StaleValue(_)), "{error}");
    assert_eq!(blind(&lies), Ok(1));

    let twice = history(&[(Write(1), 0, Some(1), 4), (Read(Some(1)), 2, Some(3), 6)]);
    let error = by_index::check(&twice, &entries(&[(5, 1), (6, 1)])).unwrap_err();
    assert!(matches!(error, by_index::Violation::DuplicateWrite { first: 5, second: 6, .. }), "{error}");
}
