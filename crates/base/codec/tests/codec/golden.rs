//! Golden tests: bytes that were ever written stay decodable, and each value still encodes to the same bytes.
//!
//! After an upgrade, a master reads the log that an earlier release wrote. A renumbered field would silently
//! give it a different state, and no other test would detect that.
//!
//! A failure here means that the format has changed. `tests/golden/README.md` says when that is allowed.

use std::collections::BTreeSet;
use std::path::PathBuf;

use barque_codec::{ProposedEntry, decode_entry, decode_snapshot, encode_entry, encode_snapshot};
use barque_model::Timestamp;
use barque_state::{Command, Entry, RequestId};
use prost::Message;
use prost_types::FileDescriptorSet;

use crate::samples;

fn golden_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/v001")
}

/// Returns the contents of a golden file. With `BARQUE_WRITE_GOLDEN` set, a missing file is generated first.
pub(crate) fn golden_bytes(file: &str, generate: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    let path = golden_dir().join(file);
    if std::env::var_os("BARQUE_WRITE_GOLDEN").is_some() && !path.exists() {
        std::fs::write(&path, generate()).unwrap();
    }
    std::fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub(crate) fn entry(command: Command) -> ProposedEntry {
    ProposedEntry {
        proposed_at: Timestamp(1_700_000_000_123),
        request: RequestId(0x0f0e_0d0c_0b0a_0908_0706_0504_0302_0100),
        principal: "arn:aws:iam::000000000000:user/ann".into(),
        calls: Vec::new(),
        command,
    }
}

#[test]
fn entries_match_golden_files() {
    for (name, command) in samples::commands() {
        let proposed = entry(command);
        let bytes = golden_bytes(&format!("{name}.bin"), || encode_entry(&proposed).to_vec());
        let expected = Entry {
            index: 9,
            proposed_at: proposed.proposed_at,
            request: proposed.request,
            principal: proposed.principal.clone(),
            calls: Vec::new(),
            command: proposed.command.clone(),
        };
        assert_eq!(decode_entry(9, &bytes).unwrap(), expected, "{name}");
        assert_eq!(encode_entry(&proposed), bytes, "{name}");
    }
}

#[test]
fn snapshots_match_golden_files() {
    for (file, parts) in [
        ("snapshot.bin", samples::parts()),
        ("snapshot-later.bin", samples::later_parts()),
        ("snapshot-deleted-provider.bin", samples::deleted_provider_parts()),
        ("snapshot-store.bin", crate::store::sample_parts()),
    ] {
        let encoded = || {
            let mut bytes = Vec::new();
            encode_snapshot(&parts, &mut bytes).unwrap();
            bytes
        };
        let bytes = golden_bytes(file, encoded);
        assert_eq!(decode_snapshot(&mut bytes.as_slice()).unwrap(), parts);
        assert!(encoded() == bytes, "the encoding of {file} has changed");
    }
}

#[test]
fn every_command_has_golden_file() {
    let descriptors = FileDescriptorSet::decode(barque_proto::DESCRIPTORS).unwrap();
    let entry = descriptors
        .file
        .iter()
        .filter(|file| file.package() == "barque.log.v1")
        .flat_map(|file| &file.message_type)
        .find(|message| message.name() == "Entry")
        .unwrap();
    let log_commands: BTreeSet<&str> =
        entry.field.iter().filter(|field| field.oneof_index.is_some()).map(|field| field.name()).collect();
    let samples: Vec<&str> = samples::commands().iter().map(|(name, _)| *name).collect();
    let sampled: BTreeSet<&str> =
        samples.iter().map(|name| name.split_once('-').map_or(*name, |(command, _)| command)).collect();
    assert_eq!(log_commands, sampled);
}

#[test]
fn every_golden_file_has_sample() {
    let mut expected: BTreeSet<String> =
        samples::commands().iter().map(|(name, _)| format!("{name}.bin")).collect();
    for suffix in ["", "-later", "-verbatim", "-deleted-provider", "-routing", "-vpcs", "-store"] {
        expected.insert(format!("snapshot{suffix}.bin"));
    }
    for suffix in ["", "-store", "-iam"] {
        expected.extend([format!("recorded{suffix}.bin"), format!("recorded{suffix}.digest")]);
    }

    let files = std::fs::read_dir(golden_dir()).unwrap();
    let found: BTreeSet<String> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    assert_eq!(found, expected);
}
