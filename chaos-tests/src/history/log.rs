//! Reads the committed writes from the masters, in log order.

use super::REGISTER_PREFIX;
use crate::api::Api;
use crate::wait::{self, TIMEOUT};
use crate::workload;
use anyhow::{Context, bail};
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::{Change, RegisterTaskDefinitionRequest, WatchRequest};
use barque_proto::types::v1::TaskDefinition;
use tonic::Code;

/// A committed write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Log index.
    pub index: u64,
    /// Register name.
    pub register: String,
    /// Value written.
    pub number: u64,
}

/// Returns the value that a task definition revision encodes.
#[must_use]
pub fn number(definition: &TaskDefinition) -> Option<u64> {
    definition.spec.as_ref()?.containers.first()?.command.get(1)?.parse().ok()
}

/// Returns all writes after `after_index` and checks that the masters agree on them. Masters that caught up
/// through a snapshot are skipped.
///
/// # Panics
///
/// Panics if no master has the complete log, or if two masters disagree.
pub async fn read(masters: &[Api], after_index: u64) -> Vec<Entry> {
    // A sentinel family that no client writes.
    let sentinel = format!("end-{}", rand::random::<u64>());
    wait::until("the sentinel write is acknowledged", TIMEOUT, async || {
        let spec = Some(workload::definition("guest", &sentinel, &["say", "0"]));
        let mut definitions = masters.first().context("no masters were given")?.task_definitions();
        let result = definitions
            .register_task_definition(RegisterTaskDefinitionRequest { spec, ..Default::default() })
            .await;
        result?;
        anyhow::Ok(())
    })
    .await;
    let mut reference: Option<Vec<Entry>> = None;
    for master in masters {
        let read_log = async || read_from(master, after_index, &sentinel).await;
        match (&reference, wait::until("a master streams its log", TIMEOUT, read_log).await) {
            (Some(reference), Some(entries)) => {
                assert!(*reference == entries, "two masters report different logs")
            }
            (None, entries) => reference = entries,
            (Some(_), None) => {}
        }
    }
    reference.expect("at least one master should have the complete log")
}

/// Returns a master's writes up to the `sentinel` family, or `None` if it no longer has all of them.
async fn read_from(master: &Api, after_index: u64, sentinel: &str) -> anyhow::Result<Option<Vec<Entry>>> {
    let request = WatchRequest { after_index, ..WatchRequest::default() };
    let watch = master.watches().watch(request).await?;
    let mut watch = watch.into_inner();
    let mut entries = Vec::new();
    loop {
        match watch.message().await {
            Ok(Some(response)) => {
                for definition in response.changes.into_iter().filter_map(registered) {
                    if definition.family == sentinel {
                        return Ok(Some(entries));
                    }
                    if !definition.family.starts_with(REGISTER_PREFIX) {
                        continue;
                    }
                    let number = number(&definition).context("a write without a number")?;
                    entries.push(Entry { index: response.index, register: definition.family, number });
                }
            }
            Err(status) if status.code() == Code::OutOfRange => return Ok(None),
            ended => bail!("the watch ended: {ended:?}"),
        }
    }
}

fn registered(change: Change) -> Option<TaskDefinition> {
    match change.value {
        Some(Value::TaskDefinition(definition)) if change.kind == "TaskDefinitionRegistered" => {
            Some(definition)
        }
        _ => None,
    }
}
