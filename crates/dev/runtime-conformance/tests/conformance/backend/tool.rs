//! The program inside the image, compiled when the suite runs.

use std::collections::BTreeMap;
use std::process::Command;

use barque_image::{ImageFile, ImageRecipe};

use super::{Absent, IMAGE_DIRECTORY, IMAGE_VARIABLE};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/tool.c");

/// What the image is made of.
pub(crate) fn recipe() -> Result<ImageRecipe, Absent> {
    let file = |path: &str, contents: Vec<u8>, mode| ImageFile { path: path.to_owned(), contents, mode };
    Ok(ImageRecipe {
        files: vec![
            file("tool", compile()?, 0o755),
            file("etc/passwd", b"root:x:0:0::/:/tool\nsailor:x:1234:2345::/:/tool\n".to_vec(), 0o644),
            file("etc/group", b"root:x:0:\nsailor:x:2345:\ncrew:x:3456:\n".to_vec(), 0o644),
            file("srv/here", b"here\n".to_vec(), 0o644),
        ],
        entry_point: vec!["/tool".to_owned()],
        command: vec!["exit".to_owned(), "40".to_owned()],
        environment: BTreeMap::from([(IMAGE_VARIABLE.0.to_owned(), IMAGE_VARIABLE.1.to_owned())]),
        working_directory: IMAGE_DIRECTORY.to_owned(),
        user: String::new(),
    })
}

fn compile() -> Result<Vec<u8>, Absent> {
    let absent = |reason: String| Absent::new("cc", reason);
    let directory = tempfile::tempdir().map_err(|error| absent(error.to_string()))?;
    let program = directory.path().join("tool");
    let compiled = Command::new("cc").args(["-static", "-O1", "-s", "-o"]).arg(&program).arg(SOURCE).output();
    let compiled = compiled.map_err(|error| absent(format!("no C compiler (cc): {error}")))?;
    if !compiled.status.success() {
        let why = String::from_utf8_lossy(&compiled.stderr).into_owned();
        return Err(absent(format!("cc cannot link a static program: {why}")));
    }
    std::fs::read(program).map_err(|error| absent(error.to_string()))
}
