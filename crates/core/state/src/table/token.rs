//! Client tokens, and in the order of their use.

use super::piece_map::PieceMap;
use crate::request::TokenUse;
use alloc::collections::BTreeSet;
use alloc::string::String;
use barque_model::{Timestamp, limits};

/// How many client tokens are remembered at most, however young. ECS promises none for longer than it likes ("up to
/// 24 hours"), and boto3 invents one for every `RunTask`, so that a busy caller fills this: about 20 MiB.
pub const TOKENS_MAX: usize = 100_000;

/// Of how many of them it is remembered why they started less than they should: up to 20 KiB each. A call is repeated soon.
const FAILED_MAX: usize = 1000;

/// All client tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Tokens {
    by_token: PieceMap<String, TokenUse>,
    by_time: BTreeSet<(Timestamp, String)>,
    /// Those with failures, by time too.
    failed: BTreeSet<(Timestamp, String)>,
}

impl Tokens {
    pub(crate) fn get(&self, token: &str) -> Option<&TokenUse> {
        self.by_token.get(token)
    }

    /// The map itself, to be shared.
    pub(crate) const fn all(&self) -> &PieceMap<String, TokenUse> {
        &self.by_token
    }

    pub(crate) fn len(&self) -> usize {
        self.by_token.len()
    }

    pub(crate) fn insert(&mut self, token: String, used: TokenUse) {
        if let Some(before) = self.by_token.get(token.as_str()) {
            let place = (before.used_at, token.clone());
            self.by_time.remove(&place);
            self.failed.remove(&place);
        }
        let place = (used.used_at, token.clone());
        if !used.failures.is_empty() {
            self.failed.insert(place.clone());
        }
        self.by_time.insert(place);
        self.by_token.insert(token, used);
        while self.by_token.len() > TOKENS_MAX {
            self.forget_oldest();
        }
        while self.failed.len() > FAILED_MAX {
            let Some((_, token)) = self.failed.pop_first() else { break };
            if let Some(used) = self.by_token.get_mut(token.as_str()) {
                used.failures.clear();
            }
        }
    }

    pub(crate) fn expire(&mut self, now: Timestamp) {
        while self.by_time.first().is_some_and(|(at, _)| now.since_ms(*at) > limits::TOKEN_KEPT_MS) {
            self.forget_oldest();
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(place) = self.by_time.pop_first() {
            self.failed.remove(&place);
            self.by_token.remove(place.1.as_str());
        }
    }
}
