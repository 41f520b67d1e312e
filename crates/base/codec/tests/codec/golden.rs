//! Golden tests: bytes that were ever written stay decodable, and each value still encodes to the same bytes.
//!
//! After an upgrade, a master reads the log that an earlier release wrote. A renumbered field would silently
//! give it a different state, and no other test would detect that.
//!
//! NEVER EDIT a file in `tests/golden` or a sample that has one. A failure here means that the format has
//! changed: revert the code. A new command gets a new sample; `BARQUE_WRITE_GOLDEN=1` writes missing files
//! and leaves existing ones unchanged.

use std::collections::BTreeSet;
use std::path::PathBuf;

use barque_codec::{
    FEATURE_LEVEL, ProposedEntry, decode_entry, decode_snapshot, encode_entry, encode_snapshot, level_of,
};
use barque_model::Timestamp;
use barque_state::{Command, Entry, RequestId};
use prost::Message;
use prost_types::FileDescriptorSet;

use crate::samples;

/// Returns the directory of the golden files introduced at a feature level.
fn golden_dir(level: u32) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/v{level:03}"))
}

/// Returns the contents of a golden file. With `BARQUE_WRITE_GOLDEN` set, a missing file is generated first.
pub(crate) fn golden_bytes_at(level: u32, file: &str, generate: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    let path = golden_dir(level).join(file);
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
        let level = level_of(&proposed.command);
        let bytes = golden_bytes_at(level, &format!("{name}.bin"), || encode_entry(&proposed).to_vec());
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
        let bytes = golden_bytes_at(parts.feature_level, file, encoded);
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
    let mut expected: BTreeSet<(u32, String)> = samples::commands()
        .iter()
        .map(|(name, command)| (level_of(command), format!("{name}.bin")))
        .collect();
    let others = ["snapshot.bin", "snapshot-later.bin", "recorded.bin", "recorded.digest"];
    expected.extend(others.map(|name| (1, name.to_owned())));
    expected.insert((4, "snapshot-verbatim.bin".to_owned()));
    expected.insert((4, "snapshot-deleted-provider.bin".to_owned()));
    expected.insert((7, "snapshot-routing.bin".to_owned()));
    expected.insert((7, "snapshot-vpcs.bin".to_owned()));
    expected
        .extend(["snapshot-store.bin", "recorded.bin", "recorded.digest"].map(|name| (5, name.to_owned())));
    expected.extend(["recorded.bin", "recorded.digest"].map(|name| (6, name.to_owned())));
    // A level that only adds kinds of rows has no directory.
    let files = |level| {
        std::fs::read_dir(golden_dir(level)).into_iter().flatten().map(move |file| (level, file.unwrap()))
    };
    let found: BTreeSet<(u32, String)> = FEATURE_LEVEL
        .flat_map(files)
        .map(|(level, file)| (level, file.file_name().into_string().unwrap()))
        .collect();
    assert_eq!(found, expected);
}
