//! The test binary in the image, compiled when the suite runs.

use std::collections::BTreeMap;
use std::process::Command;

use barque_image::{ImageFile, ImageRecipe};

use super::{IMAGE_DIRECTORY, IMAGE_VARIABLE};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/tool.c");

/// Returns the recipe of the test image.
pub(crate) fn recipe() -> ImageRecipe {
    let file = |path: &str, contents: Vec<u8>, mode| ImageFile { path: path.to_owned(), contents, mode };
    ImageRecipe {
        files: vec![
            file("tool", compile(SOURCE), 0o755),
            file("etc/passwd", b"root:x:0:0::/:/tool\nsailor:x:1234:2345::/:/tool\n".to_vec(), 0o644),
            file("etc/group", b"root:x:0:\nsailor:x:2345:\ncrew:x:3456:\n".to_vec(), 0o644),
            file("srv/here", b"here\n".to_vec(), 0o644),
        ],
        entry_point: vec!["/tool".to_owned()],
        command: vec!["exit".to_owned(), "40".to_owned()],
        environment: BTreeMap::from([(IMAGE_VARIABLE.0.to_owned(), IMAGE_VARIABLE.1.to_owned())]),
        working_directory: IMAGE_DIRECTORY.to_owned(),
        user: String::new(),
    }
}

/// Compiles a C file to a static executable.
pub(crate) fn compile(source: &str) -> Vec<u8> {
    let directory = tempfile::tempdir().expect("create a directory");
    let binary = directory.path().join("tool");

    let status =
        Command::new("cc").args(["-static", "-O1", "-s", "-w", "-o"]).arg(&binary).arg(source).status();
    assert!(status.expect("run cc").success(), "failed to compile {source}");

    std::fs::read(binary).expect("read the executable")
}
