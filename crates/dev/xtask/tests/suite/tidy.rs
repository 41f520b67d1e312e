//! The repository keeps its own rules. What they say is tested in `rules.rs`.

use xtask::tidy;

#[test]
fn the_repository_keeps_its_rules() {
    let report = tidy::check_repository().expect("the repository can be read");
    println!("{}", report.sizes);
    assert!(report.findings.is_empty(), "\n{report}");
}
