//! The audit trail: calls that change something, each chained to the one before by a digest.
//!
//! Whoever takes a record away, adds one or changes a character of one breaks the chain from there on, and the newest digest is in
//! every master's state.

use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;
use sha2::{Digest as _, Sha256};

/// A call that changed something, or was to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditRecord {
    /// When it was answered, by the clock of the master that was asked.
    pub at: Timestamp,
    /// Who asked: an ARN; empty if he did not show who he is.
    pub principal: String,
    /// The address he asked from; empty if unknown.
    pub source: String,
    /// What he asked for, as policies name it: `ecs:DeleteService`.
    pub action: String,
    /// ARNs of what it concerns, with spaces between; may be empty.
    pub resources: String,
    /// `OK`, or the type of the error.
    pub outcome: String,
    /// The name of the master that was asked.
    pub master: String,
    /// How many such calls there were within a moment: refused ones can be many.
    pub count: u32,
}

/// How far the trail goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AuditHead {
    /// How many records there are; the newest one has this number.
    pub count: u64,
    /// Digest of the newest record; zeros before the first.
    pub digest: [u8; 32],
}

impl AuditHead {
    /// The head after one more record.
    ///
    /// The digest is SHA-256 over the digest before, the record's number, its time and its count, each as 8 bytes with the most
    /// significant first, and its texts in the order of [`AuditRecord`], each after its length as 8 bytes.
    #[must_use]
    pub fn after(&self, record: &AuditRecord) -> Self {
        let AuditRecord { at, principal, source, action, resources, outcome, master, count } = record;
        let number = self.count + 1;
        let mut hash = Sha256::new();
        hash.update(self.digest);
        for word in [number, at.0, u64::from(*count)] {
            hash.update(word.to_be_bytes());
        }
        for text in [principal, source, action, resources, outcome, master] {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text.as_bytes());
        }
        Self { count: number, digest: hash.finalize().into() }
    }

    /// These records, chained to what is there.
    #[must_use]
    pub fn chain(self, records: Vec<AuditRecord>) -> Vec<ChainedRecord> {
        let mut head = self;
        let link = |record: AuditRecord| {
            let previous = head;
            head = head.after(&record);
            ChainedRecord { number: head.count, previous: previous.digest, record }
        };
        records.into_iter().map(link).collect()
    }
}

/// A record in its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChainedRecord {
    /// From 1 on, without gaps.
    pub number: u64,
    /// Digest of the record before; zeros for the first.
    pub previous: [u8; 32],
    /// The record.
    pub record: AuditRecord,
}

impl ChainedRecord {
    /// The head that it makes.
    #[must_use]
    pub fn head(&self) -> AuditHead {
        AuditHead { count: self.number.saturating_sub(1), digest: self.previous }.after(&self.record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    fn record(action: &str, resources: &str) -> AuditRecord {
        AuditRecord {
            at: Timestamp(7),
            principal: "ann".into(),
            source: "10.0.0.1".into(),
            action: action.into(),
            resources: resources.into(),
            outcome: "OK".into(),
            master: "m-1".into(),
            count: 1,
        }
    }

    #[test]
    fn a_record_that_was_changed_moved_or_cut_out_changes_every_digest_after_it() {
        let head =
            |records: &[AuditRecord]| AuditHead::default().chain(records.to_vec()).last().unwrap().head();
        let (a, b, c) = (record("a", ""), record("b", ""), record("c", ""));
        let true_head = head(&[a.clone(), b.clone(), c.clone()]);
        assert_eq!(true_head.count, 3);
        let forgeries = [
            alloc::vec![a.clone(), c.clone()],
            alloc::vec![b.clone(), a.clone(), c.clone()],
            alloc::vec![a.clone(), AuditRecord { count: 2, ..b.clone() }, c.clone()],
            alloc::vec![a.clone(), AuditRecord { source: "10.0.0.2".into(), ..b }, c],
        ];
        for forged in forgeries {
            assert_ne!(head(&forged).digest, true_head.digest, "{forged:?}");
        }
    }

    #[test]
    fn a_text_cannot_be_shifted_into_the_next() {
        let head = |record: AuditRecord| AuditHead::default().after(&record).digest;
        assert_ne!(head(record("ab", "c")), head(record("a", "bc")));
    }

    /// Others recompute the chain: the digest is part of the API.
    #[test]
    fn the_digest_of_a_record_never_changes() {
        let digest = AuditHead::default().after(&record("ecs:RunTask", "arn")).digest;
        let text: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        expect_test::expect!["a995198a7b7596d96c5f0498434dd2b552915916ae86c47779f01833446c4d15"]
            .assert_eq(&text);
    }
}
