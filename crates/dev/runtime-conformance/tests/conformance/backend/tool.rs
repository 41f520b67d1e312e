//! The test binary in the image, compiled when the suite runs.

use std::collections::BTreeMap;
use std::process::Command;

use barque_image::{ImageFile, ImageRecipe};

use super::{IMAGE_DIRECTORY, IMAGE_VARIABLE, Unavailable};

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/tool.c");

/// Returns the recipe of the test image.
pub(crate) fn recipe() -> Result<ImageRecipe, Unavailable> {
    let file = |path: &str, contents: Vec<u8>, mode| ImageFile { path: path.to_owned(), contents, mode };
    Ok(ImageRecipe {
        files: vec![
            file("tool", compile(SOURCE)?, 0o755),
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

/// Compiles a C file to a static executable.
pub(crate) fn compile(source: &str) -> Result<Vec<u8>, Unavailable> {
    let unavailable = |reason: String| Unavailable::new("cc", reason);
    let directory = tempfile::tempdir().map_err(|error| unavailable(error.to_string()))?;
    let binary = directory.path().join("tool");
    let compiled = Command::new("cc").args(["-static", "-O1", "-s", "-o"]).arg(&binary).arg(source).output();
    let compiled =
        compiled.map_err(|error| unavailable(format!("failed to run the C compiler (cc): {error}")))?;
    if !compiled.status.success() {
        let stderr = String::from_utf8_lossy(&compiled.stderr).into_owned();
        return Err(unavailable(format!("cc failed to link a static binary: {stderr}")));
    }
    std::fs::read(binary).map_err(|error| unavailable(error.to_string()))
}
