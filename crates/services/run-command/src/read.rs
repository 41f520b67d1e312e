//! Lists commands and invocations, and returns their output.

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Page, Query, Resource, View};
use prost::Message as _;

use crate::command::{STDERR_CHARS_MAX, account_access, invocation_id, truncate};
use crate::document::{self, Arguments};
use crate::shapes::{
    self, CommandFilter, CommandFilterKey, CommandInvocation, CommandInvocationStatus, CommandPlugin,
    CommandPluginStatus, CommandStatus, GetCommandInvocationResult, ListCommandInvocationsResult,
    ListCommandsResult, code, op,
};
use crate::stored::{Command, Content, Invocation, Output, State};

const PAGE_SIZE: i32 = 50;
/// Maximum number of characters of a plugin's output in a list.
const PLUGIN_OUTPUT_CHARS_MAX: u32 = 2500;

/// A validated filter of commands or invocations.
enum Filter<'a> {
    InvokedAfterMs(u64),
    InvokedBeforeMs(u64),
    Status(&'a str),
    IsComplete(bool),
    DocumentName(&'a str),
}

impl<'a> Filter<'a> {
    fn parse(CommandFilter { key, value }: &'a CommandFilter) -> Result<Self, Error> {
        let time_ms = || {
            let time = value.parse::<jiff::Timestamp>().ok();
            time.map(|time| u64::try_from(time.as_millisecond()).unwrap_or_default())
        };
        let (filter, expected) = match key {
            CommandFilterKey::InvokedAfter => {
                (time_ms().map(Self::InvokedAfterMs), "a time in RFC 3339 format")
            }
            CommandFilterKey::InvokedBefore => {
                (time_ms().map(Self::InvokedBeforeMs), "a time in RFC 3339 format")
            }
            CommandFilterKey::ExecutionStage => {
                let is_valid = matches!(value.as_str(), "Executing" | "Complete");
                (is_valid.then(|| Self::IsComplete(value == "Complete")), "Executing or Complete")
            }
            CommandFilterKey::Status => return Ok(Self::Status(value)),
            CommandFilterKey::DocumentName => return Ok(Self::DocumentName(value)),
        };
        filter.ok_or_else(|| {
            Error::invalid(format!("The value of the filter {} must be {expected}.", key.as_str()))
        })
    }

    /// Tests a command, or one of its invocations, that is in `state`.
    fn matches(&self, command: &Command, state: State) -> bool {
        match *self {
            Self::InvokedAfterMs(time) => command.requested_at_ms >= time,
            Self::InvokedBeforeMs(time) => command.requested_at_ms < time,
            Self::Status(status) => <[&str; 2]>::from(state.names()).contains(&status),
            Self::IsComplete(is_complete) => state.is_final() == is_complete,
            Self::DocumentName(name) => name == document::NAME,
        }
    }
}

impl Command {
    pub(crate) fn to_shape(&self, arguments: Arguments) -> shapes::Command {
        let (status, details) = self.state().names();
        shapes::Command {
            command_id: Some(self.command_id.clone()),
            comment: Some(self.comment.clone()),
            document_name: Some(document::NAME.to_owned()),
            document_version: Some(self.document_version.clone()),
            parameters: Some(arguments.parameters),
            instance_ids: Some(arguments.instance_ids),
            targets: Some(arguments.targets),
            requested_date_time: Some(Timestamp::from_ms(self.requested_at_ms)),
            expires_after: Some(Timestamp::from_ms(self.expires_at_ms())),
            timeout_seconds: i32::try_from(self.delivery_timeout_s).ok(),
            max_concurrency: Some(self.max_concurrency.clone()),
            max_errors: Some(self.max_errors.clone()),
            status: CommandStatus::parse(status),
            status_details: Some(details.to_owned()),
            target_count: Some(self.target_count),
            completed_count: Some(self.completed_count),
            error_count: Some(self.error_count),
            delivery_timed_out_count: Some(self.delivery_timed_out_count),
            ..shapes::Command::default()
        }
    }
}

impl Invocation {
    /// Returns the output. The masters' explanation of the state precedes standard error.
    fn output(&self, view: &View<'_>) -> Result<Output, Error> {
        let content = Content::open(view, &self.id())?.unwrap_or_default();
        let Output { stdout, stderr } = Output::decode(content.as_slice()).unwrap_or_default();
        Ok(Output { stdout, stderr: truncate(&format!("{}{stderr}", self.reason), STDERR_CHARS_MAX) })
    }

    fn plugin(&self, view: &View<'_>) -> Result<CommandPlugin, Error> {
        let Output { stdout, stderr } = self.output(view)?;
        let separator = if stderr.is_empty() { "" } else { "\n----------ERROR-------\n" };
        let (status, details) = self.state().names();
        // Plugins lack the statuses Delayed and Cancelling.
        let fallback = if self.state().is_waiting() {
            CommandPluginStatus::Pending
        } else {
            CommandPluginStatus::InProgress
        };
        let time = |ms: u64| (ms > 0).then(|| Timestamp::from_ms(ms));
        Ok(CommandPlugin {
            name: Some(document::PLUGIN.to_owned()),
            status: Some(CommandPluginStatus::parse(status).unwrap_or(fallback)),
            status_details: Some(details.to_owned()),
            response_code: Some(self.exit_code.unwrap_or(-1)),
            response_start_date_time: time(self.started_at_ms),
            response_finish_date_time: time(self.ended_at_ms),
            output: Some(truncate(&format!("{stdout}{separator}{stderr}"), PLUGIN_OUTPUT_CHARS_MAX)),
            ..CommandPlugin::default()
        })
    }
}

/// Returns the ID prefix of a list: the requested command ID, which must exist, or the empty string.
fn list_prefix<'a>(view: &View<'_>, command_id: Option<&'a str>) -> Result<&'a str, Error> {
    command_id.map(|id| Command::find(view, id)).transpose()?;
    Ok(command_id.unwrap_or_default())
}

impl Query for op::ListCommands {
    const FIELDS: &'static [&'static str] =
        &["CommandId", "Filters", "InstanceId", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(account_access(view))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let filters = input.filters.iter().flatten().map(Filter::parse).collect::<Result<Vec<_>, _>>()?;
        let page =
            Page::new("commands", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let commands = view.list::<Command>(list_prefix(view, input.command_id.as_deref())?, page.after());
        let (commands, next_token) = page.collect(commands, |command| {
            if !filters.iter().all(|filter| filter.matches(command, command.state())) {
                return Ok(None);
            }
            if let Some(instance_id) = &input.instance_id
                && view.get::<Invocation>(&invocation_id(&command.command_id, instance_id))?.is_none()
            {
                return Ok(None);
            }
            Ok(Some(command.to_shape(Arguments::load(view, &command.command_id)?.unwrap_or_default())))
        })?;
        Ok(ListCommandsResult { commands: Some(commands), next_token })
    }
}

impl Query for op::ListCommandInvocations {
    const FIELDS: &'static [&'static str] =
        &["CommandId", "Details", "Filters", "InstanceId", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(account_access(view))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let filters = input.filters.iter().flatten().map(Filter::parse).collect::<Result<Vec<_>, _>>()?;
        let page =
            Page::new("invocations", input.next_token.as_deref(), input.max_results.unwrap_or(PAGE_SIZE))?;
        let invocations =
            view.list::<Invocation>(list_prefix(view, input.command_id.as_deref())?, page.after());
        let (invocations, next_token) = page.collect(invocations, |invocation| {
            if input.instance_id.as_ref().is_some_and(|id| *id != invocation.instance_id) {
                return Ok(None);
            }
            let command = Command::find(view, &invocation.command_id)?;
            if !filters.iter().all(|filter| filter.matches(&command, invocation.state())) {
                return Ok(None);
            }
            let (status, details) = invocation.state().names();
            let plugin = (input.details == Some(true)).then(|| invocation.plugin(view)).transpose()?;
            Ok(Some(CommandInvocation {
                command_id: Some(command.command_id),
                instance_id: Some(invocation.instance_id.clone()),
                instance_name: Some(invocation.instance_id.clone()),
                comment: Some(command.comment),
                document_name: Some(document::NAME.to_owned()),
                document_version: Some(command.document_version),
                requested_date_time: Some(Timestamp::from_ms(command.requested_at_ms)),
                status: CommandInvocationStatus::parse(status),
                status_details: Some(details.to_owned()),
                command_plugins: Some(Vec::from_iter(plugin)),
                ..CommandInvocation::default()
            }))
        })?;
        Ok(ListCommandInvocationsResult { command_invocations: Some(invocations), next_token })
    }
}

