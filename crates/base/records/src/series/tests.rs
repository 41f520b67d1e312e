use super::*;
use tempfile::TempDir;

fn key(number: u16) -> Vec<u8> {
    [b"s".as_slice(), &number.to_be_bytes()].concat()
}

fn records(numbers: impl Iterator<Item = u16>) -> Vec<Record> {
    numbers.map(|number| (key(number), number.to_string().into_bytes())).collect()
}

fn open(records: &Records) -> Series {
    Series::open(records.clone(), key(0)..=key(u16::MAX)).unwrap()
}

/// Returns a series of records 10 to 199, appended in batches of various sizes, with unrelated keys on both
/// sides.
fn series() -> (Series, TempDir) {
    let dir = TempDir::new().unwrap();
    let all = Records::open(dir.path(), 1 << 20).unwrap();
    all.write([b"r", b"t"].map(|key| (key.to_vec(), Some(Vec::new())))).unwrap();
    let mut series = open(&all);
    for numbers in [10..11, 11..13, 13..13, 13..142, 142..143, 143..200] {
        series.append(&records(numbers)).unwrap();
    }
    (series, dir)
}

#[test]
fn reads_are_independent_of_bundle_boundaries() {
    let (series, _dir) = series();
    assert_eq!(series.records.count(series.keys.clone()).unwrap(), 7);
    assert_eq!(series.last_key().unwrap(), Some(key(199)));
    for (at, count) in (0..210).flat_map(|at| [(at, 1), (at, 70)]) {
        assert_eq!(series.first(&key(at), count).unwrap(), records((at.max(10)..200).take(count)));
        let from = at / 2;
        let expected = records((from.max(10)..at.min(200)).rev().take(count));
        assert_eq!(series.last(&key(from)..&key(at), count).unwrap(), expected);
    }
}

#[test]
fn trim_removes_only_excess_records() {
    let (mut series, _dir) = series();
    for first in 10..=200 {
        let remaining = usize::from(200 - first);
        if first % 2 == 0 {
            series.trim(remaining, |_| false).unwrap();
        } else {
            series.trim(usize::MAX, |other| *other < *key(first)).unwrap();
        }
        assert_eq!(series.first(&key(0), usize::MAX).unwrap(), records(first..200));
        assert_eq!((series.count(), open(&series.records).count()), (remaining, remaining));
    }
    assert_eq!(series.records.count::<&[u8]>(..).unwrap(), 2, "unrelated records should remain");
}

#[test]
fn corrupt_bundle_returns_error() {
    let (series, _dir) = series();
    for value in [b"not compressed".to_vec(), zstd::bulk::compress(b"s00\xff\0\0\0short", 1).unwrap()] {
        series.records.write([([key(300), vec![2]].concat(), Some(value))]).unwrap();
        assert_eq!(series.last_key().unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
