//! The layers that are compared. All their files are below `/t`.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, symlink};
use std::process::Command;

use tar::{EntryType, Header};

/// A layer that is written entry by entry.
pub(super) struct Layer(tar::Builder<Vec<u8>>);

impl Layer {
    pub(super) fn new() -> Self {
        Self(tar::Builder::new(Vec::new()))
    }

    /// Adds entries of the form `TYPE MODE OWNER PATH [VALUE]`. `TYPE` is the tar type flag, and `VALUE` is a
    /// link's target, a device's minor number or a file's contents.
    pub(super) fn add(self, entries: &[&str]) -> Self {
        entries.iter().fold(self, |layer, entry| {
            let value = entry.split(' ').nth(4).unwrap_or_default();
            layer.add_with(entry, value.as_bytes())
        })
    }

    pub(super) fn add_with(mut self, entry: &str, value: &[u8]) -> Self {
        let words: Vec<&str> = entry.split(' ').collect();
        let kind = EntryType::new(words[0].as_bytes()[0]);
        let owner = words[2].parse().expect("an ID");
        let data = if kind.is_file() { value } else { &[] };
        let mut header = Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(u32::from_str_radix(words[1], 8).expect("a mode"));
        header.set_uid(owner);
        header.set_gid(owner * 2);
        header.set_mtime(1_500_000_000);
        header.set_size(data.len() as u64);
        let fields = header.as_ustar_mut().expect("a ustar header");
        fields.name[..words[3].len()].copy_from_slice(words[3].as_bytes());
        if kind.is_symlink() || kind.is_hard_link() {
            fields.linkname[..value.len()].copy_from_slice(value);
        } else if let (EntryType::Char | EntryType::Block, [minor]) = (kind, value) {
            fields.set_device_major(u32::from(*minor != b'0'));
            fields.set_device_minor(u32::from(minor - b'0'));
        }
        header.set_cksum();
        self.0.append(&header, data).expect("write to memory");
        self
    }

    /// Adds pax records for the next entry.
    pub(super) fn pax(mut self, records: &[(&str, &[u8])]) -> Self {
        self.0.append_pax_extensions(records.iter().copied()).expect("write to memory");
        self
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.0.into_inner().expect("write to memory")
    }
}

const CAPABILITY: &str = "SCHILY.xattr.security.capability";

/// Returns a layer with the listing binary. Its file capabilities, `cap_dac_override,cap_fowner=ep`, contain a
/// newline byte.
pub(super) fn lister(binary: &[u8]) -> Vec<u8> {
    Layer::new().pax(&[(CAPABILITY, &capabilities(0x0a))]).add_with("0 755 0 list", binary).finish()
}

fn capabilities(permitted: u32) -> Vec<u8> {
    [0x0200_0001, permitted, 0, 0, 0].map(u32::to_le_bytes).concat()
}

/// Returns a layer with every kind of file and metadata in the directory `root`.
pub(super) fn metadata(root: &str) -> Vec<u8> {
    let add = |layer: Layer, entries: &[&str]| {
        entries.iter().fold(layer, |layer, entry| layer.add(&[&entry.replace('@', root)]))
    };
    let mut layer = add(Layer::new().pax(&[("SCHILY.xattr.user.root", b"1")]), &["5 2775 7 @/"]);
    let entries = [
        "0 644 0 @/file text",
        "1 644 0 @/hard @/file",
        "5 1777 7 @/sticky/",
        "1 644 0 @/sticky/hard @/hard",
        "5 500 7 @/closed/",
        "0 0 7 @/closed/file text",
        "5 755 7 @/empty/",
        "0 6755 7 @/setuid text",
        "2 777 7 @/link file",
        "1 777 7 @/link-hard @/link",
        "2 777 7 @/dangling /missing",
        "6 666 7 @/fifo",
        "3 666 7 @/null 3",
        "4 660 7 @/block 9",
        "0 644 0 @/implicit/parent/file text",
    ];
    layer = add(layer, &entries);
    layer = add(layer.pax(&[(CAPABILITY, &capabilities(1 << 13))]), &["0 755 7 @/ping text"]);
    let long_path = format!("{root}/{}\nü", "long".repeat(50));
    let records: [(&str, &[u8]); 7] = [
        ("SCHILY.xattr.user.binary", b"\0\n\n\xff="),
        ("SCHILY.xattr.user.empty", b""),
        ("SCHILY.xattr.user.forgery", b"\n15 path=forged\n"),
        ("gid", b"4000000000"),
        ("mtime", b"1500000000.123456789"),
        ("path", long_path.as_bytes()),
        ("uid", b"3000000"),
    ];
    layer = add(layer.pax(&records), &["0 644 0 @/short text"]);
    layer = add(layer.pax(&[("mtime", b"-5.5")]), &["0 644 0 @/before-1970"]);
    // Each ACL entry is a tag, permissions and an ID. This list lets user 1234 read and write.
    let acl = [(1, 6, u32::MAX), (2, 6, 1234), (4, 4, u32::MAX), (16, 6, u32::MAX), (32, 0, u32::MAX)];
    let acl = acl.into_iter().flat_map(|(tag, permissions, id)| [tag | (permissions << 16), id]);
    let acl: Vec<u8> = std::iter::once(2).chain(acl).flat_map(u32::to_le_bytes).collect();
    layer = add(layer.pax(&[("SCHILY.xattr.system.posix_acl_access", &acl)]), &["0 660 0 @/acl text"]);
    let records: [(&str, &[u8]); 2] =
        [("SCHILY.xattr.system.posix_acl_default", &acl), ("SCHILY.xattr.user.directory", b"1")];
    layer = add(layer.pax(&records), &["5 755 0 @/shared/", "0 644 0 @/shared/file text"]);
    // The kernel allows `user` attributes only on files and directories.
    add(layer.pax(&[("SCHILY.xattr.user.link", b"1")]), &["2 777 0 @/attribute-link file"]).finish()
}

