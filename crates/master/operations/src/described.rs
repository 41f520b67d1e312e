//! Records the members of a `Describe*` batch whose names are malformed.

use crate::Described;
use barque_model::{Failure, Invalid};

/// The lengths of the task and instance IDs that ECS has issued: hexadecimal numbers and, formerly, UUIDs.
const ID_LENGTHS: [usize; 2] = [32, 36];

impl<T> Described<T> {
    /// Returns the parsed name of one member of a batch. No resource has a malformed short name, so such a
    /// member is recorded as `MISSING`. A malformed or foreign ARN fails the whole call, as in ECS.
    pub(crate) fn name_or_missing<N>(
        &mut self,
        text: &str,
        parsed: Result<N, Invalid>,
    ) -> Result<Option<N>, Invalid> {
        if parsed.is_err() && !text.is_empty() && !text.contains([':', '/']) {
            self.failures.push(Failure::missing(text.to_owned()));
            return Ok(None);
        }
        parsed.map(Some)
    }

    /// Like [`Self::name_or_missing`], for a task or instance ID. ECS validates only the length of an ID.
    pub(crate) fn id_or_missing<N>(
        &mut self,
        text: &str,
        parsed: Result<N, Invalid>,
    ) -> Result<Option<N>, Invalid> {
        if ID_LENGTHS.contains(&text.len()) { self.name_or_missing(text, parsed) } else { parsed.map(Some) }
    }
}
