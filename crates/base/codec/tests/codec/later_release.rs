//! Data written by a later release is detected, never skipped.
//!
//! If one upgraded master proposed a command that the other two skipped or decoded only in part, their states
//! would silently diverge.

use barque_codec::feature_level::{LevelError, NEXT_LEVEL_CLUSTER, check_proposal, supports};
use barque_codec::{
    FEATURE_LEVEL, ProposedEntry, SnapshotError, decode_entry, decode_snapshot, encode_entry, encode_snapshot,
};
use barque_model::{ClusterName, Timestamp};
use barque_model_codec::DecodeError;
use barque_proto::log::v1 as log;
use barque_proto::snapshot::v1 as snapshot;
use barque_state::command::CreateCluster;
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

/// Encodes a length-delimited field (wire type 2).
fn field(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &bytes.to_vec(), &mut out);
    out
}

#[test]
fn unknown_command_needs_upgrade() {
    expect_upgrade(&entry(None), DecodeError::UnknownCommand);
    let bytes = [entry(None), field(1000, b"from the future")].concat();
    assert!(decode_entry(7, &bytes).unwrap_err().needs_upgrade());
}

#[test]
fn rejects_unknown_entry_field() {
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
        assert_eq!(error, DecodeError::UnknownField { message_name: "entry" }, "{name}");
    }
}

#[test]
fn unknown_nested_field_needs_upgrade() {
    let tag = [field(1, b"key"), field(2, b"value"), field(3, b"new")].concat();
    let command = [field(1, b"prod"), field(2, &tag)].concat();
    let bytes = [field(2, &[0; 16]), field(10, &command)].concat();
    expect_upgrade(&bytes, DecodeError::UnknownField { message_name: "entry" });
}

#[test]
fn unknown_deployment_step_needs_upgrade() {
    let command = log::AdvanceDeployment {
        cluster: "default".to_owned(),
        name: "web".to_owned(),
        deployment: 1,
        events: Vec::new(),
        step: None,
    };
    let bytes = entry(Some(log::entry::Command::AdvanceDeployment(command)));
    expect_upgrade(&bytes, DecodeError::UnknownVariant { field: "step" });
}

#[test]
fn unknown_enum_value_needs_upgrade() {
    let command = log::SetInstanceStatus {
        cluster: "default".to_owned(),
        instance: "0".repeat(32),
        status: "HIBERNATING".to_owned(),
    };
    let bytes = entry(Some(log::entry::Command::SetInstanceStatus(command)));
    expect_upgrade(&bytes, DecodeError::UnknownValue { field: "status", value: "HIBERNATING".to_owned() });
}

#[test]
fn malformed_name_is_reported_as_corruption() {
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

fn snapshot_bytes(header: snapshot::Header, records: &[snapshot::Record]) -> Vec<u8> {
    let mut bytes = header.encode_length_delimited_to_vec();
    for record in records {
        bytes.extend(record.encode_length_delimited_to_vec());
    }
    bytes
}

#[test]
fn rejects_snapshot_from_later_release() {
    let header = snapshot::Header { format: 1, feature_level: 1, record_count: 1, ..Default::default() };
    let read = |bytes: Vec<u8>| decode_snapshot(&mut bytes.as_slice()).unwrap_err();
    let errors = [
        read(snapshot_bytes(snapshot::Header { format: 2, ..header }, &[])),
        read(snapshot_bytes(snapshot::Header { feature_level: FEATURE_LEVEL.end() + 1, ..header }, &[])),
        read(snapshot_bytes(header, &[snapshot::Record { value: None }])),
        read([header.encode_length_delimited_to_vec(), vec![3], field(900, b"")].concat()),
    ];
    for error in errors {
        assert!(error.needs_upgrade(), "{error}");
    }
}

#[test]
fn invalid_length_is_reported_as_corruption() {
    for bytes in [&[0xff; 10][..], &[0xff, 0xff, 0xff, 0xff, 0x7f], &[5, 0], &[]] {
        let error = decode_snapshot(&mut &*bytes).unwrap_err();
        assert!(matches!(error, SnapshotError::Damaged(_)), "{error}");
    }
}

#[test]
fn snapshot_write_failure_returns_io_error() {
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
        assert_eq!(check_proposal(&command, 0), Ok(()));
        assert_eq!(check_proposal(&command, *FEATURE_LEVEL.end()), Ok(()));
    }
    let beyond = FEATURE_LEVEL.end() + 1;
    assert!(supports(0) && supports(1) && !supports(beyond));
    assert_eq!(
        check_proposal(&Command::RaiseFeatureLevel(beyond), 1),
        Err(LevelError::Unsupported { level: beyond })
    );
}

#[test]
fn only_debug_builds_have_a_command_of_the_next_level() {
    let name = ClusterName::new(NEXT_LEVEL_CLUSTER).unwrap();
    let command = Command::CreateCluster(CreateCluster { name, tags: Vec::new() });
    assert_eq!(check_proposal(&command, *FEATURE_LEVEL.end()).is_err(), cfg!(debug_assertions));
    assert_eq!(check_proposal(&command, FEATURE_LEVEL.end() + 1), Ok(()));
}
