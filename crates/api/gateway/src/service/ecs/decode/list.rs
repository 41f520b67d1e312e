//! Pages of lists.

use barque_model::Invalid;
use barque_operations::Page;

/// Largest page of nearly every list of ECS.
const RESULTS_MAX: usize = 100;

/// Largest page of the others, which is also what they have without `maxResults`.
const SHORT_RESULTS_MAX: usize = 10;

/// The page that `maxResults` and `nextToken` ask for. Without `maxResults` a page has `default` items.
pub(in crate::service::ecs) fn page(
    max_results: Option<i32>,
    next_token: Option<String>,
    default: usize,
) -> Result<Page, Invalid> {
    bounded(max_results, next_token, (default, RESULTS_MAX))
}

/// The page of a list of which ECS gives 10 at once at the most.
pub(in crate::service::ecs) fn short_page(
    max_results: Option<i32>,
    next_token: Option<String>,
) -> Result<Page, Invalid> {
    bounded(max_results, next_token, (SHORT_RESULTS_MAX, SHORT_RESULTS_MAX))
}

fn bounded(
    max_results: Option<i32>,
    next_token: Option<String>,
    (default, most): (usize, usize),
) -> Result<Page, Invalid> {
    let limit = match max_results {
        None => default,
        Some(number) => usize::try_from(number)
            .ok()
            .filter(|limit| (1..=most).contains(limit))
            .ok_or_else(|| Invalid::parameter(format!("maxResults must be between 1 and {most}.")))?,
    };
    Ok(Page { limit, token: next_token.filter(|token| !token.is_empty()) })
}
