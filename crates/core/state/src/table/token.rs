//! Client tokens, by value and by time of use.

use super::sharded_map::ShardedMap;
use crate::request::TokenRecord;
use alloc::collections::BTreeSet;
use alloc::string::String;
use barque_model::{Timestamp, limits};

/// Maximum number of client tokens retained, regardless of age: about 20 MiB. ECS promises only "up to 24
/// hours", and boto3 generates a token for every `RunTask`, so a busy caller reaches this limit.
pub const TOKENS_MAX: usize = 100_000;

/// Number of tokens whose failures are retained, at up to 20 KiB each. Retries happen soon after the call.
const FAILED_MAX: usize = 1000;

/// All client tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tokens {
    by_token: ShardedMap<String, TokenRecord>,
    by_time: BTreeSet<(Timestamp, String)>,
    /// Tokens with failures, ordered by time.
    failed: BTreeSet<(Timestamp, String)>,
}

impl Tokens {
    pub(crate) fn get(&self, token: &str) -> Option<&TokenRecord> {
        self.by_token.get(token)
    }

    /// Returns the underlying map, for sharing with a snapshot.
    pub(crate) const fn all(&self) -> &ShardedMap<String, TokenRecord> {
        &self.by_token
    }

    pub(crate) fn len(&self) -> usize {
        self.by_token.len()
    }

    pub(crate) fn insert(&mut self, token: String, record: TokenRecord) {
        if let Some(before) = self.by_token.get(token.as_str()) {
            let time_key = (before.used_at, token.clone());
            self.by_time.remove(&time_key);
            self.failed.remove(&time_key);
        }
        let time_key = (record.used_at, token.clone());
        if !record.failures.is_empty() {
            self.failed.insert(time_key.clone());
        }
        self.by_time.insert(time_key);
        self.by_token.insert(token, record);
        while self.by_token.len() > TOKENS_MAX {
            self.evict_oldest();
        }
        while self.failed.len() > FAILED_MAX {
            let Some((_, token)) = self.failed.pop_first() else { break };
            if let Some(record) = self.by_token.get_mut(token.as_str()) {
                record.failures.clear();
            }
        }
    }

    pub(crate) fn expire(&mut self, now: Timestamp) {
        while self.by_time.first().is_some_and(|(at, _)| now.since_ms(*at) > limits::TOKEN_RETENTION_MS) {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        if let Some(time_key) = self.by_time.pop_first() {
            self.failed.remove(&time_key);
            self.by_token.remove(time_key.1.as_str());
        }
    }
}
