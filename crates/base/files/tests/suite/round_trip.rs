//! What is copied is the same afterwards.

use crate::tree::{copy, open, show, tree};
use barque_files::{FileKind, Owners, Top, pack, stat, unpack};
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
async fn check(path: &str, top: Top, expected: Expect) {
    let (from, to) = (tree(TREE), tree(""));
    copy((from.path(), path), (to.path(), "/"), top).await.unwrap();
    expected.assert_eq(&show(to.path()));
}

#[tokio::test]
async fn a_tree_keeps_its_names_modes_and_times() {
    check(
        "/etc",
        Top::Kept,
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
        Top::Called("new".into()),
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
async fn what_is_below_comes_without_its_directory() {
    check("/etc/web/.", Top::Kept, expect!["conf 640 +2 one"]).await;
    check("/etc/web", Top::Dropped, expect!["conf 640 +2 one"]).await;
    check(
        "/",
        Top::Called("all".into()),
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
async fn a_link_is_a_link_unless_a_slash_comes_after_it() {
    check("/etc/in", Top::Kept, expect!["in -> /etc/web"]).await;
    check(
        "/etc/in/",
        Top::Kept,
        expect![[r#"
        in/ 750 +1
        in/conf 640 +2 one"#]],
    )
    .await;
}

#[tokio::test]
async fn only_who_wants_it_keeps_the_bits_that_lend_rights() {
    let (from, to) = (tree(TREE), tree(""));
    let archive = pack(open(from.path()), PathBuf::from("etc/tool"), Top::Kept, Owners::Kept);
    unpack(open(to.path()), PathBuf::from("."), archive, Top::Kept, Owners::Kept).await.unwrap();
    expect!["tool 4755 +3 two"].assert_eq(&show(to.path()));
}

#[tokio::test]
async fn directories_are_merged_and_files_replaced() {
    let from = tree("755 a/\n644 a/new new\n644 a/both after");
    let to = tree("700 a/\n600 a/both before\n600 a/old old");
    copy((from.path(), "a"), (to.path(), "."), Top::Kept).await.unwrap();
    expect![[r#"
        a/ 700
        a/both 644 +2 after
        a/new 644 +1 new
        a/old 600 +2 old"#]]
    .assert_eq(&show(to.path()));
}

#[tokio::test]
async fn long_names_and_large_files_come_through() {
    let from = tree("");
    let deep = from.path().join("d".repeat(120)).join("e".repeat(200));
    fs::create_dir_all(&deep).unwrap();
    let text: String = (0..100_000).map(|number| number.to_string()).collect();
    fs::write(deep.join("f".repeat(255)), &text).unwrap();
    let to = tree("");
    copy((from.path(), "/."), (to.path(), "."), Top::Kept).await.unwrap();
    assert!(show(to.path()) == show(from.path()), "they differ");
}

#[test]
fn a_path_is_looked_at() {
    let root = tree(TREE);
    let look = |path: &str| stat(&open(root.path()), Path::new(path)).unwrap();
    let seen = |path| look(path).map(|stat| (stat.kind, stat.size_bytes, stat.mode, stat.target));
    assert_eq!(seen("/etc/web/conf"), Some((FileKind::File, 3, 0o640, String::new())));
    assert_eq!(look("/etc/web").unwrap().modified_at_ms, 1_000_000_001_000);
    assert_eq!(look("/etc/in/").unwrap().kind, FileKind::Directory);
    assert_eq!(look("/etc/link").unwrap().target, "/etc/web/conf");
    assert_eq!(look("/etc/away").unwrap().target, "/nowhere");
    assert_eq!((look("/none"), look("/none/below")), (None, None));
    assert!(stat(&open(root.path()), Path::new("/etc/tool/")).is_err(), "it is no directory");
}
