//! Request members that are stored only so that the AWS API can return them as they were given.
//!
//! The other types of this crate do not distinguish an empty list or string from an absent one, because the
//! two behave identically. Clients such as Terraform do distinguish them, and report a change on every run
//! if a describe call omits `dockerLabels: {}`. Each resource therefore has one [`Verbatim`] that holds such
//! members. It never affects behaviour, and only the gateway interprets it.

use crate::error::Invalid;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Maximum total size of the paths and values of one request. A 64 KiB task definition stays below it.
const SIZE_BYTES_MAX: usize = 512 * 1024;

/// Request members as JSON text, by JSON Pointer (RFC 6901) into the request: for example,
/// `/containerDefinitions/0/dockerLabels` maps to `{}`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verbatim(pub BTreeMap<String, String>);

impl Verbatim {
    /// Returns whether there are no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies an update. Each of its entries replaces everything at and below its path; an entry without
    /// text only removes.
    pub fn update(&mut self, update: &Self) {
        // A path sorts before the paths below it, so an entry never removes a later entry of the update.
        for (path, json) in &update.0 {
            // `0` is the character after `/`, so this range holds exactly the paths below `path`.
            let below = self.0.range(format!("{path}/")..format!("{path}0"));
            let below: Vec<String> = below.map(|(stored, _)| stored.clone()).collect();
            for stored in below.iter().chain([path]) {
                self.0.remove(stored);
            }
            if !json.is_empty() {
                self.0.insert(path.clone(), json.clone());
            }
        }
    }

    /// Validates the size.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the members exceed 512 KiB.
    pub fn validate(&self) -> Result<(), Invalid> {
        let size: usize = self.0.iter().map(|(path, json)| path.len() + json.len()).sum();
        if size > SIZE_BYTES_MAX {
            return Err(Invalid::parameter(format!(
                "The request's empty members take {size} bytes to store, and the limit is {SIZE_BYTES_MAX}. \
                 Omit them."
            )));
        }
        Ok(())
    }
}