/// Formats a time in ISO 8601. An unset time is the empty string.
fn format_time(ms: u64) -> String {
    let time = i64::try_from(ms).ok().filter(|ms| *ms > 0).map(jiff::Timestamp::from_millisecond);
    time.and_then(Result::ok).map(|time| format!("{time:.3}")).unwrap_or_default()
}

impl Query for op::GetCommandInvocation {
    const FIELDS: &'static [&'static str] = &["CommandId", "InstanceId", "PluginName"];

    fn access(view: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(account_access(view))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        if input.plugin_name.as_ref().is_some_and(|name| name != document::PLUGIN) {
            let message = format!("The only plugin of {} is {}.", document::NAME, document::PLUGIN);
            return Err(Error::new(code::INVALID_PLUGIN_NAME, message));
        }
        let Some(invocation) =
            view.get::<Invocation>(&invocation_id(&input.command_id, &input.instance_id))?
        else {
            let message = "The command does not exist or was not sent to this instance.";
            return Err(Error::new(code::INVOCATION_DOES_NOT_EXIST, message));
        };
        let command = Command::find(view, &input.command_id)?;
        let output = invocation.output(view)?;
        let (status, details) = invocation.state().names();
        let elapsed_ms = invocation.ended_at_ms.saturating_sub(invocation.started_at_ms);
        let elapsed = (invocation.ended_at_ms > 0)
            .then(|| format!("PT{}.{:03}S", elapsed_ms / 1000, elapsed_ms % 1000));
        Ok(GetCommandInvocationResult {
            command_id: Some(command.command_id),
            instance_id: Some(invocation.instance_id.clone()),
            comment: Some(command.comment),
            document_name: Some(document::NAME.to_owned()),
            document_version: Some(command.document_version),
            plugin_name: Some(document::PLUGIN.to_owned()),
            response_code: Some(invocation.exit_code.unwrap_or(-1)),
            execution_start_date_time: Some(format_time(invocation.started_at_ms)),
            execution_elapsed_time: Some(elapsed.unwrap_or_default()),
            execution_end_date_time: Some(format_time(invocation.ended_at_ms)),
            status: CommandInvocationStatus::parse(status),
            status_details: Some(details.to_owned()),
            standard_output_content: Some(output.stdout),
            standard_error_content: Some(output.stderr),
            ..GetCommandInvocationResult::default()
        })
    }
}
