//! Deployments: replaces the tasks of one revision with those of the next, and detects completion.

pub(crate) mod breaker;
pub(crate) mod early;
pub(crate) mod fallback;
pub(crate) mod rolling;
pub(crate) mod settle;
pub(crate) mod side_by_side;
pub(crate) mod step;
