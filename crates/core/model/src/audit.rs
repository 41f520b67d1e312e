//! The audit trail: a hash chain of mutating calls.
//!
//! Removing, inserting or modifying a record breaks the chain from that point on. The newest digest is part
//! of the replicated state.

use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;
use sha2::{Digest as _, Sha256};

/// A mutating call, whether or not it succeeded.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AuditRecord {
    /// Response time, by the clock of the master that served the call.
    pub at: Timestamp,
    /// ARN of the caller; empty if unauthenticated.
    pub principal: String,
    /// Source address; empty if unknown.
    pub source: String,
    /// The action as named in policies, such as `ecs:DeleteService`.
    pub action: String,
    /// Space-separated ARNs of the affected resources; may be empty.
    pub resources: String,
    /// `OK`, or the type of the error.
    pub outcome: String,
    /// Name of the master that served the call.
    pub master: String,
    /// Number of identical calls coalesced into this record; rejected calls can come in bursts.
    pub count: u32,
}

/// Returns the name under which the records of `principal` are counted. All sessions of a role share one, as do all
/// agents. Otherwise, anyone with many tasks or a reusable join token would have many shares of the trail.
#[must_use]
pub fn payer(principal: &str) -> &str {
    if principal.starts_with("agent/") {
        return "agent";
    }
    let role = principal.contains(":assumed-role/").then(|| principal.rsplit_once('/')).flatten();
    role.map_or(principal, |(role, _)| role)
}

/// The head of the audit trail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AuditHead {
    /// Number of records, which is also the sequence number of the newest.
    pub count: u64,
    /// Digest of the newest record; zeros for an empty trail.
    pub digest: [u8; 32],
}

impl AuditHead {
    /// Returns the head after appending `record`.
    ///
    /// The digest is SHA-256 over the previous digest; the record's number, time and count, each as 8
    /// big-endian bytes; and its strings in the field order of [`AuditRecord`], each prefixed with its length
    /// as 8 bytes.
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

    /// Chains `records` onto this head.
    #[must_use]
    pub fn chain(self, records: Vec<AuditRecord>) -> Vec<ChainedRecord> {
        let mut head = self;
        let link = |record: AuditRecord| {
            let previous = head;
            head = head.after(&record);
            ChainedRecord { number: head.count, previous: previous.digest, record, is_detached: false }
        };
        records.into_iter().map(link).collect()
    }
}

/// An audit record with its position in the chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChainedRecord {
    /// Sequence number, starting at 1, without gaps.
    pub number: u64,
    /// Digest of the previous record; zeros for the first.
    pub previous: [u8; 32],
    /// The record.
    pub record: AuditRecord,
    /// Whether the record was kept after the records around it were evicted. The chain no longer proves it.
    pub is_detached: bool,
}

impl ChainedRecord {
    /// Returns the head of the trail that ends with this record.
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
    fn tampering_changes_head_digest() {
        let head =
            |records: &[AuditRecord]| AuditHead::default().chain(records.to_vec()).last().unwrap().head();
        let a = record("a", "");
        let b = record("b", "");
        let c = record("c", "");
        let genuine_head = head(&[a.clone(), b.clone(), c.clone()]);
        assert_eq!(genuine_head.count, 3);
        let forgeries = [
            alloc::vec![a.clone(), c.clone()],
            alloc::vec![b.clone(), a.clone(), c.clone()],
            alloc::vec![a.clone(), AuditRecord { count: 2, ..b.clone() }, c.clone()],
            alloc::vec![a.clone(), AuditRecord { source: "10.0.0.2".into(), ..b }, c],
        ];
        for forged in forgeries {
            assert_ne!(head(&forged).digest, genuine_head.digest, "{forged:?}");
        }
    }

    #[test]
    fn digest_separates_adjacent_fields() {
        let head = |record: AuditRecord| AuditHead::default().after(&record).digest;
        assert_ne!(head(record("ab", "c")), head(record("a", "bc")));
    }

    /// Clients recompute the chain, so the digest is part of the API.
    #[test]
    fn record_digest_is_stable() {
        let digest = AuditHead::default().after(&record("ecs:RunTask", "arn")).digest;
        let text: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        expect_test::expect!["a995198a7b7596d96c5f0498434dd2b552915916ae86c47779f01833446c4d15"]
            .assert_eq(&text);
    }
}
