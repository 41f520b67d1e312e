//! Decodes pagination parameters.

use barque_model::Invalid;
use barque_operations::Page;

/// Maximum page size of most ECS lists.
const RESULTS_MAX: usize = 100;

/// Maximum and default page size of the remaining lists.
const SHORT_RESULTS_MAX: usize = 10;

/// Decodes `maxResults` and `nextToken`. The page size defaults to `default`.
pub(crate) fn page(
    max_results: Option<i32>,
    next_token: Option<String>,
    default: usize,
) -> Result<Page, Invalid> {
    bounded(max_results, next_token, (default, RESULTS_MAX))
}

/// Decodes the page of a list that ECS limits to 10 items.
pub(crate) fn short_page(max_results: Option<i32>, next_token: Option<String>) -> Result<Page, Invalid> {
    bounded(max_results, next_token, (SHORT_RESULTS_MAX, SHORT_RESULTS_MAX))
}

fn bounded(
    max_results: Option<i32>,
    next_token: Option<String>,
    (default, max): (usize, usize),
) -> Result<Page, Invalid> {
    let limit = match max_results {
        None => default,
        Some(number) => usize::try_from(number)
            .ok()
            .filter(|limit| (1..=max).contains(limit))
            .ok_or_else(|| Invalid::parameter(format!("maxResults must be between 1 and {max}.")))?,
    };
    Ok(Page { limit, token: next_token.filter(|token| !token.is_empty()) })
}
