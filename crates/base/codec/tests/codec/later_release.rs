//! What a later release wrote is noticed, never passed over.
//!
//! In reality: one master of three is upgraded and proposes what the two others do not know. If they skipped it, or
//! dropped a field of it, they would go on with another state than the first, and nobody would be told.

use barque_codec::feature_level::{LevelError, check_proposal, supports};
use barque_codec::{
    FEATURE_LEVEL, ProposedEntry, SnapshotError, decode_entry, decode_snapshot, encode_entry,
    encode_snapshot, level_of,
};
use barque_model::Timestamp;
use barque_model_codec::DecodeError;
use barque_proto::log::v1 as log;
use barque_proto::snapshot::v1 as snapshot;
use barque_state::{Command, RequestId, StateParts};
use prost::Message;

use crate::samples;

fn entry(command: Option<log::entry::Command>) -> Vec<u8> {
    let entry = log::Entry {
        proposed_at_ms: 1,
        request_id: vec![0; 16].into(),
        principal: "barque:test".to_owned(),
        calls: Vec::new(),
        command,
    };
    entry.encode_to_vec()
}

fn expect_upgrade(bytes: &[u8], expected: DecodeError) {
    let error = decode_entry(7, bytes).unwrap_err();
    assert_eq!(error, expected);
    assert!(error.needs_upgrade(), "{error}");
}

/// A field of wire type 2 with this number, holding these bytes.
fn field(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &bytes.to_vec(), &mut out);
    out
}

#[test]
fn an_unknown_command_halts() {
    expect_upgrade(&entry(None), DecodeError::UnknownCommand);
    let bytes = [entry(None), field(1000, b"from the future")].concat();
    assert!(decode_entry(7, &bytes).unwrap_err().needs_upgrade());
}

#[test]
fn an_unknown_field_beside_the_command_halts() {
    for (name, command) in samples::commands() {
        let bytes = encode_entry(&ProposedEntry {
            proposed_at: Timestamp(1),
            request: RequestId(1),
            principal: String::new(),
            calls: Vec::new(),
            command,
        });
        let bytes = [&*bytes, &field(99, b"x")].concat();
        let error = decode_entry(7, &bytes).unwrap_err();
        assert_eq!(error, DecodeError::UnknownField { what: "entry" }, "{name}");
    }
}

#[test]
fn an_unknown_field_deep_in_a_command_halts() {
    let tag = [field(1, b"key"), field(2, b"value"), field(3, b"new")].concat();
    let command = [field(1, b"prod"), field(2, &tag)].concat();
    let bytes = [field(2, &[0; 16]), field(10, &command)].concat();
    expect_upgrade(&bytes, DecodeError::UnknownField { what: "entry" });
}

#[test]
fn an_unknown_step_of_a_deployment_halts() {
    let command = log::AdvanceDeployment {
        cluster: "default".to_owned(),
        name: "web".to_owned(),
        deployment: 1,
        events: Vec::new(),
        step: None,
    };
    let bytes = entry(Some(log::entry::Command::AdvanceDeployment(command)));
    expect_upgrade(&bytes, DecodeError::UnknownChoice { field: "step" });
}

#[test]
fn an_unknown_word_halts() {
    let command = log::SetInstanceStatus {
        cluster: "default".to_owned(),
        instance: "0".repeat(32),
        status: "HIBERNATING".to_owned(),
    };
    let bytes = entry(Some(log::entry::Command::SetInstanceStatus(command)));
    expect_upgrade(&bytes, DecodeError::UnknownWord { field: "status", word: "HIBERNATING".to_owned() });
}

#[test]
fn malformed_names_are_damage_and_not_news() {
    let malformed = |name: &str| {
        let command = log::DeleteCluster { name: name.to_owned() };
        decode_entry(7, &entry(Some(log::entry::Command::DeleteCluster(command)))).unwrap_err()
    };
    for name in ["", "no spaces", &"x".repeat(256)] {
        let error = malformed(name);
        assert!(matches!(error, DecodeError::Corrupt { field: "cluster", .. }), "{error}");
        assert!(!error.needs_upgrade());
    }
}

fn snapshot_of(header: snapshot::Header, records: &[snapshot::Record]) -> Vec<u8> {
    let mut bytes = header.encode_length_delimited_to_vec();
    for record in records {
        bytes.extend(record.encode_length_delimited_to_vec());
    }
    bytes
}

#[test]
fn a_snapshot_of_a_later_release_is_refused() {
    let header = snapshot::Header { format: 1, feature_level: 1, record_count: 1, ..Default::default() };
    let read = |bytes: Vec<u8>| decode_snapshot(&mut bytes.as_slice()).unwrap_err();
    let refusals = [
        read(snapshot_of(snapshot::Header { format: 2, ..header }, &[])),
        read(snapshot_of(snapshot::Header { feature_level: FEATURE_LEVEL.end() + 1, ..header }, &[])),
        read(snapshot_of(header, &[snapshot::Record { value: None }])),
        read([header.encode_length_delimited_to_vec(), vec![3], field(900, b"")].concat()),
    ];
    for refusal in refusals {
        assert!(refusal.needs_upgrade(), "{refusal}");
    }
}

#[test]
fn a_false_length_is_damage() {
    for bytes in [&[0xff; 10][..], &[0xff, 0xff, 0xff, 0xff, 0x7f], &[5, 0], &[]] {
        let error = decode_snapshot(&mut &*bytes).unwrap_err();
        assert!(matches!(error, SnapshotError::Damaged(_)), "{error}");
    }
}

#[test]
fn a_snapshot_that_cannot_be_written_says_so() {
    struct Full;
    impl std::io::Write for Full {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(std::io::ErrorKind::StorageFull.into())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let error = encode_snapshot(&StateParts::default(), &mut Full).unwrap_err();
    assert!(matches!(error, SnapshotError::Io(_)), "{error}");
}

#[test]
fn levels_gate_proposals() {
    for (_, command) in samples::commands() {
        let expected = match level_of(&command) {
            // It is there from the start.
            1 => Ok(()),
            needed => Err(LevelError::NotYet { needed, level: 0 }),
        };
        assert_eq!(check_proposal(&command, 0), expected);
        assert_eq!(check_proposal(&command, *FEATURE_LEVEL.end()), Ok(()));
    }
    let beyond = FEATURE_LEVEL.end() + 1;
    assert!(supports(0) && supports(1) && !supports(beyond));
    assert_eq!(
        check_proposal(&Command::RaiseFeatureLevel(beyond), 1),
        Err(LevelError::Unsupported { level: beyond })
    );
}
