//! Output formatting: tables and JSON.

use crate::error::Error;
use barque_proto::DESCRIPTORS;
use clap::{Args, ValueEnum};
use comfy_table::{ContentArrangement, Table, presets};
use jiff::Timestamp;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use std::io::Write;

/// Output options.
#[derive(Debug, Clone, Copy, Args)]
pub struct Output {
    /// Output format
    #[arg(short = 'o', long = "output", value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable table.
    Table,
    /// The gRPC response as JSON, with its proto field names.
    Json,
}

impl Output {
    /// Returns whether JSON output was requested.
    #[must_use]
    pub fn is_json(self) -> bool {
        self.format == Format::Json
    }

    /// Prints a message as JSON, or as the text that `render` renders.
    pub(crate) fn print<M: Message + prost::Name>(
        self,
        message: &M,
        render: impl FnOnce(&M) -> String,
    ) -> Result<(), Error> {
        let text = if self.is_json() { json(message)? } else { render(message) };
        print(&text)
    }
}

/// Prints text with a trailing newline. A closed pipe (`| head`) is not an error.
pub(crate) fn print(text: &str) -> Result<(), Error> {
    match writeln!(std::io::stdout(), "{}", text.trim_end()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

pub(crate) fn json<M: Message + prost::Name>(message: &M) -> Result<String, Error> {
    let format_error = |error: &dyn std::fmt::Display| {
        Error::Input(format!("failed to format the response as JSON: {error}"))
    };
    let pool = DescriptorPool::decode(DESCRIPTORS).map_err(|error| format_error(&error))?;
    let name = M::full_name();
    let descriptor = pool.get_message_by_name(&name).ok_or_else(|| format_error(&name))?;
    let dynamic = DynamicMessage::decode(descriptor, message.encode_to_vec().as_slice())
        .map_err(|error| format_error(&error))?;
    let options = SerializeOptions::new()
        .stringify_64_bit_integers(false)
        .use_proto_field_name(true)
        .skip_default_fields(false);
    let mut text = Vec::new();
    let mut serializer = serde_json::Serializer::pretty(&mut text);
    dynamic.serialize_with_options(&mut serializer, &options).map_err(|error| format_error(&error))?;
    String::from_utf8(text).map_err(|error| format_error(&error))
}

/// Renders a borderless table sized to its contents.
pub(crate) fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(header.iter().map(|cell| cell.to_uppercase()));
    for row in rows {
        table.add_row(row);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>().join("\n")
}

/// Renders aligned name and value pairs, one per line.
pub(crate) fn key_values(facts: &[(&str, String)]) -> String {
    let width = facts.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    facts.iter().map(|(name, value)| format!("{name:width$}  {value}\n")).collect()
}

/// Formats the time since `at_ms` in a suitable unit, or `-` for 0.
pub(crate) fn age(at_ms: u64) -> String {
    if at_ms == 0 {
        return "-".into();
    }
    span(now_ms().saturating_sub(at_ms))
}

/// Formats the time until `until_ms`, or `-` if it has passed.
pub(crate) fn time_left(until_ms: u64) -> String {
    until_ms.checked_sub(now_ms()).map_or_else(|| "-".into(), span)
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default()
}

fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Formats a timestamp together with its age.
pub(crate) fn time(at_ms: u64) -> String {
    let at =
        i64::try_from(at_ms).ok().filter(|at| *at != 0).and_then(|at| Timestamp::from_millisecond(at).ok());
    at.map_or_else(|| "-".into(), |at| format!("{at:.3} ({} ago)", age(at_ms)))
}

/// Returns the 8-character prefix of an ID.
pub(crate) fn short(id: &str) -> String {
    id.chars().take(8).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::GetStatusResponse;

    #[test]
    fn json_uses_proto_names_and_numeric_integers() {
        let status = GetStatusResponse { leader: "master-2".into(), term: 7, ..GetStatusResponse::default() };
        let value: serde_json::Value = serde_json::from_str(&json(&status).unwrap()).unwrap();
        assert_eq!(value["leader"], "master-2");
        assert_eq!(value["term"], 7);
        assert_eq!(value["masters"], serde_json::json!([]));
    }

    #[test]
    fn table_aligns_columns() {
        let text = table(&["name", "zone"], [vec!["a".into(), "us-east-1a".into()]]);
        assert_eq!(text, "NAME  ZONE\na     us-east-1a");
    }
}
