//! Sends and cancels commands. Both operations only store the request, on which the worker acts.

use barque_aws_protocol::protocol::shorten;
use barque_service_kit::{Access, Caller, Code, Error, Mutation, Transaction, View, code as generic};

use crate::command::invocation_id;
use crate::document::{self, Arguments};
use crate::instance::{self, NOT_ACCEPTING, Node, accepts_commands, check_distinct, is_target_key};
use crate::shapes::{CancelCommandResult, SendCommandRequest, SendCommandResult, Target, code, op};
use crate::stored::{ActiveCommand, Command, Content, Invocation};
use crate::worker::ROW_BYTES;

/// Maximum number of instances per command, so that its invocations fit in one log entry.
const TARGETS_MAX: usize = 1000;
/// Maximum size of the parameters and targets, as JSON.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;
const DELIVERY_TIMEOUT_S: i32 = 3600;

/// The instances that a request addresses.
struct Selection<'a> {
    nodes: Vec<Node<'a>>,
    /// The requested IDs that no instance has.
    unknown: Vec<&'a str>,
}

/// Resolves the targets, all of which an instance must match. Errors depend only on the input.
fn select<'a>(view: &'a View<'_>, input: &'a SendCommandRequest) -> Result<Selection<'a>, Error> {
    let ids = input.instance_ids.as_deref().unwrap_or_default();
    let mut targets: Vec<(&str, &[String])> = Vec::new();
    for Target { key, values } in input.targets.iter().flatten() {
        let key = key.as_deref().unwrap_or_default();
        let values = values.as_deref().unwrap_or_default();
        // The console and AWS's examples also write this key in lower case.
        let key = if key.eq_ignore_ascii_case("InstanceIds") { "InstanceIds" } else { key };
        if !is_target_key(key) || values.is_empty() {
            return Err(Error::invalid(format!(
                "The target '{key}' is not valid. Specify InstanceIds, tag:KEY or tag-key with at least one value."
            )));
        }
        targets.push((key, values));
    }
    if ids.is_empty() == targets.is_empty() {
        return Err(Error::invalid("Specify either InstanceIds or Targets."));
    }
    targets.extend((!ids.is_empty()).then_some(("InstanceIds", ids)));
    let mut nodes = instance::nodes(view);
    let mut unknown = Vec::new();
    for (_, ids) in targets.iter().filter(|(key, _)| *key == "InstanceIds") {
        check_distinct(ids)?;
        unknown.extend(ids.iter().map(String::as_str).filter(|id| nodes.iter().all(|node| node.id != *id)));
    }
    nodes.retain(|node| targets.iter().all(|(key, values)| node.matches(key, values)));
    Ok(Selection { nodes, unknown })
}

/// Returns an invocation, without the command ID, for each instance that the request addresses.
fn invocations(view: &View<'_>, input: &SendCommandRequest) -> Result<Vec<Invocation>, Error> {
    let Selection { nodes, unknown } = select(view, input)?;
    if let Some(id) = unknown.first() {
        let message = format!(
            "Instance {} does not exist, or several instances have this host name. DescribeInstanceInformation \
             lists the IDs.",
            shorten(id)
        );
        return Err(Error::new(code::INVALID_INSTANCE_ID, message));
    }
    let ids = input.instance_ids.as_deref().unwrap_or_default();
    if let Some(node) = nodes.iter().find(|node| ids.contains(&node.id) && !accepts_commands(node.instance)) {
        return Err(Error::new(code::INVALID_INSTANCE_ID, format!("Instance {}: {NOT_ACCEPTING}", node.id)));
    }
    if nodes.len() > TARGETS_MAX {
        let message = format!("The targets match more than {TARGETS_MAX} instances. Send several commands.");
        return Err(Error::new(generic::LIMIT_EXCEEDED, message));
    }
    let invocation = |node: Node<'_>| Invocation {
        instance_id: node.id,
        container_instance_id: node.instance.id.to_string(),
        ..Invocation::default()
    };
    Ok(nodes.into_iter().map(invocation).collect())
}

/// Generates a UUID that starts with the inverted time, so that lists begin with the newest command.
fn command_id(tx: &mut Transaction<'_>) -> String {
    let inverted = !tx.now().0 & 0xffff_ffff_ffff;
    format!("{:08x}-{:04x}{}", inverted >> 16, inverted & 0xffff, &tx.uuid()[13..])
}

