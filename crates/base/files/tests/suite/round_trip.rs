//! Copies preserve contents and metadata.

use crate::tree::{copy, open, show, tree};
use barque_files::{FileKind, Ownership, TopLevel, pack, stat, unpack};
use expect_test::{Expect, expect};
use std::fs;
use std::path::{Path, PathBuf};

const TREE: &str = "
    755 etc/
    750 etc/web/
    640 etc/web/conf one
    4755 etc/tool two
    777 etc/link -> web/conf
    777 etc/away -> /nowhere
    777 etc/in -> /etc/web
";

/// Copies a path of the tree into an empty directory.
async fn check(path: &str, top: TopLevel, expected: Expect) {
    let from = tree(TREE);
    let to = tree("");
    copy((from.path(), path), (to.path(), "/"), top).await.unwrap();
    expected.assert_eq(&show(to.path()));
}

#[tokio::test]
async fn preserves_names_modes_and_times() {
    check(
        "/etc",
        TopLevel::Kept,
        expect![[r#"
        etc/ 755 +0
        etc/away -> /nowhere
        etc/in -> /etc/web
        etc/link -> web/conf
        etc/tool 755 +3 two
        etc/web/ 750 +1
        etc/web/conf 640 +2 one"#]],
    )
    .await;
    check(
        "etc/",
        TopLevel::Renamed("new".into()),
        expect![[r#"
        new/ 755 +0
        new/away -> /nowhere
        new/in -> /etc/web
        new/link -> web/conf
        new/tool 755 +3 two
        new/web/ 750 +1
        new/web/conf 640 +2 one"#]],
    )
    .await;
}

#[tokio::test]
async fn copies_contents_without_top_directory() {
    check("/etc/web/.", TopLevel::Kept, expect!["conf 640 +2 one"]).await;
    check("/etc/web", TopLevel::Dropped, expect!["conf 640 +2 one"]).await;
    check(
        "/",
        TopLevel::Renamed("all".into()),
        expect![[r#"
        all/ 755
        all/etc/ 755 +0
        all/etc/away -> /nowhere
        all/etc/in -> /etc/web
        all/etc/link -> web/conf
        all/etc/tool 755 +3 two
        all/etc/web/ 750 +1
        all/etc/web/conf 640 +2 one"#]],
    )
    .await;
}

#[tokio::test]
async fn follows_link_only_with_trailing_slash() {
    check("/etc/in", TopLevel::Kept, expect!["in -> /etc/web"]).await;
    check(
        "/etc/in/",
        TopLevel::Kept,
        expect![[r#"
        in/ 750 +1
        in/conf 640 +2 one"#]],
    )
    .await;
}

#[tokio::test]
async fn preserves_setuid_when_keeping_ownership() {
    let from = tree(TREE);
    let to = tree("");
    let archive = pack(open(from.path()), PathBuf::from("etc/tool"), TopLevel::Kept, Ownership::Kept);
    unpack(open(to.path()), PathBuf::from("."), archive, TopLevel::Kept, Ownership::Kept).await.unwrap();
    expect!["tool 4755 +3 two"].assert_eq(&show(to.path()));
}

#[tokio::test]
async fn merges_directories_and_replaces_files() {
    let from = tree("755 a/\n644 a/new new\n644 a/both after");
    let to = tree("700 a/\n600 a/both before\n600 a/old old");
    copy((from.path(), "a"), (to.path(), "."), TopLevel::Kept).await.unwrap();
    expect![[r#"
        a/ 700
        a/both 644 +2 after
        a/new 644 +1 new
        a/old 600 +2 old"#]]
    .assert_eq(&show(to.path()));
}

#[tokio::test]
async fn copies_long_names_and_large_files() {
    let from = tree("");
    let deep = from.path().join("d".repeat(120)).join("e".repeat(200));
    fs::create_dir_all(&deep).unwrap();
    let text: String = (0..100_000).map(|number| number.to_string()).collect();
    fs::write(deep.join("f".repeat(255)), &text).unwrap();
    let to = tree("");
    copy((from.path(), "/."), (to.path(), "."), TopLevel::Kept).await.unwrap();
    assert!(show(to.path()) == show(from.path()), "the copy differs from the source");
}

#[test]
fn stat_reports_kind_size_mode_and_target() {
    let root = tree(TREE);
    let stat_path = |path: &str| stat(&open(root.path()), Path::new(path)).unwrap();
    let summary = |path| stat_path(path).map(|stat| (stat.kind, stat.size_bytes, stat.mode, stat.target));
    assert_eq!(summary("/etc/web/conf"), Some((FileKind::File, 3, 0o640, String::new())));
    assert_eq!(stat_path("/etc/web").unwrap().modified_at_ms, 1_000_000_001_000);
    assert_eq!(stat_path("/etc/in/").unwrap().kind, FileKind::Directory);
    assert_eq!(stat_path("/etc/link").unwrap().target, "/etc/web/conf");
    assert_eq!(stat_path("/etc/away").unwrap().target, "/nowhere");
    assert_eq!((stat_path("/none"), stat_path("/none/below")), (None, None));
    assert!(
        stat(&open(root.path()), Path::new("/etc/tool/")).is_err(),
        "a trailing slash requires a directory"
    );
}
