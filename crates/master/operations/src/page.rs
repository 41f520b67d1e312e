//! Pagination. A token encodes the key of the last item returned, so pages stay consistent while items are
//! added and removed.

use crate::error::OperationError;

/// A request for one page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Maximum number of items; at least 1.
    pub limit: usize,
    /// The previous page's `next` token, or `None` for the first page.
    pub token: Option<String>,
}

impl Default for Page {
    fn default() -> Self {
        Self { limit: 100, token: None }
    }
}

/// One page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Paged<T> {
    /// The items.
    pub items: Vec<T>,
    /// The token for the next page, or `None` on the last page.
    pub next: Option<String>,
}

impl Page {
    /// Decodes the token and parses the previous page's last key with `parse_key`. Returns `None` for the
    /// first page.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed token.
    pub(crate) fn after<K>(
        &self,
        parse_key: impl Fn(&str) -> Option<K>,
    ) -> Result<Option<K>, OperationError> {
        let Some(token) = self.token.as_deref().filter(|token| !token.is_empty()) else { return Ok(None) };
        let key = hex::decode(token).ok().and_then(|bytes| parse_key(std::str::from_utf8(&bytes).ok()?));
        key.map(Some).ok_or_else(|| {
            OperationError::invalid("Invalid token: nextToken must come from the previous response.")
        })
    }
}

impl<T> Paged<T> {
    /// Takes one page from `rest`, the ordered items after [`Page::after`]. `key` formats the key that the
    /// next request parses.
    pub(crate) fn take_page(
        mut rest: impl Iterator<Item = T>,
        page: &Page,
        key: impl Fn(&T) -> String,
    ) -> Self {
        let items: Vec<T> = rest.by_ref().take(page.limit.max(1)).collect();
        let next = match (rest.next(), items.last()) {
            (Some(_), Some(last)) => Some(hex::encode(key(last))),
            _ => None,
        };
        Self { items, next }
    }

    /// Maps the items, keeping the token.
    pub fn map<U>(self, map: impl FnMut(T) -> U) -> Paged<U> {
        Paged { items: self.items.into_iter().map(map).collect(), next: self.next }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(all: &[&str], page: &Page) -> Result<Paged<String>, OperationError> {
        let after = page.after(|key| Some(key.to_owned()))?;
        let rest = all.iter().filter(|item| after.as_deref().is_none_or(|after| **item > after));
        Ok(Paged::take_page(rest.map(ToString::to_string), page, Clone::clone))
    }

    #[test]
    fn next_page_is_stable_when_last_item_is_deleted() {
        let after_b = Page { limit: 2, token: Some(hex::encode("b")) };
        let paged = page(&["a", "c", "d", "e"], &after_b).unwrap();
        assert_eq!(paged.items, ["c", "d"]);
        assert_eq!(paged.next, Some(hex::encode("d")));
        let rest = page(&["a", "c", "d", "e"], &Page { limit: 2, token: paged.next }).unwrap();
        assert_eq!((rest.items, rest.next), (vec!["e".to_owned()], None));
    }

    #[test]
    fn rejects_malformed_token() {
        for token in ["not a token", "ff", "6"] {
            assert!(page(&["a"], &Page { limit: 2, token: Some(token.into()) }).is_err(), "{token}");
        }
        let unreadable = Page { limit: 2, token: Some(hex::encode("x")) }.after(|_| None::<u32>);
        assert!(unreadable.is_err());
        assert_eq!(Page { limit: 2, token: Some(String::new()) }.after(|_| Some(1)), Ok(None));
    }
}