impl Mutation for op::SendCommand {
    const FIELDS: &'static [&'static str] = &[
        "Comment",
        "DocumentName",
        "DocumentVersion",
        "InstanceIds",
        "MaxConcurrency",
        "MaxErrors",
        "Parameters",
        "Targets",
        "TimeoutSeconds",
    ];

    /// Requires the document and every addressed instance. [`Mutation::run`] sees the same instances, and the
    /// targets are never resolved again.
    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let Selection { nodes, unknown } = select(view, input)?;
        let unknown = unknown.into_iter().map(|id| Access::on(instance::arn(view, shorten(id))));
        let instances = unknown.chain(nodes.iter().map(|node| node.access(view)));
        Ok([Access::on(document::arn(view))].into_iter().chain(instances).collect())
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let document_version = input.document_version.as_deref().unwrap_or("$DEFAULT");
        document::check(tx, &input.document_name, document_version)?;
        let copy = |target: &Target| Target { key: target.key.clone(), values: target.values.clone() };
        let arguments = Arguments {
            parameters: input.parameters.clone().unwrap_or_default(),
            instance_ids: input.instance_ids.clone().unwrap_or_default(),
            targets: input.targets.iter().flatten().map(copy).collect(),
        };
        let json =
            serde_json::to_vec(&arguments).map_err(|error| Error::new(Code::Internal, error.to_string()))?;
        if json.len() > ARGUMENTS_BYTES_MAX {
            let message = format!("The parameters and targets exceed {ARGUMENTS_BYTES_MAX} bytes.");
            return Err(Error::new(code::MAX_DOCUMENT_SIZE_EXCEEDED, message));
        }
        let script = arguments.script()?;
        let invocations = invocations(tx, input)?;
        let command_id = command_id(tx);
        let command = Command {
            command_id: command_id.clone(),
            comment: input.comment.clone().unwrap_or_default(),
            document_version: document_version.to_owned(),
            requested_by: caller.arn.clone(),
            requested_at_ms: tx.now().0,
            delivery_timeout_s: input.timeout_seconds.unwrap_or(DELIVERY_TIMEOUT_S).unsigned_abs(),
            execution_timeout_s: script.time_limit_s,
            max_concurrency: input.max_concurrency.clone().unwrap_or_else(|| "50".to_owned()),
            max_errors: input.max_errors.clone().unwrap_or_else(|| "0".to_owned()),
            target_count: i32::try_from(invocations.len()).unwrap_or(i32::MAX),
            size_bytes: json.len() as u64 + ROW_BYTES * (1 + invocations.len() as u64),
            ..Command::default()
        };
        tx.put(&command)?;
        tx.put(&ActiveCommand { command_id: command_id.clone(), ..ActiveCommand::default() })?;
        Content { command_id: command_id.clone(), instance_id: String::new() }.seal(tx, &json)?;
        for invocation in invocations {
            tx.put(&Invocation { command_id: command_id.clone(), ..invocation })?;
        }
        Ok(SendCommandResult { command: Some(command.to_shape(arguments)) })
    }
}

impl Mutation for op::CancelCommand {
    const FIELDS: &'static [&'static str] = &["CommandId", "InstanceIds"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Access::on(view.scope().arn("ssm", format_args!("command/{}", input.command_id)))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let ids = input.instance_ids.as_deref().unwrap_or_default();
        check_distinct(ids)?;
        let active = tx.get::<ActiveCommand>(&input.command_id)?;
        if active.is_none() {
            Command::find(tx, &input.command_id)?;
        }
        for id in ids {
            if tx.get::<Invocation>(&invocation_id(&input.command_id, id))?.is_none() {
                let message = format!("The command was not sent to instance {}.", shorten(id));
                return Err(Error::new(code::INVALID_INSTANCE_ID, message));
            }
        }
        if let Some(mut active) = active.map(|active| active.value) {
            active.is_cancelled |= ids.is_empty();
            active.cancelled_instance_ids.extend_from_slice(ids);
            active.cancelled_instance_ids.sort();
            active.cancelled_instance_ids.dedup();
            tx.put(&active)?;
        }
        Ok(CancelCommandResult {})
    }
}
