//! The stored resources of a command, and the names of their states in the API.

use barque_aws_protocol::protocol::shorten;
use barque_service_kit::{Access, Error, Reference, Resource, StoreError, Transaction, View};

use crate::shapes::code;
use crate::stored::{ActiveCommand, Command, Content, Invocation, State, Usage};

/// Maximum number of characters of standard output that are kept.
pub(crate) const STDOUT_CHARS_MAX: u32 = 24_000;
/// Maximum number of characters of standard error that are kept.
pub(crate) const STDERR_CHARS_MAX: u32 = 8_000;

impl Resource for Command {
    const KIND: &'static str = "ssm:command";

    fn id(&self) -> String {
        self.command_id.clone()
    }
}

impl Resource for ActiveCommand {
    const KIND: &'static str = "ssm:active-command";
    const QUOTA: u32 = 200;

    fn id(&self) -> String {
        self.command_id.clone()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Command::key(&self.command_id))]
    }
}

impl Resource for Invocation {
    const KIND: &'static str = "ssm:command-invocation";
    /// Clean-up keeps the invocations of finished commands well below this number.
    const QUOTA: u32 = 40_000;

    fn id(&self) -> String {
        invocation_id(&self.command_id, &self.instance_id)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Command::key(&self.command_id))]
    }
}

impl Resource for Content {
    const KIND: &'static str = "ssm:command-content";

    fn id(&self) -> String {
        invocation_id(&self.command_id, &self.instance_id).trim_end_matches('/').to_owned()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Command::key(&self.command_id))]
    }
}

impl Resource for Usage {
    const KIND: &'static str = "ssm:command-usage";

    fn id(&self) -> String {
        "total".to_owned()
    }
}

pub(crate) fn invocation_id(command_id: &str, instance_id: &str) -> String {
    format!("{command_id}/{instance_id}")
}

impl Command {
    pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Self, Error> {
        let missing =
            || Error::new(code::INVALID_COMMAND_ID, format!("Command {} does not exist.", shorten(id)));
        Ok(view.get::<Self>(id)?.ok_or_else(missing)?.value)
    }

    /// Returns the time after which no script of this command is started.
    pub(crate) fn delivery_deadline_ms(&self) -> u64 {
        self.requested_at_ms + u64::from(self.delivery_timeout_s) * 1000
    }

    /// Returns the time by which every script of this command has ended.
    pub(crate) fn expires_at_ms(&self) -> u64 {
        self.delivery_deadline_ms() + u64::from(self.execution_timeout_s) * 1000
    }
}

impl Content {
    pub(crate) fn seal(&self, tx: &mut Transaction<'_>, plaintext: &[u8]) -> Result<(), StoreError> {
        tx.put(self)?;
        tx.set_secret::<Self>(&self.id(), Some(plaintext))
    }

    /// Returns the content of a command or invocation. Content that was encrypted with a lost key counts as
    /// missing, so that it does not make whole lists fail.
    pub(crate) fn open(view: &View<'_>, id: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let sealed = view.get::<Self>(id)?.and_then(|content| content.secret);
        Ok(sealed.and_then(|sealed| view.open(&sealed).ok()))
    }
}

impl State {
    /// Returns whether an invocation is waiting to be sent.
    pub(crate) fn is_waiting(self) -> bool {
        matches!(self, Self::Pending | Self::Delayed)
    }

    /// Returns whether an invocation's script may be running.
    pub(crate) fn is_active(self) -> bool {
        matches!(self, Self::Sent | Self::InProgress | Self::Cancelling)
    }

    pub(crate) fn is_final(self) -> bool {
        !self.is_waiting() && !self.is_active()
    }

    /// Returns `Status` and `StatusDetails`.
    pub(crate) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Pending => ("Pending", "Pending"),
            Self::Delayed => ("Delayed", "Delayed"),
            Self::Sent | Self::InProgress => ("InProgress", "InProgress"),
            Self::Cancelling => ("Cancelling", "Cancelling"),
            Self::Success => ("Success", "Success"),
            Self::NoInstancesInTag => ("Success", "NoInstancesInTag"),
            Self::Failed => ("Failed", "Failed"),
            Self::Undeliverable => ("Failed", "Undeliverable"),
            Self::Incomplete => ("Failed", "Incomplete"),
            Self::ExecutionTimedOut => ("TimedOut", "ExecutionTimedOut"),
            Self::DeliveryTimedOut => ("TimedOut", "DeliveryTimedOut"),
            Self::Cancelled => ("Cancelled", "Cancelled"),
            Self::Terminated => ("Cancelled", "Terminated"),
        }
    }
}

/// Returns the permission of an operation for which AWS defines no resource type.
pub(crate) fn account_access(view: &View<'_>) -> Vec<Access> {
    vec![Access::on(view.scope().arn("ssm", "*"))]
}

/// Returns the first `chars_max` characters of `text`.
pub(crate) fn truncate(text: &str, chars_max: u32) -> String {
    text.chars().take(chars_max as usize).collect()
}
