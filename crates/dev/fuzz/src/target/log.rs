//! Targets for the encoding of log entries and snapshots, and for the state machine.

use crate::mutate::sequence;
use barque_codec::{
    ProposedEntry, decode_entry, decode_snapshot, encode_entry, encode_snapshot, level_of, supports,
};
use barque_state::{Command, Entry, State, StateParts};

/// Checks that a decodable entry round-trips.
pub fn entry(data: &[u8]) {
    let Ok(entry) = decode_entry(1, data) else { return };
    let _ = level_of(&entry.command);
    let written = encode_entry(&ProposedEntry {
        proposed_at: entry.proposed_at,
        request: entry.request,
        principal: entry.principal.clone(),
        calls: entry.calls.clone(),
        command: entry.command.clone(),
    });
    assert_eq!(decode_entry(1, &written), Ok(entry));
}

/// Checks for any log that two replicas agree, the state's invariants hold and its snapshot round-trips.
pub fn state(data: &[u8]) {
    let entries = (1..).zip(sequence(data)).map_while(|(index, bytes)| decode_entry(index, bytes).ok());
    // Masters halt at an unsupported feature level.
    let is_known = |entry: &Entry| !matches!(entry.command, Command::RaiseFeatureLevel(to) if !supports(to));
    let entries: Vec<Entry> = entries.take_while(is_known).collect();
    let mut first = State::default();
    let mut second = State::default();
    for entry in &entries {
        assert_eq!(first.apply(entry), second.apply(entry));
    }
    assert_eq!(first.digest(), second.digest());
    assert_eq!(first.check(), Vec::<String>::new(), "state invariants are violated");
    let parts = first.to_parts();
    assert_eq!(decode_snapshot(&mut encoded(&parts).as_slice()).expect("the snapshot should decode"), parts);
}

fn encoded(parts: &StateParts) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_snapshot(parts, &mut bytes).expect("writing to memory should not fail");
    bytes
}

/// Checks that a decodable snapshot round-trips and that restoring it does not panic.
pub fn snapshot(data: &[u8]) {
    let Ok(parts) = decode_snapshot(&mut &*data) else { return };
    assert_eq!(decode_snapshot(&mut encoded(&parts).as_slice()).expect("the snapshot should decode"), parts);
    let _ = State::from_parts(parts);
}
