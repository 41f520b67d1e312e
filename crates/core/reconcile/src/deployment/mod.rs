//! Deployments: how tasks of one give way to those of the next, and when it is over.

pub(crate) mod apart;
pub(crate) mod breaker;
pub(crate) mod early;
pub(crate) mod fallback;
pub(crate) mod rolling;
pub(crate) mod settle;
pub(crate) mod step;
