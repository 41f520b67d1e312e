//! The settings for Lambda functions.

use barque_operations::function::FunctionSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// The `[functions]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FunctionsConfig {
    /// The cluster whose instances run functions. If unset, it is `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Maximum number of tasks of a function that has no reserved concurrency. If unset, it is 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<NonZeroU32>,
    /// Time without an invocation after which a function's task stops. If unset, it is 300.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_timeout_s: Option<NonZeroU32>,
    /// The image in which the zip files of each runtime run, such as `"python3.13" = "IMAGE"`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub runtimes: BTreeMap<String, String>,
}

impl FunctionsConfig {
    pub(crate) fn settings(&self) -> FunctionSettings {
        let default = FunctionSettings::default();
        FunctionSettings {
            cluster: self.cluster.clone().unwrap_or(default.cluster),
            runtimes: self.runtimes.clone(),
            concurrency: self.concurrency.map_or(default.concurrency, NonZeroU32::get),
            idle_timeout_s: self.idle_timeout_s.map_or(default.idle_timeout_s, NonZeroU32::get),
        }
    }
}
