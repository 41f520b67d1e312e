//! Lists in pages. A token names the last item given, so that pages stay right while items come and go.

use crate::error::OperationError;

/// Which page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// At most so many items; at least 1.
    pub limit: usize,
    /// `next` of the page before; `None` for the first.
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
    /// Where to go on; `None` if that was all.
    pub next: Option<String>,
}

impl Page {
    /// The key that the page before ended with, as `read` reads it; `None` for the first page.
    ///
    /// # Errors
    /// `InvalidParameterException` for a token that no page ever had.
    pub(crate) fn after<K>(&self, read: impl Fn(&str) -> Option<K>) -> Result<Option<K>, OperationError> {
        let Some(token) = self.token.as_deref().filter(|token| !token.is_empty()) else { return Ok(None) };
        let key = hex::decode(token).ok().and_then(|bytes| read(std::str::from_utf8(&bytes).ok()?));
        key.map(Some).ok_or_else(|| {
            OperationError::invalid("Invalid token: nextToken must come from the response before.")
        })
    }
}

impl<T> Paged<T> {
    /// Takes one page from `rest`: everything after [`Page::after`], in the list's order. `key` is what is read there again.
    pub(crate) fn cut(mut rest: impl Iterator<Item = T>, page: &Page, key: impl Fn(&T) -> String) -> Self {
        let items: Vec<T> = rest.by_ref().take(page.limit.max(1)).collect();
        let next = match (rest.next(), items.last()) {
            (Some(_), Some(last)) => Some(hex::encode(key(last))),
            _ => None,
        };
        Self { items, next }
    }

    /// The same page with other items.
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
        Ok(Paged::cut(rest.map(ToString::to_string), page, Clone::clone))
    }

    #[test]
    fn an_item_that_went_away_does_not_disturb_the_next_page() {
        let after_b = Page { limit: 2, token: Some(hex::encode("b")) };
        let paged = page(&["a", "c", "d", "e"], &after_b).unwrap();
        assert_eq!(paged.items, ["c", "d"]);
        assert_eq!(paged.next, Some(hex::encode("d")));
        let rest = page(&["a", "c", "d", "e"], &Page { limit: 2, token: paged.next }).unwrap();
        assert_eq!((rest.items, rest.next), (vec!["e".to_owned()], None));
    }

    #[test]
    fn a_foreign_token_is_refused() {
        for token in ["not a token", "ff", "6"] {
            assert!(page(&["a"], &Page { limit: 2, token: Some(token.into()) }).is_err(), "{token}");
        }
        let unreadable = Page { limit: 2, token: Some(hex::encode("x")) }.after(|_| None::<u32>);
        assert!(unreadable.is_err());
        assert_eq!(Page { limit: 2, token: Some(String::new()) }.after(|_| Some(1)), Ok(None));
    }
}
