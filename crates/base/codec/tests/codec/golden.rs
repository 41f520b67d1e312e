//! Bytes that were written once are read for ever, and the same value is still written as the same bytes.
//!
//! In reality: a master starts after an upgrade and reads its log of last year. A renumbered field would give it
//! another state than the one it had; nothing else would notice.
//!
//! NEVER EDIT a file in `tests/golden`, and never a sample that has one. A failure here means that the format has
//! changed: change the code back. A new command gets a new sample; `BARQUE_WRITE_GOLDEN=1` writes the files that are
//! missing and leaves the others alone.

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

/// What was new at a feature level.
fn folder(level: u32) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/v{level:03}"))
}

/// The frozen bytes of a file; on request they are written, if there are none.
pub(crate) fn frozen(file: &str, now: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    frozen_at(1, file, now)
}

fn frozen_at(level: u32, file: &str, now: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    let path = folder(level).join(file);
    if std::env::var_os("BARQUE_WRITE_GOLDEN").is_some() && !path.exists() {
        std::fs::write(&path, now()).unwrap();
    }
    std::fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn entry(command: Command) -> ProposedEntry {
    ProposedEntry {
        proposed_at: Timestamp(1_700_000_000_123),
        request: RequestId(0x0f0e_0d0c_0b0a_0908_0706_0504_0302_0100),
        principal: "arn:aws:iam::000000000000:user/ann".into(),
        calls: Vec::new(),
        command,
    }
}

#[test]
fn entries_read_and_write_as_ever() {
    for (name, command) in samples::commands() {
        let proposed = entry(command);
        let level = level_of(&proposed.command);
        let bytes = frozen_at(level, &format!("{name}.bin"), || encode_entry(&proposed).to_vec());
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
fn snapshots_read_and_write_as_ever() {
    for (file, parts) in [("snapshot.bin", samples::parts()), ("snapshot-later.bin", samples::later_parts())]
    {
        let encoded = || {
            let mut bytes = Vec::new();
            encode_snapshot(&parts, &mut bytes).unwrap();
            bytes
        };
        let bytes = frozen(file, encoded);
        assert_eq!(decode_snapshot(&mut bytes.as_slice()).unwrap(), parts);
        assert!(encoded() == bytes, "the same state is written differently in {file}");
    }
}

#[test]
fn every_command_of_the_log_has_frozen_bytes() {
    let descriptors = FileDescriptorSet::decode(barque_proto::DESCRIPTORS).unwrap();
    let entry = descriptors
        .file
        .iter()
        .filter(|file| file.package() == "barque.log.v1")
        .flat_map(|file| &file.message_type)
        .find(|message| message.name() == "Entry")
        .unwrap();
    let in_the_log: BTreeSet<&str> =
        entry.field.iter().filter(|field| field.oneof_index.is_some()).map(|field| field.name()).collect();
    let samples: Vec<&str> = samples::commands().iter().map(|(name, _)| *name).collect();
    let sampled: BTreeSet<&str> =
        samples.iter().map(|name| name.split_once('-').map_or(*name, |(command, _)| command)).collect();
    assert_eq!(in_the_log, sampled);
}

#[test]
fn every_frozen_file_has_its_test() {
    let mut expected: BTreeSet<(u32, String)> = samples::commands()
        .iter()
        .map(|(name, command)| (level_of(command), format!("{name}.bin")))
        .collect();
    let others = ["snapshot.bin", "snapshot-later.bin", "recorded.bin", "recorded.digest"];
    expected.extend(others.map(|name| (1, name.to_owned())));
    let files = |level| std::fs::read_dir(folder(level)).unwrap().map(move |file| (level, file.unwrap()));
    let found: BTreeSet<(u32, String)> = FEATURE_LEVEL
        .flat_map(files)
        .map(|(level, file)| (level, file.file_name().into_string().unwrap()))
        .collect();
    assert_eq!(found, expected);
}

#[test]
fn every_supported_level_has_a_folder() {
    for level in FEATURE_LEVEL {
        let folder = folder(level);
        assert!(folder.is_dir(), "{}", folder.display());
    }
}
