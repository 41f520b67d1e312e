//! One step of a command: reads it, advances its lifecycle and writes the changes.

use std::collections::BTreeMap;

use barque_model::InstanceId;
use barque_service_kit::{Error, Transaction, View};
use prost::Message as _;

use super::retention::{self, BUDGET_BYTES};
use crate::command::invocation_id;
use crate::instance::accepts_commands;
use crate::lifecycle::{self, Agent, Observed, Report};
use crate::stored::{ActiveCommand, Command, Content, Invocation, Usage};

const OUTPUT_DISCARDED: &str =
    "The output was discarded, because unfinished commands fill the space for Run Command.";

/// A command's reports by instance ID.
pub(super) type Reports = BTreeMap<String, Report>;

/// The next state of a command.
pub(super) struct Step<'a> {
    command: Command,
    is_command_changed: bool,
    /// All invocations, each with whether it has changed.
    invocations: Vec<(Observed<'a>, bool)>,
}

impl<'a> Step<'a> {
    /// Returns `None` if the command has finished.
    pub(super) fn plan(
        view: &View<'_>,
        command_id: &str,
        reports: &'a Reports,
    ) -> Result<Option<Self>, Error> {
        let Some(active) = view.get::<ActiveCommand>(command_id)? else { return Ok(None) };
        let stored = Command::find(view, command_id)?;
        let before: Vec<_> =
            view.list::<Invocation>(&invocation_id(command_id, ""), None).collect::<Result<_, _>>()?;
        let observe = |invocation: &Invocation| Observed {
            agent: agent(view, invocation),
            is_cancelled: active.is_cancelled
                || active.cancelled_instance_ids.binary_search(&invocation.instance_id).is_ok(),
            report: reports.get(&invocation.instance_id),
            invocation: invocation.clone(),
        };
        let mut after: Vec<Observed<'a>> = before.iter().map(|each| observe(&each.value)).collect();
        let mut command = stored.clone();
        lifecycle::advance(&mut command, &mut after, view.now().0);
        let changes: Vec<bool> =
            after.iter().zip(&before).map(|(new, old)| new.invocation != old.value).collect();
        let is_command_changed = command != stored || !command.is_counted;
        Ok(Some(Self { command, is_command_changed, invocations: after.into_iter().zip(changes).collect() }))
    }

    pub(super) fn has_changes(&self) -> bool {
        self.is_command_changed || self.invocations.iter().any(|(_, is_changed)| *is_changed)
    }

    /// Returns the invocations whose scripts may be running on connected agents.
    pub(super) fn into_pollable(self) -> Vec<Invocation> {
        let connected = self.invocations.into_iter().filter(|(each, _)| each.agent == Agent::Connected);
        connected.map(|(each, _)| each.invocation).filter(|each| each.state().is_active()).collect()
    }

    /// Writes the changes, and the output of the invocations that have finished as far as the budget allows.
    pub(super) fn write(&mut self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        let command = &mut self.command;
        let counted_bytes = if command.is_counted { command.size_bytes } else { 0 };
        let others_bytes = retention::used_bytes(tx)?.saturating_sub(counted_bytes);
        for (Observed { invocation, report, .. }, _) in self.invocations.iter_mut().filter(|each| each.1) {
            let report = report.filter(|_| invocation.state().is_final());
            let output = report.map(|report| report.output.encode_to_vec()).unwrap_or_default();
            let size_bytes = command.size_bytes + output.len() as u64;
            if !output.is_empty() && others_bytes + size_bytes > BUDGET_BYTES {
                OUTPUT_DISCARDED.clone_into(&mut invocation.reason);
            } else if !output.is_empty() {
                let command_id = command.command_id.clone();
                let instance_id = invocation.instance_id.clone();
                Content { command_id, instance_id }.seal(tx, &output)?;
                command.size_bytes = size_bytes;
            }
            tx.put::<Invocation>(invocation)?;
        }
        command.is_counted = true;
        tx.put::<Command>(command)?;
        tx.put(&Usage { size_bytes: others_bytes + command.size_bytes })?;
        if command.state().is_final() {
            tx.delete::<ActiveCommand>(&command.command_id)?;
        }
        Ok(())
    }
}

fn agent(view: &View<'_>, invocation: &Invocation) -> Agent {
    let instances = view.instances();
    let id = invocation.container_instance_id.parse::<InstanceId>().ok();
    match instances.binary_search_by_key(&id, |each| Some(each.id)).map(|index| &instances[index]) {
        Err(_) => Agent::Deregistered,
        Ok(instance) if !accepts_commands(instance) => Agent::NotAccepting,
        Ok(instance) if instance.connected => Agent::Connected,
        Ok(_) => Agent::Disconnected,
    }
}
