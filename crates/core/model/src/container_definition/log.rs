use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::Secret;
use crate::status::wire_enum;

/// The log driver configuration of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfiguration {
    /// The log driver.
    pub driver: LogDriver,
    /// Driver options.
    pub options: BTreeMap<String, String>,
    /// Options whose values come from a secret store.
    pub secret_options: Vec<Secret>,
}

wire_enum!(
    /// A log driver.
    LogDriver {
        /// Files on the host.
        JsonFile = "json-file",
        /// syslog.
        Syslog = "syslog",
        /// systemd's journal.
        Journald = "journald",
        /// Graylog.
        Gelf = "gelf",
        /// Fluentd.
        Fluentd = "fluentd",
        /// CloudWatch Logs.
        Awslogs = "awslogs",
        /// Splunk.
        Splunk = "splunk",
        /// The log router of the task.
        Awsfirelens = "awsfirelens",
    }
);

/// Makes a container the log router for the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirelensConfiguration {
    /// The log router implementation.
    pub kind: FirelensType,
    /// Router options.
    pub options: BTreeMap<String, String>,
}

wire_enum!(
    /// A log router implementation.
    FirelensType {
        /// Fluentd.
        Fluentd = "fluentd",
        /// Fluent Bit.
        Fluentbit = "fluentbit",
    }
);
