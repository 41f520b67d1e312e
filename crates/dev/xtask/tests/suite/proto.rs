//! The protocol is what was frozen, and every part of it is explained.

use prost_types::FileDescriptorProto;
use xtask::proto::{LOCK_PATH, check_comments, compare, compile, dump};

fn files() -> Vec<FileDescriptorProto> {
    compile(&xtask::root()).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn the_protocol_is_as_it_was_frozen() {
    let locked = std::fs::read_to_string(xtask::root().join(LOCK_PATH)).unwrap_or_default();
    let changes = compare(&locked, &dump(&files()));
    let text: Vec<String> = changes.iter().map(ToString::to_string).collect();
    assert!(changes.is_empty(), "{LOCK_PATH}:\n{}", text.join("\n"));
}

#[test]
fn everything_in_the_protocol_has_a_comment() {
    let findings: Vec<String> =
        files().iter().flat_map(check_comments).map(|each| each.to_string()).collect();
    assert!(findings.is_empty(), "\n{}", findings.join("\n"));
}
