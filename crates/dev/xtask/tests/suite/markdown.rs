//! Tests of the link and length rules for Markdown files.

use expect_test::expect;
use xtask::tidy::{SourceFile, check_files};

/// Runs all rules, so that a rule that is not registered fails these tests too.
fn findings(files: &[SourceFile], containing: &str) -> String {
    let lines = check_files(files).into_iter().map(|finding| format!("{finding}\n"));
    lines.filter(|line| line.contains(containing)).collect()
}

fn broken_links(page: &str) -> String {
    let other = "# Run `barque dev`, twice!\n## Limits\n## Limits\n```sh\n# comment\n```\n";
    let files = [
        SourceFile::new("docs/page.md", page),
        SourceFile::new("docs/more/other.md", other),
        SourceFile::new("LICENSE", ""),
    ];
    findings(&files, "broken link")
}

#[test]
fn accepts_valid_links() {
    let page = "# Top\n[a](#top) [b](../LICENSE) [c](/LICENSE) [d](./more/) [e](https://example.com/x#y)\n\
                [f](more/other.md#run-barque-dev-twice) [g](more/other.md#limits-1)\n\
                `[span](missing.md)`\n```\n[block](missing.md)\n```\n";
    assert_eq!(broken_links(page), "");
}

#[test]
fn reports_missing_files_and_headings() {
    let page = "[a](other.md)\n![b](mor)\n[c](../../LICENSE)\n[d](#top)\n[e](more/other.md#comment)\n\
                [wrapped\ntext](more/other.md#limits-2)\n\n| x |\n|---|\n| [f][name] |\n\n[name]: gone.md\n";
    expect![[r"
        docs/page.md:1: broken link `other.md`: no such file or directory
        docs/page.md:2: broken link `mor`: no such file or directory
        docs/page.md:3: broken link `../../LICENSE`: no such file or directory
        docs/page.md:4: broken link `#top`: docs/page.md has no such heading
        docs/page.md:5: broken link `more/other.md#comment`: docs/more/other.md has no such heading
        docs/page.md:6: broken link `more/other.md#limits-2`: docs/more/other.md has no such heading
        docs/page.md:11: broken link `gone.md`: no such file or directory
    "]]
    .assert_eq(&broken_links(page));
}

#[test]
fn limits_the_length_of_the_two_main_readmes() {
    let check = |path, words| findings(&[SourceFile::new(path, &"word\n".repeat(words))], "the limit is");
    assert_eq!(
        check("README.md", 1000) + &check("crates/README.md", 1500) + &check("proto/README.md", 2000),
        ""
    );
    expect![[r"
        README.md: has 1001 words, but the limit is 1000: move details to a linked page
        crates/README.md: has 1501 words, but the limit is 1500: move details to a linked page
    "]]
    .assert_eq(&(check("README.md", 1001) + &check("crates/README.md", 1501)));
}
