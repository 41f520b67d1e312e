//! Checks that the protocol matches its lock file and is fully documented.

use prost_types::FileDescriptorProto;
use xtask::proto::{LOCK_PATH, check_comments, compare, compile, dump, reference};

fn files() -> Vec<FileDescriptorProto> {
    compile(&xtask::root()).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn protocol_matches_lock_file() {
    let locked = std::fs::read_to_string(xtask::root().join(LOCK_PATH)).unwrap_or_default();
    let changes = compare(&locked, &dump(&files()));
    let text: Vec<String> = changes.iter().map(ToString::to_string).collect();
    assert!(changes.is_empty(), "{LOCK_PATH}:\n{}", text.join("\n"));
}

#[test]
fn protocol_is_fully_documented() {
    let findings: Vec<String> =
        files().iter().flat_map(check_comments).map(|finding| finding.to_string()).collect();
    assert!(findings.is_empty(), "\n{}", findings.join("\n"));
}

#[test]
fn grpc_reference_is_current() {
    expect_test::expect_file![xtask::root().join(reference::PATH)]
        .assert_eq(&reference::render(files()).unwrap());
}
