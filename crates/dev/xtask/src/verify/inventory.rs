//! Builds and lists the tests, and proves that each test in the sources is in a tier.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use cargo_metadata::Message;

use super::libtest;
use super::shard::Label;
use crate::tidy::{SourceFile, files};

/// A compiled test outside the default tier.
#[derive(Debug, Clone)]
pub(super) struct Test {
    /// The path of the function in its executable.
    pub(super) name: String,
    pub(super) label: Label,
    pub(super) executable: String,
    pub(super) package_dir: PathBuf,
}

/// Builds all tests, and returns those outside the default tier in a stable order.
///
/// # Errors
///
/// Fails if the build fails, or if a test is in no tier because it is not compiled or has no valid label.
pub(super) fn build() -> Result<Vec<Test>> {
    let root = crate::root();
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--workspace", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]);
    let output = cargo.current_dir(&root).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "failed to build the tests");

    let mut tests = Vec::new();
    let mut compiled: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for message in Message::parse_stream(output.stdout.as_slice()) {
        if let Message::CompilerArtifact(artifact) = message?
            && let Some(executable) = artifact.executable.filter(|_| artifact.profile.test)
            && let Some(package_dir) = artifact.manifest_path.as_std_path().parent()
        {
            let names = compiled.entry(package_dir.strip_prefix(&root)?.to_owned()).or_default();
            names.extend(list(executable.as_str(), &["--list"])?);
            tests.extend(ignored_tests(executable.as_str(), package_dir)?);
        }
    }

    let missing = not_compiled(&files::read_all(&root)?, compiled);
    ensure!(
        missing.is_empty(),
        "these tests are in no tier, because `cargo test --workspace` does not compile them: {missing:#?}"
    );

    tests.sort_by(|a, b| (&a.package_dir, &a.name).cmp(&(&b.package_dir, &b.name)));
    Ok(tests)
}

fn ignored_tests(executable: &str, package_dir: &Path) -> Result<Vec<Test>> {
    let names = list(executable, &["--list", "--ignored"])?;
    if names.is_empty() {
        return Ok(Vec::new());
    }

    // A listing omits the reasons. A run that selects only ignored tests prints them, and starts nothing.
    let report = stdout(Command::new(executable).arg("--exact").args(&names))?;
    let reasons: BTreeMap<&str, &str> = report.lines().filter_map(libtest::ignored).collect();

    let test = |name: String| {
        let label = reasons.get(name.as_str()).and_then(|reason| Label::parse(reason));
        let label = label.with_context(|| format!("test {name} is in no tier; see `cargo xtask tidy`"))?;
        Ok(Test { name, label, executable: executable.to_owned(), package_dir: package_dir.to_owned() })
    };
    names.into_iter().map(test).collect()
}

fn list(executable: &str, arguments: &[&str]) -> Result<Vec<String>> {
    let listing = stdout(Command::new(executable).args(arguments))?;
    Ok(listing.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

fn stdout(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "failed to list tests with {command:?}: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the test functions in `files` that are not among the `compiled` tests of their package's directory.
fn not_compiled(files: &[SourceFile], mut compiled: BTreeMap<PathBuf, Vec<String>>) -> Vec<String> {
    let mut missing = Vec::new();

    for file in files.iter().filter(|file| file.is_rust()) {
        let package_dir = Path::new(&file.path).ancestors().find(|dir| compiled.contains_key(*dir));
        let names = compiled.entry(package_dir.unwrap_or(Path::new("")).to_owned()).or_default();

        for function in file.test_functions() {
            // Functions in different modules can share a name, so each compiled test accounts for only one.
            match names.iter().position(|name| name.rsplit("::").next() == Some(function)) {
                Some(index) => drop(names.swap_remove(index)),
                None => missing.push(format!("{}: {function}", file.path)),
            }
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_tests_that_are_not_compiled() {
        let files = [
            SourceFile::new("a/src/lib.rs", "#[test]\nfn runs() {}\nfn helper() {}"),
            SourceFile::new("a/tests/suite/orphan.rs", "#[tokio::test]\n#[cfg(x)]\nasync fn runs() {}"),
            SourceFile::new("b/src/lib.rs", "#[test]\nfn untested() {}"),
        ];
        let compiled = BTreeMap::from([("a".into(), vec!["tests::runs".to_owned(), "untested".to_owned()])]);

        assert_eq!(
            not_compiled(&files, compiled),
            ["a/tests/suite/orphan.rs: runs", "b/src/lib.rs: untested"]
        );
    }
}
