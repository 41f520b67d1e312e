//! Checks that no attribute or manifest setting takes a test out of every tier. `cargo xtask verify` also compares
//! the sources with the compiled tests.

use super::source_file::SourceFile;
use crate::Finding;
use crate::verify::shard::Label;

/// Checks that the reason of each `#[ignore]` is a [`Label`].
#[must_use]
pub fn check_labels(file: &SourceFile) -> Vec<Finding> {
    let is_unlabelled = |line: &str| {
        let label = line.split('"').nth(1).and_then(Label::parse);
        line.trim_start().starts_with("#[ignore") && label.is_none()
    };

    let message = "ignored test is in no tier: write its reason as `ci: WHY` or `full/SHARD: WHY`";
    let unlabelled = file.lines().filter(|(_, line)| file.is_rust() && is_unlabelled(line));
    unlabelled.map(|(number, _)| Finding::new(&file.path, number, message)).collect()
}

/// Checks that a library whose manifest disables unit tests or doctests has none.
#[must_use]
pub fn check_disabled_targets(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();

    for manifest in files {
        let Some(package_dir) = manifest.path.strip_suffix("/Cargo.toml") else { continue };
        let library =
            manifest.text.lines().skip_while(|line| *line != "[lib]").take_while(|line| !line.is_empty());
        let source_dir = format!("{package_dir}/src/");

        for setting in library {
            let is_disabled = |file: &&SourceFile| match setting {
                "test = false" => file.test_functions().next().is_some(),
                "doctest = false" => has_doctest(file),
                _ => false,
            };

            let message = format!("has a test that is in no tier: remove `{setting}` from {}", manifest.path);
            let sources = files.iter().filter(|file| file.is_rust() && file.path.starts_with(&source_dir));
            findings.extend(sources.filter(is_disabled).map(|file| Finding::new(&file.path, 0, &message)));
        }
    }
    findings
}

fn has_doctest(file: &SourceFile) -> bool {
    let lines = file.text.lines().map(str::trim_start);
    let docs = lines.filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let mut opening_fences = docs.filter_map(|line| line.trim_start().strip_prefix("```")).step_by(2);

    opening_fences.any(|language| !["text", "toml", "json", "yaml", "sh"].contains(&language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_test_needs_a_label() {
        let file = SourceFile::new("a.rs", "#[ignore]\n  #[ignore = \"slow\"]\n#[ignore = \"ci: slow\"]");
        assert_eq!(check_labels(&file).iter().map(|finding| finding.line).collect::<Vec<_>>(), [1, 2]);
    }

    #[test]
    fn disabled_target_has_no_tests() {
        let files = [
            SourceFile::new("a/Cargo.toml", "[lib]\ntest = false\ndoctest = false\n"),
            SourceFile::new("a/src/unit.rs", "#[test]\nfn holds() {}"),
            SourceFile::new("a/src/example.rs", "/// ```\n/// run();\n/// ```"),
            SourceFile::new("a/src/diagram.rs", "/// ```text\n/// a -> b\n/// ```"),
            SourceFile::new("a/tests/suite.rs", "#[test]\nfn holds() {}"),
        ];

        let paths: Vec<String> =
            check_disabled_targets(&files).into_iter().map(|finding| finding.path).collect();
        assert_eq!(paths, ["a/src/unit.rs", "a/src/example.rs"]);
    }
}
