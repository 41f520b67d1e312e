//! Selection by ID, filtering and pagination, which the `Describe` operations share.

use std::collections::BTreeMap;

use barque_service_kit::{Error, Page};
use serde::Serialize;

use crate::error::error;
use crate::filter::{Filters, Table};
use crate::resource::Type;
use crate::shapes::Filter;

/// All items of a list, by ID.
pub(crate) type Items<T> = BTreeMap<String, T>;

/// Keeps the items with the given IDs, or all items if there are none. Every ID must exist.
pub(crate) fn select<T>(
    mut items: Items<T>,
    ids: Option<&[String]>,
    not_found: impl Fn(&str) -> Error,
) -> Result<Items<T>, Error> {
    let Some(ids) = ids.filter(|ids| !ids.is_empty()) else { return Ok(items) };
    let mut selected = Items::new();
    for id in ids {
        if !selected.contains_key(id) {
            selected.insert(id.clone(), items.remove(id).ok_or_else(|| not_found(id))?);
        }
    }
    Ok(selected)
}

/// The parameters of a `Describe` request.
#[derive(Default)]
pub(crate) struct Selection<'a> {
    pub(crate) ids: Option<&'a [String]>,
    pub(crate) filters: Option<&'a [Filter]>,
    pub(crate) next_token: Option<&'a str>,
    pub(crate) max_results: Option<i32>,
}

impl Selection<'_> {
    /// Returns the requested page of resources, and a token if more follow.
    pub(crate) fn resources<T: Serialize>(
        &self,
        kind: Type,
        table: Table,
        items: Items<T>,
    ) -> Result<(Vec<T>, Option<String>), Error> {
        if self.max_results.is_some() && self.ids.is_some_and(|ids| !ids.is_empty()) {
            let message = "A list of IDs cannot be used with the parameter maxResults";
            return Err(error("InvalidParameterCombination", message));
        }
        self.page(kind.name(), table, select(items, self.ids, |id| kind.not_found(id))?)
    }

    /// Filters the items of `list` and returns the requested page. As in EC2, a request without `MaxResults`
    /// gets all of them.
    pub(crate) fn page<T: Serialize>(
        &self,
        list: &str,
        table: Table,
        items: Items<T>,
    ) -> Result<(Vec<T>, Option<String>), Error> {
        let filters = Filters::parse(table, self.filters)?;
        let page = Page::new(list, self.next_token, self.max_results.unwrap_or(i32::MAX))?;
        page.fill(items.into_iter().filter(|(_, item)| filters.accept(item)).map(Ok))
    }
}

/// Implements a `Describe` operation with IDs, filters and pagination. Each input member is given as its field
/// and its name in the model. `$items` returns all [`Items`] for a view and the input.
macro_rules! describe {
    (
        $operation:ident, $kind:expr, $table:expr, $items:expr,
        ids: $ids:ident = $ids_name:literal,
        filters: $filters:ident = $filters_name:literal,
        output: $output:ident.$list:ident
        $(, also: $also:literal)?
    ) => {
        impl barque_service_kit::Query for $crate::shapes::op::$operation {
            const FIELDS: &'static [&'static str] =
                &["DryRun", "MaxResults", "NextToken", $ids_name, $filters_name $(, $also)?];

            fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<barque_service_kit::Access>, Error> {
                Ok(Vec::new())
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let selection = $crate::describe::Selection {
                    ids: input.$ids.as_deref(),
                    filters: input.$filters.as_deref(),
                    next_token: input.next_token.as_deref(),
                    max_results: input.max_results,
                };
                let items: fn(&View<'_>, &Self::Input) -> Result<_, Error> = $items;
                let (items, next_token) = selection.resources($kind, $table, items(view, input)?)?;
                Ok($crate::shapes::$output { $list: Some(items), next_token })
            }
        }
    };
}
pub(crate) use describe;
