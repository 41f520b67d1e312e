//! Tests of the tar reader. The conformance suite also compares it with Docker's on archives from GNU tar.

use tar::Builder;

use super::*;

/// Returns an archive with one file, whose header claims `size` bytes.
fn archive(records: &[(&str, &[u8])], size: u64, data: &[u8]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    builder.append_pax_extensions(records.iter().copied()).unwrap();
    let mut header = Header::new_ustar();
    header.set_size(size);
    builder.append_data(&mut header, "short", data).unwrap();
    builder.into_inner().unwrap()
}

fn read(archive: &[u8]) -> Result<Vec<String>, String> {
    let mut found = Vec::new();
    let visit = |entry: &mut Entry<'_>| {
        let mut data = Vec::new();
        entry.contents.by_ref().take(100).read_to_end(&mut data).map_err(|error| error.to_string())?;
        found.push(format!("{} {} {}", entry.path.display(), entry.uid.as_raw(), data.escape_ascii()));
        Ok(())
    };
    entries(archive, |error| error.to_string(), visit).map(|()| found)
}

#[test]
fn binary_attribute_neither_hides_nor_forges_records() {
    let value = b"\n15 path=forged\n\n";
    let records: [(&str, &[u8]); 4] =
        [("SCHILY.xattr.user.a", value), ("path", b"long"), ("size", b"4"), ("uid", b"3000000")];
    assert_eq!(read(&archive(&records, 0, b"data")).unwrap(), ["long 3000000 data"]);
    assert_eq!(read(&archive(&records[..1], 0, b"")).unwrap(), ["short 0 "]);
}

#[test]
fn last_file_needs_its_data_but_no_padding() {
    let bytes = archive(&[], 4, b"data");
    assert_eq!(read(&bytes[..516]).unwrap(), ["short 0 data"]);
    read(&bytes[..515]).unwrap_err();
    read(&bytes[..100]).unwrap_err();
}

#[test]
fn sparse_map_must_match_the_file() {
    let sparse = |map: &str| {
        read(&archive(&[("GNU.sparse.size", b"5"), ("GNU.sparse.map", map.as_bytes())], 2, b"ab"))
    };
    assert_eq!(sparse("1,1,3,1").unwrap(), [r"short 0 \x00a\x00b\x00"]);
    for map in ["3,1,1,1", "0,1", "0,3", "4,2", "0,2,3", "18446744073709551615,2"] {
        assert!(sparse(map).unwrap_err().contains("invalid sparse map"), "{map}");
    }
}

#[test]
fn corrupt_records_never_panic() {
    let records: [(&str, &[u8]); 4] = [
        ("GNU.sparse.major", b"1"),
        ("GNU.sparse.realsize", b"9"),
        ("mtime", b"1.5"),
        ("uid", b"4294967294"),
    ];
    let data = [b"1\n7\n1\n".as_slice(), &[0; 506], b"x"].concat();
    let valid = archive(&records, 513, &data);
    assert_eq!(read(&valid).unwrap().len(), 1);
    for offset in (512..620).chain(1536..1544) {
        for byte in *b"059 =\n-\xff" {
            let mut corrupt = valid.clone();
            corrupt[offset] = byte;
            drop(read(&corrupt));
        }
    }
}