/// Returns two layers, of which the second modifies the first.
pub(super) fn overlapping() -> [Vec<u8>; 2] {
    let lower = Layer::new().add(&[
        "5 700 7 ./",
        "0 644 0 t/deleted/file old",
        "0 644 0 t/opaque/old old",
        "0 644 0 t/opaque/nested/old old",
        "0 644 0 t/recreated/old old",
        "0 644 0 t/becomes-file/old old",
        "0 644 0 t/becomes-directory old",
        "0 644 0 t/deleted-by-device old",
        "5 700 7 t/implicit/",
        "5 755 0 t/real/",
        "2 777 0 t/alias real",
        "2 777 0 t/absolute /t/real",
        "0 644 0 t/absolute/through-link old",
        "1 644 0 t/hard-through-link t/alias/through-link",
        "0 644 0 t/twin old",
        "1 600 7 t/other-twin /t/twin",
    ]);
    let upper = Layer::new().add(&[
        "0 0 0 t/.wh.deleted",
        "0 0 0 t/.wh.never-existed",
        "0 644 0 t/opaque/nested/before new",
        "0 0 0 t/opaque/.wh..wh..opq",
        "0 644 0 t/opaque/after new",
        "0 0 0 t/.wh.recreated",
        "5 755 0 t/recreated/",
        "0 644 0 t/becomes-file new",
        "5 755 0 t/becomes-directory/",
        "3 0 0 t/deleted-by-device 0",
        "0 644 0 t/implicit/file new",
        "0 644 0 t/alias/through-lower-link new",
        "0 644 0 t/twin new",
        "0 644 0 /t/.//unclean new",
        "3 666 0 t/device 5",
    ]);
    let directories =
        (0..300).fold(upper, |layer, number| layer.add(&[&format!("5 755 0 t/many/{number}/")]));
    [lower.finish(), directories.finish()]
}

/// Returns a layer that ends directly after the contents of its last file.
pub(super) fn unpadded() -> Vec<u8> {
    Layer::new().add(&["0 644 0 t/unpadded text"]).finish()[..516].to_vec()
}

/// Returns a layer that GNU tar has written with `options`, with files in `/t/NAME`.
pub(super) fn from_gnu_tar(name: &str, options: &str) -> Vec<u8> {
    let root = tempfile::tempdir().expect("create a directory");
    let directory = root.path().join("t").join(name);
    // The ustar format splits a long path into two fields, and V7 has no long paths.
    let (parent, file) = match name {
        "v7" => ("d".to_owned(), "f".to_owned()),
        "ustar" => ("d".repeat(90), "f".repeat(90)),
        _ => ("d".repeat(200), "f".repeat(200)),
    };
    let path = directory.join(parent).join(&file);
    fs::create_dir_all(path.parent().expect("a parent")).expect("create a directory");
    fs::write(&path, "text").expect("write a file");
    symlink(&file, directory.join("link")).expect("create a link");
    if file.len() > 100 {
        fs::hard_link(&path, directory.join("hard")).expect("create a link");
    }
    let sparse = File::create(directory.join("sparse")).expect("create a file");
    for part in 1..=30 {
        sparse.write_all_at(b"data", part * 8192).expect("write a file");
    }
    sparse.set_len(300_000).expect("extend a file");
    let mut tar = Command::new("tar");
    tar.args(["--create", "--mtime=@1500000000.25"]).args(options.split(' ')).arg("-C").arg(root.path());
    let output = tar.arg("t").output().expect("run tar");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
