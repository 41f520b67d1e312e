//! Pagination of lists.
//!
//! A token holds the ID of the last item, so it is valid on every master and across writes: an item that
//! exists throughout a listing appears exactly once.

use crate::code::INVALID_TOKEN;
use crate::resource::{Resource, Stored};
use crate::store_error::StoreError;
use barque_aws_protocol::Error;
use barque_aws_protocol::shape::Blob;

/// The requested page of a list.
#[derive(Debug)]
pub struct Page {
    /// The start of every token of this list.
    prefix: String,
    after: Option<String>,
    size: usize,
}

impl Page {
    /// Parses a request for `size` items. `list` identifies the list, so that another list's token is rejected.
    ///
    /// # Errors
    ///
    /// Returns [`INVALID_TOKEN`] if `token` was not issued for this list.
    pub fn new(list: &str, token: Option<&str>, size: i32) -> Result<Self, Error> {
        let prefix = format!("{list}\n");
        let parse = |token: &str| {
            let text = Blob::from_base64(token).and_then(|blob| String::from_utf8(blob.0).ok());
            let after = text.and_then(|text| text.strip_prefix(&prefix).map(str::to_owned));
            after.ok_or_else(|| Error::new(INVALID_TOKEN, "The specified token isn't valid."))
        };
        let after = token.filter(|token| !token.is_empty()).map(parse).transpose()?;
        Ok(Self { prefix, after, size: usize::try_from(size).unwrap_or_default().max(1) })
    }

    /// Returns the ID after which the page starts, for [`View::list`](crate::View::list).
    #[must_use]
    pub fn after(&self) -> Option<&str> {
        self.after.as_deref()
    }

    /// Fills the page from `resources`, skipping those for which `item` returns `None`. Returns the items, and
    /// a token if more follow.
    ///
    /// # Errors
    ///
    /// Returns the first error of `resources` or `item`.
    pub fn collect<R: Resource, T>(
        &self,
        resources: impl Iterator<Item = Result<Stored<R>, StoreError>>,
        mut item: impl FnMut(&Stored<R>) -> Result<Option<T>, Error>,
    ) -> Result<(Vec<T>, Option<String>), Error> {
        self.fill(resources.filter_map(|resource| {
            let entry = |resource: Stored<R>| Ok(item(&resource)?.map(|item| (resource.id(), item)));
            resource.map_err(Error::from).and_then(entry).transpose()
        }))
    }

    /// Fills the page from pairs of an ID and an item, sorted by ID, for lists that are not resources of one
    /// kind. Pairs that precede the page are skipped. Returns the items, and a token if more follow.
    ///
    /// # Errors
    ///
    /// Returns the first error of `entries`.
    pub fn fill<T>(
        &self,
        entries: impl IntoIterator<Item = Result<(String, T), Error>>,
    ) -> Result<(Vec<T>, Option<String>), Error> {
        let mut items = Vec::new();
        let mut last_id = String::new();
        for entry in entries {
            let (id, item) = entry?;
            if self.after.as_ref().is_some_and(|after| id <= *after) {
                continue;
            }
            if items.len() == self.size {
                return Ok((items, Some(Blob(format!("{}{last_id}", self.prefix).into_bytes()).to_base64())));
            }
            items.push(item);
            last_id = id;
        }
        Ok((items, None))
    }
}
