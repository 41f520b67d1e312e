//! What the masters say has happened, in the order of their log.

use super::REGISTER;
use crate::api::Api;
use crate::wait::{self, PATIENCE};
use crate::workload;
use anyhow::{Context, bail};
use barque_proto::control::v1::change::Value;
use barque_proto::control::v1::{Change, RegisterTaskDefinitionRequest, WatchRequest};
use barque_proto::types::v1::TaskDefinition;
use tonic::Code;

/// A write that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its place in the log.
    pub index: u64,
    /// Which register.
    pub register: String,
    /// What was written.
    pub number: u64,
}

/// The number that a revision holds.
#[must_use]
pub fn number(definition: &TaskDefinition) -> Option<u64> {
    definition.spec.as_ref()?.containers.first()?.command.get(1)?.parse().ok()
}

/// All writes after an index, as each of these masters tells them. One that was brought up to date by a snapshot cannot.
///
/// # Panics
/// If none can, or two tell different ones.
pub async fn read(masters: &[Api], after_index: u64) -> Vec<Entry> {
    // A family that no client writes.
    let end = format!("end-{}", rand::random::<u64>());
    wait::until("a last write is acknowledged", PATIENCE, async || {
        let spec = Some(workload::definition("guest", &end, &["say", "0"]));
        let mut definitions = masters.first().context("there is no master")?.task_definitions();
        let made = definitions.register_task_definition(RegisterTaskDefinitionRequest { spec }).await;
        made?;
        anyhow::Ok(())
    })
    .await;
    let mut told: Option<Vec<Entry>> = None;
    for master in masters {
        let tell = async || tell(master, after_index, &end).await;
        match (&told, wait::until("a master tells its log", PATIENCE, tell).await) {
            (Some(told), Some(again)) => assert!(*told == again, "two masters tell different logs"),
            (None, again) => told = again,
            (Some(_), None) => {}
        }
    }
    told.expect("a master has the whole log")
}

/// The writes of a master up to that of the family `end`, `None` if it does not have them all.
async fn tell(master: &Api, after_index: u64, end: &str) -> anyhow::Result<Option<Vec<Entry>>> {
    let request = WatchRequest { after_index, ..WatchRequest::default() };
    let watch = master.watches().watch(request).await?;
    let (mut watch, mut entries) = (watch.into_inner(), Vec::new());
    loop {
        match watch.message().await {
            Ok(Some(response)) => {
                for definition in response.changes.into_iter().filter_map(registered) {
                    if definition.family == end {
                        return Ok(Some(entries));
                    }
                    if !definition.family.starts_with(REGISTER) {
                        continue;
                    }
                    let number = number(&definition).context("a write without a number")?;
                    entries.push(Entry { index: response.index, register: definition.family, number });
                }
            }
            Err(status) if status.code() == Code::OutOfRange => return Ok(None),
            ended => bail!("the watch has ended: {ended:?}"),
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
