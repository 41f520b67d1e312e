//! Checks that the repository passes the tidy rules. The rules themselves are tested in `rules.rs`.

use xtask::tidy;

#[test]
fn repository_passes_tidy() {
    let report = tidy::check_repository().expect("repository should be readable");
    println!("{}", report.sizes);
    assert!(report.findings.is_empty(), "\n{report}");
}
