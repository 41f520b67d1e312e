//! The archive of a volume keeps everything, and neither a volume nor an archive reaches outside its root.

use crate::tree::open;
use barque_files::{FilesError, volume};
use rustix::fs::{self as rfs, FileType, Mode, XattrFlags};
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::Path;
use tar::{Builder, EntryType, Header};

fn export(root: &Path) -> Vec<u8> {
    let mut archive = Vec::new();
    volume::export(&open(root), &mut archive).unwrap();
    archive
}

fn import(root: &Path, mut archive: &[u8]) -> Result<(), FilesError> {
    volume::import(&open(root), &mut archive)
}

/// Describes `path` and everything below it, one line each.
fn describe(root: &Path, path: &Path, lines: &mut Vec<String>) {
    let found = path.symlink_metadata().unwrap();
    let mut names = [0; 1024];
    let length = rfs::llistxattr(path, &mut names[..]).unwrap();
    let mut xattrs = Vec::from_iter(
        names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(|name| {
            let mut value = [0; 64];
            let length = rfs::lgetxattr(path, name, &mut value[..]).unwrap();
            (name.to_vec(), value[..length].to_vec())
        }),
    );
    xattrs.sort();

    let attributes =
        (found.mode(), found.uid(), found.gid(), found.mtime(), found.mtime_nsec(), found.nlink());
    let contents = (found.is_file() && found.len() < 1 << 20).then(|| fs::read(path).unwrap());
    let name = path.strip_prefix(root).unwrap();
    lines.push(format!("{name:?} {attributes:?} {xattrs:?} {:?} {contents:?}", fs::read_link(path).ok()));

    if found.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| describe(root, &entry.unwrap().path(), lines));
    }
    lines.sort();
}

#[test]
fn copy_is_exact() {
    let source = tempfile::tempdir().unwrap();
    let at = |name: &str| source.path().join(name);
    let long = format!("{0}/{0}", "n".repeat(200));
    fs::create_dir_all(at(&long)).unwrap();
    fs::write(at(&format!("{long}/line\nbreak")), "data").unwrap();
    fs::hard_link(at(&format!("{long}/line\nbreak")), at("hard")).unwrap();
    fs::write(at("empty"), "").unwrap();
    symlink("/etc", at("outside")).unwrap();
    rfs::mknodat(rfs::CWD, at("fifo"), FileType::Fifo, Mode::RWXU, 0).unwrap();

    let sparse = File::create(at("sparse")).unwrap();
    sparse.write_all_at(b"middle", 1 << 35).unwrap();
    sparse.set_len(1 << 36).unwrap();

    // Only root can give files away, and not every file system has user attributes.
    for name in ["hard", "outside", "."] {
        let _ = lchown(at(name), Some(3_000_000), Some(999));
    }
    for (name, value) in [("user.binary", &b"a\n\0b"[..]), ("user.empty", b""), ("user.a=b", b"c")] {
        let _ = rfs::setxattr(at("hard"), name, value, XattrFlags::empty());
        let _ = rfs::setxattr(at("."), name, value, XattrFlags::empty());
    }
    fs::set_permissions(at("hard"), fs::Permissions::from_mode(0o6750)).unwrap();
    fs::set_permissions(at("."), fs::Permissions::from_mode(0o1710)).unwrap();

    let target = tempfile::tempdir().unwrap();
    let archive = export(source.path());
    import(target.path(), &archive).unwrap();

    let [mut expected, mut actual] = [Vec::new(), Vec::new()];
    describe(source.path(), source.path(), &mut expected);
    describe(target.path(), target.path(), &mut actual);
    assert_eq!(actual, expected);

    let copy = File::open(target.path().join("sparse")).unwrap();
    let mut middle = [0; 6];
    copy.read_exact_at(&mut middle, 1 << 35).unwrap();
    assert_eq!((&middle, copy.metadata().unwrap().len()), (b"middle", 1 << 36));
    assert!(archive.len() < 1 << 20 && copy.metadata().unwrap().blocks() < 2048);
}

#[test]
fn file_with_more_holes_than_the_map_holds_keeps_its_contents() {
    let source = tempfile::tempdir().unwrap();
    let file = File::create(source.path().join("file")).unwrap();
    (0..20_010).for_each(|number| file.write_all_at(b"x", number * 8192).unwrap());

    let target = tempfile::tempdir().unwrap();
    import(target.path(), &export(source.path())).unwrap();
    assert!(fs::read(target.path().join("file")).unwrap() == fs::read(source.path().join("file")).unwrap());
}

/// Returns an archive with a root directory and the entries `(type, path, link target)`.
fn archive(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (kind, path, target) in [(EntryType::Directory, ".", "")].iter().chain(entries) {
        let mut header = Header::new_ustar();
        header.set_entry_type(*kind);
        header.set_mode(0o777);
        header.set_uid(rustix::process::getuid().as_raw().into());
        header.set_gid(rustix::process::getgid().as_raw().into());
        header.set_cksum();

        builder.append_pax_extensions([("path", path.as_bytes()), ("linkpath", target.as_bytes())]).unwrap();
        builder.append(&header, std::io::empty()).unwrap();
    }
    builder.into_inner().unwrap()
}

#[test]
fn hostile_archive_changes_nothing_outside_its_root() {
    use EntryType::{Directory, Link, Regular, Symlink};
    let cases: [&[(EntryType, &str, &str)]; 9] = [
        &[(Regular, "../new", "")],
        &[(Symlink, "link", ".."), (Regular, "link/new", "")],
        &[(Symlink, "link", ".."), (Directory, "link", "")],
        &[(Symlink, "link", "../secret"), (Regular, "link", "")],
        &[(Directory, "a", ""), (Symlink, "a", ".."), (Regular, "a/new", "")],
        &[(Link, "stolen", "../secret")],
        &[(Symlink, "link", ".."), (Link, "stolen", "link/secret")],
        &[(Symlink, ".", "..")],
        &[(Regular, "missing/new", "")],
    ];

    for entries in cases {
        let outside = tempfile::tempdir().unwrap();
        let root = outside.path().join("root");
        let secret = outside.path().join("secret");
        fs::create_dir(&root).unwrap();
        fs::write(&secret, "secret").unwrap();
        let before = (secret.metadata().unwrap().mode(), outside.path().metadata().unwrap().mode());

        import(&root, &archive(entries)).unwrap_err();
        let found = secret.metadata().unwrap();
        assert_eq!((found.mode(), outside.path().metadata().unwrap().mode()), before, "{entries:?}");
        assert_eq!(
            (found.len(), found.nlink(), fs::read_dir(&outside).unwrap().count()),
            (6, 1, 2),
            "{entries:?}"
        );
    }

    let root = tempfile::tempdir().unwrap();
    import(root.path(), &archive(&[(Directory, "a", ""), (Regular, "a/b", ""), (Link, "c", "a/b")])).unwrap();
}

#[test]
fn export_refuses_a_tree_that_import_would_refuse() {
    let source = tempfile::tempdir().unwrap();
    let deepest = source.path().join("d/".repeat(128));
    fs::create_dir_all(&deepest).unwrap();
    fs::write(deepest.join("file"), "").unwrap();
    import(tempfile::tempdir().unwrap().path(), &export(source.path())).unwrap();

    fs::create_dir(deepest.join("d")).unwrap();
    let error = volume::export(&open(source.path()), &mut Vec::new()).unwrap_err();
    assert!(error.to_string().contains("nested more than 128 levels"), "{error}");
}
