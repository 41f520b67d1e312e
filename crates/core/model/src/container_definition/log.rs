use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::Secret;
use crate::status::wire_enum;

/// Where the output of a container goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfiguration {
    /// Who takes it.
    pub driver: LogDriver,
    /// The driver's own settings.
    pub options: BTreeMap<String, String>,
    /// Settings whose values are secret.
    pub secret_options: Vec<Secret>,
}

wire_enum!(
    /// Who takes the output of a container.
    LogDriver {
        /// Files on the machine.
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

/// Makes a container the log router of the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FirelensConfiguration {
    /// Which program it is.
    pub kind: FirelensType,
    /// Its settings.
    pub options: BTreeMap<String, String>,
}

wire_enum!(
    /// Programs that route logs.
    FirelensType {
        /// Fluentd.
        Fluentd = "fluentd",
        /// Fluent Bit.
        Fluentbit = "fluentbit",
    }
);
