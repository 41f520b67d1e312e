//! What masters keep and send each other of the state.

use crate::mutate::sequence;
use barque_codec::{
    ProposedEntry, decode_entry, decode_snapshot, encode_entry, encode_snapshot, level_of, supports,
};
use barque_state::{Command, Entry, State, StateParts};

/// An entry that is understood is the same when it was written again.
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

/// Whatever is in the log: two masters make the same of it, the state is sound, and a snapshot of it is the whole of it.
pub fn state(data: &[u8]) {
    let entries = (1..).zip(sequence(data)).map_while(|(index, bytes)| decode_entry(index, bytes).ok());
    // Masters halt at a level that they do not know.
    let is_known = |entry: &Entry| !matches!(entry.command, Command::RaiseFeatureLevel(to) if !supports(to));
    let entries: Vec<Entry> = entries.take_while(is_known).collect();
    let (mut one, mut other) = (State::default(), State::default());
    for entry in &entries {
        assert_eq!(one.apply(entry), other.apply(entry));
    }
    assert_eq!(one.digest(), other.digest());
    assert_eq!(one.check(), Vec::<String>::new(), "the state is not sound");
    let parts = one.to_parts();
    assert_eq!(decode_snapshot(&mut written(&parts).as_slice()).expect("a snapshot can be read"), parts);
}

fn written(parts: &StateParts) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_snapshot(parts, &mut bytes).expect("memory takes all");
    bytes
}

/// What is understood of a snapshot is the same when it was written again, and a state can be made of it.
pub fn snapshot(data: &[u8]) {
    let Ok(parts) = decode_snapshot(&mut &*data) else { return };
    assert_eq!(decode_snapshot(&mut written(&parts).as_slice()).expect("it can be read"), parts);
    let _ = State::from_parts(parts);
}
