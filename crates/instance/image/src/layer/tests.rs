//! Tests that build layers entry by entry, unpack them and list the result.

use super::*;
use barque_test_support::need::{Need, require};
use expect_test::{Expect, expect};
use std::fmt::Write as _;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

/// Builds a tar layer from entries of the form `d PATH`, `f PATH CONTENT`, `l PATH TARGET` (symbolic),
/// `h PATH TARGET` (hard), `c PATH` (device 1:3).
fn layer(entries: &[&str]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in entries {
        let mut parts = entry.splitn(3, ' ');
        let kind = parts.next();
        let path = parts.next().expect("a path");
        let rest = parts.next().unwrap_or("");
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o755);
        header.set_mtime(1);
        header.set_uid(rustix::process::getuid().as_raw().into());
        header.set_gid(rustix::process::getgid().as_raw().into());
        // Write the raw name, because the `tar` crate rejects paths that contain `..`.
        let name = &mut header.as_old_mut().name;
        name[..path.len()].copy_from_slice(path.as_bytes());
        let data = match kind {
            Some("d") => {
                header.set_entry_type(EntryType::Directory);
                ""
            }
            Some("l") | Some("h") => {
                let symbolic = kind == Some("l");
                header.set_entry_type(if symbolic { EntryType::Symlink } else { EntryType::Link });
                header.as_old_mut().linkname[..rest.len()].copy_from_slice(rest.as_bytes());
                ""
            }
            Some("c") => {
                header.set_entry_type(EntryType::Char);
                header.set_device_major(1).unwrap();
                header.set_device_minor(3).unwrap();
                ""
            }
            _ => rest,
        };
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn list(root: &Path, relative: &Path, out: &mut String) {
    let mut names: Vec<_> =
        std::fs::read_dir(root.join(relative)).unwrap().map(|e| e.unwrap().file_name()).collect();
    names.sort();
    for name in names {
        let path = relative.join(name);
        let full = root.join(&path);
        let meta = full.symlink_metadata().unwrap();
        let display_path = path.display();
        if meta.is_dir() {
            let has = |name: &str| rfs::lgetxattr(&full, name, &mut Vec::<u8>::with_capacity(8)).is_ok();
            let opaque = match (has("trusted.overlay.opaque"), has("user.overlay.opaque")) {
                (false, false) => "",
                (true, false) => " opaque",
                (_, true) => " opaque for users",
            };
            writeln!(out, "{display_path}/{opaque}").unwrap();
            list(root, &path, out);
        } else if meta.is_symlink() {
            writeln!(out, "{display_path} -> {}", std::fs::read_link(&full).unwrap().display()).unwrap();
        } else if meta.file_type().is_char_device() {
            writeln!(out, "{display_path} device {}", meta.rdev()).unwrap();
        } else {
            writeln!(
                out,
                "{display_path} {:?} links={}",
                std::fs::read_to_string(&full).unwrap(),
                meta.nlink()
            )
            .unwrap();
        }
    }
}

fn check(entries: &[&str], expect: Expect) {
    check_as(Privileges::current(), entries, expect);
}

fn check_as(privileges: Privileges, entries: &[&str], expect: Expect) {
    let outside = tempfile::tempdir().unwrap();
    let root = outside.path().join("layer");
    std::fs::create_dir(&root).unwrap();
    std::fs::write(outside.path().join("victim"), "untouched").unwrap();
    let mut out = String::new();
    match unpack(&root, layer(entries).as_slice(), privileges) {
        Ok(_) => list(&root, Path::new(""), &mut out),
        Err(err) => writeln!(out, "error: {err}").unwrap(),
    }
    expect.assert_eq(&out);
    assert_eq!(std::fs::read_to_string(outside.path().join("victim")).unwrap(), "untouched");
    let sibling_count = std::fs::read_dir(outside.path()).unwrap().count();
    assert_eq!(sibling_count, 2, "nothing is created outside the layer");
}

#[test]
fn unpacks_files_directories_and_links() {
    check(
        &["d ./", "d etc/", "f etc/hosts x", "l etc/link hosts", "h etc/hard etc/hosts", "f a/b/c deep"],
        expect![[r#"
            a/
            a/b/
            a/b/c "deep" links=1
            etc/
            etc/hard "x" links=2
            etc/hosts "x" links=2
            etc/link -> hosts
        "#]],
    );
}

#[test]
fn blank_owners_and_times_count_as_0() {
    let root = tempfile::tempdir().unwrap();
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o640);
    header.set_size(1);
    let mut builder = tar::Builder::new(Vec::new());
    builder.append_data(&mut header, "file", b"x".as_slice()).unwrap();
    unpack(root.path(), builder.into_inner().unwrap().as_slice(), Privileges::current()).unwrap();
    let file = root.path().join("file").metadata().unwrap();
    assert_eq!((file.mtime(), file.mode() & 0o7777), (0, 0o640));
    if Privileges::current() == Privileges::Root {
        assert_eq!((file.uid(), file.gid()), (0, 0));
    }
}

#[test]
#[ignore = "ci: needs root"]
fn converts_whiteouts_to_overlayfs_format() {
    require(&[Need::Root]);

    check(
        &["d etc/", "f etc/.wh.gone ", "d var/", "f var/.wh..wh..opq ", "f var/new x"],
        expect![[r#"
            etc/
            etc/gone device 0
            var/ opaque
            var/new "x" links=1
        "#]],
    );
}

#[test]
fn unprivileged_skips_devices_and_uses_user_xattrs() {
    check_as(
        Privileges::User,
        &["c dev/null", "d etc/", "f etc/.wh.gone ", "d var/", "f var/.wh..wh..opq ", "f var/new x"],
        expect![[r#"
            dev/
            etc/
            etc/gone device 0
            var/ opaque for users
            var/new "x" links=1
        "#]],
    );
}

#[test]
fn unprivileged_ignores_owners_and_keeps_directories_writable() {
    let dir = tempfile::tempdir().unwrap();
    let mut builder = tar::Builder::new(Vec::new());
    let mut append = |path: &str, kind, mode, data: &[u8]| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(4711);
        header.set_gid(4712);
        header.set_size(data.len() as u64);
        builder.append_data(&mut header, path, data).unwrap();
    };
    append("closed/", EntryType::Directory, 0o555, b"");
    append("closed/file", EntryType::Regular, 0o4711, b"x");
    unpack(dir.path(), builder.into_inner().unwrap().as_slice(), Privileges::User).unwrap();
    let meta = |path: &str| dir.path().join(path).symlink_metadata().unwrap();
    let uid = rustix::process::geteuid().as_raw();
    assert_eq!((meta("closed").uid(), meta("closed").mode() & 0o7777), (uid, 0o755));
    assert_eq!((meta("closed/file").uid(), meta("closed/file").mode() & 0o7777), (uid, 0o4711));
}

#[test]
#[ignore = "ci: needs root"]
fn entry_overrides_whiteout_of_same_name() {
    require(&[Need::Root]);

    check(
        &["f keep x", "f .wh.keep "],
        expect![[r#"
            keep "x" links=1
        "#]],
    );
}

#[test]
fn later_entry_replaces_earlier_entry() {
    check(
        &["f a one", "d a/", "f a/b two", "f c x", "l c a"],
        expect![[r#"
        a/
        a/b "two" links=1
        c -> a
    "#]],
    );
}

#[test]
fn rejects_path_traversal() {
    check(
        &["f ../victim owned"],
        expect![[r#"
            error: image rejected: layer entry "../victim" escapes the layer directory
        "#]],
    );
    check(
        &["f a/../../victim owned"],
        expect![[r#"
            error: image rejected: layer entry "a/../../victim" escapes the layer directory
        "#]],
    );
    check(
        &["h a ../victim"],
        expect![[r#"
            error: image rejected: layer entry "a" escapes the layer directory
        "#]],
    );
    check(
        &["f x/.wh... "],
        expect![[r#"
            error: image rejected: layer entry "x/.wh..." escapes the layer directory
        "#]],
    );
}

#[test]
fn absolute_paths_and_links_stay_inside() {
    check(
        &["f /etc/passwd x"],
        expect![[r#"
        etc/
        etc/passwd "x" links=1
    "#]],
    );
    check(
        &["d real/", "l link /real", "f link/file inside"],
        expect![[r#"
        link -> /real
        real/
        real/file "inside" links=1
    "#]],
    );
    check(
        &["l up ..", "f up/victim owned"],
        expect![[r#"
        up -> ..
        victim "owned" links=1
    "#]],
    );
    check(
        &["l up ../../../../../../tmp", "f up/victim owned"],
        expect![[r#"
            error: failed to unpack "up/victim": No such file or directory (os error 2)
        "#]],
    );
}

#[test]
fn replaces_symlink_without_following_it() {
    check(
        &["l file ../victim", "f file owned"],
        expect![[r#"
        file "owned" links=1
    "#]],
    );
}

#[test]
fn metadata_of_a_link_does_not_reach_its_target() {
    let outside = tempfile::NamedTempFile::new().unwrap();
    let state = || outside.path().metadata().map(|file| (file.mode(), file.mtime(), file.nlink())).unwrap();
    let before = state();
    let root = tempfile::tempdir().unwrap();
    let entries = ["d link/", &format!("l link {}", outside.path().display()), "h hard link"];
    unpack(root.path(), layer(&entries).as_slice(), Privileges::current()).unwrap();
    assert_eq!(state(), before);
}

#[test]
fn skips_overlayfs_attributes() {
    let names = ["trusted.overlay.redirect", "user.overlay.redirect", "security.selinux"];
    let keys = names.map(|name| format!("SCHILY.xattr.{name}"));
    let mut builder = tar::Builder::new(Vec::new());
    builder.append_pax_extensions(keys.iter().map(|key| (key.as_str(), b"/etc".as_slice()))).unwrap();
    let archive = [builder.get_ref().clone(), layer(&["d dir/"])].concat();
    let root = tempfile::tempdir().unwrap();
    unpack(root.path(), archive.as_slice(), Privileges::current()).unwrap();
    for name in names {
        assert_ne!(rfs::lgetxattr(root.path().join("dir"), name, &mut [0; 64]), Ok(4), "{name}");
    }
}

#[test]
fn rejects_oversized_entry_name() {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(EntryType::GNULongName);
    header.set_size(2 << 20);
    header.set_cksum();
    let endless = header.as_bytes().chain(io::repeat(b'a').take(2 << 20));
    let root = tempfile::tempdir().unwrap();
    let error = unpack(root.path(), endless, Privileges::current()).unwrap_err().to_string();
    assert!(error.contains("1024 KiB"), "{error}");
}

#[test]
fn detects_compression_by_magic_bytes() {
    let plain = layer(&["f a x"]);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&plain).unwrap();
    let zstd = zstd::encode_all(plain.as_slice(), 1).unwrap();
    for packed in [plain.clone(), gzip.finish().unwrap(), zstd] {
        let mut bytes = Vec::new();
        decompress(packed.as_slice()).unwrap().read_to_end(&mut bytes).unwrap();
        assert_eq!(bytes, plain);
    }
}
